//! The events of one open watch.

use std::convert::Infallible;
use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use remex_model::{
    Change, Consistency, Error, ErrorCode, ExtendedChanges, Get, Key, List, ReadOptions, Record,
    Revision, Watcher,
};
use remex_ops::Call;
use remex_ops::watch::Pacing;
use remex_server::{Connection, PartMemory, Server};
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep_until};

use super::encoded_events::{EncodedEvents, SelectionName};
use super::events::{ChangeType, Previous};
use super::request::WatchRequest;
use super::written_body::{BodyWriter, written_body};

/// Maximum number of existing keys that a watch reads at a time.
const EXISTING_KEYS_MAX: usize = 64;

/// Number of existing keys that a watch reads first, before it knows how large their values are.
const EXISTING_KEYS_FIRST: usize = 4;

/// Approximate size of the existing keys that a watch reads at a time. The node keeps them in memory until the client
/// reads them.
const EXISTING_BYTES: usize = 64 * 1024;

/// Estimated size of the events after which a part of the stream ends. A client that does not read keeps a few parts
/// in memory.
const PART_BYTES: usize = 16 * 1024;

/// Estimated size of an event without key and value.
const EVENT_BYTES: usize = 128;

/// What all watches of one server share.
#[derive(Debug, Default)]
pub(crate) struct Watches {
    encoded_events: EncodedEvents,
    pacing: Pacing,
}

/// Returns a body with the events of a watch that was just opened.
pub(crate) fn event_stream(
    server: &Arc<Server>,
    watches: &Arc<Watches>,
    call: &Call,
    connection: Option<Connection>,
    request: WatchRequest,
    watcher: Box<dyn Watcher>,
) -> Body {
    let (server, watches) = (Arc::clone(server), Arc::clone(watches));
    let call = call.restarted().with_follow_up(true);
    written_body(|out| async move {
        let selection_name = SelectionName::from(&request.selection);
        let stream =
            EventStream { server, watches, call, connection, request, selection_name, out };
        let mut sent = None;
        let Err(mut error) = stream.write_events(watcher, &mut sent).await;
        if error.code == ErrorCode::Draining {
            // The node describes the end of a request, not of a stream.
            error = draining();
        }
        stream.out.write(stream.request.selection.format.end(&error, sent)).await;
    })
}

struct EventStream {
    server: Arc<Server>,
    watches: Arc<Watches>,
    call: Call,
    connection: Option<Connection>,
    request: WatchRequest,
    selection_name: SelectionName,
    out: BodyWriter,
}

