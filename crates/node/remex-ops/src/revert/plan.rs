//! [`Plan`]: the writes of a revert, up to the limits of one atomic write.

use std::collections::BTreeMap;

use remex_model::auth::Verb;
use remex_model::{
    Consistency, Error, ErrorCode, Guard, Key, KeyRange, List, ReadOptions, Revision, Write,
};

use super::SavedKeys;
use super::leases::{Leases, Warning};
use crate::Call;
use crate::deadline::now;
use crate::diff::{self, ChangedKey, Comparison, ComparisonPage};

/// Number of keys in one read.
const READ_KEYS: usize = 1000;

/// The limit that has ended a plan before the end of its range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Limit {
    Writes,
    RequestBytes,
    RangeKeys,
    Work,
    Time,
}

/// Where the earlier state is.
#[derive(Clone, Copy, Debug)]
pub(super) enum Source<'a> {
    History(Revision),
    Backup(&'a SavedKeys),
}

impl Source<'_> {
    pub(super) fn revision(self) -> Revision {
        match self {
            Self::History(revision) => revision,
            Self::Backup(saved) => saved.revision,
        }
    }

    async fn compare(self, call: &Call, rest: &Comparison) -> Result<ComparisonPage, Error> {
        match self {
            Self::History(_) => diff::compare(call, rest, READ_KEYS, Consistency::Stale).await,
            Self::Backup(saved) => saved.compare(call, rest).await,
        }
    }
}

/// The changes from the revision of the guard to an earlier state.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// Covers the range up to [`Plan::next`].
    pub(super) guard: Guard,
    /// The keys with their current and their earlier records. The latter have the leases to write.
    pub(super) changes: Vec<ChangedKey>,
    /// The first key that the plan does not cover, and the reason.
    end: Option<(Key, Limit)>,
    warnings: Vec<(Key, Warning)>,
    /// Number and size of the found changes, including those beyond the limits.
    found: (usize, usize),
    replaced_bytes: usize,
    /// Whether the whole range was searched for changes.
    has_found_all: bool,
}

impl Plan {
    /// Plans the change of a range from the revision `base` to the state in `source`. With `counts_all`, the search continues beyond
    /// the limits, for the numbers in [`Plan::refusal`].
    pub(super) async fn new(
        call: &Call,
        range: &KeyRange,
        base: Revision,
        source: Source<'_>,
        counts_all: bool,
    ) -> Result<Self, Error> {
        let mut plan = Self::default();
        (plan.guard.range, plan.guard.revision) = (range.clone(), base);
        plan.find_changes(call, source, counts_all).await?;
        plan.count_keys(call).await?;
        Ok(plan)
    }

    async fn find_changes(
        &mut self,
        call: &Call,
        source: Source<'_>,
        counts_all: bool,
    ) -> Result<(), Error> {
        let (limits, mut leases) = (call.service().limits(), Leases::default());
        let is_single = self.guard.range.as_key().is_some();
        let end = now() + call.deadline().saturating_duration_since(now()) / 2;
        let mut rest =
            Comparison::new(self.guard.range.clone(), self.guard.revision, source.revision());
        loop {
            let page = source.compare(call, &rest).await?;
            for mut change in page.keys {
                let (lease, warning) = leases.decide(call, &change, is_single).await?;
                if let Some(warning) = warning.filter(|_| self.end.is_none()) {
                    self.warnings.push((change.key.clone(), warning));
                }
                let Some(lease) = lease else { continue };
                // Many such keys are the sign of a wrong backup.
                let is_unsaved = matches!(source, Source::Backup(_)) && change.new.is_none();
                if is_unsaved && self.end.is_none() {
                    self.warnings.push((change.key.clone(), Warning::NotInBackup));
                }
                self.found.0 += 1;
                self.found.1 += change.key.bytes().len();
                if let Some(record) = &mut change.new {
                    record.lease = lease;
                    self.found.1 += record.value.bytes.len();
                }
                if self.found.0 > limits.batch_writes_max {
                    self.end_at(change.key, Limit::Writes);
                } else if self.found.1 > limits.request_bytes_max && self.found.0 > 1 {
                    self.end_at(change.key, Limit::RequestBytes);
                } else if self.end.is_none() {
                    self.add(change);
                }
            }
            self.has_found_all = page.next.is_none();
            let Some(next) = page.next else { return Ok(()) };
            if let Some(after) = next.after.as_ref().filter(|_| now() > end) {
                self.end_at(successor(after), Limit::Time);
                return Ok(());
            }
            if self.end.is_some() && !counts_all {
                return Ok(());
            }
            rest = next;
        }
    }

    /// Adds a change, unless the replaced values alone are too much work. This also bounds the memory of the plan.
    fn add(&mut self, change: ChangedKey) {
        self.replaced_bytes += change.old.as_ref().map_or(0, |record| record.value.bytes.len());
        match self.replaced_bytes > Guard::WORK_BYTES_MAX {
            true => self.end_at(change.key, Limit::Work),
            false => self.changes.push(change),
        }
    }

