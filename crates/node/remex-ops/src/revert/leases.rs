//! What a revert does with keys that have or had a lease.

use std::collections::BTreeMap;

use remex_model::{Consistency, Error, ErrorCode, Key, ReadLeases};

use crate::Call;
use crate::diff::ChangedKey;
use crate::side_effects::{self, SideEffect, is_lock};

/// A decision about a key that the user should know.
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Live,
    Ended,
    OfOtherUser,
}

/// The leases that one revert has looked up.
#[derive(Debug, Default)]
pub(super) struct Leases(BTreeMap<u64, State>);

impl Leases {
    /// Returns the lease with which the revert writes a key, or `None` if it leaves the key alone.
    pub(super) async fn decide(
        &mut self,
        call: &Call,
        ChangedKey { key, old: current, new: target }: &ChangedKey,
        is_single: bool,
    ) -> Result<(Option<u64>, Option<Warning>), Error> {
        if current.iter().chain(target).any(|record| is_lock(key, record.lease)) {
            return Ok((None, Some(Warning::Lock)));
        }
        let has_value = current.iter().zip(target).any(|(old, new)| old.value == new.value);
        let current = current.as_ref().map(|record| record.lease);
        let earlier = match target.as_ref().map(|record| record.lease) {
            None => return Ok((Some(0), (current != Some(0)).then_some(Warning::DeletesLeased))),
            Some(0) => return Ok((Some(0), None)),
            Some(earlier) => earlier,
        };
        let (lease, warning) = match (self.state(call, earlier).await?, current) {
            (State::Live, _) => (Some(earlier), Warning::GetsLease),
            (State::OfOtherUser, _) => (None, Warning::OtherUser),
            (State::Ended, Some(0)) if has_value => (None, Warning::StaysPermanent),
            (State::Ended, _) if has_value => (None, Warning::StaysLeased),
            // Such keys announce running programs, so a revert of their prefix must not make them permanent.
            (State::Ended, None) if !is_single => (None, Warning::StaysDeleted),
            (State::Ended, None | Some(0)) => (Some(0), Warning::LosesLease),
            (State::Ended, Some(current)) => match self.state(call, current).await? {
                State::Live => (Some(current), Warning::KeepsLease),
                State::Ended => (None, Warning::StaysDeleted),
                State::OfOtherUser => (None, Warning::OtherUser),
            },
        };
        Ok((lease, Some(warning)))
    }

    async fn state(&mut self, call: &Call, lease: u64) -> Result<State, Error> {
        if let Some(state) = self.0.get(&lease) {
            return Ok(*state);
        }
        let read = ReadLeases::One { lease, after: None, limit: 0 };
        let state = match call.leases(read, Consistency::Stale).await {
            Ok(page) if page.leases.is_empty() => State::Ended,
            Ok(_) => State::Live,
            Err(error) if error.code == ErrorCode::Denied => State::OfOtherUser,
            Err(error) => return Err(error),
        };
        self.0.insert(lease, state);
        Ok(state)
    }
}
