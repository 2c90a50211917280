//! Simulated network between the machines. It can delay, lose, duplicate and reorder messages, and limit
//! the bandwidth of the data lanes.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use remex_consensus::Lane;
use remex_model::NodeId;

use crate::coverage::Coverage;
use crate::rng::Rng;
use crate::settings::NetworkSettings;

/// Number of recent messages of each link that may be delivered again.
const RECENT_MAX: usize = 32;

/// So many bytes of each message need no bandwidth. Simulated values and bandwidths are a thousand times smaller than real
/// ones, but headers are not.
const HEADER_BYTES: usize = 128;

/// A message in transit.
#[derive(Clone, Debug)]
pub(crate) struct Packet {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) sender: NodeId,
    pub(crate) receiver: NodeId,
    /// Start number of the sender's process. A restarted process has a higher number.
    pub(crate) run: u64,
    /// Sequence number on the link, set by the network. It shows whether a later message arrived
    /// first.
    pub(crate) number: u64,
    pub(crate) lane: Lane,
    pub(crate) bytes: Bytes,
}

/// Connection from one machine to another, in one direction.
#[derive(Debug, Default)]
struct Link {
    sent: u64,
    /// Messages up to this number are lost.
    dropped: u64,
    delivered: u64,
    /// Arrival time of the last message. If messages keep their order, none arrives earlier.
    last_at_us: u64,
    /// The link loses all messages until this time.
    cut_until_us: u64,
    /// Messages have the additional delay `slower_us` until this time.
    slow_until_us: u64,
    slower_us: u64,
    /// The data lane is occupied until this time.
    occupied_until_us: u64,
    recent: VecDeque<Packet>,
}

#[derive(Debug)]
pub(crate) struct Network {
    nodes: usize,
    links: Vec<Link>,
    settings: NetworkSettings,
    /// The bandwidth of each data lane, if it is limited.
    pub(crate) bytes_per_second: Option<u64>,
    /// A machine whose data lanes lose all messages, in both directions.
    pub(crate) without_data_lanes: Option<usize>,
    rng: Rng,
}

impl Network {
    pub(crate) fn new(nodes: usize, settings: NetworkSettings, rng: Rng) -> Self {
        let links = (0..nodes * nodes).map(|_| Link::default()).collect();
        Self { nodes, links, settings, bytes_per_second: None, without_data_lanes: None, rng }
    }

    fn link(&mut self, from: usize, to: usize) -> &mut Link {
        &mut self.links[from * self.nodes + to]
    }

    /// Reserves the time in which a message passes a narrow data lane. Returns `None` if it needs no such time.
    pub(crate) fn occupy(&mut self, now_us: u64, packet: &Packet) -> Option<Range<u64>> {
        let bytes_per_second = self.bytes_per_second.filter(|_| packet.lane == Lane::Data)?;
        let bytes = packet.bytes.len().saturating_sub(HEADER_BYTES) as u64;
        let link = self.link(packet.from, packet.to);
        let start_us = link.occupied_until_us.max(now_us);
        link.occupied_until_us = start_us + bytes * 1_000_000 / bytes_per_second;
        Some(start_us..link.occupied_until_us)
    }

    /// Sends a message. Calls `arrives` with the time of each delivery. There can be none or two.
    pub(crate) fn send(
        &mut self,
        now_us: u64,
        mut packet: Packet,
        coverage: &mut Coverage,
        mut arrives: impl FnMut(u64, Packet),
    ) {
        let (from, to) = (packet.from, packet.to);
        coverage.sent += 1;
        let has_data_lane = self.without_data_lanes.is_none_or(|node| node != from && node != to);
        if packet.lane == Lane::Data && !has_data_lane {
            coverage.cut += 1;
            return;
        }
        let link = self.link(from, to);
        link.sent += 1;
        packet.number = link.sent;
        if link.cut_until_us > now_us {
            coverage.cut += 1;
            return;
        }
        if self.rng.chance(self.settings.loss) {
            coverage.lost += 1;
            return;
        }
        if self.rng.chance(self.settings.duplication) {
            coverage.duplicated += 1;
            arrives(self.arrival(now_us, from, to), packet.clone());
        }
        if self.settings.replay > 0 {
            if self.rng.chance(self.settings.replay) {
                self.replay(now_us, from, to, coverage, &mut arrives);
            }
            let recent = &mut self.link(from, to).recent;
            recent.push_back(packet.clone());
            if recent.len() > RECENT_MAX {
                recent.pop_front();
            }
        }
        arrives(self.arrival(now_us, from, to), packet);
    }

