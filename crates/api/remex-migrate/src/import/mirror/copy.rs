//! [`KeyCopy`]: gives the store all keys of etcd, as its first copy or to fill a gap.
//!
//! A copy can take longer than etcd keeps a revision. So it starts a watch first, and then reads each page at the newest
//! revision. A key that changes meanwhile also arrives through the watch. Once the watch has passed the revision of the last page,
//! the copy has exactly the keys of the watch's position.
//!
//! Invariant: no change of the watch is taken between the request for a page and its comparison. A page is then never older than a
//! change that it replaces.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use futures_util::FutureExt;
use remex_etcd::Status;
use remex_etcd::proto::method::RANGE;
use remex_etcd::proto::{KeyValue, MirrorResponse, RangeRequest};
use remex_model::mirror::StepKind;

use super::MirrorFollower;
use super::differences::Differences;
use crate::import::follower::diverged;
use crate::import::link::{Link, in_time};
use crate::import::source::{self, ChangeStream, Scan};
use crate::import::{Error, Progress};

/// Size of the keys that are written together.
const BATCH_BYTES: usize = 1 << 20;

/// A copy that waits for an operator collects the changes of etcd with each attempt. Above this size, it begins anew.
const KEPT_BYTES_MAX: usize = 1 << 30;

pub(super) struct KeyCopy {
    /// The position of the store before the copy. It is 0 for the first copy.
    base: i64,
    scan: Scan,
    /// The last key of the store in a compared page.
    last_stored: Bytes,
    differences: Differences,
    /// The compared keys have all changes up to this revision.
    pub(super) position: Option<i64>,
    /// The revision of the newest page or change.
    newest: i64,
}

impl KeyCopy {
    pub(super) async fn new(follower: &mut MirrorFollower<'_>) -> Result<Self, Error> {
        let database_bytes = follower.request(source::read_database_bytes).await?;
        Ok(Self {
            base: follower.destination.state.position,
            scan: Scan::new(database_bytes),
            last_stored: Bytes::new(),
            differences: Differences::new(),
            position: None,
            newest: 0,
        })
    }

    /// Returns `false` if the last write has succeeded despite its error, or if etcd has lost revisions.
    pub(super) fn can_continue(&self, follower: &MirrorFollower<'_>) -> bool {
        self.base == follower.destination.state.position
            && self.newest <= follower.reports.next.source_revision
    }

    /// Copies the newest keys, and returns the changes after them.
    pub(super) async fn run_with_watch(
        mut self,
        follower: &mut MirrorFollower<'_>,
    ) -> Result<ChangeStream, Error> {
        let result = Box::pin(self.copy_newest(follower)).await;
        self.keep_if_interrupted(follower, result)
    }

    /// Copies the keys of an earlier revision. Fails if etcd compacts it meanwhile.
    pub(super) async fn run_at(
        mut self,
        follower: &mut MirrorFollower<'_>,
        revision: i64,
    ) -> Result<(), Error> {
        let result = Box::pin(self.copy_at(follower, revision)).await;
        self.keep_if_interrupted(follower, result)
    }

    fn keep_if_interrupted<T>(
        mut self,
        follower: &mut MirrorFollower<'_>,
        result: Result<T, Error>,
    ) -> Result<T, Error> {
        match &result {
            // The changes of the compared keys are lost.
            Err(Error::Source(status)) if *status == Status::COMPACTED => {}
            Err(Error::TemporaryFile(_)) => {}
            Err(_) if self.differences.bytes > KEPT_BYTES_MAX => {}
            Err(_) => {
                self.scan.page_size.begin_again();
                follower.destination.interrupted = Some(self);
            }
            Ok(_) => {}
        }
        result
    }

    async fn copy_at(
        &mut self,
        follower: &mut MirrorFollower<'_>,
        revision: i64,
    ) -> Result<(), Error> {
        self.position = Some(revision);
        self.newest = revision;
        let mut stored = StoredKeys::after(Bytes::new());
        while let Some(request) = self.scan.request() {
            self.compare_page(follower, RangeRequest { revision, ..request }, &mut stored).await?;
        }
        self.finish(follower).await
    }

    async fn copy_newest(
        &mut self,
        follower: &mut MirrorFollower<'_>,
    ) -> Result<ChangeStream, Error> {
        let mut changes = follower.open_changes(self.position).await?;
        self.position = Some(changes.position);
        // A key that has interrupted the copy, such as one above a limit, may have been deleted since.
        self.newest = changes.position.max(follower.reports.next.source_revision);
        self.catch_up(follower, &mut changes).await?;
        let mut stored = StoredKeys::after(self.last_stored.clone());
        while let Some(request) = self.scan.request() {
            // The first copy has no history, so the order of its keys does not matter.
            if self.base == 0 && self.differences.bytes >= BATCH_BYTES {
                self.write(follower, StepKind::Copy).await?;
            }
            self.compare_page(follower, request, &mut stored).await?;
            while let Some(arrived) = changes.next().now_or_never() {
                self.add_changes(&arrived.map_err(Error::Source)?)?;
            }
        }
        self.catch_up(follower, &mut changes).await?;
        self.finish(follower).await?;
        Ok(changes)
    }

    /// Waits until the watch has reached the newest page.
    async fn catch_up(
        &mut self,
        follower: &mut MirrorFollower<'_>,
        changes: &mut ChangeStream,
    ) -> Result<(), Error> {
        while changes.position < self.newest {
            let arrived =
                follower.request(async |source| in_time(&source.traffic, changes.next()).await);
            self.add_changes(&arrived.await?)?;
        }
        Ok(())
    }

