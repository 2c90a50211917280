//! Parsers of durations (`1h30m`, `500ms`) and sizes (`16KiB`).

use std::time::Duration;

/// Parses a duration: one or more numbers with units, or 0.
///
/// # Errors
/// Returns the reason why the text is not a duration.
pub fn duration(text: &str) -> Result<Duration, String> {
    const WANT: &str = "a time needs a unit, such as 5s, 500ms or 1h30m";
    if text == "0" {
        return Ok(Duration::ZERO);
    }
    let mut rest = text;
    let mut total = Duration::ZERO;
    while !rest.is_empty() {
        let (number, unit, tail) = number_with_unit(rest).ok_or(WANT)?;
        let unit_ms: u64 = match unit {
            "ms" => 1,
            "s" => 1_000,
            "m" => 60_000,
            "h" => 3_600_000,
            "d" => 86_400_000,
            _ => return Err(WANT.to_owned()),
        };
        let part = number.checked_mul(unit_ms).ok_or("the time is too long")?;
        let part = Duration::from_millis(part);
        total = total.checked_add(part).ok_or("the time is too long")?;
        rest = tail;
    }
    if text.is_empty() { Err(WANT.to_owned()) } else { Ok(total) }
}

/// Parses a duration above 0.
///
/// # Errors
/// Returns the reason why the text is not such a duration.
pub fn positive_duration(text: &str) -> Result<Duration, String> {
    match duration(text)? {
        Duration::ZERO => Err("the time must be longer than 0".to_owned()),
        duration => Ok(duration),
    }
}

/// Parses a size in bytes: a number, alone or with `B`, `KiB`, `MiB`, `GiB`, `kB`, `MB`, `GB`.
///
/// # Errors
/// Returns the reason why the text is not a size.
pub fn size(text: &str) -> Result<usize, String> {
    const WANT: &str = "a size looks like 16384, 16KiB or 1MiB";
    let (number, unit, rest) = number_with_unit(text).ok_or(WANT)?;
    if !rest.is_empty() {
        return Err(WANT.to_owned());
    }
    let one: u64 = match unit {
        "" | "B" => 1,
        "KiB" => 1 << 10,
        "MiB" => 1 << 20,
        "GiB" => 1 << 30,
        "kB" | "KB" => 1_000,
        "MB" => 1_000_000,
        "GB" => 1_000_000_000,
        _ => return Err(WANT.to_owned()),
    };
    let bytes = number.checked_mul(one).and_then(|bytes| usize::try_from(bytes).ok());
    bytes.ok_or_else(|| "the size is too large".to_owned())
}

/// Splits off a whole number and the letters after it.
fn number_with_unit(text: &str) -> Option<(u64, &str, &str)> {
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, rest) = text.split_at(digits);
    let letters = rest.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(rest.len());
    let (unit, rest) = rest.split_at(letters);
    Some((number.parse().ok()?, unit, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_accepts_sums_of_numbers_with_units() {
        for (text, ms) in [
            ("500ms", 500),
            ("5s", 5_000),
            ("1h30m", 5_400_000),
            ("2d", 172_800_000),
            ("1s500ms", 1_500),
            ("0", 0),
        ] {
            assert_eq!(duration(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for text in ["", "5", "s", "5x", "-5s", "1.5s", "5 s", "999999999999d", "5s5"] {
            assert!(duration(text).is_err(), "{text}");
        }
    }

    #[test]
    fn size_accepts_decimal_and_binary_units() {
        for (text, bytes) in
            [("16384", 16_384), ("16KiB", 16_384), ("1MiB", 1_048_576), ("2kB", 2_000), ("7B", 7)]
        {
            assert_eq!(size(text), Ok(bytes), "{text}");
        }
        for text in ["", "KiB", "16K", "1.5MiB", "16 KiB", "99999999999999999GiB", "1KiB1"] {
            assert!(size(text).is_err(), "{text}");
        }
    }
}
