//! A breadth-first search over the states of a cluster, so a counterexample is as short as possible.

use std::collections::{HashMap, VecDeque};

use remex_model::Index;
use thiserror::Error;

use super::host::{Action, Input, ReadEvent};
use super::properties::{Facts, Violation, check_entries};
use super::scenarios::{Scenario, Step};
use super::transitions::{ActionId, NodeStateId, Transitions};
use crate::CoreBug;

/// A larger search fails, so a test that passes has explored its scenarios completely.
const STATES_MAX: usize = 2_000_000;

#[derive(Debug, Error)]
#[error("{steps}  => {violation}")]
pub(super) struct Counterexample {
    /// One line for each action after the scripted start.
    steps: String,
    pub(super) violation: Violation,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct OpenRead {
    node: u64,
    sequence: u64,
    /// The last entry that any node had applied when the read began.
    required: Index,
}

#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct Cluster {
    nodes: Vec<NodeStateId>,
    reads: Vec<OpenRead>,
}

#[derive(Clone, Default)]
struct State {
    cluster: Cluster,
    /// What can happen next: messages in flight, syncs, and the rest of the budget.
    pending: Vec<ActionId>,
    path: Vec<ActionId>,
}

struct Search<'a> {
    scenario: &'a Scenario,
    transitions: Transitions<'a>,
    /// The sorted lists of pending actions with which the search has reached each cluster.
    visited: HashMap<Cluster, Vec<Vec<ActionId>>>,
    /// The script uses all links, and the search only those of the scenario.
    is_scripted: bool,
}

/// Explores all runs of a scenario, and returns the number of visited states.
pub(super) fn explore(scenario: &Scenario, bug: Option<CoreBug>) -> Result<usize, Counterexample> {
    let transitions = Transitions::new(scenario, bug);
    let mut search = Search { scenario, transitions, visited: HashMap::new(), is_scripted: true };
    let mut queue = VecDeque::from([search.start()]);
    let mut count = 0;
    while let Some(state) = queue.pop_front() {
        count += 1;
        assert!(count <= STATES_MAX, "the scenario is too large: {}", scenario.name);
        for position in 0..state.pending.len() {
            let mut next = state.clone();
            if let Err(violation) = search.advance(&mut next, position) {
                return Err(Counterexample { steps: search.describe(&next.path), violation });
            }
            next.pending.sort_unstable();
            if search.visit(&next) {
                queue.push_back(next);
            }
        }
    }
    Ok(count)
}

impl Search<'_> {
    /// Elects node 1, runs the script, and makes the budget pending.
    fn start(&mut self) -> State {
        let mut state = State::default();
        let nodes: Vec<u64> = (1..=self.scenario.nodes).collect();
        for &node in &nodes {
            state.cluster.nodes.push(self.transitions.initial_state(node));
        }
        self.run_step(&mut state, &Step::Do(1, Input::Campaign));
        self.run_step(&mut state, &Step::Settle(&nodes));
        for step in self.scenario.script {
            self.run_step(&mut state, step);
        }
        self.is_scripted = false;
        state.path.clear();
        state.pending.retain(|&action| self.can_arrive(action));
        for action in self.scenario.budget {
            state.pending.push(self.transitions.intern_action(action.clone()));
        }
        state
    }

    fn run_step(&mut self, state: &mut State, step: &Step<'_>) {
        match step {
            Step::Do(node, input) => {
                let action = Action { node: *node, input: input.clone() };
                state.pending.insert(0, self.transitions.intern_action(action));
                self.advance(state, 0).expect("the script is safe");
            }
            Step::Deliver { from, to } => self.run_pending(state, &[*from], &[*to]),
            Step::Settle(nodes) => self.run_pending(state, nodes, nodes),
            Step::LoseMessages => {
                state.pending.retain(|&id| self.transitions.action(id).input == Input::Sync)
            }
        }
    }

    /// Runs the pending actions between some nodes, the oldest first, until none is left.
    fn run_pending(&mut self, state: &mut State, senders: &[u64], receivers: &[u64]) {
        loop {
            let is_due = |&id: &ActionId| {
                let action = self.transitions.action(id);
                senders.contains(&origin(action)) && receivers.contains(&action.node)
            };
            let Some(position) = state.pending.iter().position(is_due) else { return };
            self.advance(state, position).expect("the script is safe");
        }
    }

    /// Runs one of the pending actions, and checks the properties.
    fn advance(&mut self, state: &mut State, position: usize) -> Result<(), Violation> {
        let action = state.pending.remove(position);
        state.path.push(action);
        let node = self.transitions.action(action).node;
        let node_state = &mut state.cluster.nodes[usize::try_from(node - 1).unwrap()];
        let transition = self.transitions.get(*node_state, action)?;
        *node_state = transition.target;
        for &caused in &transition.caused {
            if self.can_arrive(caused) {
                state.pending.push(caused);
            }
        }
        for &event in &transition.reads {
            self.check_read(&mut state.cluster, node, event)?;
        }
        if transition.changes_facts {
            check_entries(&self.facts(&state.cluster))?;
        }
        Ok(())
    }

    fn check_read(
        &self,
        cluster: &mut Cluster,
        node: u64,
        event: ReadEvent,
    ) -> Result<(), Violation> {
        match event {
            ReadEvent::Began { sequence } => {
                let applied = self.facts(cluster).into_iter().map(Facts::last_applied);
                let required = applied.max().unwrap_or_default();
                cluster.reads.push(OpenRead { node, sequence, required });
                cluster.reads.sort_unstable();
            }
            ReadEvent::Ended { sequence, index } => {
                let is_ended = |read: &OpenRead| read.node == node && read.sequence == sequence;
                let position = cluster.reads.iter().position(is_ended).expect("a read ends once");
                let required = cluster.reads.remove(position).required;
                if index < required {
                    return Err(Violation::StaleRead { index, required });
                }
            }
        }
        Ok(())
    }

    /// Records a state, and returns whether it allows new runs. No pending action has to happen, so a state allows all runs
    /// of the same cluster with fewer pending actions.
    fn visit(&mut self, state: &State) -> bool {
        let Some(known) = self.visited.get_mut(&state.cluster) else {
            self.visited.insert(state.cluster.clone(), vec![state.pending.clone()]);
            return true;
        };
        // Most states are exact repetitions, which are much faster to find.
        if known.contains(&state.pending)
            || known.iter().any(|pending| includes(pending, &state.pending))
        {
            return false;
        }
        known.push(state.pending.clone());
        true
    }

    fn can_arrive(&self, id: ActionId) -> bool {
        let action = self.transitions.action(id);
        self.is_scripted || self.scenario.connects(origin(action), action.node)
    }

    fn facts(&self, cluster: &Cluster) -> Vec<&Facts> {
        cluster.nodes.iter().map(|&state| self.transitions.facts(state)).collect()
    }

    fn describe(&self, path: &[ActionId]) -> String {
        let line = |&id: &ActionId| match self.transitions.action(id) {
            Action { node, input: Input::Receive { from, message } } => {
                format!("  n{from} → n{node}: {message:?}\n")
            }
            Action { node, input } => format!("  n{node}: {input:?}\n"),
        };
        path.iter().map(line).collect()
    }
}

fn origin(action: &Action) -> u64 {
    match action.input {
        Input::Receive { from, .. } => from,
        _ => action.node,
    }
}

/// Returns whether a sorted list has each item of another one, and at least as often.
fn includes(whole: &[ActionId], part: &[ActionId]) -> bool {
    let mut rest = whole.iter();
    whole.len() >= part.len() && part.iter().all(|wanted| rest.any(|id| id == wanted))
}
