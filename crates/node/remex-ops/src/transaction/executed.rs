//! [`Executed`]: the results of a transaction, and the reads that complete them.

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
        let (call, mut selections) = (call.restarted().with_follow_up(true), Vec::new());
        let bytes = |selection: &Selection| range::memory_bytes(&selection.items);
        let mut held: usize = self.results.iter().map(|result| bytes(&result.selection)).sum();
        for read in &self.large_reads {
            let selection = self.read_large(&call, read, |bytes| claim(held + bytes)).await?;
            held += bytes(&selection);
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

    fn revision_before(&self) -> Revision {
        Revision(self.revision.get().saturating_sub(u64::from(self.has_changes())))
    }

    async fn read_large<E: From<Error>>(
        &self,
        call: &Call,
        LargeRead { position, range, query }: &LargeRead,
        claim: impl Fn(usize) -> Result<(), E>,
    ) -> Result<Selection, E> {
        let all = &Query { keys_only: !query.needs_values(), ..Query::default() };
        // This node has applied the transaction, so it needs no leader for these revisions.
        let read = |range, at, query| {
            range::read(call, (range, Some(at)), query, Consistency::Stale, &claim)
        };
        let (earlier, later): (Vec<_>, Vec<_>) = (self.changes.iter())
            .filter(|change| change.keys.overlap(range))
            .partition(|change| change.position < *position);
        if earlier.is_empty() || later.is_empty() {
            let at = if earlier.is_empty() { self.revision_before() } else { self.revision };
            return Ok(read(range.clone(), at, query).await?.1);
        }
        // No revision has the state between two writes of a transaction.
        let mut items = read(range.clone(), self.revision_before(), all).await?.1.items;
        for Change { keys, .. } in earlier {
            items.retain(|item| !keys.contain(&item.key));
            if let ChangedKeys::Put(key) = keys {
                items.extend(read(KeyRange::single(key), self.revision, all).await?.1.items);
            }
        }
        items.sort_by(|a, b| a.key.cmp(&b.key));
        Ok(query.select(items))
    }

    fn add_transaction(&mut self, request: Request, result: TransactionResult) {
        self.results.push(StepResult { succeeded: result.succeeded, ..StepResult::default() });
        let mut results = result.results.into_iter();
        for Step(kind) in request.into_branch(result.succeeded) {
            let selection = match kind {
                Kind::Read { range, query } => self.select(results.next(), &range, &query),
                Kind::PastRead { result, .. } => result.unwrap_or_default(),
                Kind::Put { key, wants_previous, .. } => {
                    let (count, previous) = written(results.next());
                    let items = items(Some(&key).filter(|_| wants_previous), previous);
                    self.add_change(count, ChangedKeys::Put(key), items)
                }
                Kind::Delete { range, wants_previous } => {
                    let key = range.as_key();
                    let listed = (wants_previous && key.is_none())
                        .then(|| self.select(results.next(), &range, &Query::default()).items);
                    let (count, previous) = written(results.next());
                    let single = || items(key.as_ref().filter(|_| wants_previous), previous);
                    self.add_change(
                        count,
                        ChangedKeys::Deleted(range),
                        listed.unwrap_or_else(single),
                    )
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

    /// Applies a query to the result of a read, or remembers it if keys are missing.
    fn select(
        &mut self,
        result: Option<OperationResult>,
        range: &KeyRange,
        query: &Query,
    ) -> Selection {
        if let Some(OperationResult::Read(Some(page))) = result
            && !page.more
        {
            return query.select(page.items);
        }
        let position = self.results.len();
        self.large_reads.push(LargeRead { position, range: range.clone(), query: query.clone() });
        Selection::default()
    }

    fn add_change(&mut self, count: u64, keys: ChangedKeys, items: Vec<Item>) -> Selection {
        self.changes.extend((count > 0).then_some(Change { position: self.results.len(), keys }));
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
            Self::Deleted(own) => own.contains(&range.start) || range.contains(&own.start),
        }
    }
}

/// Returns the number of keys that a put or a delete has changed, and the previous record of a single key.
fn written(result: Option<OperationResult>) -> (u64, Option<Record>) {
    match result {
        Some(OperationResult::Write(WriteResult::Put { previous, .. })) => (1, previous),
        Some(OperationResult::Write(WriteResult::Deleted { count, previous })) => (count, previous),
        // A put that keeps its lease is inside a transaction.
        Some(OperationResult::Write(WriteResult::Transaction(mut inner))) => {
            written(inner.results.pop())
        }
        _ => (0, None),
    }
}

fn items(key: Option<&Key>, record: Option<Record>) -> Vec<Item> {
    Vec::from_iter(key.zip(record).map(|(key, record)| Item { key: key.clone(), record }))
}
