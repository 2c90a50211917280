//! Runs a simulation: nodes, clients and their environment.
//!
//! Virtual time has a resolution of microseconds and jumps from one event to the next. Simultaneous
//! events happen in the order in which they were scheduled. The simulation uses no real clock, no
//! threads and no hash maps, so a seed determines the whole run.

mod connections;
mod disk_faults;
mod faults;
mod impaired;
mod life_cycle;
mod membership;
mod recovery;
mod scenario;
mod slowness;
mod watches;

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};

use remex_model::{ClusterVersion, SupportedVersions};
use remex_replica::Step;
use remex_testkit::linearizability;

use self::scenario::Scenarios;
use crate::checks::Checks;
use crate::client::{Client, ClientRequest, ClientResponse};
use crate::coverage::Coverage;
use crate::environment::{Environment, SimEvent};
use crate::event_queue::EventQueue;
use crate::network::Network;
use crate::node::Node;
use crate::node_ids::NodeIds;
use crate::planted_bug::PlantedBug;
use crate::rng::Rng;
use crate::settings::Settings;
use crate::trace::{Trace, TraceOutput};
use crate::violation::{BrokenInvariant, CheckResult, NodeError, Violation};
use crate::watcher::Watcher;

/// Maximum number of events in one simulation. The limit ends loops in which no time passes.
const STEPS_MAX: u64 = 20_000_000;

/// Result of one simulation.
#[derive(Debug)]
pub struct Report {
    /// Seed of the run.
    pub seed: u64,
    /// Number of machines.
    pub nodes: usize,
    /// Number of simulated events.
    pub steps: u64,
    /// Virtual time of the run, in microseconds.
    pub virtual_us: u64,
    /// Hash of all events.
    pub trace_hash: u64,
    /// Counters of the faults and other events.
    pub coverage: Coverage,
    /// Number of client operations in the checked history.
    pub operations: usize,
    /// Whether the search for a linearizable order of the operations was aborted, because it needed too much
    /// memory. The revisions in the responses were checked anyway.
    pub is_undecided: bool,
    /// The first violated invariant.
    pub violation: Option<Violation>,
    /// Error that ended the output of the trace.
    pub trace_error: Option<std::io::Error>,
}

thread_local! {
    static RUNNING: Cell<Option<u64>> = const { Cell::new(None) };
}

/// Returns the seed that this thread is running. A panic handler needs it.
pub fn running_seed() -> Option<u64> {
    RUNNING.get()
}

/// Runs one seed, optionally with a known bug.
pub fn run(seed: u64, bug: Option<PlantedBug>, output: Option<TraceOutput>) -> Report {
    RUNNING.set(Some(seed));
    let mut simulation = Simulation::new(seed, bug, output);
    // A panic in the tested code is a violation too.
    let outcome = catch_unwind(AssertUnwindSafe(|| simulation.run_events()));
    let broken = match outcome {
        Ok(outcome) => outcome.err(),
        Err(panic) => {
            let text = panic.downcast_ref::<String>().cloned();
            let text = text.or_else(|| panic.downcast_ref::<&str>().map(|&text| text.to_owned()));
            Some(("panic", text.unwrap_or_else(|| "a panic without a message".to_owned())))
        }
    };
    let report = simulation.report(seed, broken);
    RUNNING.set(None);
    report
}

#[derive(Debug)]
struct Simulation {
    nodes: Vec<Node>,
    clients: Vec<Client>,
    watchers: Vec<Watcher>,
    env: Environment,
    steps: u64,
    /// The node that keeps a fault while the others must serve.
    impaired: Option<usize>,
    /// Time limit for the recovery of the cluster.
    deadline_us: u64,
    scenarios: Scenarios,
}

