//! The events of a watch, as server-sent events or as NDJSON. The JSON object is the same in both formats.

use http::header::{ACCEPT, CACHE_CONTROL, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, HeaderValue};
use remex_model::{Change, Error, ErrorCode, Item, Record, Revision};
use serde::Serialize;

use crate::native::wire::{KeyBody, RecordBody};

/// Header that turns off the buffer of nginx, which would delay events.
const ACCEL_BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

/// The format of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// Server-sent events (`text/event-stream`), which browsers and `curl -N` can read.
    ServerSentEvents,
    /// One JSON object per line.
    Ndjson,
}

/// The kind of a change. It is the name of the event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ChangeType {
    Put,
    Delete,
    /// The key was deleted because its lease expired.
    Expire,
}

impl ChangeType {
    pub(super) const ALL: [Self; 3] = [Self::Put, Self::Delete, Self::Expire];

    pub(super) fn of(change: &Change) -> Self {
        match change.record {
            Some(_) => Self::Put,
            None if change.is_expired => Self::Expire,
            None => Self::Delete,
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Put => "put",
            Self::Delete => "delete",
            Self::Expire => "expire",
        }
    }
}

/// The record before a change. `None` if the watch does not request it, or if it is no longer stored. `Some(None)` if the
/// key did not exist.
pub(super) type Previous = Option<Option<Record>>;

/// The event `put`: a key was written.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = PutEvent))]
pub(crate) struct PutBody<'a> {
    #[serde(rename = "type")]
    kind: &'static str,
    #[serde(flatten)]
    record: RecordBody<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    prev: Option<Option<RecordBody<'a>>>,
    /// Whether the next event belongs to the same revision, or to the same list of existing keys.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    more: bool,
}

/// The event `delete` or `expire`: a key was deleted.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = DeleteEvent))]
pub(crate) struct DeleteBody<'a> {
    #[serde(rename = "type")]
    kind: &'static str,
    key: KeyBody<'a>,
    revision: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    prev: Option<Option<RecordBody<'a>>>,
    /// Whether the next event belongs to the same revision.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    more: bool,
}

/// An event about the stream itself: `sync`, `progress`, `compacted` or `goodbye`.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = StreamEvent))]
pub(crate) struct StreamBody<'a> {
    #[serde(rename = "type")]
    kind: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    revision: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    oldest_revision: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    detail: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hint: Option<&'a str>,
}

impl Format {
    /// Returns the format that the header `Accept` names.
    pub(crate) fn accepted(headers: &HeaderMap) -> Option<Self> {
        [Self::Ndjson, Self::ServerSentEvents].into_iter().find(|format| {
            let values = headers.get_all(ACCEPT).into_iter();
            values
                .filter_map(|value| value.to_str().ok())
                .any(|it| it.contains(format.media_type()))
        })
    }

    fn media_type(self) -> &'static str {
        match self {
            Self::ServerSentEvents => "text/event-stream",
            Self::Ndjson => "application/x-ndjson",
        }
    }

    /// Adds the headers of a stream in this format.
    pub(crate) fn add_headers(self, headers: &mut HeaderMap) {
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(self.media_type()));
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache, no-store"));
        headers.insert(ACCEL_BUFFERING, HeaderValue::from_static("no"));
    }

    /// Appends the event for a change. `is_last` must be set for the last event of its revision.
    pub(super) fn change(
        self,
        out: &mut Vec<u8>,
        change: &Change,
        revision: Revision,
        previous: &Previous,
        is_last: bool,
    ) {
        let kind = ChangeType::of(change).name();
        let key = &change.key;
        let prev = previous
            .as_ref()
            .map(|previous| previous.as_ref().map(|record| RecordBody::new(key, record)));
        let (id, more) = (is_last.then_some(revision), !is_last);
        match &change.record {
            Some(record) => {
                let record = RecordBody::new(key, record);
                self.event(out, kind, id, &PutBody { kind, record, prev, more });
            }
            None => {
                let (key, revision) = (KeyBody(key), revision.get());
                self.event(out, kind, id, &DeleteBody { kind, key, revision, prev, more });
            }
        }
    }

    /// Appends the event for a key that existed when the watch began.
    pub(super) fn existing(self, out: &mut Vec<u8>, item: &Item) {
        let kind = ChangeType::Put.name();
        let record = RecordBody::new(&item.key, &item.record);
        self.event(out, kind, None, &PutBody { kind, record, prev: None, more: true });
    }

    /// Returns the event `sync` or `progress`: the stream has sent all changes up to this revision.
    pub(super) fn position(self, kind: &'static str, revision: Revision) -> Vec<u8> {
        let mut out = Vec::new();
        let body = StreamBody { revision: Some(revision.get()), ..StreamBody::new(kind) };
        self.event(&mut out, kind, Some(revision), &body);
        out
    }

    /// Returns the last event of a stream: `compacted`, or `goodbye` if another node can continue the watch after the
    /// revision `position`.
    pub(crate) fn end(self, error: &Error, position: Option<Revision>) -> Vec<u8> {
        let is_compacted = error.code == ErrorCode::Compacted;
        let kind = if is_compacted { "compacted" } else { "goodbye" };
        let position = position.filter(|_| !is_compacted);
        let body = StreamBody {
            revision: position.map(Revision::get),
            oldest_revision: error.revision.filter(|_| is_compacted).map(Revision::get),
            code: Some(error.code.as_str()),
            detail: Some(&error.detail),
            hint: error.hint.as_deref(),
            ..StreamBody::new(kind)
        };
        let mut out = Vec::new();
        self.event(&mut out, kind, position, &body);
        out
    }

    pub(crate) fn event(
        self,
        out: &mut Vec<u8>,
        name: &str,
        id: Option<Revision>,
        body: &impl Serialize,
    ) {
        if self == Self::ServerSentEvents {
            if let Some(id) = id {
                out.extend_from_slice(format!("id: {id}\n").as_bytes());
            }
            out.extend_from_slice(format!("event: {name}\ndata: ").as_bytes());
        }
        let start = out.len();
        serde_json::to_writer(&mut *out, body)
            .expect("a structure of texts, numbers and checked JSON is valid JSON");
        // Stored JSON can have line breaks between its tokens. The field `text` keeps them, escaped.
        for byte in &mut out[start..] {
            if matches!(byte, b'\n' | b'\r') {
                *byte = b' ';
            }
        }
        out.extend_from_slice(if self == Self::ServerSentEvents { b"\n\n" } else { b"\n" });
    }
}

impl StreamBody<'_> {
    fn new(kind: &'static str) -> Self {
        let (revision, oldest_revision, code, detail, hint) = (None, None, None, None, None);
        Self { kind, revision, oldest_revision, code, detail, hint }
    }
}
