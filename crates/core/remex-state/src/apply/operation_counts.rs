//! [`OperationCounts`]: numbers for the metrics. They are not part of the replicated state.

use remex_model::{OperationResult, TransactionResult, WriteResult};

/// The operations on keys, as etcd counts them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OperationCounts {
    /// Puts.
    pub puts: u64,
    /// Deletes of a key or a range, even if they find nothing. Each key of an ended lease is one.
    pub deletes: u64,
    /// Reads and comparisons.
    pub ranges: u64,
    /// Groups of more than one operation. The comparisons of a transaction that writes are a group of their own.
    pub groups: u64,
}

impl OperationCounts {
    /// Returns the counts of a transaction without writes.
    pub fn of_read(comparisons: usize, result: &TransactionResult) -> Self {
        Self::of_ranges(comparisons + count_reads(result))
    }

    pub(super) fn of_ranges(count: usize) -> Self {
        Self { ranges: count as u64, ..Self::default() }.grouped()
    }

    /// Counts these operations as one group.
    pub(super) fn grouped(self) -> Self {
        Self { groups: u64::from(self.puts + self.deletes + self.ranges > 1), ..self }
    }

    pub(super) fn add(&mut self, other: Self) {
        self.puts += other.puts;
        self.deletes += other.deletes;
        self.ranges += other.ranges;
        self.groups += other.groups;
    }
}

fn count_reads(result: &TransactionResult) -> usize {
    let count = |result: &OperationResult| match result {
        OperationResult::Read(_) => 1,
        OperationResult::Write(WriteResult::Transaction(inner)) => count_reads(inner),
        OperationResult::Write(_) => 0,
    };
    result.results.iter().map(count).sum()
}
