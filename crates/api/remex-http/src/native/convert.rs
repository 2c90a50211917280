//! Conversions between requests and types of the model.
#![warn(clippy::wildcard_enum_match_arm, clippy::indexing_slicing)]

use bytes::Bytes;
use remex_input::hint::for_http;
use remex_input::text;
use remex_model::{
    Condition, Consistency, Error, ErrorCode, Key, KeyRange, Limits, List, Order, Outcome,
    Predicate, ReadOptions, Refusal, Value, Write, Written,
};
use serde::de::{Deserializer as _, SeqAccess, Visitor};
use serde_json::value::RawValue;

use super::cursor::Cursor;
use super::media::Media;
use super::query::{Query, invalid};
use super::value::{self, BATCH_HINT};
use super::wire::BatchOperation;
use crate::conventions::Problem;
use crate::parse::key_text;

/// Default number of keys in a page.
const PAGE_KEYS_DEFAULT: usize = 100;

/// Converts the body of a put to a value.
///
/// # Errors
/// Returns an error if the body is not JSON, but has the media type of JSON or begins like JSON.
pub(crate) fn value(media: Media, body: Bytes) -> Result<Value, Error> {
    if media == Media::Bytes {
        return Ok(Value::raw(body));
    }
    let error = match serde_json::from_slice::<&RawValue>(&body) {
        Ok(_) => return Ok(Value::json(body)),
        Err(error) => error,
    };
    let problem = match media {
        Media::Json => "the request body is not JSON",
        Media::Other if Value::begins_like_json(&body) && !is_json_lines(&body) => {
            "the value begins like JSON, but is not JSON"
        }
        Media::Other | Media::Text | Media::Bytes => return Ok(Value::raw(body)),
    };
    let cause = match (text::marked_encoding(&body), text::decode(&body)) {
        (Some(encoding), _) => format!(
            "it starts with the byte-order mark of {encoding}, and a value is stored byte for \
             byte; save it as UTF-8 without this mark"
        ),
        (None, Err(cause)) => cause.of("it").to_string(),
        (None, Ok(_)) => error.to_string(),
    };
    Err(Error::new(ErrorCode::InvalidJson, format!("{problem}: {cause}")).hint(for_http(
        "correct the JSON, or store the body as text with `Content-Type: text/plain`",
    )))
}

/// Returns whether each line of a body is JSON or empty (JSON Lines).
fn is_json_lines(body: &[u8]) -> bool {
    let mut lines = body.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
    lines.all(|line| line.is_empty() || serde_json::from_slice::<&RawValue>(line).is_ok())
}

/// Returns the consistency of a read.
pub(crate) fn consistency(query: &Query<'_>) -> Result<Consistency, Error> {
    match query.text("consistency") {
        None | Some("linearizable") => Ok(Consistency::Linearizable),
        Some("stale") => Ok(Consistency::Stale),
        Some(other) => Err(invalid("consistency", other, "it must be `linearizable` or `stale`")),
    }
}

/// Returns the revision of a read: the parameters `min_revision` and `rev`.
pub(crate) fn read_options(query: &Query<'_>) -> Result<ReadOptions, Error> {
    let (min_revision, at) = (query.revision("min_revision")?, query.revision("rev")?);
    Ok(ReadOptions { min_revision, at })
}

/// Returns the maximum number of items in a page: the parameter `limit`.
pub(crate) fn page_limit(query: &Query<'_>, limits: &Limits) -> Result<usize, Error> {
    let max = limits.list_keys_max;
    let Some(number) = query.number("limit")? else { return Ok(PAGE_KEYS_DEFAULT.min(max)) };
    let limit = usize::try_from(number).ok().filter(|limit| (1..=max).contains(limit));
    limit.ok_or_else(|| {
        invalid("limit", &number.to_string(), &format!("it must be from 1 to {max}"))
    })
}

/// A request for one page of a listing.
#[derive(Debug)]
pub(crate) struct Listing {
    pub(crate) list: List,
    pub(crate) consistency: Consistency,
    /// Number of keys in the whole range, from the cursor. `None` on the first page, which counts the keys.
    pub(crate) counted: Option<u64>,
}

