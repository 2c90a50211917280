//! Simulates what a node does while its replica does not run, such as joining a cluster or repairing its data. [`Step`]
//! decides the order, as in a real node.

use remex_consensus::Progress;
use remex_model::NodeId;
use remex_replica::{JoinPlan, JoinRefusal, RejoinRefusal, Step, check_rejoin, plan_join};

use super::Simulation;
use crate::checks::ExpectedLog;
use crate::environment::{Environment, SimEvent};
use crate::node::{ExitReason, Running};
use crate::planted_bug::PlantedBug;
use crate::violation::{BrokenInvariant, CheckResult, NodeError};

/// Mean time until a node retries a failed join or repair, in microseconds.
const RETRY_US: u64 = 200_000;

impl Simulation {
    /// Schedules the next step of a node. Cancels the step that was scheduled before.
    pub(super) fn schedule_step(&mut self, node: usize, step: Step, after_us: u64) {
        let stopped = &mut self.nodes[node];
        (stopped.step, stopped.scheduled) = (step, stopped.scheduled + 1);
        let number = stopped.scheduled;
        self.env.after(after_us, SimEvent::TakeStep { node, number });
    }

    /// Carries out the next step of a stopped node, such as a start, a join or a repair.
    pub(super) fn take_step(&mut self, node: usize) -> CheckResult {
        let Some(id) = self.env.node_ids.on_machine(node) else { return Ok(()) };
        if self.nodes[node].running().is_some() {
            return Ok(());
        }
        let step = self.nodes[node].step.clone();
        let done = match &step {
            Step::Join => Ok(self.join(node, id, &step)),
            Step::Rejoin => Ok(self.rejoin(node, id, &step)?),
            Step::Repair(damage) => self.nodes[node].select_repair(damage.part, &mut self.env),
            Step::FetchEngine { at_least, .. } => Ok(self.fetch_engine(node, &step, *at_least)?),
            Step::Leave(_) => {
                self.remove_node(node);
                return Ok(());
            }
            Step::Run | Step::Stop | Step::Fail(_) => {
                self.nodes[node].start(id, &mut self.env).map(|()| step.clone())
            }
        };
        match done {
            Ok(next) => {
                let pause = if next == step { self.env.rng.with_mean(RETRY_US) } else { 1 };
                self.schedule_step(node, next, pause);
            }
            Err(NodeError::BrokenInvariant(broken)) => return Err(broken),
            Err(NodeError::Exited(reason)) => self.end_run(node, reason),
        }
        Ok(())
    }

    /// Schedules the next step of a node after its process has ended or could not start.
    pub(super) fn end_run(&mut self, node: usize, reason: ExitReason) {
        self.nodes[node].count(&reason, &mut self.env);
        let pause = match reason.is_process_exit() || reason == ExitReason::PowerCut {
            true => {
                self.close_watches(node);
                self.env.rng.with_mean(self.env.settings.faults.down_us)
            }
            false => self.env.rng.between(1, 10_000),
        };
        self.schedule_step(node, reason.next_step(), pause);
    }

    /// Asks the leader to add a node to the cluster.
    fn join(&mut self, node: usize, id: NodeId, step: &Step) -> Step {
        // No node joins while another node uses an outdated disk. A new member cannot know which entries that disk has
        // lost, so it would not detect the fault.
        let leader = if self.uses_old_disk() { None } else { self.find_reachable_leader(node) };
        let Some(machine) = leader else { return step.clone() };
        let env = &mut self.env;
        let leader = self.nodes[machine].running_mut().expect("the node runs");
        let progress = leader.core().progress();
        let is_alive = |id| is_active(&progress, id);
        match plan_join(leader.core().membership(), env.node_ids.member(id), is_alive) {
            Ok(JoinPlan::AlreadyMember) => {
                env.coverage.joined_nodes += 1;
                return step.next();
            }
            // A join can need several membership changes. The next attempt requests the next one.
            Ok(JoinPlan::Changes(steps)) => {
                let changes = steps.into_iter().next().unwrap_or_default();
                env.coverage.changes_requested += 1;
                env.print(|| format!("n{node} asks n{machine}: {changes:?}"));
                leader.change(changes, false, env);
            }
            Err(JoinRefusal::Removed) => return Step::Leave("removed".to_owned()),
            Err(JoinRefusal::NameTaken(_)) => {}
            Err(refusal @ (JoinRefusal::NoDirectory | JoinRefusal::IdTaken(_))) => {
                unreachable!("every node has its own id and disk: {refusal:?}")
            }
        }
        step.clone()
    }

