//! [`Moment`]: a point in the history, as users name it.

use std::fmt;
use std::time::{Duration, SystemTime};

use jiff::{SignedDuration, Timestamp, Zoned};

use crate::date::{self, DateError, Edge};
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
    /// Parses a revision (`41`), an age (`10m`, `10m ago`, `now`), a Unix time (`@1798135200`), or a time with an
    /// offset (`2026-12-24T18:00Z`), also as `date`, `git log` and other programs print it.
    ///
    /// # Errors
    /// Returns a message that names the accepted forms.
    pub fn parse(text: &str) -> Result<Self, String> {
        Self::parse_in(text, None, Edge::Start)
    }

    /// Parses like [`Moment::parse`], and also a local time: `2026-12-24T18:00`, `2026-12-24`, `yesterday 14:00`, or `14:05`
    /// for the last time that the clock showed it. `now` has the time zone.
    ///
    /// # Errors
    /// Returns a message that names the accepted forms.
    pub fn parse_local(text: &str, now: &Zoned) -> Result<Self, String> {
        Self::parse_in(text, Some(now), Edge::Start)
    }

    /// Parses like [`Moment::parse_local`], for the end of a period: a date includes its whole day, and a local time with
    /// seconds its whole second.
    ///
    /// # Errors
    /// Returns a message that names the accepted forms.
    pub fn parse_local_end(text: &str, now: &Zoned) -> Result<Self, String> {
        Self::parse_in(text, Some(now), Edge::End)
    }

    fn parse_in(text: &str, now: Option<&Zoned>, edge: Edge) -> Result<Self, String> {
        let text = text.trim();
        if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) {
            let revision = text.parse().ok().filter(|revision| *revision > 0);
            return revision.map(Self::Revision).ok_or_else(|| {
                format!("a revision must be a number from 1 to {}, not {text}", u64::MAX)
            });
        }
        if let Some(age) = age(text) {
            return Ok(Self::Ago(age));
        }
        if let Some(time) = text.parse().ok().or_else(|| unix_time(text)) {
            return Ok(Self::Time(time.into()));
        }
        let clock = now.map_or_else(Timestamp::now, Zoned::timestamp);
        match date::parse(text, clock, now.map(Zoned::time_zone), edge) {
            Ok(time) => Ok(Self::Time(time.into())),
            Err(DateError::NoZone) => Err(format!(
                "the time {text:?} has no time zone: write it like 2026-12-24T18:00Z, or as an age such as 10m"
            )),
            Err(DateError::OtherZone) => Err(format!(
                "the zone of {text:?} is neither UTC nor the local one: write its offset, such as -05:00"
            )),
            Err(DateError::Invalid) => {
                let times = if now.is_some() {
                    "14:05, yesterday or 2026-12-24T18:00"
                } else {
                    "2026-12-24T18:00Z"
                };
                Err(format!(
                    "{text:?} is not a revision such as 41, an age such as 10m, or a time such as {times}"
                ))
            }
        }
    }
}

/// Reads an age, also in the forms of Git (`2.hours.ago`), `journalctl` (`-2h`) and Grafana (`now-2h`).
fn age(text: &str) -> Option<Duration> {
    if text.eq_ignore_ascii_case("now") {
        return Some(Duration::ZERO);
    }
    let after = |prefixes: [&str; 2]| prefixes.into_iter().find_map(|it| text.strip_prefix(it));
    let text = match (text.strip_suffix(".ago"), after(["a ", "an "])) {
        (Some(dotted), _) => {
            dotted.rsplit_once('.').map(|(count, unit)| format!("{count} {unit}"))?
        }
        (None, Some(unit)) => format!("1 {unit}"),
        (None, None) => after(["now-", "-"]).unwrap_or(text).to_owned(),
    };
    duration(text.strip_suffix("ago").unwrap_or(&text).trim_end()).ok()
}

