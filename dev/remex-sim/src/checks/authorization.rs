//! Check: a command is denied exactly if its sender lacks a permission at its position in the log, whatever the rules were
//! when it arrived. Every node has the rules that the log gives for its last applied entry.

use std::collections::BTreeSet;

use bytes::Bytes;
use remex_command::auth::{Name, RuleChange, Verb};
use remex_command::{Caller, ErrorCode, KeyRange, NodeId, Op, Operation, Proposal, Write};
use remex_engine::Engine;
use remex_state::State;

use super::command::{LoggedCommand, conditions, rejection, writes};
use super::expected_rules::ExpectedRules;
use super::timeline::Timeline;
use crate::coverage::Coverage;
use crate::violation::{BrokenInvariant, CheckResult};

const NAME: &str = "authorization";

#[derive(Debug, Default)]
pub(crate) struct Authorization {
    rules: Timeline<ExpectedRules>,
    /// The encoded commands of users that were allowed when they last arrived at a node.
    allowed_on_arrival: BTreeSet<Bytes>,
}

impl Authorization {
    pub(crate) fn rules(&self) -> &ExpectedRules {
        self.rules.latest()
    }

    /// Records that a node has received a proposal.
    pub(crate) fn arrived(&mut self, proposal: &Proposal) {
        if !self.allows(proposal) {
            self.allowed_on_arrival.remove(&proposal.to_bytes());
        } else if self.rules().sender(proposal).is_some() {
            self.allowed_on_arrival.insert(proposal.to_bytes());
        }
    }

    /// Checks the decision about a command, and returns whether it was allowed.
    pub(super) fn applied(
        &mut self,
        command: &LoggedCommand<'_>,
        coverage: &mut Coverage,
    ) -> Result<bool, BrokenInvariant> {
        let is_denied = matches!(
            rejection(command.receipt),
            Some(ErrorCode::Denied | ErrorCode::Unauthenticated)
        );
        ensure!(
            is_denied != self.allows(&command.proposal),
            NAME,
            "{command:?} under {:?}",
            self.rules()
        );
        coverage.revoked_in_flight +=
            u64::from(is_denied && self.allowed_on_arrival.contains(&command.proposal.to_bytes()));
        if let Some(Op::Auth(change)) = command.executed() {
            self.rules.change(command.index).apply(RuleChange::clone(change));
        }
        Ok(!is_denied)
    }

    /// Returns whether the latest rules allow a proposal.
    pub(crate) fn allows(&self, proposal: &Proposal) -> bool {
        let rules = self.rules();
        if !rules.is_enabled || proposal.origin.as_ref().is_some_and(|it| it.caller == Caller::Node)
        {
            return true;
        }
        let Some(user) = rules.sender(proposal) else { return false };
        if user == Name::ROOT {
            return true;
        }
        if let Op::Auth(change) = &proposal.op
            && let RuleChange::RevokeToken(id) = **change
        {
            return rules.tokens.iter().any(|(hash, owner)| (hash.id(), *owner) == (id, user));
        }
        // The simulated permissions are nested, so no range needs two of them.
        let is_granted = |(verb, range): &(Verb, KeyRange)| {
            rules.users[&user].1.iter().flat_map(|role| &rules.roles[role]).any(|it| {
                let is_within = it.range.start <= range.start
                    && range.end.is_some()
                    && range.end <= it.range.end;
                is_within && [*verb, Verb::Admin].contains(&it.verb)
            })
        };
        needs(&proposal.op).is_some_and(|needs| needs.iter().all(is_granted))
    }

    pub(super) fn check<E: Engine>(&self, node: NodeId, state: &State<E>) -> CheckResult {
        let (rules, expected) = (state.rules(), self.rules.at(state.applied()));
        ensure!(expected.matches(rules), NAME, "node {node} has {rules:?} instead of {expected:?}");
        Ok(())
    }
}

/// Returns the permissions for an operation, in all branches. `None` means that it needs the role root.
fn needs(op: &Op) -> Option<Vec<(Verb, KeyRange)>> {
    let mut needs = match op {
        Op::Forget(key) => return Some(vec![(Verb::Admin, KeyRange::single(key))]),
        Op::QueueDelete(range) => return Some(vec![(Verb::Write, KeyRange::clone(range))]),
        Op::Settings(changes) => {
            return Some(
                changes
                    .iter()
                    .map(|it| (Verb::Admin, KeyRange::prefix(it.prefix.clone())))
                    .collect(),
            );
        }
        Op::DeleteStep { step, .. } => vec![(Verb::Write, step.range.clone())],
        Op::Guarded { guard, .. } => vec![(Verb::Read, guard.range.clone())],
        _ => conditions(op).iter().map(|it| (Verb::Read, KeyRange::single(&it.key))).collect(),
    };
    let mut pending: Vec<_> = writes(op)?.iter().cloned().map(Operation::Write).collect();
    while let Some(operation) = pending.pop() {
        match operation {
            Operation::Read(list) => needs.push((Verb::Read, list.range)),
            Operation::Write(Write::Put { key, .. } | Write::Delete { key }) => {
                needs.push((Verb::Write, KeyRange::single(&key)))
            }
            Operation::Write(Write::DeleteRange { range }) => needs.push((Verb::Write, range)),
            Operation::Write(Write::Transaction(inner)) => {
                needs.extend(inner.comparisons.into_iter().map(|it| (Verb::Read, it.range)));
                pending.extend(inner.then.into_iter().chain(inner.otherwise));
            }
            Operation::Write(write) => unreachable!("no simulated user sends {write:?}"),
        }
    }
    Some(needs)
}
