//! The simulated environment of the nodes: time, network, random numbers, checks and trace.

use remex_model::{Membership, NodeId};

use crate::checks::Checks;
use crate::client::{ClientRequest, ClientResponse, RequestId};
use crate::coverage::Coverage;
use crate::event_queue::EventQueue;
use crate::network::{Network, Packet};
use crate::node::NodeEvent;
use crate::node_ids::NodeIds;
use crate::planted_bug::PlantedBug;
use crate::rng::Rng;
use crate::settings::Settings;
use crate::trace::Trace;

/// An event that the simulation has scheduled.
#[derive(Debug)]
pub(crate) enum SimEvent {
    /// An event inside a node. It is ignored if this run of the process has ended.
    Node { node: usize, run: u64, event: NodeEvent },
    /// The last byte of a message has passed a narrow link.
    Send(Packet),
    /// A message arrives at a machine.
    Deliver(Packet),
    /// A machine has received this many bytes of a message that is still arriving.
    PartArrived { node: usize, sender: NodeId, bytes: u64 },
    /// A client request arrives at a machine.
    Request { request_id: RequestId, node: usize, request: ClientRequest },
    /// The response to a client request arrives.
    Response { request_id: RequestId, response: ClientResponse },
    /// A client stops waiting for the response to this request.
    RequestTimeout(RequestId),
    /// A client starts its next operation.
    NextOperation { client: usize },
    /// A watcher takes its next step.
    Watch { watcher: usize },
    /// The watch hub of a node passes changes to its watchers.
    Distribute { node: usize },
    /// The next random fault begins.
    InjectFault,
    /// All messages in the network are lost.
    DropMessages,
    /// A node whose replica does not run carries out the next step of its life cycle. The event is
    /// ignored if another step was scheduled later.
    TakeStep { node: usize, number: u64 },
    /// A node requests the next part of a snapshot.
    FetchSnapshot { node: usize, run: u64 },
    /// The clock of a node runs at the right rate again, and its disk has free space.
    EndFaults { node: usize },
    /// All random faults and the load of the clients end.
    StopFaults,
    /// The time limit for the recovery of the cluster. The run fails if the cluster has not
    /// recovered.
    Deadline,
}

/// The parts of the simulation that nodes, clients and faults use.
#[derive(Debug)]
pub(crate) struct Environment {
    pub(crate) now_us: u64,
    pub(crate) queue: EventQueue<SimEvent>,
    pub(crate) network: Network,
    pub(crate) rng: Rng,
    pub(crate) trace: Trace,
    pub(crate) coverage: Coverage,
    pub(crate) checks: Checks,
    pub(crate) node_ids: NodeIds,
    pub(crate) settings: Settings,
    pub(crate) bug: Option<PlantedBug>,
    /// Members of the cluster when it was created.
    pub(crate) initial_membership: Membership,
    /// Whether the random faults and the load of the clients have ended.
    pub(crate) faults_ended: bool,
    /// Whether the cluster has recovered and no disk has a fault.
    pub(crate) is_healthy: bool,
}

impl Environment {
    pub(crate) fn after(&mut self, after_us: u64, event: SimEvent) {
        self.queue.push(self.now_us + after_us, event);
    }

    /// Passes a message to the network.
    pub(crate) fn send(&mut self, packet: Packet) {
        let arrives = |at_us, packet| self.queue.push(at_us, SimEvent::Deliver(packet));
        self.network.send(self.now_us, packet, &mut self.coverage, arrives);
    }

    /// Adds a line to the printed trace, if the user has requested one.
    pub(crate) fn print(&mut self, text: impl FnOnce() -> String) {
        self.trace.print(self.now_us, text);
    }
}