    fn add_changes(&mut self, changes: &[KeyValue]) -> Result<(), Error> {
        let Some(last) = changes.last() else { return Ok(()) };
        self.newest = self.newest.max(last.mod_revision);
        for change in changes {
            self.differences.add(change)?;
            self.scan.page_size.add_change(change);
        }
        self.position = Some(last.mod_revision);
        Ok(())
    }

    /// Reads a page of etcd, and collects its differences from the store. After a failure, the same page is next.
    async fn compare_page(
        &mut self,
        follower: &mut MirrorFollower<'_>,
        request: RangeRequest,
        stored: &mut StoredKeys,
    ) -> Result<(), Error> {
        let page = follower.request(async |source| source.call_once(RANGE, &request).await).await?;
        if request.revision == 0
            && let Some(header) = &page.header
        {
            self.newest = self.newest.max(header.revision);
        }
        let store = &mut follower.destination;
        let end = self.scan.end_of(&page);
        let mut unmatched = BTreeMap::from_iter(page.kvs.iter().map(|kv| (&kv.key, kv)));
        let mut last_stored = self.last_stored.clone();
        while let Some(old) = stored.next_before(&mut store.link, end.as_ref()).await? {
            last_stored = old.key.clone();
            match unmatched.remove(&old.key) {
                Some(new) if *new == old => {}
                Some(new) => self.add_key(new, Some(&old), &store.state)?,
                // This copy has written the key itself.
                None if old.key < request.key => {}
                None => self.differences.add(&KeyValue { key: old.key, ..KeyValue::default() })?,
            }
        }
        for new in unmatched.into_values() {
            self.add_key(new, None, &store.state)?;
        }
        self.last_stored = last_stored;
        self.scan.advance(&page);
        follower.show(Progress::Reading { keys: self.scan.read_keys, total: self.scan.total_keys });
        Ok(())
    }

    /// Adds a key that the store lacks, or has as `old`. In a gap, fails unless later writes to etcd explain the difference.
    fn add_key(
        &mut self,
        new: &KeyValue,
        old: Option<&KeyValue>,
        state: &MirrorResponse,
    ) -> Result<(), Error> {
        let is_overwritten = old.is_some_and(|old| {
            old.create_revision == new.create_revision && old.version < new.version
        });
        let is_created = new.create_revision > self.base;
        // An interrupted copy may have written the changes up to the revision of the store.
        let is_later = new.mod_revision > state.revision;
        if self.base > 0 && !(is_later && (is_overwritten || is_created)) {
            return Err(diverged(self.base));
        }
        self.differences.add(new)
    }

    async fn finish(&mut self, follower: &mut MirrorFollower<'_>) -> Result<(), Error> {
        if self.base == 0 {
            self.write(follower, StepKind::Copy).await?;
            // The last step makes the mirror look complete.
            follower.add_other_leases().await?;
            self.write(follower, StepKind::LastCopy).await?;
        } else if self.newest == self.base + 1 && self.differences.bytes > 0 {
            // If only one revision is missing, the differences are exactly its changes.
            self.write(follower, StepKind::Revisions).await?;
        } else {
            self.write(follower, StepKind::LastGap).await?;
            follower.show(Progress::Gap { last: self.base, next: self.newest });
        }
        follower.destination.copied_revision = self.newest;
        follower.destination.is_checked = true;
        Ok(())
    }

    /// Writes the differences. Only the last step has the kind `last_kind`.
    async fn write(
        &mut self,
        follower: &mut MirrorFollower<'_>,
        last_kind: StepKind,
    ) -> Result<(), Error> {
        let written = follower.destination.state.revision;
        let mut places = self.differences.sorted(self.newest);
        let kind = if last_kind.is_copy() { StepKind::Copy } else { StepKind::Gap };
        if kind == StepKind::Gap {
            // The earlier ones were written before an interruption.
            places.retain(|place| place.revision > written);
        } else if written < self.newest {
            // Watchers must see the new revision before its first keys, or they would take these for all of its changes.
            self.write_batch(follower, &[], kind).await?;
        }
        let mut batch = Vec::new();
        let mut bytes = 0;
        for revision in places.chunk_by(|a, b| a.revision == b.revision) {
            if bytes >= BATCH_BYTES {
                self.write_batch(follower, &batch, kind).await?;
                batch.clear();
                bytes = 0;
            }
            for place in revision {
                batch.push(self.differences.read(*place).map_err(Error::TemporaryFile)?);
                bytes += place.bytes;
            }
        }
        self.write_batch(follower, &batch, last_kind).await?;
        self.differences = Differences::new();
        Ok(())
    }

    async fn write_batch(
        &self,
        follower: &mut MirrorFollower<'_>,
        changes: &[KeyValue],
        kind: StepKind,
    ) -> Result<(), Error> {
        follower.add_leases_of(changes).await?;
        match kind.is_copy() {
            true => follower.destination.write_copy(changes, self.newest, kind).await,
            false => follower.destination.write_revisions(changes, self.newest, kind).await,
        }
    }
}

/// Reads the keys of the store in order.
struct StoredKeys {
    page: VecDeque<KeyValue>,
    /// The key after which the next page begins. `None` after the last page.
    after: Option<Bytes>,
}

impl StoredKeys {
    fn after(key: Bytes) -> Self {
        Self { page: VecDeque::new(), after: Some(key) }
    }

    async fn next_before(
        &mut self,
        link: &mut Link,
        end: Option<&Bytes>,
    ) -> Result<Option<KeyValue>, Error> {
        if self.page.is_empty()
            && let Some(after) = self.after.take()
        {
            let page = link.read_keys_after(after).await.map_err(Error::Target)?;
            if page.more {
                self.after = page.kvs.last().map(|kv| kv.key.clone());
            }
            self.page = page.kvs.into();
        }
        Ok(self.page.pop_front_if(|kv| end.is_none_or(|end| kv.key < *end)))
    }
}
