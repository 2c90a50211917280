//! [`Executed`]: the results of a transaction, and the reads that complete them.
//!
//! The node returns one result for each operation of the log. A step of the [`Request`] may have become none, one or two
//! operations, so this module walks the steps again and takes the results that belong to each.
//!
//! A read in a log entry returns at most one page, so that it cannot delay other entries. A larger range is read afterwards
//! from the history, as its step saw it: without the writes of later steps, and with those of earlier ones.
//!
//! The *position* of a step is its index in the list of results.

use remex_model::{
    Consistency, Error, Item, Key, KeyRange, OperationResult, Record, Revision, TransactionResult,
    WriteResult,
};

use super::request::{Kind, Request, Step};
use crate::Call;
use crate::range::{self, Query, Selection};

/// The result of one step.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct StepResult {
    /// The revision of the store after this step.
    pub revision: Revision,
    /// Whether the step is a transaction whose comparisons were all true.
    pub succeeded: bool,
    /// The keys of a read. For a write: the previous records if they were requested, and the number of changed keys.
    pub selection: Selection,
}

/// A transaction that has taken effect.
#[derive(Debug)]
pub struct Executed {
    revision: Revision,
    /// The transaction itself, and then the steps of its selected branch. The steps of an inner transaction follow it.
    results: Vec<StepResult>,
    /// In the order of their steps.
    changes: Vec<Change>,
    large_reads: Vec<LargeRead>,
}

/// A step that has changed at least one key.
#[derive(Debug)]
struct Change {
    position: usize,
    keys: ChangedKeys,
}

#[derive(Debug)]
enum ChangedKeys {
    Put(Key),
    Deleted(KeyRange),
}

/// A step for which the log entry has not returned all keys.
#[derive(Debug)]
struct LargeRead {
    position: usize,
    range: KeyRange,
    query: Query,
}

impl Executed {
    pub(super) fn new(request: Request, result: TransactionResult, revision: Revision) -> Self {
        let mut executed =
            Self { revision, results: Vec::new(), changes: Vec::new(), large_reads: Vec::new() };
        executed.add_transaction(request, result);
        // All changes share one new revision, which the steps before the first change do not see yet.
        let first_change = executed.changes.first().map_or(0, |change| change.position);
        let before = executed.revision_before();
        for (position, result) in executed.results.iter_mut().enumerate() {
            result.revision = if position < first_change { before } else { revision };
        }
        executed
    }

    /// Returns the revision of the store after the transaction.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// Returns whether the transaction has changed a key.
    pub fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    /// Returns whether [`Executed::read_large_ranges`] has anything to read.
    pub fn has_large_ranges(&self) -> bool {
        !self.large_reads.is_empty()
    }

    /// Reads the ranges that have more than one page, as their steps saw them. It changes nothing, so it can be repeated.
    ///
    /// # Errors
    /// See [`range::read`]. The history may no longer have the revision before the transaction.
    pub async fn read_large_ranges<E: From<Error>>(
        &self,
        call: &Call,
        claim: impl Fn(usize) -> Result<(), E>,
    ) -> Result<Vec<Selection>, E> {
        // The write may have used up the deadline, and the request has already counted for the quota.
        let call = call.restarted().with_follow_up(true);
        let memory_bytes = |selection: &Selection| range::memory_bytes(&selection.items);
        // `claim` takes the total memory of the response, which includes all earlier results.
        let mut held_bytes: usize =
            self.results.iter().map(|result| memory_bytes(&result.selection)).sum();
        let mut selections = Vec::new();
        for read in &self.large_reads {
            let selection = self.read_large(&call, read, |bytes| claim(held_bytes + bytes)).await?;
            held_bytes += memory_bytes(&selection);
            selections.push(selection);
        }
        Ok(selections)
    }

    /// Returns the result of the transaction itself, and then those of the steps of its selected branch. The steps of an inner
    /// transaction follow it. `large_ranges` is the result of [`Executed::read_large_ranges`].
    pub fn into_results(mut self, large_ranges: Vec<Selection>) -> Vec<StepResult> {
        for (read, selection) in self.large_reads.iter().zip(large_ranges) {
            self.results[read.position].selection = selection;
        }
        self.results
    }

    /// Returns the revision that the transaction has started from. Without a change, it has created no new one.
    fn revision_before(&self) -> Revision {
        if !self.has_changes() {
            return self.revision;
        }
        Revision(self.revision.get().saturating_sub(1))
    }

    /// Reads one range from the history, as its step saw it.
    async fn read_large<E: From<Error>>(
        &self,
        call: &Call,
        LargeRead { position, range, query }: &LargeRead,
        claim: impl Fn(usize) -> Result<(), E>,
    ) -> Result<Selection, E> {
        let changes = self.changes.iter().filter(|change| change.keys.overlap(range));
        let (earlier, later): (Vec<_>, Vec<_>) =
            changes.partition(|change| change.position < *position);
        if earlier.is_empty() {
            return read_at(call, range.clone(), self.revision_before(), query, &claim).await;
        }
        if later.is_empty() {
            return read_at(call, range.clone(), self.revision, query, &claim).await;
        }

        // No revision has the state between two writes of a transaction. So this reads all keys from before it, repeats the
        // earlier changes on them, and only then applies the filters and the limit of the query.
        let all = Query { keys_only: !query.needs_values(), ..Query::default() };
        let before = read_at(call, range.clone(), self.revision_before(), &all, &claim).await?;
        let mut items = before.items;
        for Change { keys, .. } in earlier {
            items.retain(|item| !keys.contain(&item.key));
            // A valid request writes a key at most once, so the new revision has the record of this put.
            if let ChangedKeys::Put(key) = keys {
                let put = read_at(call, KeyRange::single(key), self.revision, &all, &claim).await?;
                items.extend(put.items);
            }
        }
        items.sort_by(|a, b| a.key.cmp(&b.key));
        Ok(query.select(items))
    }

