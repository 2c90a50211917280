//! The parameters of a watch.

use std::time::Duration;

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderMap, HeaderName};
use remex_model::{Error, ErrorCode, Key, KeyRange, Revision};

use super::events::{ChangeType, Format};
use crate::native::query::{Query, invalid};
use crate::parse::key_text;

const PARAMETERS: [&str; 9] =
    ["key", "prefix", "start", "end", "from", "initial", "prev", "types", "heartbeat"];
const REPEATABLE: [&str; 2] = ["key", "prefix"];

/// Maximum number of parameters `key` and `prefix`. Each change is compared with each of them.
const RANGES_MAX: usize = 128;

const HEARTBEAT_DEFAULT: Duration = Duration::from_secs(15);
const HEARTBEAT_LIMITS: (Duration, Duration) =
    (Duration::from_millis(100), Duration::from_secs(3600));

const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");

/// A request to watch keys.
#[derive(Debug)]
pub(crate) struct WatchRequest {
    pub(crate) selection: Selection,
    /// The first revision to report. `None` reports the changes from now on.
    pub(crate) from: Option<Revision>,
    /// Whether the stream begins with the existing keys.
    pub(super) has_initial: bool,
    /// Time between two events `progress`.
    pub(super) heartbeat: Duration,
}

/// Decides which events a watch sends, and their format. Watches with the same selection send the same bytes.
#[derive(Debug)]
pub(crate) struct Selection {
    pub(crate) format: Format,
    /// The watched keys: ranges that do not overlap, in order.
    pub(crate) ranges: Vec<KeyRange>,
    pub(super) types: Vec<ChangeType>,
    /// Whether the events contain the replaced records.
    pub(super) has_previous: bool,
}

impl WatchRequest {
    pub(crate) fn parse(parts: &Parts) -> Result<Self, Error> {
        let query = Query::parse_repeatable(parts.uri.query(), &PARAMETERS, &REPEATABLE)?;
        let (mut from, mut has_initial) = (query.revision("from")?, query.flag("initial")?);
        if let (Some(from), true) = (from, has_initial) {
            let reason = "it cannot be combined with `initial`, which begins with the current keys";
            return Err(invalid("from", &from.to_string(), reason));
        }
        if let Some(last) = last_event_id(&parts.headers)? {
            // A browser repeats the parameters of its first request.
            (from, has_initial) = (Some(last.next()), false);
        }
        let heartbeat = query.duration("heartbeat", HEARTBEAT_LIMITS)?.unwrap_or(HEARTBEAT_DEFAULT);
        let selection = Selection {
            format: Format::accepted(&parts.headers).unwrap_or(Format::ServerSentEvents),
            ranges: ranges(&query)?,
            types: types(&query)?,
            has_previous: query.flag("prev")?,
        };
        Ok(Self { selection, from, has_initial, heartbeat })
    }
}

/// Returns the revision after which a client continues its watch.
pub(super) fn last_event_id(headers: &HeaderMap) -> Result<Option<Revision>, Error> {
    let Some(id) = headers.get(LAST_EVENT_ID) else { return Ok(None) };
    let revision = id.to_str().ok().and_then(|text| text.parse().ok()).map(Revision);
    revision.filter(|revision| *revision < Revision(u64::MAX)).map(Some).ok_or_else(|| {
        let id = String::from_utf8_lossy(id.as_bytes());
        let detail = format!("the header `Last-Event-ID` is `{id}`; it must be a revision");
        Error::new(ErrorCode::BadRequest, detail)
            .hint("send the id of the last event, or omit this header")
    })
}

/// Returns the watched ranges. Without a parameter, all keys are watched.
fn ranges(query: &Query<'_>) -> Result<Vec<KeyRange>, Error> {
    let mut ranges = Vec::new();
    for key in query.texts("key") {
        if key.is_empty() {
            return Err(invalid("key", key, "a key has at least one character"));
        }
        ranges.push(KeyRange::single(&Key::from(key_text(key.as_bytes())?)));
    }
    let bytes = |text: &str| Bytes::copy_from_slice(text.as_bytes());
    ranges.extend(query.texts("prefix").map(|prefix| KeyRange::prefix(bytes(prefix))));
    if ranges.len() > RANGES_MAX {
        let detail = format!(
            "the query has {} parameters `key` and `prefix`, the limit is {RANGES_MAX}",
            ranges.len()
        );
        return Err(Error::new(ErrorCode::BadRequest, detail)
            .hint("watch a common prefix, or open several watches"));
    }
    let (start, end) = (query.text("start"), query.text("end"));
    if start.is_some() || end.is_some() || ranges.is_empty() {
        let range = KeyRange { start: bytes(start.unwrap_or_default()), end: end.map(bytes) };
        if range.is_empty() {
            let end = end.unwrap_or_default();
            return Err(invalid("end", end, "it must be greater than `start`"));
        }
        ranges.push(range);
    }
    Ok(merge(ranges))
}

