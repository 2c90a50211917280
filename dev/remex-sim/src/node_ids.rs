//! Maps machines to node ids.
//!
//! A machine has a disk, network links and a clock, and exists during the whole run. At any time,
//! at most one node id belongs to a machine. A node whose disk is lost gets a new node id on the
//! same machine. Node ids are assigned in order from 1, so [`ByNode`] can store one value for each
//! of them.

use std::ops::{Index, IndexMut};

use remex_model::{Incarnation, Index as LogIndex, Member, Membership, NodeId, Term};

/// Index and term of the entry that creates the cluster. No log contains this entry: the first
/// members start with the state after it.
pub(crate) const INITIAL_ENTRY: (LogIndex, Term) = (LogIndex(1), Term(1));

/// Current node id of each machine, and the machine of each node id.
#[derive(Debug)]
pub(crate) struct NodeIds {
    current: Vec<Option<NodeId>>,
    machines: ByNode<usize>,
}

impl NodeIds {
    /// Creates the map from simulated machines to node ids. At the start, only the first
    /// `initial_nodes` machines have a node.
    pub(crate) fn new(initial_nodes: usize, machines: usize) -> Self {
        let mut current: Vec<_> = (1..).map(NodeId).map(Some).take(initial_nodes).collect();
        current.resize(machines, None);
        Self { current, machines: ByNode((0..initial_nodes).collect()) }
    }

    /// Returns the current node on a machine.
    pub(crate) fn on_machine(&self, machine: usize) -> Option<NodeId> {
        self.current[machine]
    }

    /// Returns the machines that have a node.
    pub(crate) fn occupied(&self) -> Vec<usize> {
        (0..self.current.len()).filter(|&machine| self.current[machine].is_some()).collect()
    }

    /// Returns the machine of a current or former node.
    pub(crate) fn machine(&self, id: NodeId) -> usize {
        self.machines[id]
    }

    /// Assigns a new node id to a machine.
    pub(crate) fn assign_new(&mut self, machine: usize) -> NodeId {
        self.machines.push(machine);
        let id = NodeId(self.machines.len() as u64);
        self.current[machine] = Some(id);
        id
    }

    /// Records that no node uses this machine any more.
    pub(crate) fn remove(&mut self, machine: usize) {
        self.current[machine] = None;
    }

    /// Returns the description of a node for the membership. The name depends only on the machine,
    /// so a node that rejoins under a new id keeps its name.
    pub(crate) fn member(&self, id: NodeId) -> Member {
        let machine = self.machine(id);
        Member {
            id,
            incarnation: Incarnation(id.get()),
            name: format!("n{machine}"),
            peer_address: format!("n{machine}:1"),
            client_url: String::new(),
            promote: true,
        }
    }

    /// Returns the first membership of the cluster.
    pub(crate) fn initial_membership(&self, initial_nodes: usize) -> Membership {
        let initial_nodes = (1..).map(NodeId).take(initial_nodes);
        Membership::initial(initial_nodes.map(|id| self.member(id)))
    }
}

/// One value for each node id that was ever assigned.
#[derive(Debug, Default)]
pub(crate) struct ByNode<T>(Vec<T>);

impl<T> ByNode<T> {
    pub(crate) fn push(&mut self, one: T) {
        self.0.push(one);
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }
}

fn index_of(id: NodeId) -> usize {
    usize::try_from(id.get() - 1).expect("node ids are assigned in order from 1")
}

impl<T> Index<NodeId> for ByNode<T> {
    type Output = T;

    fn index(&self, id: NodeId) -> &T {
        &self.0[index_of(id)]
    }
}

impl<T> IndexMut<NodeId> for ByNode<T> {
    fn index_mut(&mut self, id: NodeId) -> &mut T {
        &mut self.0[index_of(id)]
    }
}