    /// Adds the results of a transaction and of its selected branch. Each step must take as many results as
    /// [`Request::plan`] has created operations for it.
    fn add_transaction(&mut self, request: Request, result: TransactionResult) {
        self.results.push(StepResult { succeeded: result.succeeded, ..StepResult::default() });
        let mut results = result.results.into_iter();
        for Step(kind) in request.into_branch(result.succeeded) {
            let selection = match kind {
                Kind::Read { range, query } => self.select(results.next(), &range, &query),
                // It was read in advance, and has no operation. If it had failed, the transaction would have aborted.
                Kind::PastRead { result, .. } => result.unwrap_or_default(),
                Kind::Put { key, wants_previous, .. } => {
                    self.add_put(key, wants_previous, results.next())
                }
                Kind::Delete { range, wants_previous } => {
                    self.add_delete(range, wants_previous, &mut results)
                }
                Kind::Transaction(inner) => {
                    if let Some(OperationResult::Write(WriteResult::Transaction(result))) =
                        results.next()
                    {
                        self.add_transaction(inner, result);
                    }
                    continue;
                }
            };
            self.results.push(StepResult { selection, ..StepResult::default() });
        }
    }

    fn add_put(
        &mut self,
        key: Key,
        wants_previous: bool,
        result: Option<OperationResult>,
    ) -> Selection {
        let (count, previous) = written(result);
        let items = match previous {
            Some(record) if wants_previous => vec![Item { key: key.clone(), record }],
            Some(_) | None => Vec::new(),
        };
        self.add_change(count, ChangedKeys::Put(key), items)
    }

    fn add_delete(
        &mut self,
        range: KeyRange,
        wants_previous: bool,
        results: &mut impl Iterator<Item = OperationResult>,
    ) -> Selection {
        let single_key = range.as_key();
        let mut items = Vec::new();
        // Only the delete of a single key returns its record. For a range, a read precedes the delete.
        if wants_previous && single_key.is_none() {
            items = self.select(results.next(), &range, &Query::default()).items;
        }
        let (count, previous) = written(results.next());
        if wants_previous
            && let Some(key) = single_key
            && let Some(record) = previous
        {
            items = vec![Item { key, record }];
        }
        self.add_change(count, ChangedKeys::Deleted(range), items)
    }

    /// Applies a query to the result of a read. If keys are missing, notes the read for later, and returns no keys for now.
    fn select(
        &mut self,
        result: Option<OperationResult>,
        range: &KeyRange,
        query: &Query,
    ) -> Selection {
        // The stored result of a repeated request has no page, so its range is read afterwards too.
        if let Some(OperationResult::Read(Some(page))) = result
            && !page.more
        {
            return query.select(page.items);
        }
        let position = self.results.len();
        self.large_reads.push(LargeRead { position, range: range.clone(), query: query.clone() });
        Selection::default()
    }

    /// Notes that the next step has changed `count` keys, and returns its selection.
    fn add_change(&mut self, count: u64, keys: ChangedKeys, items: Vec<Item>) -> Selection {
        if count > 0 {
            self.changes.push(Change { position: self.results.len(), keys });
        }
        Selection { items, more: false, count }
    }
}

impl ChangedKeys {
    fn contain(&self, key: &Key) -> bool {
        match self {
            Self::Put(own) => own == key,
            Self::Deleted(range) => range.contains(key.as_bytes()),
        }
    }

    fn overlap(&self, range: &KeyRange) -> bool {
        match self {
            Self::Put(key) => range.contains(key.as_bytes()),
            // Of two ranges that overlap, one contains the start of the other.
            Self::Deleted(own) => own.contains(&range.start) || range.contains(&own.start),
        }
    }
}

/// Returns the number of keys that a put or a delete has changed, and the previous record of a single key.
fn written(result: Option<OperationResult>) -> (u64, Option<Record>) {
    match result {
        Some(OperationResult::Write(WriteResult::Put { previous, .. })) => (1, previous),
        Some(OperationResult::Write(WriteResult::Deleted { count, previous })) => (count, previous),
        // A put that keeps its lease is inside a transaction, which checks that the key still has the lease that was read.
        Some(OperationResult::Write(WriteResult::Transaction(mut inner))) => {
            written(inner.results.pop())
        }
        _ => (0, None),
    }
}

/// Reads a range at a revision up to that of the transaction. This node has applied it, so the read needs no leader.
async fn read_at<E: From<Error>>(
    call: &Call,
    range: KeyRange,
    at: Revision,
    query: &Query,
    claim: impl Fn(usize) -> Result<(), E>,
) -> Result<Selection, E> {
    let (_newest, selection) =
        range::read(call, (range, Some(at)), query, Consistency::Stale, claim).await?;
    Ok(selection)
}
