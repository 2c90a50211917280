//! Compares all keys of the store with those of etcd at one revision: to check them, for the first copy, or to fill a gap.

use std::collections::VecDeque;

use bytes::Bytes;
use remex_etcd::proto::KeyValue;
use remex_model::mirror::StepKind;

use super::Mirror;
use crate::import::source::{self, ALL_KEYS};
use crate::import::target::STEP_BYTES;
use crate::import::{Error, Progress};

/// etcd limits a page only by its number of keys, so that number follows the size of the previous values.
const PAGE_BYTES: usize = 4 << 20;
const FIRST_PAGE_KEYS: usize = 16;
const PAGE_KEYS_MAX: usize = 500;

/// A key that differs, as etcd and the store have it.
enum Difference {
    OnlyInEtcd(KeyValue),
    OnlyInStore(KeyValue),
    Changed { etcd: KeyValue, store: KeyValue },
}

/// The unread keys of one side, in order.
#[derive(Default)]
struct Pages {
    keys: VecDeque<KeyValue>,
    /// The last key of the last page.
    last: Bytes,
    has_ended: bool,
}

impl Pages {
    fn needs_page(&self) -> bool {
        self.keys.is_empty() && !self.has_ended
    }

    fn add(&mut self, keys: Vec<KeyValue>, more: bool) {
        self.last = keys.last().map(|kv| kv.key.clone()).unwrap_or_default();
        self.has_ended = !more || keys.is_empty();
        self.keys = keys.into();
    }
}

/// Reads both sides page by page.
struct Comparison {
    revision: i64,
    etcd: Pages,
    store: Pages,
    page_keys: usize,
    read_keys: u64,
}

impl Comparison {
    fn new(revision: i64) -> Self {
        let (etcd, store) = Default::default();
        Self { revision, etcd, store, page_keys: FIRST_PAGE_KEYS, read_keys: 0 }
    }

    /// Returns the next difference. The caller may write the keys that were returned before.
    async fn next(&mut self, mirror: &mut Mirror<'_>) -> Result<Option<Difference>, Error> {
        loop {
            if self.etcd.needs_page() {
                self.read_etcd(mirror).await?;
            }
            if self.store.needs_page() {
                let page = mirror.store.read_page(self.store.last.clone()).await?;
                self.store.add(page.kvs, page.more);
            }
            let next_key = self.etcd.keys.front().into_iter().chain(self.store.keys.front());
            let next_key = next_key.map(|kv| &kv.key).min().cloned();
            let is_next = |kv: &mut KeyValue| Some(&kv.key) == next_key.as_ref();
            let etcd = self.etcd.keys.pop_front_if(is_next);
            let store = self.store.keys.pop_front_if(is_next);
            return Ok(match (etcd, store) {
                (Some(etcd), Some(store)) if etcd == store => continue,
                (Some(etcd), Some(store)) => Some(Difference::Changed { etcd, store }),
                (Some(etcd), None) => Some(Difference::OnlyInEtcd(etcd)),
                (None, Some(store)) => Some(Difference::OnlyInStore(store)),
                (None, None) => None,
            });
        }
    }

    async fn read_etcd(&mut self, mirror: &mut Mirror<'_>) -> Result<(), Error> {
        let start = [&self.etcd.last[..], &ALL_KEYS].concat().into();
        let limit = i64::try_from(self.page_keys).expect("a page has few keys");
        let request = source::read_page(&mut mirror.source, start, limit, self.revision);
        let page = mirror.store.wait(request).await?;
        let total = self.read_keys.saturating_add(page.count.max(0).cast_unsigned());
        self.read_keys += page.kvs.len() as u64;
        (mirror.store.progress)(Progress::Reading { keys: self.read_keys, total });
        let largest = page.kvs.iter().map(size_of_change).max().unwrap_or(1);
        self.page_keys = (PAGE_BYTES / largest).clamp(1, PAGE_KEYS_MAX.min(2 * self.page_keys));
        self.etcd.add(page.kvs, page.more);
        Ok(())
    }
}

/// The last change of a key in a gap. It has no value, because the changes must be sorted before they are written.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct MissedChange {
    revision: i64,
    key: Bytes,
    is_delete: bool,
    bytes: usize,
}

impl MissedChange {
    fn new(change: &KeyValue) -> Self {
        Self {
            revision: change.mod_revision,
            // The key would keep its whole page in memory.
            key: Bytes::copy_from_slice(&change.key),
            is_delete: change.version == 0,
            bytes: size_of_change(change),
        }
    }
}

