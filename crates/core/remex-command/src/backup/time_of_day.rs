//! [`TimeOfDay`]: the time at which a schedule makes its backups.

use std::fmt;

use crate::{Error, ErrorCode};

pub(super) const DAY_MS: u64 = 86_400_000;

/// A time of day with a fixed offset from UTC. A named zone could differ between members, whose tables of zones differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeOfDay {
    /// The time since the local midnight.
    pub(super) seconds: u32,
    pub(super) offset_seconds: i32,
}

impl TimeOfDay {
    /// Parses `03:00` or `03:00:30`, which may end with `Z`, `UTC` or an offset such as `+02:00`.
    ///
    /// # Errors
    /// [`ErrorCode::BadRequest`] for any other text.
    pub fn parse(text: &str, default_offset_seconds: i32) -> Result<Self, Error> {
        let (time, zone) =
            text.split_at(text.find(['+', '-', 'Z', 'z', 'U', 'u']).unwrap_or(text.len()));
        let offset_seconds = match zone.trim().to_ascii_uppercase().as_str() {
            "" => Some(default_offset_seconds),
            "Z" | "UTC" => Some(0),
            offset => parse_offset(offset),
        };
        let parsed = parse_seconds(time.trim()).zip(offset_seconds);
        parsed.map(|(seconds, offset_seconds)| Self { seconds, offset_seconds }).ok_or_else(|| {
            let detail =
                format!("`at` is `{text:.40}`, but must be a time of day from 00:00 to 23:59");
            Error::new(ErrorCode::BadRequest, detail)
                .hint("use a time such as 03:00, 03:00Z or 03:00+02:00")
        })
    }

    /// Returns the first time from `time_ms` on that has this time of day.
    pub(super) fn next_ms(self, time_ms: u64) -> u64 {
        let utc_ms = (i64::from(self.seconds) - i64::from(self.offset_seconds)) * 1000;
        let utc_ms = utc_ms.rem_euclid(DAY_MS.cast_signed()).cast_unsigned();
        time_ms.saturating_add((utc_ms + DAY_MS - time_ms % DAY_MS) % DAY_MS)
    }
}

fn parse_offset(text: &str) -> Option<i32> {
    let digits = text.strip_prefix(['+', '-'])?;
    let seconds = match digits.split_at_checked(2) {
        _ if digits.contains(':') => parse_seconds(digits),
        Some((_, "")) | None => parse_seconds(&format!("{digits}:00")),
        Some((hours, minutes)) => parse_seconds(&format!("{hours}:{minutes}")),
    };
    Some(seconds?.cast_signed() * if text.starts_with('-') { -1 } else { 1 })
}

fn parse_seconds(text: &str) -> Option<u32> {
    let number = |digits: &str, width_min: usize, end: u32| {
        let is_plain = (width_min..=2).contains(&digits.len()) && !digits.starts_with('+');
        digits.parse::<u32>().ok().filter(|number| is_plain && *number < end)
    };
    let (hours, rest) = text.split_once(':')?;
    let (minutes, seconds) = rest.split_once(':').unwrap_or((rest, "00"));
    Some(number(hours, 1, 24)? * 3600 + number(minutes, 2, 60)? * 60 + number(seconds, 2, 60)?)
}

impl fmt::Display for TimeOfDay {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [time, offset] = [self.seconds, self.offset_seconds.unsigned_abs()].map(|it| {
            let seconds = if it % 60 == 0 { String::new() } else { format!(":{:02}", it % 60) };
            format!("{:02}:{:02}{seconds}", it / 3600, it / 60 % 60)
        });
        match self.offset_seconds {
            0 => write!(formatter, "{time}Z"),
            1.. => write!(formatter, "{time}+{offset}"),
            ..0 => write!(formatter, "{time}-{offset}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_normalized_and_keeps_its_offset() {
        for (text, normal) in [
            ("3:00", "03:00+01:00"),
            (" 03:00 utc ", "03:00Z"),
            ("23:59:59Z", "23:59:59Z"),
            ("00:00-03:30", "00:00-03:30"),
            ("03:00 +0545", "03:00+05:45"),
            ("03:00+2", "03:00+02:00"),
        ] {
            let time = TimeOfDay::parse(text, 3600).unwrap();
            assert_eq!(time.to_string(), normal);
            assert_eq!(TimeOfDay::parse(normal, 0).unwrap(), time);
        }
    }

    #[test]
    fn other_texts_are_refused() {
        for text in
            "|3|24:00|3:60|3:5|3:00pm|-3:00|3:00+|3:00++2|3:00+24|3:00+1é|3:00 CET".split('|')
        {
            assert!(TimeOfDay::parse(text, 0).is_err(), "{text}");
        }
    }
}
