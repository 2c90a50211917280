//! Exports a range of keys at one revision, as one line of JSON for each key, or as files.
//!
//! A line has the fields of an item in a listing, and the time to live of its lease. Each line except the last ends with
//! `"more":true`, and the last one has the `count` of all lines. So a reader recognizes an export that was cut anywhere.

mod canonical;
mod directory;
mod item;

use std::collections::BTreeMap;

use remex_model::{
    Consistency, Error, ErrorCode, KeyRange, List, ListResponse, ReadLeases, ReadOptions, Revision,
};

pub use self::canonical::is_canonical;
pub use self::directory::{
    DirectoryExport, DirectoryPlan, ExportedKey, FileChange, FileRules, Ledger, Pruning, Scratch,
    Staging, preview,
};
use self::item::{Form, write_number, write_start, write_time};
pub use self::item::{estimate_bytes, write_base64, write_item};
use crate::Call;
pub use crate::import::files::check_prefix;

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

    /// Returns whether [`Self::next`] has returned the last line.
    pub fn has_ended(&self) -> bool {
        self.first_part.is_none() && self.list.is_none()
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
        let mut part = Vec::with_capacity(estimate_bytes(&page.items).min(PART_BYTES / 4 * 5));
        let (mut leases, mut keys, mut more) = (BTreeMap::new(), 0, false);
        for item in &page.items {
            let lease = item.record.lease;
            if lease != 0 && !list.keys_only && !leases.contains_key(&lease) {
                leases.insert(lease, self.time_to_live_ms(lease).await?);
            }
            keys += 1;
            more = keys < page.items.len() || page.more;
            write_start(&mut part, item, list.keys_only, Form::Line);
            if let Some(&Some(ttl_ms)) = leases.get(&lease) {
                write_number(&mut part, r#","ttl_ms":"#, ttl_ms);
            }
            write_time(&mut part, &item.record);
            if more {
                part.extend_from_slice(br#","more":true"#);
            } else {
                write_number(&mut part, r#","count":"#, self.count + keys as u64);
            }
            part.extend_from_slice(b"}\n");
            if part.len() > PART_BYTES {
                break;
            }
        }
        self.count += keys as u64;
        list.after = page.items[..keys].last().map(|item| item.key.clone());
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