impl Simulation {
    fn new(seed: u64, bug: Option<PlantedBug>, output: Option<TraceOutput>) -> Self {
        let mut rng = Rng::new(seed);
        let settings = Settings::random(&mut rng, seed);
        let network = Network::new(settings.machines, settings.network.clone(), rng.fork());
        let node_ids = NodeIds::new(settings.initial_nodes, settings.machines);
        // The files would only slow down the search for a planted bug.
        let has_files = settings.engine_files && bug.is_none();
        let nodes = (0..settings.machines)
            .map(|machine| Node::new(machine, has_files, rng.fork()))
            .collect();
        let mut initial_membership = node_ids.initial_membership(settings.initial_nodes);
        if settings.leases {
            initial_membership.raise_version(ClusterVersion::LEASES);
        }
        if settings.compacts {
            initial_membership.raise_version(ClusterVersion::MAINTENANCE);
        }
        if settings.updates {
            initial_membership.raise_version(ClusterVersion::UPDATES);
        }
        if settings.users {
            initial_membership.raise_version(SupportedVersions::OWN.newest);
        }
        let mut clients: Vec<Client> =
            (0..settings.clients).map(|client| Client::load(client, rng.fork())).collect();
        if settings.leases {
            clients.push(Client::lease_holder(settings.clients, rng.fork()));
        }
        if settings.users {
            clients
                .extend((clients.len()..).take(2).map(|client| Client::user(client, rng.fork())));
        }
        let watchers =
            (0..settings.watchers).map(|watcher| Watcher::new(watcher, rng.fork())).collect();
        let env = Environment {
            now_us: 0,
            queue: EventQueue::new(),
            network,
            rng,
            trace: Trace::new(output),
            coverage: Coverage::default(),
            node_ids,
            checks: Checks::new(initial_membership.clone(), settings.retention),
            initial_membership,
            settings,
            bug,
            faults_ended: false,
            is_healthy: false,
        };
        Self {
            nodes,
            clients,
            watchers,
            env,
            steps: 0,
            impaired: None,
            deadline_us: 0,
            scenarios: Scenarios::default(),
        }
    }

    /// Runs all events from the first start to the last check.
    fn run_events(&mut self) -> CheckResult {
        let text = format!("{:?}", self.env.settings);
        self.env.trace.print(0, || text);
        for node in 0..self.nodes.len() {
            self.schedule_step(node, Step::Run, 0);
        }
        for client in 0..self.clients.len() {
            let pause = self.env.rng.with_mean(1_000_000);
            self.env.after(pause, SimEvent::NextOperation { client });
        }
        for watcher in 0..self.watchers.len() {
            let pause = self.env.rng.with_mean(1_000_000);
            self.env.after(pause, SimEvent::Watch { watcher });
        }
        let (load_us, every_us) = (self.env.settings.load_us, self.env.settings.faults.every_us);
        self.env.after(every_us, SimEvent::InjectFault);
        self.env.after(load_us, SimEvent::StopFaults);
        while let Some((at_us, event)) = self.env.queue.pop() {
            self.steps += 1;
            self.env.now_us = at_us;
            self.step(event)?;
            if self.env.faults_ended && self.has_recovered() && self.check_watchers()? {
                if let Some(node) = self.impaired {
                    self.recover_impaired(node);
                } else if !self.next_scenario()? {
                    return Ok(());
                }
            }
            let is_short = self.steps <= STEPS_MAX;
            ensure!(is_short, "liveness", "the run has not ended after {STEPS_MAX} events");
        }
        Err(("liveness", "the queue of events is empty".to_owned()))
    }

