//! Parses and formats all times, such as `500ms`, `1.5s` or `1 h 30 min`.

use std::time::Duration;

use crate::number::Quantity;

const EXPECTED: &str = "a time needs a unit, such as 5s, 500ms or 1h30m";

const MILLISECOND_NS: u64 = 1_000_000;
const SECOND_NS: u64 = 1_000 * MILLISECOND_NS;
const DAY_NS: u64 = 86_400 * SECOND_NS;

/// Parses one or more numbers with units, or 0. The result is a whole number of milliseconds that fits into `u64`.
///
/// # Errors
/// Returns the reason why the text is not such a time.
pub fn duration(text: &str) -> Result<Duration, String> {
    let (mut rest, mut total_ns, mut is_first) = (text.trim(), 0_u128, true);
    let mut is_zero = true;
    while is_first || !rest.is_empty() {
        let (part, after) = Quantity::split(rest, EXPECTED)?;
        let is_alone = is_first && after.is_empty();
        let number = part.number;
        let unit_ns = match part.unit {
            "" if is_alone && part.is_zero() => 0,
            "" if is_alone => {
                return Err(format!("a time needs a unit, such as {number}s or {number}ms"));
            }
            "" => return Err(EXPECTED.to_owned()),
            // Other programs, such as systemd, read `M` as months.
            "M" if is_alone => {
                return Err(format!(
                    "M could mean minutes or months; write {number}m for minutes, or days as in 30d"
                ));
            }
            unit => unit_ns(unit).ok_or_else(|| {
                format!("{unit} is not a unit of time; use ms, s, m, h, d or w, as in 1h30m")
            })?,
        };
        total_ns = total_ns.saturating_add(part.times(unit_ns));
        is_zero &= part.is_zero();
        (rest, is_first) = (after, false);
    }
    let ms = u64::try_from(total_ns / u128::from(MILLISECOND_NS));
    let ms = ms.map_err(|_too_large| "the time is too long")?;
    if !total_ns.is_multiple_of(MILLISECOND_NS.into()) || (ms == 0 && !is_zero) {
        let rounded = ms.max(1);
        return Err(format!("a time is a whole number of milliseconds, such as {rounded}ms"));
    }
    Ok(Duration::from_millis(ms))
}

/// Returns a time as a person would type it, such as `7d`, `90m` or `1d12h30m`. [`duration`] accepts the result.
pub fn format(time: Duration) -> String {
    const UNITS: [(u128, &str); 5] =
        [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1_000, "s"), (1, "ms")];
    let total_ms = time.as_millis();
    if total_ms == 0 {
        return "0s".to_owned();
    }
    // One unit is easier to read as long as its number is small: 36h, but not 180h.
    for (unit_ms, unit) in UNITS {
        let count = total_ms / unit_ms;
        let is_small = count < 100 || total_ms < 10_000;
        if total_ms.is_multiple_of(unit_ms) && is_small {
            return format!("{count}{unit}");
        }
    }
    let mut text = String::new();
    let mut left_ms = total_ms;
    for (unit_ms, unit) in UNITS {
        if left_ms >= unit_ms {
            text.push_str(&format!("{}{unit}", left_ms / unit_ms));
            left_ms %= unit_ms;
        }
    }
    text
}

/// Returns the length of a unit. Months and years have no fixed length.
fn unit_ns(unit: &str) -> Option<u64> {
    Some(match unit.to_lowercase().as_str() {
        "ns" => 1,
        "us" | "\u{b5}s" | "\u{3bc}s" => 1_000,
        "ms" | "msec" | "msecs" | "millis" | "millisecond" | "milliseconds" => MILLISECOND_NS,
        "s" | "sec" | "secs" | "second" | "seconds" => SECOND_NS,
        "m" | "min" | "mins" | "minute" | "minutes" => 60 * SECOND_NS,
        "h" | "hr" | "hrs" | "hour" | "hours" => 3_600 * SECOND_NS,
        "d" | "day" | "days" => DAY_NS,
        "w" | "wk" | "week" | "weeks" => 7 * DAY_NS,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_accepts_times_as_people_type_them() {
        for (text, ms) in [
            ("0", 0),
            ("0.0s", 0),
            ("500ms", 500),
            ("1s500ms", 1_500),
            ("1.5s", 1_500),
            ("1.001s", 1_001),
            (".25s", 250),
            ("2 h", 7_200_000),
            ("2\u{a0}H", 7_200_000),
            ("5min", 300_000),
            ("5m", 300_000),
            ("1H30M", 5_400_000),
            ("1 hour 30 Minutes", 5_400_000),
            ("2d", 172_800_000),
            ("1w", 604_800_000),
            (" 5s\r\n", 5_000),
            ("1_000ms", 1_000),
            ("2000us", 2),
            ("18446744073709551615ms", u64::MAX),
        ] {
            assert_eq!(duration(text), Ok(Duration::from_millis(ms)), "{text}");
        }
    }

    #[test]
    fn format_returns_times_as_people_type_them() {
        for text in "0s 500ms 1500ms 90s 2m30s 90m 1d 36h 7d 7d12h 366d 6d23h59m55s".split(' ') {
            assert_eq!(format(duration(text).unwrap()), text);
        }
    }

    #[test]
    fn error_names_the_fix() {
        for (text, fix) in [
            ("", "such as 5s"),
            ("s", "such as 5s"),
            ("5s5", "needs a unit"),
            ("1 000ms", "needs a unit"),
            ("1:30", "needs a unit"),
            ("60", "such as 60s or 60ms"),
            ("5M", "write 5m"),
            ("1y", "y is not a unit"),
            ("1e3s", "e is not a unit"),
            ("-5s", "negative"),
            ("1,5s", "with a point"),
            ("1.000.000ms", "without a separator"),
            ("0.4ms", "such as 1ms"),
            ("0.0000000001s", "such as 1ms"),
            ("1.2345s", "such as 1234ms"),
            ("0.0000000000000000000001s", "digits"),
            ("999999999999d", "too long"),
            ("18446744073709551615ms1ms", "too long"),
            (&format!("{0}w{0}.999999999999999999w", "9".repeat(99)), "too long"),
        ] {
            let error = duration(text).unwrap_err();
            assert!(error.contains(fix), "{text}: {error}");
        }
    }
}