    /// Counts the keys that the guard compares.
    async fn count_keys(&mut self, call: &Call) -> Result<(), Error> {
        let options = ReadOptions { min_revision: None, at: Some(self.guard.revision) };
        let range = self.guard.range.clone();
        let (mut list, mut work) =
            (List { range, limit: READ_KEYS, options, ..List::default() }, 0);
        loop {
            let page = call.list(list.clone(), Consistency::Stale).await?;
            for item in page.items {
                let bytes = item.key.bytes().len() + item.record.value.bytes.len();
                let is_replaced = self.changes.binary_search_by(|it| it.key.cmp(&item.key)).is_ok();
                work += bytes / 2 + if is_replaced { bytes } else { 0 };
                let is_full = self.guard.keys == Write::LARGE_RANGE_KEYS_MAX;
                if is_full || work > Guard::WORK_BYTES_MAX {
                    self.end_at(item.key, if is_full { Limit::RangeKeys } else { Limit::Work });
                    return Ok(());
                }
                self.guard.keys += 1;
                list.after = Some(item.key);
            }
            if !page.more {
                return Ok(());
            }
        }
    }

    /// Ends the plan before a key, unless it ends earlier.
    fn end_at(&mut self, key: Key, limit: Limit) {
        if self.guard.range.contains(key.as_bytes()) {
            self.guard.range.end = Some(key.bytes().clone());
            self.changes.retain(|change| change.key < key);
            self.warnings.retain(|(other, _)| *other < key);
            self.end = Some((key, limit));
        }
    }

    /// Returns the start of the part of the range that the plan does not cover.
    pub(super) fn next(&self) -> Option<Key> {
        self.end.as_ref().map(|(key, _)| key.clone())
    }

    /// Returns the error for a revert that must be one write, if the plan does not cover its range.
    pub(super) fn refusal(&self, call: &Call) -> Option<Error> {
        let (limits, (count, bytes)) = (call.service().limits(), self.found);
        let reason = match self.end.as_ref()?.1 {
            _ if count > limits.batch_writes_max => {
                format!("the limit is {} (max-batch-ops)", limits.batch_writes_max)
            }
            Limit::Writes | Limit::RequestBytes => {
                let max = limits.request_bytes_max;
                format!("they have {bytes} bytes, and the limit is {max} (max-request-bytes)")
            }
            Limit::RangeKeys => {
                format!("it must check more than {} keys", Write::LARGE_RANGE_KEYS_MAX)
            }
            Limit::Work => {
                let max = Guard::WORK_BYTES_MAX >> 20;
                format!("it must check or replace more than {max} MiB of stored data")
            }
            Limit::Time => "comparing all keys takes longer than one request".to_owned(),
        };
        let at_least = if self.has_found_all { "" } else { "at least " };
        let keys = if count == 1 { "key" } else { "keys" };
        let detail = format!(
            "the revert of {at_least}{count} {keys} does not fit into one atomic write: {reason}"
        );
        let hint = "revert the keys in steps, each with its own revision, or use a longer prefix";
        Some(Error::new(ErrorCode::RequestTooLarge, detail).hint(hint))
    }

    /// Checks that the caller may write each changed key, so that a dry run fails like the revert.
    pub(super) async fn authorize(&self, call: &Call) -> Result<(), Error> {
        let mut parts = Vec::new();
        for ChangedKey { key, .. } in &self.changes {
            if !parts.iter().any(|part: &KeyRange| part.contains(key.as_bytes())) {
                let range = KeyRange { start: key.bytes().clone(), ..self.guard.range.clone() };
                call.permitted(Verb::Write, KeyRange::single(key), Consistency::Stale).await?;
                parts = call.permitted(Verb::Write, range, Consistency::Stale).await?;
            }
        }
        Ok(())
    }

    pub(super) fn writes(&self) -> Vec<Write> {
        let write = |ChangedKey { key, new, .. }: &ChangedKey| match new {
            Some(new) => {
                Write::Put { key: key.clone(), value: new.value.clone(), lease: new.lease }
            }
            None => Write::Delete { key: key.clone() },
        };
        self.changes.iter().map(write).collect()
    }

    /// Returns one sentence for each kind of warning.
    pub(super) fn warnings(&self) -> Vec<String> {
        let mut kinds = BTreeMap::new();
        for (key, warning) in &self.warnings {
            kinds.entry(*warning).or_insert((key, 0)).1 += 1;
        }
        kinds.into_iter().map(|(warning, (first, count))| warning.describe(first, count)).collect()
    }
}

/// Returns the smallest key after this one.
pub(super) fn successor(key: &Key) -> Key {
    Key::new([key.as_bytes(), &[0]].concat())
}