    /// Gives a node that has lost synced data a new node id, once the leader confirms that the other
    /// members have a quorum.
    fn rejoin(&mut self, node: usize, id: NodeId, step: &Step) -> Result<Step, BrokenInvariant> {
        if self.env.bug == Some(PlantedBug::RepairedKeepsId) {
            self.nodes[node].lose_disk();
            return Ok(Step::Run);
        }
        let leader = self.find_reachable_leader(node).and_then(|at| self.nodes[at].running());
        let Some(leader) = leader.filter(|leader| leader.process.leads()) else {
            return Ok(step.clone());
        };
        let (commit, membership) = (leader.core().commit(), leader.core().membership());
        let mut progress = leader.core().progress();
        if self.env.bug == Some(PlantedBug::RejoinedTooEarly) {
            progress.iter_mut().for_each(|member| member.is_up_to_date = true);
        }
        match check_rejoin(membership, id, &progress) {
            Ok(()) => {
                self.env.checks.can_rejoin(id, membership, commit)?;
                self.assign_new_id(node);
                Ok(step.next())
            }
            Err(RejoinRefusal::Removed) => Ok(Step::Leave("removed".to_owned())),
            Err(RejoinRefusal::NoQuorum) => {
                self.env.coverage.rejoins_delayed += 1;
                Ok(step.clone())
            }
        }
    }

    /// Creates a node with a new id on a machine. It replaces the node that lost its data there.
    pub(super) fn assign_new_id(&mut self, machine: usize) {
        let env = &mut self.env;
        if let Some(old) = env.node_ids.on_machine(machine) {
            env.coverage.rejoined_nodes += 1;
            env.checks.mark_gone(old);
        }
        let id = env.node_ids.assign_new(machine);
        env.checks.add_node(ExpectedLog::empty());
        env.print(|| format!("n{machine} becomes node {id}"));
        self.nodes[machine].reset();
    }

    /// Removes the node from a machine, because it is no longer a member.
    fn remove_node(&mut self, machine: usize) {
        let env = &mut self.env;
        if let Some(id) = env.node_ids.on_machine(machine) {
            env.checks.mark_gone(id);
        }
        env.node_ids.remove(machine);
        self.close_watches(machine);
        self.nodes[machine].lose_disk();
    }

    /// Returns a node that considers itself the leader, or rarely any other node.
    pub(super) fn find_leader(&mut self) -> Option<usize> {
        let any = self.env.rng.chance(500);
        let fits = |running: &Running| any || running.process.leads();
        let machines: Vec<usize> = (0..self.nodes.len())
            .filter(|&machine| self.nodes[machine].running().is_some_and(fits))
            .collect();
        (!machines.is_empty()).then(|| machines[self.env.rng.below(machines.len())])
    }

    /// Returns a possible leader that this node can reach.
    fn find_reachable_leader(&mut self, node: usize) -> Option<usize> {
        let machine = self.find_leader()?;
        let Environment { network, now_us, .. } = &self.env;
        let is_cut =
            network.is_cut(*now_us, node, machine) || network.is_cut(*now_us, machine, node);
        (!is_cut).then_some(machine)
    }
}

fn is_active(progress: &[Progress], id: NodeId) -> bool {
    progress.iter().any(|member| member.id == id && member.active)
}
