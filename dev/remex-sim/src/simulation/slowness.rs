//! Scenarios that tell slow from dead.
//!
//! Within these bounds, slowness must cause no election and no failed request:
//!
//! - An entry takes up to [`PASSAGE_TIMEOUTS`] election timeouts to pass a link.
//! - The reads of one turn take up to [`READ_TIMEOUTS`] election timeouts.

use std::time::Duration;

use remex_consensus::Message;
use remex_model::NodeId;
use remex_replica::Input;

use super::Simulation;
use crate::node::{NodeEvent, TICK_US};
use crate::violation::CheckResult;

const PASSAGE_TIMEOUTS: u64 = 5;
const READ_TIMEOUTS: u64 = 2;

/// The longest value that a client writes meanwhile.
const VALUE_BYTES: usize = 2_000;

/// Time limit for the whole scenario, and so for each request.
pub(super) const SLOWNESS_US: u64 = 180_000_000;

/// Election timeouts after which the other nodes must serve without a leader whose entries do not arrive. They include
/// the pauses of the clients between their attempts, in which the leader notices nothing.
const CUT_OFF_TIMEOUTS: u64 = 10;

/// The values from before the machines became slow.
#[derive(Debug)]
pub(super) struct Slowness {
    elections: u64,
    client_timeout: Duration,
}

impl Simulation {
    pub(super) fn begin_slowness(&mut self) -> Slowness {
        let timeout_us = self.election_timeout_us();
        let env = &mut self.env;
        let before = Slowness {
            elections: env.coverage.elections,
            client_timeout: env.settings.client_timeout,
        };
        let (has_narrow_links, has_slow_reads) =
            env.rng.pick(&[(true, false), (false, true), (true, true)]);
        if has_narrow_links {
            let passage_us = PASSAGE_TIMEOUTS * timeout_us;
            env.network.bytes_per_second = Some(VALUE_BYTES as u64 * 1_000_000 / passage_us);
            env.settings.is_upgraded = true;
        }
        if has_slow_reads {
            env.settings.disk.read_us_max = READ_TIMEOUTS * timeout_us;
        }
        env.settings.value_bytes_max = VALUE_BYTES;
        env.settings.client_timeout = Duration::from_micros(SLOWNESS_US);
        self.probe_nodes(None, SLOWNESS_US, (1, timeout_us));
        before
    }

    pub(super) fn end_slowness(&mut self, before: &Slowness) -> CheckResult {
        let env = &mut self.env;
        env.network.bytes_per_second = None;
        env.settings.disk.read_us_max = 0;
        env.settings.client_timeout = before.client_timeout;
        let elections = env.coverage.elections - before.elections;
        ensure!(
            elections == 0,
            "slow_is_not_dead",
            "slow machines have caused {elections} elections"
        );
        Ok(())
    }

    pub(super) fn cut_off_leader(&mut self, leader: usize) {
        self.env.network.without_data_lanes = Some(leader);
        self.impaired = Some(leader);
        self.probe_nodes(Some(leader), CUT_OFF_TIMEOUTS * self.election_timeout_us(), (1, 0));
    }

    /// Lets a node report the part of a message to its sender and its replica. The driver reads the sockets, so it must be running.
    pub(super) fn report_part(&mut self, node: usize, sender: NodeId, bytes: u64) {
        if let Some(running) = self.nodes[node].running()
            && !running.hangs(self.env.now_us)
        {
            running.process.send_directly(sender, &Message::Receiving { bytes }, &mut self.env);
            let arrived = NodeEvent::Input(Box::new(Input::PartArrived(sender)));
            running.process.schedule(0, arrived, &mut self.env);
        }
    }

    fn election_timeout_us(&self) -> u64 {
        self.env.settings.core.election_ticks as u64 * TICK_US
    }
}
