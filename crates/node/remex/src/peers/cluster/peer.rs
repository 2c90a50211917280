//! One peer: its address, its last status message (`Vitals`), and the connections to it.
//!
//! Each node sends its messages over the connections that it has opened, one for each [`Lane`]. Tasks own the sockets,
//! so a [`Peer`] only has a signal for each connection, which tells the task to close it.
//!
//! The driver thread, these tasks and requests all use a peer at once, so each field has its own lock.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use remex_consensus::{Lane, Message};
use remex_model::{Member, NodeId, SupportedVersions};
use remex_replica::Vitals;
use tokio::sync::Notify;

use super::clocks::Clocks;
use super::placement::{PlacementReport, RoundTripSamples};
use super::sender::PeerSender;
use super::{Obstacle, Report};
use crate::config::timeouts::ALIVE;
use crate::peers::protocol::frame;
use crate::peers::protocol::handshake::Handshake;
use crate::shared::measurements::PeerMeasurements;
use crate::unpoisoned::lock;

/// A member, or a node that may be a member (see [`Peer::is_provisional`]).
#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) id: NodeId,
    info: Mutex<PeerInfo>,
    provisional: AtomicBool,
    /// Whether the peer was removed. Then no connection to it may stay open.
    is_retired: AtomicBool,
    /// Time at which this node learned of the peer.
    pub(super) known_since: Instant,
    /// Time at which the last message from the peer arrived.
    pub(super) contact: Mutex<Option<Instant>>,
    inbound: Mutex<Option<Connection>>,
    inbound_data: Mutex<Option<Connection>>,
    outbound: Mutex<Option<Connection>>,
    /// The last status message of the peer.
    received: Mutex<Option<ReceivedVitals>>,
    /// The last readings of the peer's clocks.
    pub(super) clock: Mutex<Option<Clocks>>,
    /// The last report of the peer about obstacles.
    report: Mutex<Option<ReceivedReport>>,
    /// Why the node that responds at the address of the peer takes no connection of this node.
    refusal: Mutex<Option<Obstacle>>,
    /// Signals that the peer has connected to this node, and so has sent its current address.
    pub(crate) has_connected: Notify,
    /// The last round trip time in microseconds, plus one. 0 means that no round trip was measured yet.
    last_round_trip_us: AtomicU64,
    pub(super) round_trips: Mutex<RoundTripSamples>,
    /// The last such report of the peer. It is empty for the releases up to 0.5.
    pub(super) placement: Mutex<PlacementReport>,
    /// Sends on the control lane. If the peer has only one lane, that also takes the data.
    pub(crate) sender: PeerSender,
    pub(crate) data_sender: PeerSender,
    pub(crate) measurements: PeerMeasurements,
}

/// Description of a peer. It comes from the membership, and from the peer itself once it has connected.
#[derive(Clone, Debug)]
pub(crate) struct PeerInfo {
    pub(crate) member: Member,
    /// The release of its program. This and the following fields are unknown until its first [`Handshake`].
    pub(crate) version: Option<String>,
    /// The cluster versions that its program supports.
    pub(crate) supports: Option<SupportedVersions>,
    /// Whether it can decode a [`Report`].
    pub(crate) reads_reports: bool,
    /// Whether it responds to the requests of `remex doctor` for a report.
    pub(crate) is_observable: bool,
    /// See [`Handshake::has_protocol_0_6`].
    pub(crate) has_protocol_0_6: bool,
    pub(crate) program_commit: Option<String>,
}

#[derive(Clone, Debug)]
struct Connection {
    /// Identifies the process at the other end.
    run_id: u64,
    /// Tells the task of the connection to close it. It also identifies the connection.
    close_signal: Arc<Notify>,
}

#[derive(Clone, Debug)]
pub(crate) struct ReceivedVitals {
    /// The run id of the process that has sent the message.
    run_id: Option<u64>,
    pub(crate) vitals: Arc<Vitals>,
    pub(crate) at: Instant,
}

#[derive(Debug)]
struct ReceivedReport {
    report: Arc<Report>,
    at: Instant,
}

/// Tells which node opened a connection.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Direction {
    /// The peer opened it, and this node receives messages from it.
    Inbound,
    /// The peer opened it as its data lane.
    InboundData,
    /// This node opened it, and sends messages over it. Its two lanes open and close together.
    Outbound,
}

