//! Parses and formats sizes, such as `16384`, `16k` or `1.5 MiB`.

use crate::number::Quantity;

const EXPECTED: &str = "a size looks like 16384, 16KiB or 1MiB";

/// Formats a number of bytes for people.
#[must_use]
pub fn format(bytes: u64) -> String {
    const UNITS: [&str; 5] = ["KiB", "MiB", "GiB", "TiB", "PiB"];
    if bytes < 1024 {
        return format!("{bytes} B");
    }
    #[expect(clippy::cast_precision_loss, reason = "one decimal place is shown")]
    let mut size = bytes as f64 / 1024.0;
    let mut unit = 0;
    while size >= 1023.95 && unit + 1 < UNITS.len() {
        size /= 1024.0;
        unit += 1;
    }
    format!("{size:.1} {}", UNITS[unit])
}

/// Parses a size. Units with an `i` are powers of 1024, and the others are powers of 1000, as in Kubernetes. Letter
/// case does not matter, and a part of a byte is dropped.
///
/// # Errors
/// Returns the reason why the text is not a size.
pub fn bytes(text: &str) -> Result<u64, String> {
    let (size, "") = Quantity::split(text.trim(), EXPECTED)? else {
        return Err(EXPECTED.to_owned());
    };
    let unit = unit_bytes(size.unit).ok_or_else(|| {
        format!("{} is not a unit of size; use B, kB, MB, GB, KiB, MiB or GiB", size.unit)
    })?;
    // In many languages, `16.384` is a number with a thousands separator.
    if unit == 1 && size.number.contains('.') {
        return Err(
            "a number of bytes has no point; write it like 16384, or add a unit, as in 1.5MiB"
                .to_owned(),
        );
    }
    match u64::try_from(size.times(unit)) {
        Ok(0) if !size.is_zero() => Err("the size is less than 1 byte; write 0 or 1".to_owned()),
        Ok(bytes) => Ok(bytes),
        Err(_) => Err("the size is too large".to_owned()),
    }
}

fn unit_bytes(unit: &str) -> Option<u64> {
    let unit = unit.to_ascii_lowercase();
    let multiple = ["bytes", "byte", "b"].iter().find_map(|end| unit.strip_suffix(end));
    Some(match multiple.unwrap_or(&unit) {
        "" => 1,
        "k" | "kilo" => 1_000,
        "m" | "mega" => 1_000_000,
        "g" | "giga" => 1_000_000_000,
        "t" | "tera" => 1_000_000_000_000,
        "ki" => 1 << 10,
        "mi" => 1 << 20,
        "gi" => 1 << 30,
        "ti" => 1 << 40,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_accepts_sizes_as_people_type_them() {
        for (text, expected) in [
            ("0", 0),
            ("16384", 16_384),
            ("16_384 bytes\r", 16_384),
            ("7B", 7),
            ("2kB", 2_000),
            ("2KB", 2_000),
            ("512kb", 512_000),
            ("16k", 16_000),
            ("1M", 1_000_000),
            ("1m", 1_000_000),
            ("16KiB", 16_384),
            ("512 KiB", 524_288),
            ("1Gi", 1 << 30),
            ("1.5MiB", 1_572_864),
            ("1.1kib", 1_126),
            ("2TB", 2_000_000_000_000),
            ("18446744073709551615", u64::MAX),
        ] {
            assert_eq!(bytes(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn error_names_the_fix() {
        for (text, fix) in [
            ("", "looks like"),
            ("KiB", "looks like"),
            ("1KiB1", "looks like"),
            ("16 384", "looks like"),
            ("1Mbit", "Mbit is not a unit"),
            ("-1", "negative"),
            ("16.000", "no point"),
            ("16,384", "without a separator"),
            ("1,5MiB", "with a point"),
            ("0.0001k", "less than 1 byte"),
            ("18446744073709551616", "too large"),
            ("99999999999999999GiB", "too large"),
        ] {
            let error = bytes(text).unwrap_err();
            assert!(error.contains(fix), "{text}: {error}");
        }
    }
}