impl Mirror<'_> {
    /// Fails unless etcd had exactly the keys of the store at its revision. A restored etcd keeps its cluster id, and soon
    /// has the same revisions again, so only the keys show it.
    pub(super) async fn check_keys(&mut self) -> Result<(), Error> {
        let revision = self.store.state.position;
        match Comparison::new(revision).next(self).await? {
            None => Ok(()),
            Some(_) => Err(diverged(revision)),
        }
    }

    /// Gives the store the keys of a revision, without a history. An interrupted copy has left some of them.
    pub(super) async fn copy(&mut self, revision: i64) -> Result<(), Error> {
        // Watchers must see the new revision before its first keys, or they would take these for all of its changes.
        self.store.write_copy(&[], revision, StepKind::Copy).await?;
        let mut comparison = Comparison::new(revision);
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while let Some(difference) = comparison.next(self).await? {
            let change = difference.into_change(revision);
            bytes += size_of_change(&change);
            batch.push(change);
            if bytes >= STEP_BYTES {
                self.add_leases_of(&batch).await?;
                self.store.write_copy(&batch, revision, StepKind::Copy).await?;
                (batch, bytes) = (Vec::new(), 0);
            }
        }
        self.add_leases_of(&batch).await?;
        self.store.write_copy(&batch, revision, StepKind::LastCopy).await?;
        self.copied_revision = revision;
        Ok(())
    }

    /// Gives the store the keys of the revision `end`, and keeps its history.
    pub(super) async fn fill_gap(&mut self, end: i64) -> Result<(), Error> {
        let last = self.store.state.position;
        let written = self.store.state.revision;
        (self.store.progress)(Progress::Compacted);
        let (mut comparison, mut missed) = (Comparison::new(end), Vec::new());
        while let Some(difference) = comparison.next(self).await? {
            if !difference.is_later_change(last, written) {
                return Err(diverged(last));
            }
            missed.push(MissedChange::new(&difference.into_change(end)));
        }
        missed.sort_unstable();
        // If only one revision is missing, the differences are exactly its changes.
        let has_gap = end > last + 1 || missed.is_empty();
        let (mut batch, mut bytes) = (0..0, 0);
        for revision in missed.chunk_by(|a, b| a.revision == b.revision) {
            if bytes >= PAGE_BYTES {
                self.write_missed(&missed[batch.clone()], end, StepKind::Gap).await?;
                (batch.start, bytes) = (batch.end, 0);
            }
            batch.end += revision.len();
            bytes += revision.iter().map(|change| change.bytes).sum::<usize>();
        }
        let kind = if has_gap { StepKind::LastGap } else { StepKind::Revisions };
        self.write_missed(&missed[batch], end, kind).await?;
        if has_gap {
            (self.store.progress)(Progress::Gap { last, next: end });
        }
        self.copied_revision = end;
        Ok(())
    }

    async fn write_missed(
        &mut self,
        missed: &[MissedChange],
        end: i64,
        kind: StepKind,
    ) -> Result<(), Error> {
        let (deleted, written): (Vec<_>, Vec<_>) = missed.iter().partition(|it| it.is_delete);
        let mut changes = Vec::new();
        for keys in written.chunks(PAGE_KEYS_MAX) {
            let keys = keys.iter().map(|change| change.key.clone()).collect();
            changes.extend(self.store.wait(source::read_keys(&mut self.source, keys, end)).await?);
        }
        changes.extend(deleted.iter().map(|change| deletion(change.key.clone(), end)));
        self.add_leases_of(&changes).await?;
        self.store.write_revisions(&changes, end, kind).await
    }
}

impl Difference {
    /// Returns whether writes to etcd explain the difference. The store has all keys of the revision `complete`, and an
    /// interrupted copy may have added the changes up to `written`.
    fn is_later_change(&self, complete: i64, written: i64) -> bool {
        let (etcd, store) = match self {
            Self::OnlyInStore(_) => return true,
            Self::OnlyInEtcd(etcd) => (etcd, None),
            Self::Changed { etcd, store } => (etcd, Some(store)),
        };
        let is_overwritten = store.is_some_and(|store| {
            store.create_revision == etcd.create_revision && store.version < etcd.version
        });
        etcd.mod_revision > written && (is_overwritten || etcd.create_revision > complete)
    }

    /// Returns the write that removes the difference. The revision of a delete is unknown, so it gets `revision`.
    fn into_change(self, revision: i64) -> KeyValue {
        match self {
            Self::OnlyInEtcd(etcd) | Self::Changed { etcd, .. } => etcd,
            Self::OnlyInStore(store) => deletion(store.key, revision),
        }
    }
}

/// Every user of Remex can read the reason, so it names no key.
fn diverged(revision: i64) -> Error {
    Error::Diverged(format!(
        "etcd was restored or replaced: its keys do not match those that Remex has copied up to \
         revision {revision}"
    ))
}

fn deletion(key: Bytes, mod_revision: i64) -> KeyValue {
    KeyValue { key, mod_revision, ..KeyValue::default() }
}

fn size_of_change(change: &KeyValue) -> usize {
    size_of::<KeyValue>() + change.key.len() + change.value.len()
}
