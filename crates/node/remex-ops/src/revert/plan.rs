//! [`Plan`]: the writes of a revert, up to the limits of one atomic write.
//!
//! A revert gives a range its earlier state with ordinary puts and deletes. Their *guard* makes them fail if the range has
//! changed since it was read. A revert that is too large for one write can run in *steps*, each with its own plan.
//!
//! The reads of keys may be `Stale`, because they name their revision, and the caller has made a linearizable read before.
//!
//! A plan is made in two passes over the range, both in the order of the keys:
//!
//! 1. Find the keys that differ from their earlier state, and decide what to write for each.
//! 2. Count all current keys, also the unchanged ones. The [`Guard`] needs their number to notice a delete.
//!
//! Either pass can reach a limit. The plan then *ends* before that key, and drops what it has found beyond it. So a plan
//! always covers a gapless first part of the range, and a further step can continue at [`Plan::next`].

use std::collections::BTreeMap;

use remex_model::auth::Verb;
use remex_model::{
    Consistency, Error, ErrorCode, Guard, Item, Key, KeyRange, Limits, List, ReadOptions, Revision,
    Write,
};

use super::SavedKeys;
use super::leases::{Decision, Leases, Warning};
use crate::Call;
use crate::deadline::now;
use crate::diff::{self, ChangedKey, Comparison, ComparisonPage};

/// Number of keys in one read.
const READ_KEYS: usize = 1000;

/// The limit that has ended a plan before the end of its range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Limit {
    /// The number of writes in one batch.
    Writes,
    /// The size of the written keys and values.
    RequestBytes,
    /// The number of keys that a guard may check.
    RangeKeys,
    /// The stored data that every node must check or replace when it applies the write.
    Work,
    /// The deadline of the request.
    Time,
}

/// Where a plan ends before the end of its range, and why.
#[derive(Debug)]
struct End {
    /// The first key that the plan does not cover.
    key: Key,
    limit: Limit,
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

    /// Returns the next keys that differ. `rest` is the part of the comparison that earlier pages have not covered.
    async fn compare(self, call: &Call, rest: &Comparison) -> Result<ComparisonPage, Error> {
        match self {
            Self::History(_) => {
                diff::compare_with_old_writes(call, rest, READ_KEYS, Consistency::Stale).await
            }
            Self::Backup(saved) => saved.compare(call, rest).await,
        }
    }
}

