//! A decimal number with its unit, as part of a time or a size. All arithmetic is exact.

/// Maximum number of digits after the point. With it, the products in [`Quantity::times`] fit into 128 bits.
const FRACTION_DIGITS_MAX: usize = 18;

/// A number such as `1.5` or `16_384`, and the letters after it.
#[derive(Debug)]
pub(crate) struct Quantity<'a> {
    /// The number as it was typed.
    pub(crate) number: &'a str,
    /// Empty if no letters follow the number.
    pub(crate) unit: &'a str,
    /// Saturates, because a number of this size is too large for every caller.
    whole: u128,
    numerator: u128,
    denominator: u128,
}

impl<'a> Quantity<'a> {
    /// Splits a text into its first quantity and the rest. `expected` is the error if it starts with no number.
    pub(crate) fn split(text: &'a str, expected: &str) -> Result<(Self, &'a str), String> {
        let (number, rest) = split_while(text, |c| c.is_ascii_digit() || "._,".contains(c));
        let (unit, rest) = split_while(rest.trim_start(), char::is_alphabetic);
        if !number.contains(|c: char| c.is_ascii_digit()) {
            let is_negative = number.is_empty() && unit.is_empty() && rest.starts_with('-');
            return Err(if is_negative { "it cannot be negative" } else { expected }.to_owned());
        }
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        if number.contains(',') || fraction.contains(['.', '_']) {
            return Err(format!(
                "the number {number} is ambiguous; write a fraction with a point, as in 1.5, and \
                 thousands without a separator, as in 1500"
            ));
        }
        let fraction = fraction.trim_end_matches('0');
        if fraction.len() > FRACTION_DIGITS_MAX {
            return Err(format!(
                "a number has at most {FRACTION_DIGITS_MAX} digits after the point"
            ));
        }
        let denominator = fraction.bytes().map(|_| 10).product();
        let (whole, numerator) = (value_of(whole), value_of(fraction));
        Ok((Self { number, unit, whole, numerator, denominator }, rest.trim_start()))
    }

    pub(crate) fn is_zero(&self) -> bool {
        self.whole == 0 && self.numerator == 0
    }

    /// Returns the product with `factor`, rounded down. It saturates.
    pub(crate) fn times(&self, factor: u64) -> u128 {
        let fraction = self.numerator * u128::from(factor) / self.denominator;
        self.whole.saturating_mul(factor.into()).saturating_add(fraction)
    }
}

fn split_while(text: &str, is_part: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c| !is_part(c)).unwrap_or(text.len()))
}

fn value_of(digits: &str) -> u128 {
    let digits = digits.chars().filter_map(|digit| digit.to_digit(10));
    digits.fold(0, |value: u128, digit| value.saturating_mul(10).saturating_add(digit.into()))
}
