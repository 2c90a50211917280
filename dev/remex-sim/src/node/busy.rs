//! A simulated driver that waits for its disk, and the thread that sends signs of life meanwhile.

use remex_consensus::Message;

use super::NodeEvent;
use super::running::{Running, TICK_US};
use crate::environment::Environment;
use crate::planted_bug::PlantedBug;

impl Running {
    /// Keeps the driver from handling inputs. Unlike in a pause, the other threads of the process continue.
    pub(super) fn wait_for_disk(&mut self, until_us: u64) {
        self.pause(until_us);
        self.process.busy_until_us = self.process.busy_until_us.max(until_us);
    }

    /// Lets the driver wait for the reads of the entries that it has just applied.
    pub(super) fn wait_for_reads(&mut self, env: &mut Environment) {
        let read_us_max = env.settings.disk.read_us_max;
        if read_us_max > 0 {
            self.wait_for_disk(env.now_us + env.rng.between(0, read_us_max));
        }
    }

    pub(super) fn schedule_busy_signal(&self, env: &mut Environment) {
        let interval_us = env.settings.core.heartbeat_ticks as u64 * TICK_US;
        self.process.schedule(interval_us, NodeEvent::BusySignal, env);
    }

    pub(super) fn announce_if_busy(&self, env: &mut Environment) {
        self.schedule_busy_signal(env);
        let waits = self.process.busy_until_us > env.now_us || self.replica.is_blocked();
        let is_busy = waits && !self.replica.waits_for_space();
        if !is_busy || env.bug == Some(PlantedBug::BusyNodeSilent) {
            return;
        }
        let message = Message::Busy { term: self.process.leadership.term };
        for &peer in self.process.connected.keys() {
            self.process.send_directly(peer, &message, env);
        }
    }
}
