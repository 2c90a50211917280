//! Single faults in a healthy cluster. Every response has a time limit here. Without such limits, a
//! forgotten retry would only make the cluster slow, and no other check would find it.

use std::time::Duration;

use remex_consensus::Mark;
use remex_model::{Index, Member, MemberChange, NodeId, VotingRole};
use remex_replica::Input;

use super::Simulation;
use super::faults::NOTICED_US;
use super::impaired::PERMANENT_US;
use super::slowness::{SLOWNESS_US, Slowness};
use crate::client::Client;
use crate::environment::SimEvent;
use crate::node::{ExitReason, NodeEvent, Running, TICK_US};
use crate::violation::{BrokenInvariant, CheckResult};

/// Time limit for the responses of a healthy cluster, in microseconds. It is shorter than the
/// interval between two heartbeats.
const SERVE_US: u64 = 45_000;

/// Time limit for a fault test, in microseconds.
const SCENARIO_US: u64 = 20_000_000;

/// Time limit for a follower that must catch up after it was down.
const CATCH_UP_US: u64 = 8_000_000;

/// If a node keeps a log of this size, a follower that was down needs no snapshot.
const CATCH_UP_BYTES: u64 = 100_000;

/// Time between the starts of two test clients, in microseconds.
const APART_US: u64 = 100_000;

/// Time after which a cluster without requests must be idle.
const REST_US: u64 = 3_000_000;

/// Time that nodes get after their last write to become idle. A lease can outlast [`REST_US`], and its end is a write.
const QUIET_US: u64 = 1_000_000;

/// Time limit for a response while another node has a full disk.
const FULL_US: u64 = 4_000_000;

/// Number and length of writes that do not fit into the current log segment of a node with a full
/// disk.
const FULL_WRITES: (usize, usize) = (100, 2_000);

/// Maximum number of ticks for an election, without the time before the voters start one.
const ELECTION_TICKS: u64 = 5;

/// Duration of a sync on a normal disk and on a slow one.
const SYNC_US: u64 = 500;
const SLOW_SYNC_US: u64 = 100_000;

/// Number of clients that send requests at the same time, and the time limit for all their
/// requests.
const BURST_CLIENTS: usize = 12;
const BURST_US: u64 = 1_500_000;

/// Ticks after which the other nodes must serve again when the leader was removed.
const LEAVE_TICKS: u64 = 10;

/// Time that a node is down before it must catch up.
const DOWN_US: u64 = 1_500_000;

/// Time after which a lagging follower has requested its snapshot, from the start of the scenario.
const REQUESTED_US: u64 = DOWN_US + 2_000_000;

/// Maximum delay of an address update.
const UPDATE_US: u64 = 500_000;

/// Number of writes after which all nodes have compared their states.
const COMPARED_WRITES: usize = 80;

listed_enum! {
    /// A planned test of the simulator, which begins with a healthy cluster.
    enum Scenario {
        /// No requests and no faults. At the end, no replica may wait for anything.
        Rest,
        /// Requests without any fault.
        Serve,
        /// The network loses all messages in transit once.
        Loss,
        Burst,
        /// A follower exits, and then the leader transfers its leadership.
        TransferLeadership,
        /// The process of the leader is killed, and the other nodes notice that.
        Failover,
        Leave,
        /// The syncs of all disks are slow.
        SlowDisks,
        HungDisk,
        /// A follower is down, or reaches only other followers, for so long that it may need a snapshot.
        CatchUp,
        /// The disk of the leader is full for some time.
        FullDisk,
        /// The state of a follower differs from the state of the others.
        WrongState,
        /// A node stops on request. Its disk may be full.
        Stop,
        /// A follower may need a snapshot while the leader has little disk space.
        LowSpaceForSnapshot,
        /// The disk of a follower becomes full between the transfer and the installation of a snapshot.
        FullDiskAtInstall,
        /// The leader prepares the address update of a voter, but demotes the voter first.
        LateAddressUpdate,
        /// Links are narrow, or reads are slow, or both. No election may follow.
        CheapMachines,
        /// The heartbeats of the leader arrive, but its entries do not.
        CutOffLeader,
    }
}

/// Each simulation starts with the first [`FIRST`] scenarios of the list. After them come
/// [`RANDOM`] other ones, and then the first one again.
const FIRST: usize = 2;
const RANDOM: usize = 2;

