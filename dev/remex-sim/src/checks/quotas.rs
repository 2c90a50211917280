//! Check: a write is rejected exactly if it would raise a usage above its quota. The counters of every node equal a new
//! count of the replayed keys.

use std::collections::BTreeMap;

use remex_command::quota::{Quota, Scope};
use remex_command::{AdminWrite, ErrorCode, Index, Key, NodeId, Op, Write};
use remex_engine::Engine;
use remex_state::State;

use super::command::{LoggedCommand, rejection, writes};
use super::expected_rules::ExpectedRules;
use super::replay::Replay;
use super::timeline::Timeline;
use crate::coverage::Coverage;
use crate::violation::CheckResult;

const NAME: &str = "quotas";

/// The bytes and the number of keys, which are the first two resources of a quota.
type Usage = [u64; 2];

/// The length of the value and the owner of each key.
type Sizes<'a> = BTreeMap<&'a Key, (usize, u64)>;

#[derive(Debug, Default)]
pub(crate) struct Quotas {
    quotas: BTreeMap<Scope, Quota>,
    /// The prefix whose quota the current entry has created. Its keys are counted at the end of the entry.
    uncounted: Option<Scope>,
    usage: Timeline<Vec<(Quota, Usage)>>,
}

impl Quotas {
    /// Checks a command before it is replayed.
    pub(super) fn applied(
        &mut self,
        command: &LoggedCommand<'_>,
        replay: &Replay,
        rules: &ExpectedRules,
        coverage: &mut Coverage,
    ) -> CheckResult {
        let is_rejected = rejection(command.receipt) == Some(ErrorCode::QuotaExceeded);
        coverage.quotas_exceeded += u64::from(is_rejected);
        if let Some(Op::Admin(write)) = command.executed() {
            self.change(write);
        } else if is_rejected || (command.executed().is_some() && !self.quotas.is_empty()) {
            let is_right = is_rejected == self.is_exceeded_by(command, replay, rules);
            ensure!(is_right, NAME, "{command:?} with {:?} and {:?}", self.quotas, sizes(replay));
        }
        Ok(())
    }

    fn change(&mut self, write: &AdminWrite) {
        match write {
            AdminWrite::SetQuota(quota) => {
                let is_new = self.quotas.insert(quota.scope.clone(), quota.clone()).is_none();
                if is_new && matches!(quota.scope, Scope::Prefix(_)) {
                    self.uncounted = Some(quota.scope.clone());
                }
            }
            AdminWrite::RemoveQuota(name) => self.quotas.retain(|_, quota| quota.name != *name),
            AdminWrite::Audit(_) => {}
        }
    }

    fn is_exceeded_by(
        &self,
        command: &LoggedCommand<'_>,
        replay: &Replay,
        rules: &ExpectedRules,
    ) -> bool {
        let (before, writes) = (sizes(replay), writes(&command.proposal.op).unwrap_or_default());
        let mut after = before.clone();
        for write in replay.select(&writes) {
            match write {
                Write::Put { key, value, .. } => {
                    after.extend([(key, (value.bytes.len(), command.user_id))])
                }
                Write::Delete { key } => after.retain(|other, _| *other != key),
                // A key that the command itself has created still counts.
                Write::DeleteRange { range } => after
                    .retain(|key, _| !(range.contains(key.as_bytes()) && before.contains_key(key))),
                _ => {}
            }
        }
        self.quotas.iter().any(|(scope, quota)| {
            let usage = count(&before, scope, rules).into_iter().zip(count(&after, scope, rules));
            usage.zip(quota.limits).any(|((before, after), limit)| {
                let uncounted = if self.uncounted.as_ref() == Some(scope) { before } else { 0 };
                after > before && limit.is_some_and(|limit| after - uncounted > limit)
            })
        })
    }

    /// Counts the keys after an entry.
    pub(super) fn end_entry(&mut self, index: Index, replay: &Replay, rules: &ExpectedRules) {
        self.uncounted = None;
        let usage = |quota: &Quota| (quota.clone(), count(&sizes(replay), &quota.scope, rules));
        *self.usage.change(index) = self.quotas.values().map(usage).collect();
    }

    pub(super) fn check<E: Engine>(&self, node: NodeId, state: &State<E>) -> CheckResult {
        let (found, expected) = (state.quotas(), self.usage.at(state.applied()));
        let counters = found.iter().map(|it| (&it.quota, [it.used[0], it.used[1]]));
        let is_equal = counters.eq(expected.iter().map(|(quota, used)| (quota, used.map(Some))));
        ensure!(is_equal, NAME, "node {node} has {found:?} instead of {expected:?}");
        Ok(())
    }
}

fn sizes(replay: &Replay) -> Sizes<'_> {
    replay.records().iter().map(|(key, it)| (key, (it.value.bytes.len(), it.owner))).collect()
}

fn count(sizes: &Sizes<'_>, scope: &Scope, rules: &ExpectedRules) -> Usage {
    let counted = sizes.iter().filter(|(key, (_, owner))| match scope {
        Scope::Prefix(prefix) => key.as_bytes().starts_with(prefix),
        Scope::User(user) => *owner == rules.id(*user),
    });
    counted.fold([0, 0], |[bytes, keys], (key, (length, _))| {
        [bytes + (key.as_bytes().len() + length) as u64, keys + 1]
    })
}