/// Reads seconds since 1970 after an `@`, as `date` and `journalctl` do.
fn unix_time(text: &str) -> Option<Timestamp> {
    let is_number = |text: &&str| text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    let seconds = text.strip_prefix('@').filter(is_number)?;
    Timestamp::from_duration(format!("{seconds}s").parse::<SignedDuration>().ok()?).ok()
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
    use jiff::tz::TimeZone;

    use super::*;

    fn now() -> Zoned {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        "2026-12-24T12:00Z".parse::<Timestamp>().unwrap().to_zoned(zone)
    }

    #[test]
    fn times_of_other_programs_are_accepted() {
        let expected = Moment::parse("2026-12-07T17:46:55Z");
        for text in [
            "2026-12-07 17:46:55 +0000",
            "2026-12-07 17:46:55+00",
            "Mon Dec 7 12:46:55 2026 -0500",
            "Mon Dec  7 17:46:55 UTC 2026",
            "Mon 07 Dec 2026 05:46:55 PM UTC",
            "Mon, 07 Dec 2026 17:46:55 GMT",
            "Mon 2026-12-07 17:46:55 UTC",
            "2026-12-07 23:16:55.000000000 +0530 IST m=+0.000012",
            "2026-12-07 14:46:55 -0300 -03",
            "Mon Dec 07 2026 18:46:55 GMT+0100 (Central European Standard Time)",
            "[07/Dec/2026:17:46:55 +0000]",
            "20261207T174655Z",
            "@1796665615",
            "@1796665615.000000000",
        ] {
            assert_eq!(Moment::parse(text), expected, "{text}");
        }
        for text in [
            "Mon Dec  7 06:46:55 PM CET 2026",
            "Dec 07 18:46:55",
            "2026/12/07 18:46:55",
            "2026-12-07 18:46:55,000",
            "20261207T184655",
            "Monday, December 7, 2026 at 6:46:55\u{202f}PM",
        ] {
            assert_eq!(Moment::parse_local(text, &now()), expected, "{text}");
        }
    }

    #[test]
    fn end_of_a_period_includes_the_named_day_or_second() {
        for (typed, sent) in [
            ("2026-12-23", "2026-12-23T22:59:59.999999999Z"),
            ("today", "2026-12-24T22:59:59.999999999Z"),
            ("2026-12-23 18:00:07", "2026-12-23T17:00:07.999Z"),
            ("2026-12-23 18:00", "2026-12-23T17:00:00Z"),
            ("2026-12-23 18:00:07 +0100", "2026-12-23T17:00:07Z"),
        ] {
            assert_eq!(Moment::parse_local_end(typed, &now()).unwrap().to_string(), sent);
        }
    }

    #[test]
    fn unclear_times_are_refused() {
        let texts = "01/02/2026|01-02-03|01.02.26|-5|a 5m|now+1h|26-Dec-07|2026-02-30|25:00|13:00 pm|5M|3mon|Dec 2026|UTC|\
            Tue 2026-12-07|today 2026-12-07|14:00 15:00|2026-12-07 18:00 CST|18:00 (UTC)|\
            2026-12-24+18:00|2026-12-24T|@|@1m1|@1796665615000|1é|1-é:é";
        for text in texts.split('|') {
            assert!(Moment::parse_local(text, &now()).is_err(), "{text}");
        }
    }

    #[test]
    fn every_form_has_a_text_that_needs_no_time_zone() {
        for (typed, sent) in [
            (" 41 ", "41"),
            ("10m", "600000ms"),
            ("10m ago", "600000ms"),
            ("2026-12-23T18:00:00.5+02:00", "2026-12-23T16:00:00.5Z"),
            ("2026-12-23T18:00", "2026-12-23T17:00:00Z"),
            ("2026-12-23 18:00", "2026-12-23T17:00:00Z"),
            ("2026-12-23", "2026-12-22T23:00:00Z"),
            ("now", "0ms"),
            ("an hour ago", "3600000ms"),
            ("2.minutes.ago", "120000ms"),
            ("now-1s", "1000ms"),
            ("-1s", "1000ms"),
            ("yesterday noon", "2026-12-23T11:00:00Z"),
            ("midnight", "2026-12-23T23:00:00Z"),
            ("01.02.2026 18:00", "2026-02-01T17:00:00Z"),
            ("Today", "2026-12-23T23:00:00Z"),
            ("yesterday", "2026-12-22T23:00:00Z"),
            ("yesterday 14:00", "2026-12-23T13:00:00Z"),
            ("2pm yesterday UTC", "2026-12-23T14:00:00Z"),
            ("today 12:30am", "2026-12-23T23:30:00Z"),
            ("2026-12-23T18", "2026-12-23T17:00:00Z"),
            ("Dec 31", "2025-12-30T23:00:00Z"),
            ("25/Oct/2026:02:30 CEST", "2026-10-25T00:30:00Z"),
            ("2026-10-25 02:30 CET", "2026-10-25T01:30:00Z"),
            ("9:05", "2026-12-24T08:05:00Z"),
            ("14:05", "2026-12-23T13:05:00Z"),
        ] {
            let moment = Moment::parse_local(typed, &now()).unwrap();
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
            ("yesterday", "no time zone"),
            ("recently", "an age such as 10m"),
            ("", "an age such as 10m"),
        ] {
            assert!(Moment::parse(text).unwrap_err().contains(cause), "{text}");
        }
    }
}