impl Peer {
    pub(crate) fn new(member: Member, provisional: bool) -> Self {
        Self {
            id: member.id,
            info: Mutex::new(PeerInfo {
                member,
                version: None,
                supports: None,
                reads_reports: false,
                is_observable: false,
                has_protocol_0_6: false,
                program_commit: None,
            }),
            provisional: AtomicBool::new(provisional),
            is_retired: AtomicBool::new(false),
            known_since: Instant::now(),
            contact: Mutex::new(None),
            inbound: Mutex::new(None),
            inbound_data: Mutex::new(None),
            outbound: Mutex::new(None),
            received: Mutex::new(None),
            clock: Mutex::new(None),
            report: Mutex::new(None),
            refusal: Mutex::new(None),
            has_connected: Notify::new(),
            last_round_trip_us: AtomicU64::new(0),
            round_trips: Mutex::default(),
            placement: Mutex::default(),
            sender: PeerSender::default(),
            data_sender: PeerSender::default(),
            measurements: PeerMeasurements::default(),
        }
    }

    pub(crate) fn has_protocol_0_6(&self) -> bool {
        lock(&self.info).has_protocol_0_6
    }

    pub(crate) fn sender_of(&self, lane: Lane) -> &PeerSender {
        match lane {
            Lane::Data if self.has_protocol_0_6() => &self.data_sender,
            Lane::Data | Lane::Control => &self.sender,
        }
    }

    /// Sends one message at once, unless the release of the peer does not know it.
    pub(crate) fn send(&self, message: &Message) {
        if message.needs_protocol_0_6() && !self.has_protocol_0_6() {
            return;
        }
        let mut frames = Vec::new();
        frame::append(&mut frames, |out| message.encode(out));
        self.sender_of(message.lane()).send(&frames);
    }

    /// Returns [`PeerSender::failures`] for both lanes.
    pub(crate) fn send_failures(&self) -> u64 {
        self.sender.failures() + self.data_sender.failures()
    }

