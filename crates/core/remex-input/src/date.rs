//! The parser of dates and times of day, as people type them and as programs print them.
//!
//! Programs differ mostly in the order of the parts, so each word is recognized by its form, and each part may occur once.
//! A date such as `01/02/2026` is refused, because countries disagree on its month.

use jiff::civil::{Date, Time};
use jiff::tz::{Offset, TimeZone};
use jiff::{Timestamp, Zoned};

const MONTHS: &str =
    "january february march april may june july august september october november december";
const WEEKDAYS: &str = "monday tuesday wednesday thursday friday saturday sunday";

/// Which instant a text stands for if it names a span, such as a whole day.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Edge {
    Start,
    End,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DateError {
    Invalid,
    NoZone,
    /// An abbreviation such as `CST` has several meanings, so only that of the local zone is accepted.
    OtherZone,
}

/// Parses a date, a time of day, or both. Without a date or a year, the result is the last such time up to `now`.
/// `local` is the zone of a text that names none.
pub(crate) fn parse(
    text: &str,
    now: Timestamp,
    local: Option<&TimeZone>,
    edge: Edge,
) -> Result<Timestamp, DateError> {
    let parts = Parts::read(text).ok_or(DateError::Invalid)?;
    let is_utc = matches!(parts.zone_name, Some("UTC"));
    let named = parts.offset.or(is_utc.then_some(Offset::UTC)).map(TimeZone::fixed);
    let zone = named.as_ref().or(local);
    let now = now.to_zoned(zone.cloned().unwrap_or(TimeZone::UTC));
    let time = parts.time_of_day(edge).ok_or(DateError::Invalid)?;
    let date = parts.date(&now).ok_or(DateError::Invalid)?;
    let zone = zone.ok_or(DateError::NoZone)?;
    let found = zone.to_ambiguous_timestamp(date.to_datetime(time));
    let Some(name) = parts.zone_name.filter(|_| named.is_none()) else {
        let is_end_of_day = time == Time::MAX;
        let found = if is_end_of_day { found.later() } else { found.compatible() };
        return found.ok().ok_or(DateError::Invalid);
    };
    // At the end of summer time, only the abbreviation distinguishes two hours.
    let mut both = found.earlier().into_iter().chain(found.later());
    both.find(|it| zone.to_offset_info(*it).abbreviation() == name).ok_or(DateError::OtherZone)
}

#[derive(Debug, Default)]
struct Parts<'a> {
    is_yesterday: Option<bool>,
    weekday: Option<i8>,
    year: Option<i16>,
    month: Option<i8>,
    day: Option<i8>,
    time: Option<Time>,
    /// Whether the time of day ends with whole seconds.
    ends_with_seconds: bool,
    is_pm: Option<bool>,
    offset: Option<Offset>,
    zone_name: Option<&'a str>,
}

impl<'a> Parts<'a> {
    fn read(text: &'a str) -> Option<Self> {
        // Go appends its monotonic clock, JavaScript the name of the zone, and web servers add brackets.
        let text = text.split(" m=").next()?;
        let commented = text.split_once(" (").filter(|(time, _)| time.contains("GMT"));
        let text = commented.map_or(text, |(time, _)| time).trim_matches(['[', ']']);
        let mut parts = Self::default();
        text.split_whitespace().try_for_each(|word| parts.add(word.trim_end_matches(',')))?;
        Some(parts)
    }

    fn add(&mut self, word: &'a str) -> Option<()> {
        let digits = word.bytes().take_while(u8::is_ascii_digit).count();
        match (digits, word[digits..].chars().next()) {
            (1 | 2, None) => set(&mut self.day, word.parse().ok()?),
            (4, None) => set(&mut self.year, word.parse().ok()?),
            (1.., Some('-' | '/')) | (8, Some('T' | 't')) => self.add_date(word),
            (1 | 2, Some('.')) if word.rsplit('.').next()?.len() == 4 => {
                self.set_date(Date::strptime("%d.%m.%Y", word).ok()?)
            }
            (1 | 2, Some(_)) => self.add_time(word),
            _ => self.add_name(word),
        }
    }

    /// Reads `2026-12-24`, `2026/12/24` or `24/Dec/2026`, and a time of day that follows without a space.
    fn add_date(&mut self, word: &'a str) -> Option<()> {
        let is_end = |at: &usize| word[..*at].ends_with(|it: char| it.is_ascii_digit());
        let end = word.match_indices(['T', 't', ':']).map(|(at, _)| at).find(is_end);
        let date = word[..end.unwrap_or(word.len())].replace('/', "-");
        let format = if date.find('-') == Some(4) { "%Y-%m-%d" } else { "%d-%b-%Y" };
        // A year of two digits could also be the day.
        date.split('-').find(|part| part.len() >= 4)?;
        self.set_date(Date::strptime(format, &date).or_else(|_| date.parse()).ok()?)?;
        end.map_or(Some(()), |end| self.add_time(&word[end + 1..]))
    }