/// Sorts ranges, and merges those that overlap. Otherwise, `initial` would return a key twice.
fn merge(mut ranges: Vec<KeyRange>) -> Vec<KeyRange> {
    ranges.sort_by(|a, b| a.start.cmp(&b.start));
    let mut merged: Vec<KeyRange> = Vec::new();
    for range in ranges {
        match merged.last_mut() {
            Some(last) if last.end.as_ref().is_none_or(|end| range.start <= end) => {
                last.end = match (last.end.take(), range.end) {
                    (Some(a), Some(b)) => Some(a.max(b)),
                    _ => None,
                };
            }
            _ => merged.push(range),
        }
    }
    merged
}

fn types(query: &Query<'_>) -> Result<Vec<ChangeType>, Error> {
    let Some(list) = query.text("types") else { return Ok(ChangeType::ALL.to_vec()) };
    let names: Vec<&str> = list.split(',').collect();
    if names.iter().any(|name| ChangeType::ALL.iter().all(|known| known.name() != *name)) {
        let expected = "it must be a list of `put`, `delete` and `expire`, separated by commas";
        return Err(invalid("types", list, expected));
    }
    Ok(ChangeType::ALL.into_iter().filter(|known| names.contains(&known.name())).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(query: &str, last_event_id: Option<&str>) -> Result<WatchRequest, Error> {
        let mut request = http::Request::get(format!("/v1/watch?{query}"));
        if let Some(id) = last_event_id {
            request = request.header(LAST_EVENT_ID, id);
        }
        WatchRequest::parse(&request.body(()).unwrap().into_parts().0)
    }

    fn ranges_of(query: &str) -> Vec<(String, Option<String>)> {
        let text = |bytes: &Bytes| String::from_utf8(bytes.to_vec()).unwrap();
        let ranges = parse(query, None).unwrap().selection.ranges;
        ranges.iter().map(|range| (text(&range.start), range.end.as_ref().map(text))).collect()
    }

    #[test]
    fn parse_merges_overlapping_ranges() {
        let range = |start: &str, end: &str| (start.to_owned(), Some(end.to_owned()));
        assert_eq!(ranges_of(""), [(String::new(), None)]);
        assert_eq!(
            ranges_of("key=b/1&key=a&prefix=b/&start=c&end=d"),
            [range("a", "a\0"), range("b/", "b0"), range("c", "d")]
        );
        assert_eq!(ranges_of("prefix=a&start=a/b&end=c"), [range("a", "c")]);
        assert_eq!(ranges_of("key=z&start=b&prefix=a"), [(String::from("a"), None)]);
    }

    #[test]
    fn last_event_id_overrides_parameters_of_first_request() {
        let request = parse("from=3", Some("41")).unwrap();
        assert_eq!((request.from, request.has_initial), (Some(Revision(42)), false));
        let request = parse("initial", Some("41")).unwrap();
        assert_eq!((request.from, request.has_initial), (Some(Revision(42)), false));
        let request = parse("initial", None).unwrap();
        assert_eq!((request.from, request.has_initial), (None, true));
    }

    #[test]
    fn error_names_invalid_parameter() {
        let keys = "key=a&".repeat(RANGES_MAX + 1);
        for (query, name) in [
            ("key=", "`key`"),
            ("prefix=a&foo=1", "`foo`"),
            ("from=0", "`from`"),
            ("from=5&initial", "`from`"),
            ("initial=maybe", "`initial`"),
            ("prev=2", "`prev`"),
            ("types=put,create", "`types`"),
            ("types=", "`types`"),
            ("heartbeat=15", "`heartbeat`"),
            ("heartbeat=1ms", "`heartbeat`"),
            ("start=b&end=a", "`end`"),
            (keys.trim_end_matches('&'), "`key`"),
        ] {
            let error = parse(query, None).unwrap_err();
            assert!(error.detail.contains(name), "{query}: {error}");
        }
        for id in ["", "x", "-1", "18446744073709551615"] {
            let error = parse("", Some(id)).unwrap_err();
            assert!(error.detail.contains("`Last-Event-ID`"), "{id}: {error}");
        }
    }
}
