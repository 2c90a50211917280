//! Exports a range of keys at one revision, as one line of JSON for each key, or as files.
//!
//! A line has the fields of an item in a listing, and the time to live of its lease. Each line except the last ends with
//! `"more":true`, and the last one has the `count` of all lines. So a reader recognizes an export that was cut anywhere.

mod canonical;
mod directory;

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use remex_model::{
    Consistency, Error, ErrorCode, Item, Key, KeyRange, List, ListResponse, ReadLeases,
    ReadOptions, Revision, Value,
};
use serde::Serialize;
use serde_json::value::RawValue;

pub use self::canonical::is_canonical;
pub use self::directory::{DirectoryExport, DirectoryPlan, FileChange};
use crate::Call;

/// A part ends with the line that exceeds this size. An export keeps nothing else while it waits for its reader.
const PART_BYTES: usize = 256 * 1024;

/// Number of keys in the first read, before the size of the values is known.
const FIRST_PAGE_KEYS: usize = 16;

/// An export that has begun.
#[derive(Debug)]
pub struct Export {
    call: Call,
    revision: Revision,
    /// The read of the next part. `None` after the last part.
    list: Option<List>,
    first_part: Option<Vec<u8>>,
    count: u64,
}

#[derive(Serialize)]
struct Line<'a> {
    key: Shown<'a>,
    #[serde(flatten)]
    value: Option<ValueFields<'a>>,
    revision: u64,
    create_revision: u64,
    version: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    lease: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    time: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    count: Option<u64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    more: bool,
}

#[derive(Serialize)]
struct ValueFields<'a> {
    value: Shown<'a>,
    json: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<&'a str>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Shown<'a> {
    Json(&'a RawValue),
    Text(&'a str),
    Bytes { base64: String },
}

impl Export {
    /// Reads the first part, so that a refusal precedes all output.
    ///
    /// # Errors
    /// See [`Call::list`].
    pub async fn open(
        call: &Call,
        range: KeyRange,
        options: ReadOptions,
        keys_only: bool,
        consistency: Consistency,
    ) -> Result<Self, Error> {
        let list = List { range, limit: FIRST_PAGE_KEYS, keys_only, options, ..List::default() };
        let page = call.list(list.clone(), consistency).await?;
        let (call, revision) = (call.restarted().with_follow_up(true), page.revision);
        let mut export = Self { call, revision, list: None, first_part: None, count: 0 };
        let options = ReadOptions { min_revision: Some(revision), at: Some(revision) };
        export.first_part = Some(export.encode(List { options, ..list }, page).await?);
        Ok(export)
    }

    /// Returns the revision of all keys.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// Returns the next whole lines, or `None` after the last line.
    ///
    /// # Errors
    /// [`ErrorCode::Compacted`] if the history has lost the revision meanwhile, and the errors of [`Call::list`].
    pub async fn next(&mut self) -> Result<Option<Vec<u8>>, Error> {
        if let Some(part) = self.first_part.take() {
            return Ok(Some(part));
        }
        let Some(list) = self.list.clone() else { return Ok(None) };
        // A read of local data never waits, so a fast reader would keep other tasks from running.
        tokio::task::yield_now().await;
        // The state at a revision never changes, so a stale read is exact.
        let page = self.call.list(list.clone(), Consistency::Stale).await;
        let page = page.map_err(|error| match error.code {
            ErrorCode::Compacted => error.hint(
                "the export took longer than the history lasts; raise the cluster settings \
                 history-age and history-bytes, and export again",
            ),
            _ => error,
        })?;
        self.encode(list, page).await.map(Some)
    }

    /// Encodes as many keys of a page as fit into a part, and prepares the read of the next part.
    async fn encode(&mut self, mut list: List, page: ListResponse) -> Result<Vec<u8>, Error> {
        let (mut part, mut leases, mut keys, mut more) = (Vec::new(), BTreeMap::new(), 0, false);
        for item in &page.items {
            let lease = item.record.lease;
            if lease != 0 && !list.keys_only && !leases.contains_key(&lease) {
                leases.insert(lease, self.time_to_live_ms(lease).await?);
            }
            keys += 1;
            more = keys < page.items.len() || page.more;
            let line = Line {
                ttl_ms: leases.get(&lease).copied().flatten(),
                count: (!more).then_some(self.count + keys as u64),
                more,
                ..Line::new(item, list.keys_only)
            };
            let start = part.len();
            serde_json::to_writer(&mut part, &line).expect("all names of fields are text");
            // JSON has line breaks only between its tokens.
            part[start..]
                .iter_mut()
                .filter(|it| matches!(it, b'\n' | b'\r'))
                .for_each(|it| *it = b' ');
            part.push(b'\n');
            list.after = Some(item.key.clone());
            if part.len() > PART_BYTES {
                break;
            }
        }
        self.count += keys as u64;
        list.limit = if part.len() > PART_BYTES { keys } else { 2 * keys };
        self.list = more.then_some(list);
        Ok(part)
    }

    /// Returns `None` if the lease has ended, or belongs to another user.
    async fn time_to_live_ms(&self, lease: u64) -> Result<Option<u64>, Error> {
        let read = ReadLeases::One { lease, after: None, limit: 1 };
        match self.call.leases(read, Consistency::Stale).await {
            Ok(page) => Ok(page.leases.first().map(|lease| lease.ttl_ms)),
            Err(error) if error.code == ErrorCode::Denied => Ok(None),
            Err(error) => Err(error),
        }
    }
}

impl<'a> Line<'a> {
    fn new(Item { key, record }: &'a Item, keys_only: bool) -> Self {
        let time_ms = i64::try_from(record.time_ms).ok();
        let time = time_ms.and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
        Self {
            key: Shown::of_key(key),
            value: (!keys_only).then(|| ValueFields::new(&record.value)),
            revision: record.mod_revision.get(),
            create_revision: record.create_revision.get(),
            version: record.version,
            lease: (record.lease != 0).then(|| format!("{:016x}", record.lease)),
            ttl_ms: None,
            time: time.map(|time| format!("{time:.3}")),
            count: None,
            more: false,
        }
    }
}

impl<'a> ValueFields<'a> {
    fn new(value: &'a Value) -> Self {
        let text = str::from_utf8(&value.bytes).ok();
        if let Some(text) = text.filter(|_| value.json)
            && let Ok(json) = serde_json::from_str(text)
        {
            let text = (!is_canonical(text)).then_some(text);
            return Self { value: Shown::Json(json), json: true, text };
        }
        // The escape of a control character has six bytes, so the line of a large value would not fit into an import.
        let is_control = |byte: u8| byte < b' ' && !matches!(byte, b'\t' | b'\n' | b'\r');
        let text = text.filter(|text| !text.bytes().any(is_control));
        let value = text.map_or_else(|| Shown::of_bytes(&value.bytes), Shown::Text);
        Self { value, json: false, text: None }
    }
}

impl<'a> Shown<'a> {
    fn of_key(key: &'a Key) -> Self {
        key.as_text().map_or_else(|| Self::of_bytes(key.as_bytes()), Self::Text)
    }

    fn of_bytes(bytes: &[u8]) -> Self {
        Self::Bytes { base64: STANDARD.encode(bytes) }
    }
}
