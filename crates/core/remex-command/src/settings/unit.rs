//! The units of settings.

use std::time::Duration;

use super::units;

/// The unit of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// A number.
    Count,
    /// A number of bytes.
    Bytes,
    /// A number of milliseconds.
    Milliseconds,
    /// 1 for `on`, 0 for `off`.
    Switch,
}

impl Unit {
    /// Parses a value.
    ///
    /// # Errors
    /// Returns the reason why the text is not a value with this unit.
    pub fn parse(self, text: &str) -> Result<u64, String> {
        match self {
            Self::Switch => match text.trim().to_ascii_lowercase().as_str() {
                "on" | "true" | "yes" | "1" => Ok(1),
                "off" | "false" | "no" | "0" => Ok(0),
                _ => Err("it must be `on` or `off`".to_owned()),
            },
            Self::Count => text.trim().parse().map_err(|_invalid| "it must be a number".to_owned()),
            Self::Bytes => units::size(text).map(|bytes| bytes as u64),
            Self::Milliseconds => {
                let ms = units::duration(text)?.as_millis();
                u64::try_from(ms).map_err(|_too_large| "the time is too long".to_owned())
            }
        }
    }

    /// Returns a value for a person, who would write `7d` instead of `168h`.
    #[doc(hidden)]
    pub fn describe(self, value: u64) -> String {
        if self == Self::Milliseconds && value > 0 {
            return remex_input::time::format(Duration::from_millis(value));
        }
        self.format(value)
    }

    /// Returns a value as text, with the largest unit that divides it. Times have no unit above hours, because fields of
    /// responses and audit records must be the same in all releases.
    pub fn format(self, value: u64) -> String {
        let units: &[(u64, &str)] = match self {
            Self::Switch => return if value == 0 { "off" } else { "on" }.to_owned(),
            Self::Count => &[],
            Self::Bytes => &[(1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")],
            Self::Milliseconds => &[(3_600_000, "h"), (60_000, "m"), (1000, "s"), (1, "ms")],
        };
        let unit = units.iter().find(|(size, _)| value > 0 && value.is_multiple_of(*size));
        unit.map_or_else(|| value.to_string(), |(size, name)| format!("{}{name}", value / size))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_returns_formatted_value() {
        for unit in [Unit::Count, Unit::Bytes, Unit::Milliseconds] {
            for value in [0, 1, 1000, 1024, 90_000, 3 << 20, 86_400_000] {
                assert_eq!(unit.parse(&unit.format(value)), Ok(value), "{unit:?} {value}");
            }
        }
        assert_eq!(Unit::Milliseconds.format(86_400_000), "24h");
        assert_eq!(Unit::Bytes.format(16_384), "16KiB");
    }
}
