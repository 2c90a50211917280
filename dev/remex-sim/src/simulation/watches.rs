//! Runs the watch hubs of the nodes, and checks that all watches catch up after the faults.

use super::Simulation;
use crate::environment::SimEvent;
use crate::violation::BrokenInvariant;

impl Simulation {
    /// Passes the published changes of a node to its watchers. The hub may pause after any entry.
    pub(super) fn distribute(&mut self, node: usize) {
        let (Some(hub), env) = (&self.nodes[node].hub, &mut self.env) else { return };
        while hub.distribute_next().is_some() {
            if env.rng.chance(500) {
                env.after(env.settings.hub_delay_us, SimEvent::Distribute { node });
                break;
            }
        }
        self.watchers.iter_mut().for_each(|watcher| watcher.wake(env));
    }

    /// Ends the watches of a node whose process has ended.
    pub(super) fn close_watches(&mut self, node: usize) {
        self.nodes[node].hub = None;
        let watchers = self.watchers.iter_mut().filter(|watcher| watcher.node() == Some(node));
        watchers.for_each(|watcher| watcher.disconnect(&mut self.env));
    }

    /// Returns whether the watchers of all healthy members have received all changes.
    pub(super) fn check_watchers(&mut self) -> Result<bool, BrokenInvariant> {
        for watcher in 0..self.watchers.len() {
            let may_lag = |node| self.impaired == Some(node) || self.member_at(node).is_none();
            let may_lag = self.watchers[watcher].node().is_some_and(may_lag);
            if !self.watchers[watcher].check_progress(&self.env)? && !may_lag {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
