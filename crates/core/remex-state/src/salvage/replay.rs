//! Applies log entries to a state that has lost data.
//!
//! The log has requests, not their results. They have their original results until one depends on lost data. From then on
//! the state has *diverged*: revisions may be counted differently, so every condition may have another result.

use bytes::Bytes;
use remex_command::{Action, Applied, Keys, Op, Proposal, Touch};
use remex_engine::Engine;
use remex_model::{Batch, DecodeError, Index, KeyRange, Revision, Term};

use super::Salvage;
use crate::error::Fatal;
use crate::state::State;

impl Salvage {
    /// Returns whether [`State::applied`] is only a lower bound, so that missing entries may not be a loss.
    pub fn is_position_lost(&self) -> bool {
        self.is_position_lost
    }

    /// Continues after unreadable entries, the last of which is `through`.
    pub fn skip_entries(&mut self, state: &mut State<impl Engine>, through: Index) {
        state.tables.meta.applied = through;
        self.diverge();
    }

    /// Notes that the next entries may not get their original revisions.
    pub fn diverge(&mut self) {
        self.has_diverged = true;
    }

    /// Lists the keys that a damaged entry seems to have changed.
    ///
    /// # Errors
    /// Returns an error if the engine fails.
    pub fn note_lost_entry(
        &mut self,
        state: &State<impl Engine>,
        payload: Bytes,
    ) -> Result<(), Fatal> {
        self.diverge();
        let (_, ops) = decode(payload).unwrap_or_default();
        ops.iter().try_for_each(|op| self.note_result(state, op, true))
    }

    /// Like [`State::apply`]. Once the state has diverged, its revisions continue at `unused`, because clients know the
    /// next ones with other contents.
    ///
    /// # Errors
    /// See [`State::apply`].
    pub fn apply(
        &mut self,
        state: &mut State<impl Engine>,
        term: Term,
        payload: Bytes,
        unused: Revision,
    ) -> Result<(), Fatal> {
        let index = state.applied().next();
        if payload.is_empty() {
            return state.apply(index, term, payload).map(drop);
        }
        let (time_ms, ops) =
            decode(payload.clone()).map_err(|source| Fatal::Entry { index, source })?;
        self.is_position_lost &= time_ms < state.time_ms();
        if self.is_position_lost {
            return state.apply(index, term, Bytes::new()).map(drop);
        }
        self.has_diverged |= ops.iter().any(|op| self.depends_on_loss(op));
        if self.has_diverged && state.revision() < unused {
            state.skip_revisions(unused)?;
        }
        let applied = state.apply(index, term, payload)?;
        // The end of a lease creates no revision if all its keys are lost.
        self.has_diverged |=
            self.incomplete_leases.iter().any(|id| !state.tables.leases.exists(*id));
        for change in &applied.changes {
            self.losses.lost_keys.remove(change.key.bytes());
            // An expiry may be the result of a lost renewal. `note_result` clears the keys that a request has certainly deleted.
            if self.has_diverged && change.record.is_none() {
                self.losses.unsure_keys.insert(Bytes::copy_from_slice(change.key.bytes()));
            }
        }
        for (op, (_, receipt)) in ops.iter().zip(&applied.receipts) {
            self.note_result(state, op, matches!(receipt.applied, Applied::Declined(_)))?;
        }
        Ok(())
    }

    fn depends_on_loss(&self, op: &Op) -> bool {
        let has_conditions = has_conditions(op);
        op.footprint().any(|touch| {
            let overwrites = !has_conditions && matches!(touch.action, Action::Put(_));
            !overwrites && self.is_lost(touch.keys)
        }) || matches!(op, Op::ContinueDelete { .. }) && self.is_lost(Keys::Range(&KeyRange::all()))
    }

    fn is_lost(&self, keys: Keys<'_>) -> bool {
        let Some(start) = keys.start() else { return false };
        let contains = |key: &Bytes| match keys {
            Keys::Range(range) => range.contains(key),
            Keys::One(_) | Keys::None => key == start,
        };
        let named = [&self.losses.lost_keys, &self.losses.unsure_keys];
        let is_named =
            named.iter().any(|set| set.range(start.clone()..).next().is_some_and(contains));
        is_named
            || self
                .losses
                .lost_ranges
                .iter()
                .any(|lost| lost.contains(start) || contains(&lost.start))
    }

    fn note_result(
        &mut self,
        state: &State<impl Engine>,
        op: &Op,
        is_declined: bool,
    ) -> Result<(), Fatal> {
        let is_certain = !is_declined && !has_conditions(op);
        let losses = &mut self.losses;
        for touch in op.footprint().filter(|touch| touch.changes_keys()) {
            match touch.keys {
                Keys::One(key) if is_certain => {
                    losses.lost_keys.remove(key.bytes());
                    losses.unsure_keys.remove(key.bytes());
                }
                Keys::Range(range) if is_certain => {
                    losses.lost_keys.retain(|key| !range.contains(key));
                    losses.unsure_keys.retain(|key| !range.contains(key));
                }
                Keys::One(key) if self.has_diverged => {
                    losses.unsure_keys.insert(Bytes::copy_from_slice(key.bytes()));
                }
                Keys::Range(range) if self.has_diverged => {
                    for found in state.layers.records(range) {
                        losses.unsure_keys.insert(Bytes::copy_from_slice(&found?.0));
                    }
                }
                Keys::One(_) | Keys::Range(_) | Keys::None => {}
            }
        }
        // A request to enable users fails if the entry with the first user is lost.
        if self.has_diverged && is_declined && matches!(op, Op::Auth(_)) {
            self.may_have_had_users = true;
        }
        Ok(())
    }
}

/// Returns whether the effect of an operation depends on stored records.
fn has_conditions(op: &Op) -> bool {
    let reads = |touch: Touch<'_>| {
        matches!(
            touch.action,
            Action::Check(_) | Action::Guard(_) | Action::Compare(_) | Action::SetLease
        )
    };
    matches!(op.regular(), Op::Update { .. }) || op.footprint().any(reads)
}

/// Returns the time and the operations of an entry.
fn decode(payload: Bytes) -> Result<(u64, Vec<Op>), DecodeError> {
    let batch = Batch::decode(payload)?;
    let mut ops = Vec::new();
    for encoded in &batch.commands {
        ops.push(Proposal::decode(encoded.command.clone())?.op);
    }
    Ok((batch.time.wall_ms, ops))
}
