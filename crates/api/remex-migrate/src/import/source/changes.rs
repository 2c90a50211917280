//! [`ChangeStream`]: a watch of all keys.
//!
//! After a pause, etcd puts up to 1,000 revisions into one response, whatever their size. The stream returns each revision as
//! soon as it has arrived, so a lost connection repeats little. It does not request etcd's fragments, because etcd needs quadratic
//! time to cut many small events into them.

use futures_util::FutureExt;
use remex_etcd::client::{Part, PartReceiver, Sender};
use remex_etcd::proto::method::WATCH;
use remex_etcd::proto::{KeyValue, WatchCreateRequest, WatchRequest, WatchResponse, event_type};
use remex_etcd::{Code, Status};

use super::{ALL_KEYS, size_of_change};
use crate::import::link::{Link, in_time};

/// Changes that have already arrived are collected up to this size, and written together.
const BATCH_BYTES: usize = 1 << 20;

/// Limit for the memory of one revision.
const REVISION_BYTES_MAX: usize = 1 << 30;

pub(in crate::import) struct ChangeStream {
    /// The stream ends with its sender.
    _requests: Sender<WatchRequest>,
    responses: PartReceiver<WatchResponse>,
    /// Changes that were received, but not returned yet.
    changes: Vec<KeyValue>,
    bytes: usize,
    /// Number of `changes` whose revision is complete.
    complete: usize,
    /// It is returned after the last complete revision.
    failure: Option<Status>,
    /// The changes up to this revision were returned, or are not wanted.
    pub(in crate::import) position: i64,
    /// The oldest revision of etcd, after [`Status::COMPACTED`].
    pub(in crate::import) compacted: i64,
}

impl ChangeStream {
    /// Watches the changes after a revision, or without one from now on.
    pub(in crate::import) async fn open(
        source: &mut Link,
        after: Option<i64>,
    ) -> Result<Self, Status> {
        let create = WatchCreateRequest {
            key: ALL_KEYS,
            range_end: ALL_KEYS,
            // After a compaction at the next revision, some versions of etcd omit its deletes without an error.
            start_revision: after.unwrap_or(0),
            ..WatchCreateRequest::default()
        };
        let request = WatchRequest { create_request: Some(create), ..WatchRequest::default() };
        let (_requests, mut responses) = source.open(WATCH, &request).await?;
        let created = in_time(&source.traffic, responses.next()).await?.ok_or(Status::STOPPED)?;
        if created.canceled {
            // A watch has no status code, so a read must show whether the cause is permanent, such as a missing permission.
            super::count_keys(source).await?;
            return Err(Status::new(Code::Canceled, created.cancel_reason));
        }
        Ok(Self {
            _requests,
            responses: PartReceiver::new(responses),
            changes: Vec::new(),
            bytes: 0,
            complete: 0,
            failure: None,
            position: after.unwrap_or(created.header.unwrap_or_default().revision),
            compacted: 0,
        })
    }

    /// Waits for data, and returns the whole revisions that have arrived, perhaps none. A delete has the version 0. No change
    /// is lost if the caller drops the future.
    pub(in crate::import) async fn next(&mut self) -> Result<Vec<KeyValue>, Status> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        let mut arrived = Some(self.responses.next().await);
        while let Some(result) = arrived {
            self.failure = result.and_then(|part| self.add(part)).err();
            if self.failure.is_some() || (self.complete > 0 && self.bytes >= BATCH_BYTES) {
                break;
            }
            arrived = self.responses.next().now_or_never();
        }
        let changes = Vec::from_iter(self.changes.drain(..self.complete));
        self.complete = 0;
        self.bytes -= changes.iter().map(size_of_change).sum::<usize>();
        if let Some(last) = changes.last() {
            self.position = last.mod_revision;
        }
        Ok(changes)
    }

    fn add(&mut self, part: Option<Part<WatchResponse>>) -> Result<(), Status> {
        let Part { fields, is_last, .. } = part.ok_or(Status::STOPPED)?;
        if fields.compact_revision != 0 {
            self.compacted = fields.compact_revision;
            return Err(Status::COMPACTED);
        }
        if fields.canceled {
            return Err(Status::new(Code::Canceled, fields.cancel_reason));
        }
        for event in fields.events {
            let mut change = event.kv.unwrap_or_default();
            if change.mod_revision <= self.position {
                continue;
            }
            if event.kind == event_type::DELETE {
                change.version = 0;
                change.lease = 0;
            }
            if self.changes.last().is_some_and(|last| last.mod_revision != change.mod_revision) {
                self.complete = self.changes.len();
            }
            self.bytes += size_of_change(&change);
            self.changes.push(change);
        }
        // etcd never spreads a revision over two responses.
        if is_last {
            self.complete = self.changes.len();
        }
        if self.bytes > REVISION_BYTES_MAX {
            return Err(Status::fixed(Code::ResourceExhausted, "a revision has more than 1 GiB"));
        }
        Ok(())
    }
}
