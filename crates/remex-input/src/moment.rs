//! [`Moment`]: a point in the history, as users name it.

use std::fmt;
use std::time::{Duration, SystemTime};

use jiff::tz::TimeZone;
use jiff::{Timestamp, Zoned, civil};

use crate::time::duration;

/// A point in the history of the store. Its text, which [`fmt::Display`] writes, means the same in every time zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Moment {
    /// A revision.
    Revision(u64),
    /// The newest revision at this time.
    Time(SystemTime),
    /// The newest revision this long ago, by the clock of the leader.
    Ago(Duration),
}

impl Moment {
    /// Parses a revision (`41`), an age (`10m`, `10m ago`), or a time with an offset (`2026-12-24T18:00Z`).
    ///
    /// # Errors
    /// Returns a message that names the accepted forms.
    pub fn parse(text: &str) -> Result<Self, String> {
        Self::parse_in(text, None)
    }

    /// Parses like [`Moment::parse`], and also a local time: `2026-12-24T18:00`, `2026-12-24`, or `14:05` for the last time
    /// that the clock showed it. `now` has the time zone.
    ///
    /// # Errors
    /// Returns a message that names the accepted forms.
    pub fn parse_local(text: &str, now: &Zoned) -> Result<Self, String> {
        Self::parse_in(text, Some(now))
    }

    fn parse_in(text: &str, now: Option<&Zoned>) -> Result<Self, String> {
        let text = text.trim();
        if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) {
            let revision = text.parse().ok().filter(|revision| *revision > 0);
            return revision.map(Self::Revision).ok_or_else(|| {
                format!("a revision must be a number from 1 to {}, not {text}", u64::MAX)
            });
        }
        if let Ok(age) = duration(text.strip_suffix("ago").unwrap_or(text).trim_end()) {
            return Ok(Self::Ago(age));
        }
        if let Ok(time) = text.parse::<Timestamp>() {
            return Ok(Self::Time(time.into()));
        }
        let local = |now| local_time(text, now);
        match now.and_then(local) {
            Some(time) => Ok(Self::Time(time.into())),
            None if local(&Timestamp::UNIX_EPOCH.to_zoned(TimeZone::UTC)).is_some() => {
                Err(format!(
                    "the time {text:?} has no time zone: write it like 2026-12-24T18:00Z, or as an age such as 10m"
                ))
            }
            None => {
                let times =
                    if now.is_some() { "14:05 or 2026-12-24T18:00" } else { "2026-12-24T18:00Z" };
                Err(format!(
                    "{text:?} is not a revision such as 41, an age such as 10m, or a time such as {times}"
                ))
            }
        }
    }
}

fn local_time(text: &str, now: &Zoned) -> Option<Timestamp> {
    let at = |time: civil::DateTime| Some(time.to_zoned(now.time_zone().clone()).ok()?.timestamp());
    if let Ok(time) = text.parse() {
        return at(time);
    }
    let (hour, _) = text.split_once(':')?;
    let time: civil::Time =
        if hour.len() == 1 { format!("0{text}").parse() } else { text.parse() }.ok()?;
    let today = at(now.date().to_datetime(time))?;
    if today <= now.timestamp() {
        Some(today)
    } else {
        at(now.date().yesterday().ok()?.to_datetime(time))
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Revision(revision) => write!(formatter, "{revision}"),
            Self::Ago(age) => write!(formatter, "{}ms", age.as_millis()),
            Self::Time(time) => {
                let limit = if time < SystemTime::UNIX_EPOCH {
                    Timestamp::UNIX_EPOCH
                } else {
                    Timestamp::MAX
                };
                write!(formatter, "{}", Timestamp::try_from(time).unwrap_or(limit))
            }
        }
    }
}

impl From<u64> for Moment {
    fn from(revision: u64) -> Self {
        Self::Revision(revision)
    }
}

impl From<SystemTime> for Moment {
    fn from(time: SystemTime) -> Self {
        Self::Time(time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_has_a_text_that_needs_no_time_zone() {
        let zone = TimeZone::fixed(jiff::tz::offset(1));
        let now = "2026-12-24T12:00Z".parse::<Timestamp>().unwrap().to_zoned(zone);
        for (typed, sent) in [
            (" 41 ", "41"),
            ("10m", "600000ms"),
            ("10m ago", "600000ms"),
            ("2026-12-23T18:00:00.5+02:00", "2026-12-23T16:00:00.5Z"),
            ("2026-12-23T18:00", "2026-12-23T17:00:00Z"),
            ("2026-12-23 18:00", "2026-12-23T17:00:00Z"),
            ("2026-12-23", "2026-12-22T23:00:00Z"),
            ("9:05", "2026-12-24T08:05:00Z"),
            ("14:05", "2026-12-23T13:05:00Z"),
        ] {
            let moment = Moment::parse_local(typed, &now).unwrap();
            assert_eq!((moment.to_string().as_str(), Moment::parse(sent)), (sent, Ok(moment)));
        }
    }

    #[test]
    fn error_names_the_cause() {
        for (text, cause) in [
            ("0", "from 1"),
            ("99999999999999999999", "from 1"),
            ("14:05", "no time zone"),
            ("2026-12-24T18:00", "no time zone"),
            ("yesterday", "an age such as 10m"),
            ("", "an age such as 10m"),
        ] {
            assert!(Moment::parse(text).unwrap_err().contains(cause), "{text}");
        }
    }
}
