//! The expected value of a table after each log entry.

use remex_model::Index;

/// A node can lag, restart or install a snapshot, so the checks need the earlier values too.
#[derive(Debug, Default)]
pub(super) struct Timeline<T> {
    initial: T,
    changes: Vec<(Index, T)>,
}

impl<T: Clone> Timeline<T> {
    pub(super) fn at(&self, index: Index) -> &T {
        let earlier = self.changes.partition_point(|(since, _)| *since <= index);
        self.changes[..earlier].last().map_or(&self.initial, |(_, value)| value)
    }

    pub(super) fn latest(&self) -> &T {
        self.changes.last().map_or(&self.initial, |(_, value)| value)
    }

    /// Returns a copy of the latest value, which is valid from this entry on.
    pub(super) fn change(&mut self, index: Index) -> &mut T {
        self.changes.push((index, self.latest().clone()));
        &mut self.changes.last_mut().expect("a value was just added").1
    }
}
