//! Measures on the leader for how long the data lane to or from a member has made no progress.
//!
//! Heartbeats take the control lane, so they prove nothing about entries: a network that drops large packets lets only
//! heartbeats pass. A missing acknowledgement proves nothing either, because the disk of the member may be slow. So each
//! heartbeat response says what its sender waits for.

use raft::eraftpb;
use remex_model::Index;

/// What a follower adds to a heartbeat response. The releases up to 0.5 send the default, with which no link counts as stalled.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FollowerState {
    /// Whether it has synced and acknowledged all entries that it has received.
    pub(crate) has_synced_all: bool,
    /// The number of a forwarded message that should have arrived by now, or 0.
    pub(crate) forwarded_batch: u64,
    /// The numbers begin again in each run.
    pub(crate) run_id: u64,
    /// How far its log is synced, which limits what it can have committed (`core/shortcuts.rs`).
    pub(crate) synced: Option<Index>,
}

impl FollowerState {
    pub(crate) fn read_from(response: &eraftpb::Message) -> Self {
        Self {
            has_synced_all: response.index != 0,
            forwarded_batch: response.reject_hint,
            run_id: response.log_term,
            synced: (response.commit_term != 0).then_some(Index(response.commit_term)),
        }
    }

    pub(crate) fn write_to(self, response: &mut eraftpb::Message) {
        response.index = self.has_synced_all.into();
        response.reject_hint = self.forwarded_batch;
        response.log_term = self.run_id;
        response.commit_term = self.synced.map_or(0, Index::get);
    }
}

/// The data lane between the leader and one member, in both directions.
#[derive(Debug, Default)]
pub(crate) struct Link {
    /// From the last heartbeat response.
    pub(crate) follower: FollowerState,
    /// The tick of that response.
    pub(crate) responded_at: Option<u64>,
    /// The last entry that the member has acknowledged.
    matched: u64,
    /// The longest part of a later message that has arrived there.
    pub(crate) received_bytes: u64,
    /// The newest forwarded message that has arrived here, and the run of its sender.
    batch: u64,
    run_id: u64,
    /// Ticks without progress toward the member, and from it.
    outbound_ticks: u64,
    inbound_ticks: u64,
}

impl Link {
    /// Notes that a part of a long message has arrived at the member.
    pub(crate) fn record_part(&mut self, bytes: u64) {
        // A transfer that breaks at the same byte again and again is no progress.
        if bytes > self.received_bytes {
            self.received_bytes = bytes;
            self.outbound_ticks = 0;
        }
    }

    pub(crate) fn record_forward(&mut self, run_id: u64, batch: u64) {
        if run_id != self.run_id || batch > self.batch {
            self.run_id = run_id;
            self.batch = batch;
        }
        self.inbound_ticks = 0;
    }

    /// Counts a tick in which the member responds to heartbeats.
    pub(crate) fn tick(&mut self, matched: u64, needs_entries: bool) {
        if matched > self.matched {
            self.matched = matched;
            self.received_bytes = 0;
            self.outbound_ticks = 0;
        } else if needs_entries && self.follower.has_synced_all {
            self.outbound_ticks += 1;
        } else {
            self.outbound_ticks = 0;
        }
        // Only an arrival resets this count, because the clients of the member may give up sooner and try again.
        if self.awaits_forward() {
            self.inbound_ticks += 1;
        }
    }

    fn awaits_forward(&self) -> bool {
        let arrived_batch = if self.follower.run_id == self.run_id { self.batch } else { 0 };
        self.follower.forwarded_batch > arrived_batch
    }

    pub(crate) fn stalled_ticks(&self) -> u64 {
        let inbound_ticks = if self.awaits_forward() { self.inbound_ticks } else { 0 };
        self.outbound_ticks.max(inbound_ticks)
    }
}