    fn step(&mut self, event: SimEvent) -> CheckResult {
        let at_deadline = self.env.now_us >= self.deadline_us;
        let env = &mut self.env;
        match event {
            SimEvent::Node { node, run, event } => {
                if self.nodes[node].in_run(run).is_some() {
                    env.trace.record([10, env.now_us, node as u64]);
                    let done = self.nodes[node].handle_event(event, env);
                    return self.stopped(node, done);
                }
            }
            SimEvent::Send(packet) => env.send(packet),
            SimEvent::PartArrived { node, sender, bytes } => self.report_part(node, sender, bytes),
            SimEvent::Deliver(packet) => {
                env.trace.record([11, env.now_us, packet.from as u64, packet.to as u64]);
                if env.network.deliver(env.now_us, &packet, &mut env.coverage) {
                    return self.deliver(packet);
                }
            }
            SimEvent::Request { request_id, node, request } => {
                env.trace.record([12, env.now_us, request_id.client as u64, request_id.attempt]);
                let (client, action) = (request_id.client, describe_request(&request));
                env.print(|| format!("client {client} {action} n{node}"));
                if let Some(running) = self.nodes[node].running_mut() {
                    running.request(request_id, request, env);
                } else {
                    // The machine refuses the connection, because no process runs.
                    let response = ClientResponse::NotApplied;
                    let delay = env.settings.network.latency_us + 1_000;
                    env.after(delay, SimEvent::Response { request_id, response });
                }
            }
            SimEvent::Response { request_id, response } => {
                env.trace.record([13, env.now_us, request_id.client as u64, request_id.attempt]);
                let client = request_id.client;
                env.print(|| format!("client {client} receives {response:?}"));
                return self.clients[client].handle_response(request_id, Some(response), env);
            }
            SimEvent::RequestTimeout(request_id) => {
                return self.clients[request_id.client].handle_response(request_id, None, env);
            }
            SimEvent::NextOperation { client } => self.clients[client].start_next(env),
            SimEvent::Watch { watcher } => {
                if let Some(watcher) = self.watchers.get_mut(watcher) {
                    return watcher.step(&self.nodes, env);
                }
            }
            SimEvent::Distribute { node } => self.distribute(node),
            SimEvent::DropMessages => env.network.drop_all(),
            SimEvent::InjectFault => self.start_fault(),
            SimEvent::TakeStep { node, number } => {
                if self.nodes[node].scheduled == number {
                    return self.take_step(node);
                }
            }
            SimEvent::FetchSnapshot { node, run } => return self.fetch_snapshot(node, run),
            // After the phase with random faults, only the planned test scenarios cause faults.
            SimEvent::EndFaults { .. } if env.faults_ended => {}
            SimEvent::EndFaults { node } => self.nodes[node].end_faults(env.now_us),
            SimEvent::StopFaults => self.stop_faults(),
            SimEvent::Deadline if at_deadline => return Err(self.recovery_failure()),
            SimEvent::Deadline => {}
        }
        Ok(())
    }

    /// Ends the process of a node if the last event requires that.
    fn stopped(&mut self, node: usize, done: Result<(), NodeError>) -> CheckResult {
        match done {
            Ok(()) => Ok(()),
            Err(NodeError::BrokenInvariant(broken)) => Err(broken),
            Err(NodeError::Exited(reason)) => {
                self.crash(node, reason);
                Ok(())
            }
        }
    }

    fn report(self, seed: u64, mut broken: Option<BrokenInvariant>) -> Report {
        let history: Vec<_> = self.clients.into_iter().flat_map(Client::finish).collect();
        let mut is_undecided = false;
        if broken.is_none() {
            broken = match linearizability::check(&history) {
                Err(violation) if !violation.is_undecided() => {
                    Some(("linearizability", violation.to_string()))
                }
                checked => {
                    is_undecided = checked.is_err();
                    let checked = linearizability::check_revisions(&history);
                    checked.map_err(|violation| ("revisions", violation.to_string())).err()
                }
            };
        }
        let at_us = self.env.now_us;
        let violation = broken.map(|(invariant, detail)| Violation { invariant, detail, at_us });
        let (trace_hash, trace_error) = self.env.trace.finish();
        Report {
            seed,
            nodes: self.nodes.len(),
            steps: self.steps,
            virtual_us: at_us,
            trace_hash,
            coverage: self.env.coverage,
            operations: history.len(),
            is_undecided,
            violation,
            trace_error,
        }
    }
}

fn describe_request(request: &ClientRequest) -> &'static str {
    match request {
        ClientRequest::Write(_) => "writes through",
        ClientRequest::Read(_) => "reads through",
    }
}
