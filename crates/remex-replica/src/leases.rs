//! Proposes empty writes, so that leases end in time.
//!
//! The state ends leases only while it applies a batch, by the clock of the leader in this batch. So the leader
//! proposes an empty write when a lease ends, and every second while there are leases. Without a quorum,
//! the write is not committed, and no lease ends.

use std::sync::PoisonError;
use std::time::Duration;

use remex_consensus::{Event, Role};
use remex_model::Command;

use crate::{Bug, Host, Replica, Storage};

/// After this time without a result, the leader proposes a new empty write.
const TIMEOUT: Duration = Duration::from_secs(5);

impl<S: Storage, R> Replica<S, R> {
    /// Proposes an empty write if this node is the leader and the leases need the time of a batch.
    pub(crate) fn advance_leases(&mut self, host: &impl Host<S, R>) {
        let leadership = self.core.leadership();
        if leadership.role != Role::Leader
            || self.lease_write.is_some()
            || host.has_bug(Bug::LeaseTimeStops)
        {
            return;
        }
        let is_due = {
            let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
            state.needs_lease_batch(leadership.term, self.steady_ms(host))
        };
        if is_due {
            let (sequence, ttl_ticks) = (self.next_sequence(), self.ticks(TIMEOUT));
            self.lease_write = Some(sequence);
            let command = Command::default().to_bytes();
            self.events.push(Event::Propose { sequence, command, ttl_ticks });
        }
    }
}
