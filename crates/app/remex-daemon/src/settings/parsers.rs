//! The kinds of values that a setting can have. A parser owns the range of its setting, so that the check, the
//! error message, the help and the reference name the same bounds.

use std::ops::RangeInclusive;

use remex_model::{Unit, units};

const DAY_MS: u64 = 86_400_000;

/// What options, help and reference need to know about a value of any type.
pub trait Syntax {
    /// Returns the placeholder of the value in the help, or `None` for a switch.
    fn placeholder(&self) -> Option<&'static str>;

    fn is_list(&self) -> bool {
        false
    }

    /// Returns the allowed counts, bytes or milliseconds.
    fn range(&self) -> Option<&RangeInclusive<u64>> {
        None
    }

    /// Returns a number in the unit of the range as a user would write it.
    fn format(&self, number: u64) -> String {
        number.to_string()
    }
}

/// Why the text of a setting has no value.
#[derive(Debug)]
pub enum Invalid {
    Text(String),
    /// A host name has no address. The name server of a starting machine may know it soon.
    Unresolved(String),
}

impl Invalid {
    pub(super) fn reword(self, change: impl FnOnce(&str) -> String) -> Self {
        match self {
            Self::Text(why) => Self::Text(change(&why)),
            Self::Unresolved(why) => Self::Unresolved(change(&why)),
        }
    }
}

impl From<String> for Invalid {
    fn from(why: String) -> Self {
        Self::Text(why)
    }
}

/// Turns the text of a setting into its value.
pub trait Parser: Syntax {
    type Value;

    /// Returns the value, or the reason why the text is invalid.
    fn parse(&self, text: &str) -> Result<Self::Value, Invalid>;
}

/// A [`Parser`] whose type of value does not matter.
pub trait AnyParser: Syntax {
    fn check(&self, text: &str) -> Result<(), Invalid>;
}

impl<P: Parser> AnyParser for P {
    fn check(&self, text: &str) -> Result<(), Invalid> {
        self.parse(text).map(drop)
    }
}

/// An option without a value. Variables and files have `true` or `false`.
pub(crate) struct Switch;

impl Syntax for Switch {
    fn placeholder(&self) -> Option<&'static str> {
        None
    }
}

impl Parser for Switch {
    type Value = bool;

    fn parse(&self, text: &str) -> Result<bool, Invalid> {
        let number = Unit::Switch.parse(text);
        number
            .map(|number| number != 0)
            .map_err(|_on_or_off| Invalid::Text("the value must be true or false".into()))
    }
}

/// A value with its placeholder and the function that parses it.
pub(crate) struct Text<T, E = String>(pub(super) &'static str, pub(super) fn(&str) -> Result<T, E>);

impl<T, E> Syntax for Text<T, E> {
    fn placeholder(&self) -> Option<&'static str> {
        Some(self.0)
    }
}

impl<T, E: Into<Invalid>> Parser for Text<T, E> {
    type Value = T;

    fn parse(&self, text: &str) -> Result<T, Invalid> {
        self.1(text).map_err(Into::into)
    }
}

/// Like [`Text`], for an option that can be repeated. The function gets all values, separated by commas.
pub(crate) struct List<T, E = String>(pub(super) &'static str, pub(super) fn(&str) -> Result<T, E>);

impl<T, E> Syntax for List<T, E> {
    fn placeholder(&self) -> Option<&'static str> {
        Some(self.0)
    }

    fn is_list(&self) -> bool {
        true
    }
}

impl<T, E: Into<Invalid>> Parser for List<T, E> {
    type Value = T;

    fn parse(&self, text: &str) -> Result<T, Invalid> {
        self.1(text).map_err(Into::into)
    }
}

/// A number without a unit.
pub(crate) struct Count(pub(super) RangeInclusive<u64>);

impl Syntax for Count {
    fn placeholder(&self) -> Option<&'static str> {
        Some("N")
    }

    fn range(&self) -> Option<&RangeInclusive<u64>> {
        Some(&self.0)
    }
}

impl Parser for Count {
    type Value = usize;

    fn parse(&self, text: &str) -> Result<usize, Invalid> {
        let (min, max) = (self.0.start(), self.0.end());
        let count = text.trim().parse().ok().filter(|count| self.0.contains(&(*count as u64)));
        count.ok_or_else(|| format!("the value must be a number from {min} to {max}").into())
    }
}

/// A size such as `16KiB`, in bytes.
pub(crate) struct Size(pub(super) RangeInclusive<u64>);

impl Syntax for Size {
    fn placeholder(&self) -> Option<&'static str> {
        Some("SIZE")
    }

    fn range(&self) -> Option<&RangeInclusive<u64>> {
        Some(&self.0)
    }

    fn format(&self, bytes: u64) -> String {
        Unit::Bytes.format(bytes)
    }
}

impl Parser for Size {
    type Value = usize;

    fn parse(&self, text: &str) -> Result<usize, Invalid> {
        let bytes = units::size(text)?;
        match (*self.0.start(), *self.0.end()) {
            (1, _) if bytes == 0 => Err("the size must be at least 1 byte".to_owned().into()),
            (min, _) if (bytes as u64) < min => {
                Err(format!("the size must be at least {min} bytes").into())
            }
            (_, max) if bytes as u64 > max => {
                Err(format!("the size must be at most {max} bytes").into())
            }
            _ => Ok(bytes),
        }
    }
}

/// A time such as `1h30m`, in milliseconds.
pub(crate) struct Time(pub(super) RangeInclusive<u64>);

impl Time {
    pub(super) const UP_TO_A_DAY: Self = Self(1..=DAY_MS);
}

impl Syntax for Time {
    fn placeholder(&self) -> Option<&'static str> {
        Some("TIME")
    }

    fn range(&self) -> Option<&RangeInclusive<u64>> {
        Some(&self.0)
    }

    fn format(&self, ms: u64) -> String {
        format_time(ms)
    }
}

impl Parser for Time {
    type Value = u64;

    fn parse(&self, text: &str) -> Result<u64, Invalid> {
        let ms = u64::try_from(units::duration(text)?.as_millis()).unwrap_or(u64::MAX);
        match (*self.0.start(), *self.0.end()) {
            (min, _) if ms < min => {
                Err(format!("the time must be at least {}", format_time(min)).into())
            }
            (_, max) if ms > max => {
                Err(format!("the time must be at most {}", format_time(max)).into())
            }
            _ => Ok(ms),
        }
    }
}

/// A [`Time`] that [`remex::Config::check`] compares with the other times of the node. That check also refuses a
/// time above the range, because its message explains the consequence.
pub(crate) struct RelatedTime(pub(super) RangeInclusive<u64>);

impl Syntax for RelatedTime {
    fn placeholder(&self) -> Option<&'static str> {
        Some("TIME")
    }

    fn range(&self) -> Option<&RangeInclusive<u64>> {
        Some(&self.0)
    }

    fn format(&self, ms: u64) -> String {
        format_time(ms)
    }
}

impl Parser for RelatedTime {
    type Value = u64;

    fn parse(&self, text: &str) -> Result<u64, Invalid> {
        Time(*self.0.start()..=u64::MAX).parse(text)
    }
}

fn format_time(ms: u64) -> String {
    Unit::Milliseconds.describe(ms)
}