/// Progress of the fault tests in a healthy cluster.
#[derive(Debug, Default)]
pub(super) struct Scenarios {
    begun: usize,
    current: Option<Scenario>,
    /// The current scenario ends at this time or later.
    until_us: u64,
    /// A machine and the start number of its process, which must end during the current scenario.
    must_end: Option<(usize, u64)>,
    /// Number of snapshots that nodes had created before the current scenario.
    snapshots_before: u64,
    /// Whether the stopped follower must catch up without a snapshot.
    needs_no_snapshot: bool,
    /// The member that the scenario demotes, and the last log entry before the scenario.
    demoted: Option<(NodeId, Index)>,
    /// Set during [`Scenario::CheapMachines`].
    slowness: Option<Slowness>,
}

impl Simulation {
    /// Whether the current scenario has had its expected effects.
    pub(super) fn is_scenario_done(&self) -> bool {
        let Scenarios { until_us, must_end, current, .. } = self.scenarios;
        // A node with a full disk must not stay leader. A blocked replica
        // does not notice that another node leads.
        let is_handled = |node: usize| {
            let running = self.nodes[node].running();
            let leads = |it: &Running| it.process.leads() && !it.replica.is_blocked();
            !running.is_some_and(leads) && self.others_know_full(node)
        };
        // If the driver thread itself waits for the disk, the node does not know yet that another
        // node is the leader.
        let inline_sync = self.env.settings.disk.inline_sync;
        let leads = |node: usize| {
            !inline_sync && self.nodes[node].running().is_some_and(|it| it.process.leads())
        };
        let mut running = self.nodes.iter().filter_map(|node| node.running());
        let is_quiet = |it: &Running| self.env.now_us >= it.process.log_written_us + QUIET_US;
        // The last slow read would delay the next scenario.
        let is_reading =
            |it: &Running| current == Some(Scenario::CheapMachines) && it.hangs(self.env.now_us);
        self.env.now_us >= until_us
            && !running.clone().any(is_reading)
            && (current != Some(Scenario::Rest) || running.all(is_quiet))
            && (current != Some(Scenario::HungDisk) || !self.impaired.is_some_and(leads))
            && (current != Some(Scenario::FullDisk) || self.impaired.is_none_or(is_handled))
            && must_end.is_none_or(|(node, run)| self.nodes[node].has_ended(run))
    }

    /// Starts the next planned test scenario of the simulation. Returns false if all scenarios are
    /// complete.
    pub(super) fn next_scenario(&mut self) -> Result<bool, BrokenInvariant> {
        // No test scenario starts while a node has lost its disk or has undetected damage, because
        // this could disturb the scenario.
        if self.has_lost_disk() {
            return Ok(false);
        }
        self.watchers.clear();
        self.check_scenario()?;
        let begun = self.scenarios.begun;
        let scenario = match begun {
            0..FIRST => Scenario::ALL[begun],
            _ if begun < FIRST + RANDOM => self.env.rng.pick(&Scenario::ALL[FIRST..]),
            _ if begun == FIRST + RANDOM => Scenario::Rest,
            _ => return Ok(false),
        };
        self.scenarios = Scenarios {
            begun: begun + 1,
            current: Some(scenario),
            snapshots_before: self.env.coverage.snapshots_made,
            ..Scenarios::default()
        };
        self.env.print(|| format!("SCENARIO {scenario:?}"));
        self.env.is_healthy = true;
        self.env.settings.pause_us = 2_000;
        // Long values would fill the buffers, and the replicas would wait for a flush.
        self.env.settings.value_bytes_max = 1;
        self.env.settings.disk.sync_us = SYNC_US;
        self.begin(scenario);
        self.set_deadline(match scenario {
            Scenario::CatchUp => CATCH_UP_US,
            Scenario::CheapMachines => SLOWNESS_US,
            _ => SCENARIO_US,
        });
        Ok(true)
    }

