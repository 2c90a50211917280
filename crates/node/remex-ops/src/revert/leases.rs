//! What a revert does with keys that have or had a lease.
//!
//! The state of a key includes its lease, so a revert normally restores that too. But a lease that has ended cannot
//! return, and the revert must then choose: it writes the value with another lease or without one, or leaves the key
//! alone. Each such choice comes with a [`Warning`].

use std::collections::BTreeMap;

use remex_model::{Consistency, Error, ErrorCode, Key, ReadLeases, Record};

use crate::Call;
use crate::diff::ChangedKey;
use crate::side_effects::{self, SideEffect, is_lock};

/// A decision about a key that the user should know. [`Warning::describe`] explains each variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Warning {
    Lock,
    OtherUser,
    StaysDeleted,
    StaysPermanent,
    StaysLeased,
    LosesLease,
    KeepsLease,
    GetsLease,
    DeletesLeased,
    /// Unrelated to leases: the plan adds it for each key that a revert to a backup deletes.
    NotInBackup,
}

impl Warning {
    /// Describes the decision for some keys, of which `first` is an example.
    pub(super) fn describe(self, first: &Key, count: usize) -> String {
        let decision = match self {
            Self::Lock => "not reverted, because a revert never takes or releases a lock",
            Self::OtherUser => "not reverted, because the lease belongs to another user",
            Self::StaysDeleted => {
                "not restored, because the lease has ended; a revert of the single key restores it without a lease"
            }
            Self::StaysPermanent => {
                "stays without a time limit, because the earlier lease has ended"
            }
            Self::StaysLeased => {
                "still expires with its current lease, because the earlier one has ended"
            }
            Self::LosesLease => {
                "restored without a time limit, because the earlier lease has ended"
            }
            Self::KeepsLease => {
                "restored with the current lease, because the earlier one has ended"
            }
            Self::GetsLease => "restored with the earlier lease, and deleted again when it ends",
            Self::DeletesLeased => SideEffect::DeletesLeased.text(),
            Self::NotInBackup => "not in the backup, so the revert deletes it",
        };
        side_effects::describe(first, count, decision)
    }
}

/// What a revert does with one key that differs.
#[derive(Clone, Copy, Debug)]
pub(super) enum Decision {
    /// Writes the earlier value with this lease, which is 0 for a permanent key. If the key did not exist, deletes it.
    Revert { lease: u64, warning: Option<Warning> },
    /// Leaves the key as it is.
    Skip(Warning),
}

impl Decision {
    pub(super) fn warning(self) -> Option<Warning> {
        match self {
            Self::Revert { warning, .. } => warning,
            Self::Skip(warning) => Some(warning),
        }
    }
}

/// Whether the caller can attach a key to a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Live,
    Ended,
    OfOtherUser,
}

/// The leases that one revert has looked up. Many keys can share a lease, and each lease is read only once.
#[derive(Debug, Default)]
pub(super) struct Leases {
    states: BTreeMap<u64, State>,
}

impl Leases {
    /// Decides about one key. `is_single` is true if the user has named this key, and not a prefix.
    pub(super) async fn decide(
        &mut self,
        call: &Call,
        change: &ChangedKey,
        is_single: bool,
    ) -> Result<Decision, Error> {
        // A revert compares from the present to the earlier state, so `old` is the current record.
        let ChangedKey { key, old: current, new: earlier } = change;
        // Restoring such a key would give a lock to a process that has released it, and deleting one would take it away.
        if current.iter().chain(earlier).any(|record| is_lock(key, record.lease)) {
            return Ok(Decision::Skip(Warning::Lock));
        }
        let Some(earlier) = earlier else {
            let is_permanent = current.as_ref().is_some_and(|record| record.lease == 0);
            let warning = if is_permanent { None } else { Some(Warning::DeletesLeased) };
            return Ok(Decision::Revert { lease: 0, warning });
        };
        if earlier.lease == 0 {
            return Ok(Decision::Revert { lease: 0, warning: None });
        }
        match self.state(call, earlier.lease).await? {
            State::Live => {
                Ok(Decision::Revert { lease: earlier.lease, warning: Some(Warning::GetsLease) })
            }
            State::OfOtherUser => Ok(Decision::Skip(Warning::OtherUser)),
            State::Ended => {
                self.decide_without_lease(call, current.as_ref(), earlier, is_single).await
            }
        }
    }

    /// Decides about a key whose earlier lease has ended.
    async fn decide_without_lease(
        &mut self,
        call: &Call,
        current: Option<&Record>,
        earlier: &Record,
        is_single: bool,
    ) -> Result<Decision, Error> {
        let as_permanent = Decision::Revert { lease: 0, warning: Some(Warning::LosesLease) };
        let Some(current) = current else {
            // Such keys announce running programs, so a revert of their prefix must not make them permanent.
            return Ok(if is_single {
                as_permanent
            } else {
                Decision::Skip(Warning::StaysDeleted)
            });
        };
        // Only the lease differs, and that cannot return.
        if current.value == earlier.value {
            let warning =
                if current.lease == 0 { Warning::StaysPermanent } else { Warning::StaysLeased };
            return Ok(Decision::Skip(warning));
        }
        if current.lease == 0 {
            return Ok(as_permanent);
        }
        // The key had a time limit then and has one now, so it keeps the current one.
        Ok(match self.state(call, current.lease).await? {
            State::Live => {
                Decision::Revert { lease: current.lease, warning: Some(Warning::KeepsLease) }
            }
            // The lease has just ended, and the key is deleted with it.
            State::Ended => Decision::Skip(Warning::StaysDeleted),
            State::OfOtherUser => Decision::Skip(Warning::OtherUser),
        })
    }

    async fn state(&mut self, call: &Call, lease: u64) -> Result<State, Error> {
        if let Some(state) = self.states.get(&lease) {
            return Ok(*state);
        }
        // The keys of the lease are not needed. A stale read suffices, because the plan begins with a linearizable one.
        let read = ReadLeases::One { lease, after: None, limit: 0 };
        let state = match call.leases(read, Consistency::Stale).await {
            Ok(page) if page.leases.is_empty() => State::Ended,
            Ok(_) => State::Live,
            Err(error) if error.code == ErrorCode::Denied => State::OfOtherUser,
            Err(error) => return Err(error),
        };
        self.states.insert(lease, state);
        Ok(state)
    }
}