/// The changes from the revision of the guard to an earlier state.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// Covers the range up to [`Plan::next`].
    pub(super) guard: Guard,
    /// The keys in order, with the current record in `old` and the earlier one in `new`. The latter has the lease to write.
    pub(super) changes: Vec<ChangedKey>,
    /// `None` if the plan covers its whole range.
    end: Option<End>,
    warnings: Vec<(Key, Warning)>,
    /// Number of the found changes, including those beyond the end.
    found_count: usize,
    /// The size of their keys and new values.
    found_bytes: usize,
    /// The size of the current values in `changes`.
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
        plan.guard.range = range.clone();
        plan.guard.revision = base;
        plan.find_changes(call, source, counts_all).await?;
        // This comes second, because the work for a key depends on whether the plan replaces it.
        plan.count_keys(call).await?;
        Ok(plan)
    }

    /// Makes the first pass.
    async fn find_changes(
        &mut self,
        call: &Call,
        source: Source<'_>,
        counts_all: bool,
    ) -> Result<(), Error> {
        let limits = call.service().limits();
        let mut leases = Leases::default();
        // A deleted key whose lease has ended returns without a lease only if the user has named that key, and not a prefix.
        let is_single = self.guard.range.as_key().is_some();
        // The other half of the time is for the second pass and the write.
        let time_left = call.deadline().saturating_duration_since(now());
        let search_deadline = now() + time_left / 2;
        let mut rest =
            Comparison::new(self.guard.range.clone(), self.guard.revision, source.revision());
        loop {
            let page = source.compare(call, &rest).await?;
            for mut change in page.keys {
                // A lease that has ended cannot return, so the key may get another lease or none, or be skipped.
                let decision = leases.decide(call, &change, is_single).await?;
                if let Some(warning) = decision.warning() {
                    self.warn(&change.key, warning);
                }
                let Decision::Revert { lease, .. } = decision else { continue };
                if let Some(earlier) = &mut change.new {
                    earlier.lease = lease;
                } else if matches!(source, Source::Backup(_)) {
                    // Many such keys are the sign of a wrong backup.
                    self.warn(&change.key, Warning::NotInBackup);
                }
                self.add(change, &limits);
            }
            let Some(next) = page.next else {
                self.has_found_all = true;
                return Ok(());
            };
            // The search stops only after it has covered some key. Otherwise, the next step would repeat this one.
            if let Some(last_covered) = &next.after
                && now() > search_deadline
            {
                self.end_at(successor(last_covered), Limit::Time);
                return Ok(());
            }
            if self.end.is_some() && !counts_all {
                return Ok(());
            }
            rest = next;
        }
    }

    /// Adds a warning, unless its key belongs to a later step.
    fn warn(&mut self, key: &Key, warning: Warning) {
        if self.end.is_none() {
            self.warnings.push((key.clone(), warning));
        }
    }

    /// Adds a change, or ends the plan before it if it exceeds a limit. After the end, only counts it.
    fn add(&mut self, change: ChangedKey, limits: &Limits) {
        self.found_count += 1;
        self.found_bytes += change.key.bytes().len();
        if let Some(earlier) = &change.new {
            self.found_bytes += earlier.value.bytes.len();
        }
        if self.end.is_some() {
            return;
        }
        if self.found_count > limits.batch_writes_max {
            self.end_at(change.key, Limit::Writes);
            return;
        }
        // The first change passes at any size, because a step without changes would never get beyond it.
        if self.found_bytes > limits.request_bytes_max && self.found_count > 1 {
            self.end_at(change.key, Limit::RequestBytes);
            return;
        }
        // The second pass computes the exact work. But the plan keeps these values, so its memory needs a bound now.
        if let Some(current) = &change.old {
            self.replaced_bytes += current.value.bytes.len();
        }
        if self.replaced_bytes > Guard::WORK_BYTES_MAX {
            self.end_at(change.key, Limit::Work);
            return;
        }
        self.changes.push(change);
    }

    /// Makes the second pass: counts the keys that the guard compares, as far as the nodes accept the work for them.
    async fn count_keys(&mut self, call: &Call) -> Result<(), Error> {
        let options = ReadOptions { min_revision: None, at: Some(self.guard.revision) };
        let range = self.guard.range.clone();
        let mut list = List { range, limit: READ_KEYS, options, ..List::default() };
        let mut work = 0;
        loop {
            let page = call.list(list.clone(), Consistency::Stale).await?;
            for item in page.items {
                if self.guard.keys == Write::LARGE_RANGE_KEYS_MAX {
                    self.end_at(item.key, Limit::RangeKeys);
                    return Ok(());
                }
                work += self.work_for(&item);
                if work > Guard::WORK_BYTES_MAX {
                    self.end_at(item.key, Limit::Work);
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

    /// Returns what a current key counts for [`Guard::WORK_BYTES_MAX`]: half its size for the comparison, and its whole
    /// size in addition if the plan replaces it.
    fn work_for(&self, item: &Item) -> usize {
        let bytes = item.key.bytes().len() + item.record.value.bytes.len();
        let is_replaced = self.changes.binary_search_by(|change| change.key.cmp(&item.key)).is_ok();
        if is_replaced { bytes / 2 + bytes } else { bytes / 2 }
    }

    /// Ends the plan before a key, unless it ends earlier. This shortens the range of the guard, and so the second pass.
    fn end_at(&mut self, key: Key, limit: Limit) {
        if !self.guard.range.contains(key.as_bytes()) {
            return;
        }
        self.guard.range.end = Some(key.bytes().clone());
        // The second pass can end the plan before changes that the first one has added.
        self.changes.retain(|change| change.key < key);
        self.warnings.retain(|(warned, _)| *warned < key);
        self.end = Some(End { key, limit });
    }

    /// Returns the start of the part of the range that the plan does not cover.
    pub(super) fn next(&self) -> Option<Key> {
        self.end.as_ref().map(|end| end.key.clone())
    }

    /// Returns the error for a revert that must be one write, if the plan does not cover its range.
    pub(super) fn refusal(&self, call: &Call) -> Option<Error> {
        let end = self.end.as_ref()?;
        let limits = call.service().limits();
        let count = self.found_count;
        let bytes = self.found_bytes;
        let reason = match end.limit {
            // The count continues after the end, so it can exceed its limit although another one has ended the plan.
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
        // The parts of the range that the caller may write. They save a check for each key.
        let mut writable: Vec<KeyRange> = Vec::new();
        for ChangedKey { key, .. } in &self.changes {
            if writable.iter().any(|part| part.contains(key.as_bytes())) {
                continue;
            }
            // For a single key, this fails with an error that names it. For a range, it only returns fewer parts.
            call.permitted(Verb::Write, KeyRange::single(key), Consistency::Stale).await?;
            let rest = KeyRange { start: key.bytes().clone(), ..self.guard.range.clone() };
            writable = call.permitted(Verb::Write, rest, Consistency::Stale).await?;
        }
        Ok(())
    }

    /// Returns a put for each key that existed, and a delete for each newer one.
    pub(super) fn writes(&self) -> Vec<Write> {
        let mut writes = Vec::with_capacity(self.changes.len());
        for change in &self.changes {
            let key = change.key.clone();
            writes.push(match &change.new {
                Some(earlier) => {
                    Write::Put { key, value: earlier.value.clone(), lease: earlier.lease }
                }
                None => Write::Delete { key },
            });
        }
        writes
    }

    /// Returns one sentence for each kind of warning, with its first key as an example.
    pub(super) fn warnings(&self) -> Vec<String> {
        let mut keys_by_warning: BTreeMap<Warning, Vec<&Key>> = BTreeMap::new();
        for (key, warning) in &self.warnings {
            keys_by_warning.entry(*warning).or_default().push(key);
        }
        let mut sentences = Vec::new();
        for (warning, keys) in keys_by_warning {
            sentences.push(warning.describe(keys[0], keys.len()));
        }
        sentences
    }
}

/// Returns the smallest key after this one.
pub(super) fn successor(key: &Key) -> Key {
    Key::new([key.as_bytes(), &[0]].concat())
}