    fn begin(&mut self, scenario: Scenario) {
        let leader =
            self.nodes.iter().position(|node| node.running().is_some_and(|it| it.process.leads()));
        let Some(leader) = leader else { return };
        match scenario {
            Scenario::Rest => {
                // A slow link could deliver messages of former leaders during the scenario.
                self.env.network.drop_all();
                self.scenarios.until_us = self.env.now_us + REST_US;
            }
            // Two clients use each node at the same time, to test reads that wait for earlier
            // reads.
            Scenario::Serve => {
                self.probe_nodes(None, SERVE_US, (1, APART_US));
                self.probe_nodes(None, SERVE_US, (1_000, APART_US));
            }
            Scenario::Loss => {
                let core = &self.env.settings.core;
                let retry_ticks = core.retry_ticks + 2 * core.heartbeat_ticks as u64;
                self.probe_nodes(None, (retry_ticks + 4) * TICK_US, (1, 0));
                let after_us = self.env.rng.between(0, 10_000);
                self.env.after(after_us, SimEvent::DropMessages);
            }
            Scenario::Burst => {
                self.env.settings.value_bytes_max = 1_000;
                (0..BURST_CLIENTS / self.nodes.len())
                    .for_each(|_| self.probe_nodes(None, BURST_US, (1, 0)));
            }
            Scenario::SlowDisks => {
                self.env.settings.disk.sync_us = SLOW_SYNC_US;
                // If a leader keeps no log entries in memory, it may read them from its log. The
                // read then waits for one more slow sync.
                let syncs = 1 + u64::from(self.env.settings.core.tail_bytes_max == 0);
                self.probe_node(leader, 1, syncs * SLOW_SYNC_US + SERVE_US, SLOW_SYNC_US);
            }
            Scenario::TransferLeadership => {
                let follower = self.follower(leader);
                if let Some(follower) = follower {
                    self.crash(follower, ExitReason::Killed);
                }
                self.probe_nodes(follower, 5 * TICK_US, (NOTICED_US + 1_000, 0));
                let transfer = Box::new(Input::TransferLeadership { to: None });
                let running = self.nodes[leader].running().expect("the leader runs");
                running.process.schedule(NOTICED_US, NodeEvent::Input(transfer), &mut self.env);
            }
            Scenario::CheapMachines => self.scenarios.slowness = Some(self.begin_slowness()),
            Scenario::Failover => self.fail_over(leader),
            Scenario::Stop => {
                let node = self.env.rng.below(self.nodes.len());
                if self.env.rng.chance(5_000) && self.keeps_quorum_without(node) {
                    self.nodes[node].set_disk_full(true);
                    self.impaired = Some(node);
                }
                if let Some(running) = self.nodes[node].running_mut() {
                    running.ask_to_stop(&mut self.env);
                    self.scenarios.must_end = Some((node, self.nodes[node].runs));
                }
            }
            scenario if self.keeps_quorum_without(leader) => {
                self.begin_with_quorum(scenario, leader)
            }
            _ => {}
        }
    }

    /// Starts a scenario that requires a quorum without the leader.
    fn begin_with_quorum(&mut self, scenario: Scenario, leader: usize) {
        let running = self.nodes[leader].running_mut().expect("the leader runs");
        match scenario {
            Scenario::Leave => {
                self.scenarios.must_end = Some((leader, running.process.run));
                let removal = MemberChange::Remove(running.process.id);
                running.change(vec![removal], true, &mut self.env);
                (0..BURST_CLIENTS).for_each(|_| self.probe_node(leader, 10, u64::MAX, 1));
                self.probe_nodes(Some(leader), LEAVE_TICKS * TICK_US, (1, 0));
            }
            Scenario::HungDisk => {
                running.hangs_until_us = self.env.now_us + PERMANENT_US;
                self.impaired = Some(leader);
                let limit_ticks = 5 * self.env.settings.core.election_ticks as u64;
                self.probe_nodes(Some(leader), limit_ticks * TICK_US, (1, 0));
            }
            Scenario::FullDisk => {
                self.nodes[leader].set_disk_full(true);
                self.impaired = Some(leader);
                let (many_writes, value_bytes) = FULL_WRITES;
                let writes = self.env.rng.pick(&[1, many_writes]);
                self.env.settings.value_bytes_max = value_bytes;
                let is_other = |&node: &usize| node != leader && self.member_at(node).is_some();
                let other =
                    (0..self.nodes.len()).find(is_other).expect("the cluster has another member");
                self.probe_node(other, writes, FULL_US, 1);
            }
            Scenario::CatchUp => {
                let Some(follower) = self.follower(leader) else { return };
                // Members learn the log position of a started node within two seconds. Before that,
                // they may delete entries that the node needs.
                let age =
                    self.nodes[follower].running().map_or(Duration::ZERO, |it| it.process.now);
                self.scenarios.needs_no_snapshot = age >= Duration::from_secs(2);
                self.env.settings.faults.down_us = DOWN_US;
                self.env.settings.value_bytes_max = 2_000;
                if self.env.rng.chance(5_000) {
                    self.crash(follower, ExitReason::Killed);
                } else {
                    self.disconnect(leader, follower);
                }
                self.probe_node(leader, COMPARED_WRITES, u64::MAX, 1);
            }
            Scenario::LowSpaceForSnapshot | Scenario::FullDiskAtInstall => {
                self.lag_with_low_space(scenario, leader)
            }
            Scenario::CutOffLeader => self.cut_off_leader(leader),
            Scenario::LateAddressUpdate => self.demote_before_update(leader),
            Scenario::WrongState => {
                let Some(follower) = self.follower(leader) else { return };
                self.crash(follower, ExitReason::Killed);
                let id = self.member_at(follower).expect("the node runs");
                if self.nodes[follower].corrupt_state() {
                    self.env.checks.wrong_state = Some(id);
                    self.env.coverage.wrong_states += 1;
                    self.scenarios.must_end = Some((follower, self.nodes[follower].runs + 1));
                    self.probe_node(leader, COMPARED_WRITES, u64::MAX, APART_US);
                }
            }
            _ => {}
        }
    }

