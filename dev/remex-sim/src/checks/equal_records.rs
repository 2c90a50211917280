//! Check: nodes with the same revision have the same records.
//!
//! [`super::state_machine_safety`] compares hashes of the applied commands. This check reads the
//! records from the state, so it also finds mistakes in flushes, recovery and snapshots.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use remex_engine::Engine;
use remex_model::{Index, List, NodeId, Record, Revision};
use remex_state::State;

use crate::node_ids::ByNode;
use crate::violation::CheckResult;

const NAME: &str = "equal_records";

/// Hash of all records at each revision, from the first node that reached the revision.
#[derive(Debug, Default)]
pub(crate) struct EqualRecords {
    hashes: BTreeMap<(Revision, Index), u64>,
    /// Revision at which each node was last checked.
    checked: ByNode<(Revision, Index)>,
}

impl EqualRecords {
    pub(crate) fn push(&mut self) {
        self.checked.push(Default::default());
    }

    /// A restarted node reads its records from disk, so the next check must compare them again.
    pub(crate) fn restarted(&mut self, node: NodeId) {
        self.checked[node] = Default::default();
    }

    /// Compares the stored keys of a node with those of other nodes, once for each revision of the store. An import can change
    /// keys without a new revision, and `imported` is the last entry that may have done so.
    pub(crate) fn check<E: Engine>(
        &mut self,
        node: NodeId,
        state: &State<E>,
        imported: Index,
    ) -> CheckResult {
        let revision = state.revision();
        if std::mem::replace(&mut self.checked[node], (revision, imported)) == (revision, imported)
        {
            return Ok(());
        }
        let all = List { limit: usize::MAX, ..List::default() };
        let response = state.list(&all).map_err(|error| {
            (NAME, format!("node {node} cannot read its records at revision {revision}: {error}"))
        })?;
        let mut hasher = DefaultHasher::new();
        for item in &response.items {
            let Record { create_revision, mod_revision, version, lease, owner, time_ms, value } =
                &item.record;
            (item.key.as_bytes(), &value.bytes, value.json).hash(&mut hasher);
            (create_revision.get(), mod_revision.get(), version, lease, owner, time_ms)
                .hash(&mut hasher);
        }
        let hash = hasher.finish();
        let is_equal = *self.hashes.entry((revision, imported)).or_insert(hash) == hash;
        ensure!(is_equal, NAME, "node {node} has different records at revision {revision}");
        Ok(())
    }
}