    fn set_date(&mut self, date: Date) -> Option<()> {
        set(&mut self.year, date.year())?;
        set(&mut self.month, date.month())?;
        set(&mut self.day, date.day())
    }

    /// Reads a time of day, and a zone, `am` or `pm` that follows without a space.
    fn add_time(&mut self, word: &'a str) -> Option<()> {
        let end = word.find(|it: char| !it.is_ascii_digit() && !":.,".contains(it));
        let (clock, rest) = word.split_at(end.unwrap_or(word.len()));
        let zero = if clock.split(':').next()?.len() == 1 { "0" } else { "" };
        set(&mut self.time, format!("2000-01-01T{zero}{clock}").parse().ok()?)?;
        self.ends_with_seconds = zero.len() + clock.len() == "00:00:00".len();
        if rest.is_empty() {
            return Some(());
        }
        self.add_name(rest)?;
        (clock.contains(':') || self.is_pm.is_some()).then_some(())
    }

    fn add_name(&mut self, word: &'a str) -> Option<()> {
        let lower = word.to_lowercase();
        let find = |names: &str| {
            let is_named = |name: &str| lower.len() >= 3 && name.starts_with(&lower);
            (1..=12).zip(names.split(' ')).find(|(_, name)| is_named(name)).map(|it| it.0)
        };
        let offset = lower.strip_prefix("gmt").or(lower.strip_prefix("utc")).unwrap_or(&lower);
        match (lower.as_str(), find(MONTHS), find(WEEKDAYS)) {
            ("at", ..) => Some(()),
            ("today" | "yesterday", ..) => set(&mut self.is_yesterday, lower == "yesterday"),
            ("noon", ..) => self.add_time("12:00"),
            ("midnight", ..) => self.add_time("00:00"),
            ("am" | "pm", ..) => set(&mut self.is_pm, lower == "pm"),
            ("z" | "utc" | "gmt", ..) => set(&mut self.zone_name, "UTC"),
            (_, Some(month), _) => set(&mut self.month, month),
            (_, _, Some(weekday)) => set(&mut self.weekday, weekday),
            _ if offset.starts_with(['+', '-']) => {
                let epoch: Timestamp = format!("1970-01-01T00:00{offset}").parse().ok()?;
                let offset = Offset::from_seconds((-epoch.as_second()).try_into().ok()?).ok()?;
                // Go repeats the offset of a zone that has no abbreviation.
                (*self.offset.get_or_insert(offset) == offset).then_some(())
            }
            _ if word.len() >= 3 && word.bytes().all(|byte| byte.is_ascii_uppercase()) => {
                set(&mut self.zone_name, word)
            }
            _ => None,
        }
    }

    fn time_of_day(&self, edge: Edge) -> Option<Time> {
        let time = match (self.time, self.is_pm) {
            (None, None) => return Some(if edge == Edge::End { Time::MAX } else { Time::MIN }),
            (Some(time), None) => time.with(),
            (Some(time), Some(is_pm)) if (1..=12).contains(&time.hour()) => {
                time.with().hour(time.hour() % 12 + if is_pm { 12 } else { 0 })
            }
            (_, Some(_)) => return None,
        };
        // Remex prints local times without the fraction of the second.
        let is_span = self.ends_with_seconds && self.offset.is_none() && self.zone_name.is_none();
        let time = if is_span && edge == Edge::End { time.millisecond(999) } else { time };
        time.build().ok()
    }

    fn date(&self, now: &Zoned) -> Option<Date> {
        let today = now.date();
        let date = match (self.is_yesterday, self.year, self.month, self.day) {
            (None, Some(year), Some(month), Some(day)) => Date::new(year, month, day),
            (None, None, Some(month), Some(day)) => {
                let is_ahead = (month, day) > (today.month(), today.day());
                Date::new(today.year() - i16::from(is_ahead), month, day)
            }
            (is_yesterday, None, None, None) if is_yesterday.is_some() || self.time.is_some() => {
                let is_ahead = self.time_of_day(Edge::Start)? > now.time();
                if is_yesterday.unwrap_or(is_ahead) { today.yesterday() } else { Ok(today) }
            }
            _ => return None,
        };
        let date = date.ok()?;
        self.weekday.is_none_or(|day| day == date.weekday().to_monday_one_offset()).then_some(date)
    }
}

/// Stores a part, unless the text has it twice.
fn set<T>(part: &mut Option<T>, value: T) -> Option<()> {
    part.replace(value).is_none().then_some(())
}
