//! Kills the leader and a follower in turn, and restarts them.

use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use remex_testkit::http::HttpClient;

use super::load::Load;
use super::record::Kill;
use crate::cluster::{Cluster, NODES};
use crate::run::Run;

/// This node is never killed, because restarts would hide a leak of memory or files.
const SPARED: usize = NODES - 1;

const DOWN_TIME_MAX: Duration = Duration::from_secs(10);
const PROBE_TIMEOUT: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, Debug)]
enum Phase {
    Whole,
    Down { node: usize, until: Instant },
    Starting { node: usize, since: Instant },
}

#[derive(Debug)]
pub(super) struct Kills {
    interval: Duration,
    /// Time of the next kill, from the begin of the load.
    next: Duration,
    phase: Phase,
    pub(super) done: Vec<Kill>,
}

impl Kills {
    /// Each kill is in the middle of its interval.
    pub(super) fn new(interval: Duration) -> Self {
        Self { interval, next: interval / 2, phase: Phase::Whole, done: Vec::new() }
    }

    /// Takes the next step if it is due. It does not wait for a restart, so that the samples continue.
    pub(super) fn advance(
        &mut self,
        run: &Run,
        cluster: &mut Cluster,
        load: &Load,
    ) -> anyhow::Result<()> {
        let now = Instant::now();
        match self.phase {
            Phase::Whole if now >= load.begin + self.next => self.kill(run, cluster, load)?,
            Phase::Down { node, until } if now >= until => {
                cluster.start_node(node)?;
                self.phase = Phase::Starting { node, since: now };
            }
            Phase::Starting { node, since } if has_caught_up(cluster, node) => {
                run.show(&format!(
                    "n{} has caught up {:.1?} after its start",
                    node + 1,
                    since.elapsed()
                ));
                load.is_ready[node].store(true, Relaxed);
                self.phase = Phase::Whole;
            }
            Phase::Starting { node, .. } if now >= load.begin + self.next => {
                let finding = format!("n{} has not caught up before the next kill", node + 1);
                load.observations().ledger.report(finding);
                self.next += self.interval;
            }
            Phase::Whole | Phase::Down { .. } | Phase::Starting { .. } => {}
        }
        Ok(())
    }

    /// Waits until all nodes serve again.
    pub(super) fn end(self, cluster: &mut Cluster) -> anyhow::Result<()> {
        if let Phase::Down { node, .. } = self.phase {
            cluster.start_node(node)?;
        }
        cluster.wait_ready()
    }

    fn kill(&mut self, run: &Run, cluster: &mut Cluster, load: &Load) -> anyhow::Result<()> {
        let wants_leader = self.done.last().is_none_or(|last| !last.was_leader);
        let other = self.done.last().map_or(0, |last| (last.node + 1) % SPARED);
        if wants_leader
            && cluster.wait_leader()? == SPARED
            && let Err(error) = load.connect(SPARED)?.move_leader_to(&mut load.connect(other)?)
        {
            run.show(&format!("the leader has not moved, so a follower is next: {error:#}"));
        }
        let leader = cluster.wait_leader()?;
        let node = match leader {
            SPARED => other,
            _ if wants_leader => leader,
            _ => (leader + 1) % SPARED,
        };
        load.is_ready[node].store(false, Relaxed);
        cluster.processes.node(node).kill()?;
        let was_leader = node == leader;
        run.show(&format!(
            "killed n{}, {}",
            node + 1,
            if was_leader { "the leader" } else { "a follower" }
        ));
        self.done.push(Kill { seconds: load.begin.elapsed().as_secs_f64(), node, was_leader });
        self.next += self.interval;
        self.phase =
            Phase::Down { node, until: Instant::now() + DOWN_TIME_MAX.min(self.interval / 10) };
        Ok(())
    }
}

/// A node responds to a linearizable read only after it has applied all committed entries.
fn has_caught_up(cluster: &Cluster, node: usize) -> bool {
    let mut client = HttpClient::new(cluster.addresses()[node], PROBE_TIMEOUT);
    client.get("/v1/kv/ready").is_ok_and(|reply| reply.status == 200)
}
