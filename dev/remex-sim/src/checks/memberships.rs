//! Check: all nodes have the same membership at the same log entry, and each change follows the
//! rules of joint consensus (Raft thesis, §4.3).

use std::collections::BTreeMap;
use std::sync::Arc;

use remex_model::{Index, Membership, NodeId};

use crate::node_ids::INITIAL_ENTRY;
use crate::violation::CheckResult;

const NAME: &str = "memberships";

/// The membership after each log entry that may have changed it, from the first node that applied
/// the entry. Never empty.
#[derive(Debug, Default)]
pub(crate) struct Memberships(BTreeMap<Index, Arc<Membership>>);

impl Memberships {
    pub(crate) fn new(initial_membership: Membership) -> Self {
        Self([(INITIAL_ENTRY.0, Arc::new(initial_membership))].into())
    }

    pub(crate) fn latest(&self) -> &Arc<Membership> {
        self.last().1
    }

    /// Returns the entry that created the latest membership.
    pub(crate) fn latest_index(&self) -> Index {
        self.last().0
    }

    fn last(&self) -> (Index, &Arc<Membership>) {
        let last = self.0.last_key_value().expect("the map contains the first membership");
        (*last.0, last.1)
    }

    /// Checks the membership of a node after it has applied the entry at `index`.
    pub(crate) fn applied(
        &mut self,
        node: NodeId,
        index: Index,
        now: &Arc<Membership>,
    ) -> CheckResult {
        if let Some(known) = self.0.get(&index) {
            ensure!(known == now, NAME, "node {node} has membership {now:?} after entry {index}");
            return Ok(());
        }
        check_step(self.latest(), now)
            .map_err(|reason| (NAME, format!("node {node}, entry {index}: {reason}: {now:?}")))?;
        self.0.insert(index, Arc::clone(now));
        Ok(())
    }

    /// Checks the membership of a node at any entry, for example after a snapshot.
    pub(crate) fn check(&self, node: NodeId, index: Index, found: &Membership) -> CheckResult {
        let known = self.0.range(..=index).next_back().map(|(_, known)| known);
        ensure!(
            known.is_some_and(|known| **known == *found),
            NAME,
            "node {node} has membership {found:?} at entry {index} instead of {known:?}"
        );
        Ok(())
    }

    /// Checks that a node that has lost its vote after the entry `since` has not become a voter again.
    pub(crate) fn check_stays_demoted(&self, node: NodeId, since: Index) -> CheckResult {
        let votes = |membership: &Membership| membership.voters().any(|voter| voter == node);
        let was_demoted = self.0.range(since..).any(|(_, membership)| !votes(membership));
        ensure!(!was_demoted || !votes(self.latest()), NAME, "demoted node {node} votes again");
        Ok(())
    }

    /// Finds the membership that is valid at `index`, and returns the last log index before this
    /// membership.
    pub(crate) fn change_before(&self, index: Index) -> Index {
        let began = self.0.range(..=index).next_back().map_or(INITIAL_ENTRY.0, |(&began, _)| began);
        Index(began.get() - 1)
    }

    /// Whether the node was the only voter at any log entry in this range.
    pub(crate) fn is_alone(&self, node: NodeId, from: Index, to: Index) -> bool {
        let mut memberships = self.between(from, to.next());
        memberships.any(|membership| membership.voters().eq([node]))
    }

    /// Returns the membership at entry `from`, and all later ones before entry `to`.
    pub(crate) fn between(&self, from: Index, to: Index) -> impl Iterator<Item = &Arc<Membership>> {
        let first = self.0.range(..=from).next_back().map_or(INITIAL_ENTRY.0, |(&index, _)| index);
        self.0.range(first..to.max(first.next())).map(|(_, membership)| membership)
    }
}

fn check_step(before: &Membership, now: &Membership) -> Result<(), &'static str> {
    let (voters, old) = (now.voters().collect::<Vec<_>>(), now.old_voters().collect::<Vec<_>>());
    let was: Vec<NodeId> = before.voters().collect();
    let ends_change = before.is_joint() && *before != *now;
    if voters.is_empty() {
        Err("the membership has no voters")
    } else if ends_change && (now.is_joint() || voters != was) {
        Err("a joint membership must be followed by its new voters")
    } else if !ends_change && old != was {
        Err("the old voters differ from the previous voters")
    } else {
        Ok(())
    }
}

/// Whether a majority of the voters fulfills a condition. In a joint membership, the old voters
/// need a majority too.
pub(crate) fn has_majority(membership: &Membership, is: impl Fn(NodeId) -> bool) -> bool {
    let most = |voters: Vec<NodeId>| {
        let all = voters.len();
        voters.into_iter().filter(|&id| is(id)).count() * 2 > all
    };
    most(membership.voters().collect()) && most(membership.old_voters().collect())
}
