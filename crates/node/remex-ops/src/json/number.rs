//! [`Decimal`]: exact arithmetic on the digits of JSON numbers.

use std::iter::repeat_n;

/// Maximum number of digits in a sum. Without a limit, `1e999999999` plus 1 would fill the memory.
pub(super) const DIGITS_MAX: usize = 1000;

/// The number `digits` × 10 ^ `exponent`.
#[derive(Clone, Debug, Default)]
pub(super) struct Decimal {
    is_negative: bool,
    /// Values from 0 to 9, without leading zeros. Empty for zero.
    digits: Vec<u8>,
    exponent: i128,
}

impl Decimal {
    /// Parses valid JSON. Returns `None` if it is not a number, or if its exponent has more than 64 bits.
    pub(super) fn parse(json: &str) -> Option<Self> {
        let unsigned = json.strip_prefix('-').unwrap_or(json);
        if !unsigned.starts_with(|first: char| first.is_ascii_digit()) {
            return None;
        }
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits = whole.bytes().chain(fraction.bytes()).map(|digit| digit - b'0');
        Some(Self {
            is_negative: json.starts_with('-'),
            digits: digits.skip_while(|digit| *digit == 0).collect(),
            exponent: i128::from(exponent.parse::<i64>().ok()?) - fraction.len() as i128,
        })
    }

    pub(super) fn is_equal(&self, other: &Self) -> bool {
        self.normalized() == other.normalized()
    }

    /// Returns the fields without trailing zeros, or `None` for zero.
    fn normalized(&self) -> Option<(bool, &[u8], i128)> {
        let (digits, zeros) =
            self.digits.split_at(self.digits.iter().rposition(|it| *it != 0)? + 1);
        Some((self.is_negative, digits, self.exponent + zeros.len() as i128))
    }

    /// Returns the sum as JSON without an exponent. It has as many decimal places as the more precise number. Returns `None`
    /// above [`DIGITS_MAX`].
    pub(super) fn add(&self, other: &Self) -> Option<String> {
        let exponent = self.exponent.min(other.exponent).min(0);
        let places = usize::try_from(-exponent).ok().filter(|places| *places < DIGITS_MAX)?;
        let mut terms = [(self.scaled(exponent)?, self), (other.scaled(exponent)?, other)];
        terms.sort_by(|(a, _), (b, _)| (a.len(), a).cmp(&(b.len(), b)));
        let [(smaller, _), (larger, Self { is_negative, .. })] = terms;
        let is_difference = self.is_negative != other.is_negative;
        let (mut smaller, mut carry) = (smaller.into_iter().rev(), 0);
        let mut reversed = Vec::new();
        for digit in larger.into_iter().rev().chain([0]) {
            let term = smaller.next().unwrap_or(0) + carry;
            let sum = if is_difference { 10 + digit - term } else { digit + term };
            carry = u8::from((sum >= 10) != is_difference);
            reversed.push(sum % 10);
        }
        let length = reversed.iter().rposition(|digit| *digit != 0).map_or(0, |last| last + 1);
        reversed.resize(length.max(places + 1), 0);
        let mut text: String = reversed.iter().rev().map(|it| char::from(b'0' + it)).collect();
        if places > 0 {
            text.insert(text.len() - places, '.');
        }
        if *is_negative && length > 0 {
            text.insert(0, '-');
        }
        (length <= DIGITS_MAX).then_some(text)
    }

    /// Returns the digits for a lower exponent.
    fn scaled(&self, exponent: i128) -> Option<Vec<u8>> {
        if self.digits.is_empty() {
            return Some(Vec::new());
        }
        let zeros = usize::try_from(self.exponent - exponent).ok()?;
        (self.digits.len().saturating_add(zeros) <= DIGITS_MAX)
            .then(|| self.digits.iter().copied().chain(repeat_n(0, zeros)).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(a: &str, b: &str) -> Option<String> {
        Decimal::parse(a)?.add(&Decimal::parse(b)?)
    }

    #[test]
    fn sum_is_exact() {
        for (a, b, sum) in [
            ("0.1", "0.2", "0.3"),
            ("1.50", "1", "2.50"),
            ("18446744073709551615", "1", "18446744073709551616"),
            ("-9223372036854775808", "-1", "-9223372036854775809"),
            ("1e3", "1", "1001"),
            ("25E-3", "-1", "-0.975"),
            ("-1.0", "1", "0.0"),
            ("-0", "-0", "0"),
            ("0e999999", "1", "1"),
        ] {
            assert_eq!(add(a, b).as_deref(), Some(sum), "{a} + {b}");
        }
    }

    #[test]
    fn sum_of_integers_matches_the_processor() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..2_000 {
            let [a, b] = [(); 2].map(|()| i128::from(random.i64(..) >> random.u32(..64)));
            assert_eq!(add(&a.to_string(), &b.to_string()), Some((a + b).to_string()));
        }
    }

    #[test]
    fn sum_with_too_many_digits_is_refused() {
        let nines = "9".repeat(DIGITS_MAX);
        for number in
            ["1e1000", "1e-1000", "1e9223372036854775807", "1e-9223372036854775808", &nines]
        {
            assert_eq!(add(number, "1"), None, "{number}");
        }
    }
}