    /// Schedules another delivery of an old message of a link.
    fn replay(
        &mut self,
        now_us: u64,
        from: usize,
        to: usize,
        coverage: &mut Coverage,
        arrives: &mut impl FnMut(u64, Packet),
    ) {
        let count = self.link(from, to).recent.len();
        if count > 0 {
            coverage.replayed += 1;
            let position = self.rng.below(count);
            let old = self.link(from, to).recent[position].clone();
            arrives(now_us + self.rng.between(1, 5_000_000), old);
        }
    }

    fn arrival(&mut self, now_us: u64, from: usize, to: usize) -> u64 {
        let jitter = self.rng.between(0, self.settings.jitter_us);
        let at = now_us + self.settings.latency_us + jitter;
        let reordering = self.settings.reordering;
        let link = self.link(from, to);
        let at = if link.slow_until_us > now_us { at + link.slower_us } else { at };
        link.last_at_us = link.last_at_us.max(at);
        if reordering { at } else { link.last_at_us }
    }

    /// Delivers a message. Returns false if the link was cut while the message was in transit.
    pub(crate) fn deliver(
        &mut self,
        now_us: u64,
        packet: &Packet,
        coverage: &mut Coverage,
    ) -> bool {
        let link = self.link(packet.from, packet.to);
        if link.cut_until_us > now_us || packet.number <= link.dropped {
            coverage.cut += 1;
            return false;
        }
        if packet.number < link.delivered {
            coverage.reordered += 1;
        }
        link.delivered = link.delivered.max(packet.number);
        true
    }

    /// Returns the arrival time of the last message from one machine to another.
    pub(crate) fn last_arrival(&self, from: usize, to: usize) -> u64 {
        self.links[from * self.nodes + to].last_at_us
    }

    pub(crate) fn is_cut(&self, now_us: u64, from: usize, to: usize) -> bool {
        self.links[from * self.nodes + to].cut_until_us > now_us
    }

    /// Loses all messages from one machine to another until a given time.
    pub(crate) fn cut(&mut self, from: usize, to: usize, until_us: u64) {
        let link = self.link(from, to);
        link.cut_until_us = link.cut_until_us.max(until_us);
    }

    /// Delays all messages from one machine to another until a given time.
    pub(crate) fn slow_down(&mut self, from: usize, to: usize, slower_us: u64, until_us: u64) {
        let link = self.link(from, to);
        (link.slower_us, link.slow_until_us) = (slower_us, until_us);
    }

    /// Returns the duration of a request and its response that are not simulated as messages.
    pub(crate) fn round_trip(&mut self) -> u64 {
        2 * self.settings.latency_us + self.rng.between(0, self.settings.jitter_us)
    }

    /// Ends all partitions and network faults. Messages then arrive soon and in order.
    pub(crate) fn heal(&mut self) {
        for link in &mut self.links {
            (link.cut_until_us, link.slow_until_us) = (0, 0);
        }
        self.without_data_lanes = None;
        self.settings.latency_us = self.settings.latency_us.min(1_000);
        self.settings.jitter_us = self.settings.jitter_us.min(1_000);
        self.settings.reordering = false;
        self.settings.loss = 0;
        self.settings.duplication = 0;
        self.settings.replay = 0;
        self.settings.client_loss = 0;
    }

    /// Loses all messages in transit.
    pub(crate) fn drop_all(&mut self) {
        for link in &mut self.links {
            link.dropped = link.sent;
        }
    }

    /// Returns the delay of a client request or its response, or `None` if it is lost.
    pub(crate) fn client_delay(&mut self) -> Option<u64> {
        let lost = self.rng.chance(self.settings.client_loss);
        let delay = self.settings.latency_us + self.rng.between(0, self.settings.jitter_us);
        (!lost).then_some(delay)
    }
}
