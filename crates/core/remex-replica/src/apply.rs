//! Applies committed entries, and responds to the clients that have sent the requests in them.

use std::sync::PoisonError;

use remex_consensus::{ChangeRefusal, Effect, Entry, EntryKind};
use remex_engine::Engine;
use remex_model::ProposalId;
use remex_state::{AppliedMembership, State};

use crate::{Bug, Ending, Host, Job, Now, Replica, Response, Storage};

/// An applied log entry and its effect.
#[derive(Debug)]
pub struct AppliedEntry {
    /// The log entry.
    pub entry: Entry,
    /// The changes that applying the log entry has caused.
    pub effect: EntryEffect,
    /// The hash of the state after this entry.
    pub state_hash: u64,
}

/// The effect of a log entry.
#[derive(Debug)]
pub enum EntryEffect {
    /// The entry contained commands.
    Commands(remex_state::AppliedEntry),
    /// The entry contained a membership change. An invalid change has no effect.
    Membership(AppliedMembership),
}

impl<S: Storage, R> Replica<S, R> {
    /// See [`State::is_crowded`].
    pub fn is_crowded(&self) -> bool {
        self.read_state().is_crowded()
    }

    /// Returns whether the last turn has left committed entries. The host must then start the next one without waiting.
    pub fn has_entries_to_apply(&self) -> bool {
        self.core.has_entries_to_apply() && !self.is_blocked()
    }

    /// Applies the entries of the recovered log that are known to be committed. The host calls this before it
    /// serves reads, which would otherwise miss these entries until the first turn.
    ///
    /// # Errors
    /// Returns an error if the replica has ended. The caller must drop it then.
    pub fn replay(&mut self, now: Now, host: &mut impl Host<S, R>) -> Result<(), Ending> {
        (self.now, self.wall_ms) = (now.monotonic, now.wall_ms);
        self.run_core(host)?;
        while self.core.has_entries_to_apply() {
            self.run_core(host)?;
        }
        Ok(())
    }

    /// Applies committed entries until the time of the turn is over. Each call of the core returns one slice of them.
    pub(crate) fn apply_further_slices(
        &mut self,
        host: &mut impl Host<S, R>,
    ) -> Result<(), Ending> {
        while self.has_entries_to_apply() && host.has_time_left() {
            self.run_core(host)?;
        }
        Ok(())
    }

    /// Carries out effects in order. If entries must wait for a flush, so do the later effects that need them.
    pub(crate) fn carry_out_all(
        &mut self,
        effects: Vec<Effect>,
        host: &mut impl Host<S, R>,
    ) -> Result<(), Ending> {
        for effect in effects {
            let needs_state =
                matches!(effect, Effect::Apply { .. } | Effect::ReadReady { .. } | Effect::Removed);
            match needs_state && !self.postponed.is_empty() {
                true => self.postponed.push(effect),
                false => self.carry_out(effect, host)?,
            }
        }
        host.deliver();
        if self.is_blocked() {
            self.flush_if_due(host);
        }
        Ok(())
    }

    /// Unless the replica is blocked: carries out the postponed effects, and lets the time of leases pass.
    pub(crate) fn resume(&mut self, host: &mut impl Host<S, R>) -> Result<(), Ending> {
        if !self.is_blocked() && !self.postponed.is_empty() {
            let effects = std::mem::take(&mut self.postponed);
            self.carry_out_all(effects, host)?;
        }
        if !self.is_blocked() {
            self.advance_lease_clock();
        }
        Ok(())
    }

    /// Applies entries while the state is locked. Sends the responses after the lock is released.
    ///
    /// Postpones the remaining entries at the memory limit, because a node that catches up gets many short entries at
    /// once, and each of them can delete megabytes.
    pub(crate) fn apply(
        &mut self,
        entries: Vec<Entry>,
        host: &mut impl Host<S, R>,
    ) -> Result<(), Ending> {
        let mut applied = Vec::with_capacity(entries.len());
        {
            let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
            // A watcher that arrives after this question needs the lock too, and then finds these entries in the history.
            state.set_needs_previous(host.needs_previous());
            let mut entries = entries.into_iter();
            while let Some(entry) = entries.next() {
                applied.push(apply_entry(&mut state, entry)?);
                if entries.len() > 0 && state.buffer_bytes() > self.settings.buffer_bytes_max {
                    self.postponed.push(Effect::Apply { entries: entries.collect() });
                    break;
                }
            }
            assert!(
                state.applied() <= self.core.commit(),
                "the state contains only committed entries"
            );
            state.set_applied_at(self.now);
            self.buffer_bytes = state.buffer_bytes();
        }
        for applied in applied {
            self.checkpoints.note(applied.entry.index, applied.state_hash);
            host.applied(&applied);
            match applied.effect {
                EntryEffect::Commands(commands) => {
                    for (id, receipt) in commands.receipts {
                        if self.is_own_proposal(id, host) {
                            self.respond(id.sequence, Response::Written(receipt), host);
                        }
                    }
                }
                EntryEffect::Membership(applied) => self.changed(applied, host),
            }
        }
        let applied = self.core.applied();
        // The replica has applied enough entries from the log, so it no longer needs the snapshot.
        if self.fetches.take_if(|(_, at_least)| *at_least <= applied).is_some() {
            host.start(Job::DropSnapshot);
        }
        Ok(())
    }

    /// Responds to the client that requested a membership change.
    fn changed(&mut self, applied: AppliedMembership, host: &mut impl Host<S, R>) {
        let AppliedMembership { id, membership, accepted } = applied;
        if !self.is_own_proposal(id, host) {
            return;
        }
        if let Some(reply) = self.changes.remove(&id.sequence) {
            let response = match accepted {
                Ok(()) => Response::Changed(membership),
                Err(error) => Response::ChangeRefused(ChangeRefusal::Invalid(error)),
            };
            host.respond(reply, response);
        }
    }

    /// Returns whether this run of this replica has proposed the entry.
    fn is_own_proposal(&self, id: ProposalId, host: &impl Host<S, R>) -> bool {
        id.run_id() == self.settings.run_id || host.has_bug(Bug::RunIdIgnored)
    }
}

fn apply_entry<E: Engine>(state: &mut State<E>, entry: Entry) -> Result<AppliedEntry, Ending> {
    let (index, term, data) = (entry.index, entry.term, entry.data.clone());
    let applied = match entry.kind {
        EntryKind::Data => state.apply(index, term, data).map(EntryEffect::Commands),
        EntryKind::Membership => {
            state.apply_membership(index, term, data).map(EntryEffect::Membership)
        }
    };
    let effect = applied
        .map_err(|error| Ending::of_state(&format!("cannot apply log entry {index}"), &error))?;
    Ok(AppliedEntry { entry, effect, state_hash: state.hash() })
}
