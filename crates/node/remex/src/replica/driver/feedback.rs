//! [`Feedback`]: tells the pacing of background work how the replica is doing.

use remex_consensus::Role;
use remex_model::Index;
use remex_replica::Replica;

use super::outputs::OutputHandler;
use crate::disk::pacing::Probe;
use crate::disk::replica_storage::NodeStorage;
use crate::shared::driver_inbox::ResponseSender;

#[derive(Debug, Default)]
pub(super) struct Feedback {
    /// The end of the log after the previous turn.
    last_index: Index,
    is_leader: bool,
    /// Measures the time until this entry is committed. A follower measures the writes of its clients instead.
    probe: Option<(Index, Probe)>,
}

impl Feedback {
    pub(super) fn after_turn(
        &mut self,
        replica: &Replica<NodeStorage, ResponseSender>,
        outputs: &OutputHandler,
        at_tick: bool,
    ) {
        if at_tick {
            self.is_leader = outputs.status.read(|values| values.leadership.role == Role::Leader);
            // Writes would soon wait for memory or for disk space, which only background work frees.
            if replica.is_short_of_memory() || outputs.status.read(|values| values.frees_space) {
                outputs.snapshot_dir.pacer.hurry();
            }
        }
        let core = replica.core();
        if let Some((_, probe)) = self.probe.take_if(|(index, _)| *index <= core.commit()) {
            probe.finish();
        }
        if !self.is_leader {
            self.probe = None;
        } else if core.last_index() > self.last_index
            && let Some(probe) = outputs.snapshot_dir.link.probe()
        {
            self.probe = Some((core.last_index(), probe));
        }
        self.last_index = core.last_index();
    }
}