    /// Cuts the connection between the leader and a follower for [`DOWN_US`].
    fn disconnect(&mut self, leader: usize, follower: usize) {
        let until_us = self.env.now_us + DOWN_US;
        self.env.network.cut(leader, follower, until_us);
        self.env.network.cut(follower, leader, until_us);
    }

    /// Lets a follower lag while a disk has little space for its snapshot. The leader must serve
    /// meanwhile. The follower must catch up once the space is free.
    fn lag_with_low_space(&mut self, scenario: Scenario, leader: usize) {
        let Some(follower) = self.follower(leader) else { return };
        match scenario {
            Scenario::LowSpaceForSnapshot => self.nodes[leader].limit_free_space(),
            _ => self.nodes[follower].plan_full_disk_after_fetch(),
        }
        self.impaired = Some(follower);
        self.disconnect(leader, follower);
        self.env.settings.value_bytes_max = 200;
        self.probe_node(leader, COMPARED_WRITES, u64::MAX, 1);
        self.probe_node(leader, 1, BURST_US, REQUESTED_US);
    }

    /// Demotes a follower, and then proposes a new address together with the old role.
    fn demote_before_update(&mut self, leader: usize) {
        let Some(id) = self.follower(leader).and_then(|node| self.member_at(node)) else { return };
        let running = self.nodes[leader].running_mut().expect("the leader runs");
        let Some((member, VotingRole::Voter)) = running.core().membership().get(id) else { return };
        let moved = Member { peer_address: format!("{}0", member.peer_address), ..member.clone() };
        running.change(vec![MemberChange::Demote(id)], false, &mut self.env);
        let update = NodeEvent::LateChange(Box::new(MemberChange::Update(moved)));
        running.process.schedule(self.env.rng.between(0, UPDATE_US), update, &mut self.env);
        self.scenarios.demoted = Some((id, running.applied()));
        self.scenarios.until_us = self.env.now_us + 2 * UPDATE_US;
    }

    /// Kills the process of the leader.
    fn fail_over(&mut self, leader: usize) {
        let voters = self.env.checks.memberships.latest().voters().count() as u64;
        let limit_us = match self.keeps_quorum_without(leader) {
            true => (2 * voters + ELECTION_TICKS) * TICK_US,
            false => u64::MAX,
        };
        self.probe_nodes(Some(leader), limit_us, (1, 0));
        let running = self.nodes[leader].running().expect("the leader runs");
        self.scenarios.must_end = Some((leader, running.process.run));
        let after_us = self.env.rng.between(0, 20_000);
        running.process.schedule(after_us, NodeEvent::Exit(ExitReason::Killed), &mut self.env);
    }