    fn connection(&self, side: Direction) -> MutexGuard<'_, Option<Connection>> {
        match side {
            Direction::Inbound => lock(&self.inbound),
            Direction::InboundData => lock(&self.inbound_data),
            Direction::Outbound => lock(&self.outbound),
        }
    }

    /// Stores a new connection and closes the previous one of the same direction. The caller must close the
    /// new connection when the returned [`Notify`] is signalled.
    pub(crate) fn connect(&self, side: Direction, run_id: u64) -> Arc<Notify> {
        let close_signal = Arc::new(Notify::new());
        let connection = Connection { run_id, close_signal: Arc::clone(&close_signal) };
        if let Some(older) = self.connection(side).replace(connection) {
            older.close_signal.notify_one();
        }
        // `retire` sets this flag before it closes the connections. So a connection that opens at the same
        // moment is always closed, either here or by `retire`.
        if self.is_retired.load(Ordering::SeqCst) {
            close_signal.notify_one();
        }
        close_signal
    }

    /// Removes a closed connection. Does nothing if a newer connection has replaced it.
    pub(crate) fn disconnect(&self, side: Direction, close_signal: &Arc<Notify>) {
        self.connection(side)
            .take_if(|connection| Arc::ptr_eq(&connection.close_signal, close_signal));
    }

    /// Closes all connections permanently, because the node is no longer a peer.
    pub(crate) fn retire(&self) {
        self.is_retired.store(true, Ordering::SeqCst);
        self.close_runs(|_| true);
    }

    /// Closes the connections to the processes of this peer for which `should_close` returns true.
    pub(crate) fn close_runs(&self, should_close: impl Fn(u64) -> bool) {
        for side in [Direction::Inbound, Direction::InboundData, Direction::Outbound] {
            // The copy releases the lock, because `should_close` may look at the connections of any peer.
            let connection = self.connection(side).clone();
            let Some(connection) = connection else { continue };
            if should_close(connection.run_id) {
                connection.close_signal.notify_one();
            }
        }
    }

    /// Returns the run id of the process that is connected to this node: a random number that identifies one
    /// start of the replica.
    pub(crate) fn run_id(&self) -> Option<u64> {
        self.connection(Direction::Inbound).as_ref().map(|connection| connection.run_id)
    }

    /// Returns whether the peer has a connection to this node.
    pub(crate) fn is_connected(&self) -> bool {
        self.connection(Direction::Inbound).is_some()
    }

    /// Returns whether this node has a connection to the peer.
    pub(super) fn accepts_messages(&self) -> bool {
        self.connection(Direction::Outbound).is_some()
    }

    /// Returns whether this node has connected to a new process of the peer, which has sent no status message yet.
    pub(super) fn is_silent_since_restart(&self) -> bool {
        let Some(received) = self.received_vitals() else { return false };
        let outbound = self.connection(Direction::Outbound).clone();
        outbound.is_some_and(|connection| received.run_id != Some(connection.run_id))
    }

    pub(super) fn refusal(&self) -> Option<Obstacle> {
        lock(&self.refusal).clone()
    }

    pub(crate) fn set_refusal(&self, refusal: Option<Obstacle>) {
        *lock(&self.refusal) = refusal;
    }

    /// Returns the last report of the peer, if it is recent.
    pub(super) fn recent_report(&self) -> Option<Arc<Report>> {
        match &*lock(&self.report) {
            Some(received) if received.at.elapsed() < ALIVE => Some(Arc::clone(&received.report)),
            _ => None,
        }
    }

    pub(super) fn set_report(&self, report: Report) {
        *lock(&self.report) = Some(ReceivedReport { report: Arc::new(report), at: Instant::now() });
    }

    /// Returns whether the peer is missing in the applied membership.
    pub(crate) fn is_provisional(&self) -> bool {
        self.provisional.load(Ordering::Relaxed)
    }

    pub(crate) fn set_provisional(&self, provisional: bool) {
        self.provisional.store(provisional, Ordering::Relaxed);
    }

    pub(crate) fn info(&self) -> PeerInfo {
        lock(&self.info).clone()
    }

    pub(crate) fn set_member(&self, member: &Member) {
        lock(&self.info).member = member.clone();
    }

    pub(crate) fn set_peer_address(&self, peer_address: String) {
        let mut info = lock(&self.info);
        info.member.peer_address = peer_address;
    }

    /// Stores the name, addresses and version that the peer reports.
    pub(crate) fn update_info(&self, handshake: &Handshake) {
        // After a downgrade, no new report would replace the last one.
        if !handshake.has_protocol_0_6 {
            *lock(&self.placement) = PlacementReport::default();
        }
        let mut info = lock(&self.info);
        info.member = handshake.node.clone();
        info.version = Some(handshake.version.clone());
        info.supports = Some(handshake.supports);
        info.reads_reports = handshake.reads_reports;
        info.is_observable = handshake.is_observable;
        info.has_protocol_0_6 = handshake.has_protocol_0_6;
        info.program_commit.clone_from(&handshake.program_commit);
    }

    pub(crate) fn received_vitals(&self) -> Option<ReceivedVitals> {
        lock(&self.received).clone()
    }

    pub(crate) fn set_vitals(&self, vitals: Vitals) {
        let run_id = self.run_id();
        let vitals = Arc::new(vitals);
        *lock(&self.received) = Some(ReceivedVitals { run_id, vitals, at: Instant::now() });
    }

    /// Returns the last status message of the peer, if it is recent.
    pub(super) fn recent_vitals(&self) -> Option<Arc<Vitals>> {
        match self.received_vitals() {
            Some(received) if received.at.elapsed() < ALIVE => Some(received.vitals),
            _ => None,
        }
    }

    /// Returns whether the process `run_id` of this peer has recently reported that node `id` has no
    /// connection to it.
    pub(super) fn lacks_connection_from(&self, id: NodeId, run_id: u64) -> bool {
        let Some(received) = self.received_vitals() else { return false };
        // An old message, or one from another process, says nothing about the connections of this process.
        if received.run_id != Some(run_id) || received.at.elapsed() >= ALIVE {
            return false;
        }
        received.vitals.run_ids.iter().all(|(connected, _)| *connected != id)
    }

    /// Returns the last status message of the peer.
    pub(crate) fn vitals(&self) -> Option<Arc<Vitals>> {
        self.received_vitals().map(|received| received.vitals)
    }

    /// Returns the last round trip time in microseconds.
    pub(crate) fn last_round_trip_us(&self) -> Option<u64> {
        self.last_round_trip_us.load(Ordering::Relaxed).checked_sub(1)
    }

    pub(crate) fn set_round_trip_us(&self, round_trip_us: u64) {
        self.measurements.round_trips.record(Duration::from_micros(round_trip_us));
        self.last_round_trip_us.store(round_trip_us.saturating_add(1), Ordering::Relaxed);
    }
}