/// Converts the query of a listing.
pub(crate) fn listing(query: &Query<'_>, limits: &Limits) -> Result<Listing, Error> {
    let limit = page_limit(query, limits)?;
    let range = range(query)?;
    let order = match query.text("order") {
        None => None,
        Some("asc") => Some(Order::Ascending),
        Some("desc") => Some(Order::Descending),
        Some(other) => return Err(invalid("order", other, "it must be `asc` or `desc`")),
    };
    let (options, consistency) = (read_options(query)?, consistency(query)?);
    let keys_only = query.flag("keys")?;
    let is_counted = query.text("count").is_none() || query.flag("count")?;
    let Some(cursor) = query.text("cursor") else {
        let list = List {
            range: range.unwrap_or_else(KeyRange::all),
            after: None,
            limit,
            order: order.unwrap_or_default(),
            keys_only,
            count_max: if is_counted { List::COUNT_UNLESS_SLOW } else { 0 },
            options,
        };
        return Ok(Listing { list, consistency, counted: None });
    };
    // The text after a dot belongs to folders and searches.
    let cursor = Cursor::from_text(cursor.split_once('.').map_or(cursor, |(cursor, _)| cursor))?;
    let is_same_listing = range.is_none_or(|range| range == cursor.range)
        && order.is_none_or(|order| order == cursor.order)
        && options.at.is_none_or(|at| at == cursor.revision);
    if !is_same_listing {
        let detail = "the cursor belongs to a listing with another range, order or revision";
        return Err(Error::new(ErrorCode::BadRequest, detail)
            .hint(for_http("send the cursor alone, or with the parameters of the first page")));
    }
    // The state at an old revision never changes, so a stale read returns the same page.
    let options = ReadOptions {
        min_revision: options.min_revision.max(Some(cursor.revision)),
        at: Some(cursor.revision),
    };
    let Cursor { count: counted, range, order, after, .. } = cursor;
    let list = List { range, after: Some(after), limit, order, keys_only, count_max: 0, options };
    Ok(Listing { list, consistency: Consistency::Stale, counted })
}

/// Returns the range of a listing: the parameters `prefix`, or `start` and `end`.
pub(crate) fn range(query: &Query<'_>) -> Result<Option<KeyRange>, Error> {
    let bytes = |name| query.bytes(name).map(|bytes| bytes.map(Bytes::from));
    match (bytes("prefix")?, bytes("start")?, bytes("end")?) {
        (None, None, None) => Ok(None),
        (Some(prefix), None, None) => Ok(Some(KeyRange::prefix(prefix))),
        (None, start, end) => Ok(Some(KeyRange { start: start.unwrap_or_default(), end })),
        (Some(_), _, _) => {
            let detail = "`prefix` cannot be combined with `start` or `end`";
            Err(Error::new(ErrorCode::BadRequest, detail)
                .hint(for_http("use either the parameter `prefix`, or `start` and `end`")))
        }
    }
}

/// Converts the body of a batch: a JSON list of operations, or one operation per line (NDJSON).
///
/// # Errors
/// The error has the position of the invalid operation, from 0.
pub(crate) fn batch(body: &[u8]) -> Result<Vec<Write>, Error> {
    let mut operations = Operations { count: 0, writes: Ok(Vec::new()) };
    let parsed = match body.trim_ascii_start().first() {
        Some(b'[') => {
            let mut deserializer = serde_json::Deserializer::from_slice(body);
            let list = deserializer.deserialize_seq(&mut operations);
            list.and_then(|()| deserializer.end())
        }
        Some(b'{') => {
            let mut stream = serde_json::Deserializer::from_slice(body).into_iter();
            stream.try_for_each(|operation| operation.map(|one| operations.push(one)))
        }
        _ => {
            let cause = text::explain_syntax(str::from_utf8(body).unwrap_or_default(), 1);
            let detail =
                format!("the body must be a list of operations, or one operation per line{cause}");
            return Err(Error::new(ErrorCode::BadRequest, detail).hint(BATCH_HINT));
        }
    };
    if let Err(error) = parsed {
        let code = if error.is_data() { ErrorCode::BadRequest } else { ErrorCode::InvalidJson };
        let text = str::from_utf8(body).ok().filter(|_| error.is_syntax());
        let cause = text::explain_syntax(text.unwrap_or_default(), error.line());
        let detail = format!("operation {}: {error}{cause}", operations.count);
        let hint = if error.is_data() { BATCH_HINT.to_owned() } else { for_http(BATCH_JSON_HINT) };
        return Err(Error::new(code, detail).hint(hint));
    }
    operations.writes
}