    /// Checks the effects of the scenario that has ended. After an idle period, also checks the
    /// state of the cluster.
    fn check_scenario(&mut self) -> CheckResult {
        // The log may grow to several times this size while a member lags.
        if self.scenarios.current == Some(Scenario::CatchUp)
            && self.scenarios.needs_no_snapshot
            && self.env.settings.keep_bytes >= CATCH_UP_BYTES
        {
            let snapshots = self.env.coverage.snapshots_made - self.scenarios.snapshots_before;
            ensure!(snapshots == 0, "catch_up", "a follower that was down needs a snapshot");
        }
        if let Some(slowness) = self.scenarios.slowness.take() {
            self.end_slowness(&slowness)?;
        }
        if let Some((id, since)) = self.scenarios.demoted {
            self.env.checks.memberships.check_stays_demoted(id, since)?;
        }
        if self.scenarios.current != Some(Scenario::Rest) {
            return Ok(());
        }
        for node in 0..self.nodes.len() {
            if let Some(running) = self.nodes[node].running_mut() {
                running.check_measurements(&self.env)?;
            }
            let has_snapshot = self.nodes[node].has_snapshot();
            ensure!(!has_snapshot, "rest", "n{node} has a snapshot that it does not need");
            if self.member_at(node).is_some()
                && let Some(running) = self.nodes[node].running()
            {
                let unfinished = running.core().unfinished() + running.process.changes.len();
                ensure!(unfinished == 0, "rest", "{:?} has unfinished work", running.core());
                self.check_marks(running)?;
            }
        }
        Ok(())
    }

    /// Checks that every member knows the last log entry of all other members and has forgotten all
    /// former members.
    fn check_marks(&self, running: &Running) -> CheckResult {
        let (last, membership) =
            (self.env.checks.committed_log.last(), self.env.checks.memberships.latest());
        let expected = Mark { term: running.core().leadership().term, index: last };
        for id in (1..=self.env.checks.logs.len() as u64).map(NodeId) {
            let (known, is_member) =
                (running.process.vitals.marks.get(id), membership.get(id).is_some());
            let is_right = known == is_member.then_some(expected);
            ensure!(is_right, "rest", "{:?} knows {known:?} of node {id}", running.core());
        }
        Ok(())
    }

    /// Whether all followers of this leader know that its disk is full.
    fn others_know_full(&self, leader: usize) -> bool {
        let id = self.member_at(leader);
        let mut others = self.nodes.iter().filter_map(|node| node.running());
        others.all(|it| {
            it.process.leads() || it.core().leadership().leader != id || it.replica.is_leader_full()
        })
    }

    /// Returns a follower without which the cluster keeps its quorum.
    fn follower(&self, leader: usize) -> Option<usize> {
        (0..self.nodes.len()).rev().find(|&node| {
            node != leader && self.member_at(node).is_some() && self.keeps_quorum_without(node)
        })
    }

    /// Whether at least two voters remain without this node, and these voters have a quorum.
    fn keeps_quorum_without(&self, node: usize) -> bool {
        let (id, membership) =
            (self.env.node_ids.on_machine(node), self.env.checks.memberships.latest());
        let others = membership.voters().filter(|&voter| Some(voter) != id).count();
        others >= 2 && !membership.quorum(|voter| Some(voter) != id).is_lost()
    }

    /// Starts a client for each member except `without`. The first client starts after `after_us`,
    /// and each next one `apart_us` later. Every response has the time limit `limit_us`.
    pub(super) fn probe_nodes(
        &mut self,
        without: Option<usize>,
        limit_us: u64,
        (mut after_us, apart_us): (u64, u64),
    ) {
        for node in (0..self.nodes.len()).filter(|&node| without != Some(node)) {
            if self.member_at(node).is_some() {
                self.probe_node(node, 1, limit_us, after_us);
                after_us += apart_us;
            }
        }
    }

    /// Starts a client after `after_us`. It writes through one node and then reads every key. Every
    /// response has the time limit `limit_us`.
    pub(super) fn probe_node(&mut self, node: usize, writes: usize, limit_us: u64, after_us: u64) {
        let number = self.clients.len();
        let reads = self.env.settings.keys;
        let rng = self.env.rng.fork();
        self.clients.push(Client::probe(number, rng, node, (writes, reads), limit_us));
        self.env.after(after_us, SimEvent::NextOperation { client: number });
    }
}
