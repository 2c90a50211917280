//! Numbers the states of single nodes and their inputs, and caches the transitions between these states.
//!
//! A core cannot be cloned, so returning to a state means replaying its inputs. But many states of the cluster share the state
//! of one node, so most steps of the search run no core.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;

use super::host::{Action, Host, ReadEvent};
use super::properties::{Facts, Violation};
use super::scenarios::Scenario;
use crate::CoreBug;

pub(super) type ActionId = usize;
pub(super) type NodeStateId = usize;

pub(super) struct Transition {
    pub(super) target: NodeStateId,
    /// The messages and syncs that become pending.
    pub(super) caused: Vec<ActionId>,
    pub(super) reads: Vec<ReadEvent>,
    pub(super) changes_facts: bool,
}

struct NodeState {
    /// The inputs that lead a new host to this state.
    history: Vec<ActionId>,
    /// A host that is still in this state, which saves one replay.
    host: Option<Box<Host>>,
    facts: Facts,
    transitions: BTreeMap<ActionId, Rc<Transition>>,
}

pub(super) struct Transitions<'a> {
    scenario: &'a Scenario,
    bug: Option<CoreBug>,
    actions: Vec<Action>,
    states: Vec<NodeState>,
    by_fingerprint: BTreeMap<String, NodeStateId>,
}

impl<'a> Transitions<'a> {
    pub(super) fn new(scenario: &'a Scenario, bug: Option<CoreBug>) -> Self {
        Self {
            scenario,
            bug,
            actions: Vec::new(),
            states: Vec::new(),
            by_fingerprint: BTreeMap::new(),
        }
    }

    pub(super) fn initial_state(&mut self, node: u64) -> NodeStateId {
        let host = self.replay(node, &[]);
        self.intern_state(host, Vec::new())
    }

    pub(super) fn facts(&self, state: NodeStateId) -> &Facts {
        &self.states[state].facts
    }

    pub(super) fn action(&self, id: ActionId) -> &Action {
        &self.actions[id]
    }

    pub(super) fn intern_action(&mut self, action: Action) -> ActionId {
        if let Some(id) = self.actions.iter().position(|known| *known == action) {
            return id;
        }
        self.actions.push(action);
        self.actions.len() - 1
    }

    pub(super) fn get(
        &mut self,
        source: NodeStateId,
        action: ActionId,
    ) -> Result<Rc<Transition>, Violation> {
        if let Some(known) = self.states[source].transitions.get(&action) {
            return Ok(Rc::clone(known));
        }
        let transition = Rc::new(self.compute(source, action)?);
        self.states[source].transitions.insert(action, Rc::clone(&transition));
        Ok(transition)
    }

    fn compute(&mut self, source: NodeStateId, action: ActionId) -> Result<Transition, Violation> {
        let Action { node, input } = &self.actions[action];
        let mut history = self.states[source].history.clone();
        let kept = self.states[source].host.take();
        let mut host = kept.unwrap_or_else(|| self.replay(*node, &history));
        // A failed assertion of the core needs a counterexample too.
        let Ok(output) = catch_unwind(AssertUnwindSafe(|| host.handle(input))) else {
            return Err(Violation::Failure("see the panic above".to_owned()));
        };
        if let Some(violation) = output.violation {
            return Err(violation);
        }
        history.push(action);
        let target = self.intern_state(host, history);
        Ok(Transition {
            target,
            caused: output.actions.into_iter().map(|action| self.intern_action(action)).collect(),
            reads: output.reads,
            changes_facts: self.facts(source) != self.facts(target),
        })
    }

    fn replay(&self, node: u64, history: &[ActionId]) -> Box<Host> {
        let mut host = Box::new(Host::new(node, self.scenario, self.bug));
        for &action in history {
            host.handle(&self.actions[action].input);
        }
        host
    }

    fn intern_state(&mut self, host: Box<Host>, history: Vec<ActionId>) -> NodeStateId {
        let new_id = self.states.len();
        let id = *self.by_fingerprint.entry(host.fingerprint()).or_insert(new_id);
        if id == new_id {
            let facts = host.facts();
            self.states.push(NodeState {
                history,
                host: None,
                facts,
                transitions: BTreeMap::new(),
            });
        }
        self.states[id].host = Some(host);
        id
    }
}