const BATCH_JSON_HINT: &str =
    r#"correct the JSON; a put of text that is not JSON is {"put":{"key":"a","text":"…"}}"#;

/// Converts operations while they are parsed. An invalid one can have two bytes, so keeping them would need too much memory.
struct Operations {
    count: usize,
    /// The error is that of the first invalid operation.
    writes: Result<Vec<Write>, Error>,
}

impl Operations {
    fn push(&mut self, operation: BatchOperation<'_>) {
        if let Ok(writes) = &mut self.writes {
            match batch_write(operation) {
                Ok(write) => writes.push(write),
                Err(mut error) => {
                    error.detail = format!("operation {}: {}", self.count, error.detail);
                    self.writes = Err(error);
                }
            }
        }
        self.count += 1;
    }
}

impl<'de> Visitor<'de> for &mut Operations {
    type Value = ();

    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("a JSON list of operations")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        while let Some(operation) = list.next_element()? {
            self.push(operation);
        }
        Ok(())
    }
}

fn batch_write(operation: BatchOperation<'_>) -> Result<Write, Error> {
    let key = |key: &str| key_text(key.as_bytes()).map(Key::from);
    match (operation.put, operation.delete) {
        (Some(put), None) => {
            let value =
                value::of_put(put.value, put.text.as_deref(), put.base64.as_deref(), put.json)?;
            Ok(Write::Put { key: key(&put.key)?, value, lease: 0 })
        }
        (None, Some(delete)) => Ok(Write::Delete { key: key(&delete.key)? }),
        _ => {
            let detail = "an operation must have either `put` or `delete`";
            Err(Error::new(ErrorCode::BadRequest, detail).hint(BATCH_HINT))
        }
    }
}

/// Returns the result of a write, or the error for a condition that did not hold.
pub(crate) fn written(outcome: Outcome, conditions: &[Condition]) -> Result<Written, Problem> {
    match outcome {
        Outcome::Written(written) => Ok(written),
        Outcome::Refused(refusal) => Err(refused(&refusal, conditions)),
        Outcome::Failed { revision, failure } => {
            Err(Problem::from(Error::from(failure)).store_revision(revision))
        }
        Outcome::KeyReused { revision } => {
            let detail = "the Idempotency-Key was already used for another request";
            let error = Error::new(ErrorCode::Conflict, detail).hint(for_http(
                "use a new Idempotency-Key for each write, and the same one for its retries",
            ));
            Err(Problem::from(error).store_revision(revision))
        }
    }
}

fn refused(refusal: &Refusal, conditions: &[Condition]) -> Problem {
    let test = conditions.get(refusal.condition).map(|condition| &condition.test);
    let (code, detail) = match (test, refusal.current) {
        (Some(Predicate::Absent), Some(current)) => {
            (ErrorCode::AlreadyExists, format!("the key exists with revision {current}"))
        }
        (Some(Predicate::Revision(expected)), Some(current)) => {
            let detail = format!("the key has revision {current}, not {expected}");
            (ErrorCode::RevisionMismatch, detail)
        }
        (Some(Predicate::Value(_)), Some(current)) => {
            let detail = format!("the key has another value since revision {current}");
            (ErrorCode::RevisionMismatch, detail)
        }
        (_, None) => (ErrorCode::RevisionMismatch, "the key does not exist".to_owned()),
        // This case never happens: if the key exists, a write with the condition `Exists` is not refused.
        (_, Some(_)) => {
            (ErrorCode::RevisionMismatch, "a condition of the write was not met".to_owned())
        }
    };
    let hint = match (code, refusal.current) {
        (ErrorCode::AlreadyExists, _) => "to replace the existing value, omit the condition",
        (_, None) => "to create the key, send the request without the condition",
        (_, Some(_)) => "read the key, then repeat the write with its current revision",
    };
    let mut error = Error::new(code, detail).hint(hint);
    error.revision = refusal.current;
    Problem::from(error).store_revision(refusal.revision)
}

/// Returns the error for a write whose results have the wrong types. The write was applied.
pub(crate) fn wrong_results(written: &Written) -> Problem {
    let detail = "the results of the write do not match its operations";
    let error = Error::new(ErrorCode::Internal, detail).effect_unknown();
    Problem::from(error).store_revision(written.revision)
}
