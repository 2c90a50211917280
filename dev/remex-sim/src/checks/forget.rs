//! Check: a node that has applied a `forget` never returns an earlier value of the key, also after a crash or the
//! installation of a snapshot.

use std::collections::BTreeMap;

use remex_command::{Index, Key, NodeId, Revision, Value};
use remex_engine::Engine;
use remex_state::State;

use super::replay::Replay;
use super::timeline::Timeline;
use crate::coverage::Coverage;
use crate::violation::CheckResult;

const NAME: &str = "forget";

/// The first and the last value that the latest `forget` of a key has erased. Reading all values would take too long.
#[derive(Clone, Debug)]
struct Erasure {
    samples: [(Revision, Value); 2],
    /// The revision that has replaced the last erased value.
    until: Revision,
}

#[derive(Debug, Default)]
pub(crate) struct Erasures(Timeline<BTreeMap<Key, Erasure>>);

impl Erasures {
    pub(super) fn applied(
        &mut self,
        index: Index,
        key: &Key,
        replay: &Replay,
        coverage: &mut Coverage,
    ) {
        let versions = replay
            .after(Revision(self.until(key).get().saturating_sub(1)))
            .iter()
            .flat_map(|all| {
                let changes = all.changes.iter().filter(|change| change.key == *key);
                changes.map(|change| (all.revision, &change.record))
            });
        let replaced = versions.clone().zip(versions.skip(1));
        let erased: Vec<_> = replaced
            .filter_map(|((at, record), (until, _))| Some((at, record.as_ref()?, until)))
            .collect();
        if let (Some(first), Some(last)) = (erased.first(), erased.last()) {
            coverage.values_erased += erased.len() as u64;
            let samples = [first, last].map(|(at, record, _)| (*at, record.value.clone()));
            self.0.change(index).insert(key.clone(), Erasure { samples, until: last.2 });
        }
    }

    /// Returns the first revision after the erased values of a key.
    pub(super) fn until(&self, key: &Key) -> Revision {
        self.0.latest().get(key).map_or(Revision(0), |erasure| erasure.until)
    }

    pub(super) fn check<E: Engine>(&self, node: NodeId, state: &State<E>) -> CheckResult {
        for (key, erasure) in self.0.at(state.applied()) {
            for (at, value) in &erasure.samples {
                let Ok(found) = state.get(key, Some(*at)) else { continue };
                // The read must fail, unless an imported copy has replaced the value without a new revision.
                let is_replaced = *at == state.oldest_revision()
                    && found.record.as_ref().is_none_or(|it| it.value != *value);
                ensure!(is_replaced, NAME, "node {node} returns {found:?} for the erased {key:?}");
            }
        }
        Ok(())
    }
}