impl EventStream {
    /// Writes events until the watch ends. Returns the reason. `sent` is the revision up to which the client has all
    /// changes, or `None` before the event `sync`.
    async fn write_events(
        &self,
        mut watcher: Box<dyn Watcher>,
        sent: &mut Option<Revision>,
    ) -> Result<Infallible, Error> {
        let (server, out, format) = (&self.server, &self.out, self.request.selection.format);
        let start = watcher.position();
        if self.request.selection.has_previous {
            watcher.include_previous();
        }
        if self.request.has_initial {
            self.write_existing(start).await?;
        }
        out.write(format.position("sync", start)).await;
        *sent = Some(start);
        let mut drained = pin!(server.drained());
        let heartbeat = self.request.heartbeat;
        let mut heartbeats = interval_at(Instant::now() + heartbeat, heartbeat);
        heartbeats.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut had_leader, mut has_written) = (true, false);
        while !server.is_draining() {
            tokio::select! {
                biased;
                changes = watcher.next_extended(None) => {
                    let Some(changes) = changes? else { continue };
                    self.write_changes(&changes).await?;
                    *sent = Some(changes.revision());
                    has_written = true;
                }
                // No further change is ready, so the HTTP library writes the events to the connection.
                () = std::future::ready(()), if has_written => {
                    has_written = false;
                    if let Some(end) = self.watches.pacing.after_write(Instant::now()) {
                        sleep_until(end).await;
                    }
                }
                () = &mut drained => break,
                _ = heartbeats.tick() => {
                    let has_leader = server.admin().leader().is_some();
                    if !has_leader && !had_leader {
                        return Err(without_leader());
                    }
                    had_leader = has_leader;
                    let position = watcher.position();
                    out.write(format.position("progress", position)).await;
                    *sent = Some(position);
                }
            }
        }
        Err(draining())
    }

    /// Writes the keys that existed at a revision.
    async fn write_existing(&self, revision: Revision) -> Result<(), Error> {
        let selection = &self.request.selection;
        let mut memory = PartMemory::new(&self.server, self.connection.as_ref());
        for range in &selection.ranges {
            let mut list = List {
                range: range.clone(),
                limit: EXISTING_KEYS_FIRST,
                options: ReadOptions { min_revision: Some(revision), at: Some(revision) },
                ..List::default()
            };
            loop {
                let page = self.call.list(list.clone(), Consistency::Stale).await?;
                let mut part = Vec::new();
                page.items.iter().for_each(|item| selection.format.existing(&mut part, item));
                // The next page has about the same size, however large the values are.
                list.limit = (EXISTING_BYTES * page.items.len() / part.len().max(1))
                    .clamp(1, EXISTING_KEYS_MAX);
                // A copy of the key does not keep the memory of its value.
                let last = page.items.last().map(|item| Key::new(item.key.as_bytes().to_vec()));
                let has_more = page.more;
                drop(page);
                let Some(part) = memory.hold(part.into()).await else { continue };
                self.out.write(part).await;
                list.after = last;
                if !has_more {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Writes the events of one revision.
    async fn write_changes(&self, all: &ExtendedChanges) -> Result<(), Error> {
        let is_selected = |change| self.is_selected(change);
        let Some(last) = all.released.changes.iter().rposition(is_selected) else { return Ok(()) };
        let changes = &all.released.changes[..=last];
        let mut memory = PartMemory::new(&self.server, self.connection.as_ref());
        let mut start = 0;
        while start <= last {
            let end = start
                + self.part_length(
                    &changes[start..],
                    all.previous.as_deref().and_then(|it| it.get(start..)),
                );
            let part = self.encode_part(all, start..end, last).await?;
            if let Some(part) = memory.hold(part).await {
                self.out.write(part).await;
                start = end;
            }
        }
        Ok(())
    }

    fn is_selected(&self, change: &Change) -> bool {
        self.request.selection.types.contains(&ChangeType::of(change))
    }

    /// Returns the events for some changes of a revision. `last` is the position of its last selected change.
    async fn encode_part(
        &self,
        all: &ExtendedChanges,
        positions: Range<usize>,
        last: usize,
    ) -> Result<Bytes, Error> {
        let (revision, changes) = (all.revision(), &all.released.changes);
        let (encoded, id) = (&self.watches.encoded_events, (revision, positions.start));
        if let Some(part) = encoded.get(id, &self.selection_name) {
            return Ok(part);
        }
        let (format, mut part) = (self.request.selection.format, Vec::new());
        for position in positions.filter(|it| self.is_selected(&changes[*it])) {
            let previous = self.previous(all, position).await?;
            format.change(&mut part, &changes[position], revision, &previous, position == last);
        }
        let part = Bytes::from(part);
        encoded.insert(id, &self.selection_name, &part);
        Ok(part)
    }

    /// Returns how many of these changes belong to the next part. Equal watches get equal parts.
    fn part_length(&self, changes: &[Change], previous: Option<&[Option<Record>]>) -> usize {
        // The size of a previous value is unknown before it is read.
        if self.request.selection.has_previous && previous.is_none() {
            return 1;
        }
        let (mut bytes, mut previous) = (0, previous.unwrap_or_default().iter());
        let fills_part = |change: &Change| {
            let records = change.record.iter().chain(previous.next().into_iter().flatten());
            let value_bytes: usize = records.map(|record| record.value.bytes.len()).sum();
            bytes += EVENT_BYTES + change.key.as_bytes().len() + value_bytes;
            bytes >= PART_BYTES
        };
        changes.iter().position(fills_part).map_or(changes.len(), |position| position + 1)
    }

    /// Returns the record that a change has replaced. Reads it if the watcher does not provide it.
    async fn previous(&self, all: &ExtendedChanges, position: usize) -> Result<Previous, Error> {
        if !self.request.selection.has_previous {
            return Ok(None);
        }
        if let Some(previous) = &all.previous {
            return Ok(previous.get(position).cloned());
        }
        let (changed, key) = (all.revision(), &all.released.changes[position].key);
        let at = Revision(changed.get() - 1);
        let options = ReadOptions { min_revision: Some(changed), at: Some(at) };
        let get = Get { key: key.clone(), options };
        match self.call.get(get, Consistency::Stale).await {
            Ok(found) => Ok(Some(found.record)),
            // The record is no longer stored, or its key is longer than the present limit.
            Err(error) if matches!(error.code, ErrorCode::Compacted | ErrorCode::KeyTooLong) => {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}

/// Returns the error for a request that waits for a change while the server shuts down.
pub(crate) fn draining() -> Error {
    Error::new(ErrorCode::Draining, "this node is shutting down")
        .hint("continue on another node after the last revision")
        .retry_after(1_000)
}

fn without_leader() -> Error {
    let detail = "this node has no leader, so it may not receive new changes";
    Error::new(ErrorCode::NoLeader, detail).hint("continue on another node after the last revision")
}
