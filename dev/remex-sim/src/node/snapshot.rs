//! Transfer of snapshots between nodes. Each event transfers one part of the file, as if the
//! connection broke after each part. The decisions of both nodes are made by the code of the
//! product.

use std::time::Duration;

use bytes::Bytes;
use remex_model::{Index, NodeId};
use remex_replica::{
    Damaged, HashingWriter, Input, NeededLog, SnapshotInfo, SnapshotOffer, SnapshotReceiver,
    SnapshotRequest, check_snapshot,
};
use remex_state::snapshot::{self, SnapshotError};

use super::process::Process;
use super::running::Running;
use super::start::CLUSTER;
use super::storage::PartialSnapshot;
use super::{ExitReason, Node};
use crate::codec;
use crate::environment::{Environment, SimEvent};
use crate::node_ids::INITIAL_ENTRY;
use crate::planted_bug::PlantedBug;
use crate::violation::{BrokenInvariant, CheckResult, NodeError};

/// A snapshot that a node sends to others.
#[derive(Clone, Debug)]
pub(crate) struct OutgoingSnapshot {
    pub(super) info: SnapshotInfo,
    /// The time when a member last requested a part of the snapshot.
    pub(super) used_us: u64,
    bytes: Bytes,
}

impl Process {
    /// Starts to fetch a snapshot.
    pub(super) fn start_snapshot_fetch(
        &mut self,
        from: NodeId,
        index: Index,
        env: &mut Environment,
    ) -> CheckResult {
        let before = self.snapshot_fetch.replace((from, index));
        if before.is_none() {
            let (node, run) = (self.machine, self.run);
            env.after(env.settings.network.latency_us, SimEvent::FetchSnapshot { node, run });
        }
        let is_new = before.is_none_or(|(source, at_least)| source != from || index < at_least);
        ensure!(is_new, "snapshot", "n{} fetches a snapshot twice from {from}", self.machine);
        Ok(())
    }

    /// Returns the entry after which the log must keep everything, because members are fetching a
    /// snapshot.
    pub(super) fn log_needed(&mut self, now_us: u64) -> Option<NeededLog> {
        self.holds.needed(Duration::from_micros(now_us))
    }
}

impl Running {
    /// Returns a snapshot for a request. Returns `None` until a snapshot is created.
    pub(crate) fn offer(
        &mut self,
        request: &SnapshotRequest,
        env: &mut Environment,
    ) -> Result<Option<OutgoingSnapshot>, NodeError> {
        let request = &codec::transfer(|out| request.encode(out), SnapshotRequest::decode)?;
        let at_least = request.at_least;
        let now = Duration::from_micros(env.now_us);
        let hold = self.process.holds.start(at_least, now);
        self.process.holds.end(hold, now);
        if self.process.log_extent.0 <= at_least.next() {
            self.process.log_promised.get_or_insert((at_least, env.now_us));
        }
        let mut files = self.storage.files();
        if let Some(outgoing) = &mut files.outgoing
            && outgoing.info.serves(request)
        {
            outgoing.used_us = env.now_us;
            return Ok(Some(outgoing.clone()));
        }
        files.outgoing = None;
        let is_old = env.bug == Some(PlantedBug::SnapshotTooOld);
        if self.state().durable() < at_least.max(INITIAL_ENTRY.0) && !is_old {
            self.process.push_input(Input::Flush, env);
            return Ok(None);
        }
        if files.engine_corrupt {
            return Err(NodeError::Exited(ExitReason::damaged(Damaged::Engine)));
        }
        let Some(bytes_max) = files.snapshot_bytes_max() else {
            env.coverage.snapshots_without_space += 1;
            return Ok(None);
        };
        let mut bytes = Vec::new();
        let mut hashing = HashingWriter::new(&mut bytes);
        let made = snapshot::export(&*files.engine, CLUSTER, &mut hashing);
        let summary =
            made.map_err(|error| ("snapshot", format!("node {}: {error}", self.process.machine)))?;
        let (length, sha256) = hashing.finish();
        if length > bytes_max {
            env.coverage.snapshots_without_space += 1;
            return Ok(None);
        }
        env.coverage.snapshots_made += 1;
        let snapshot::Header { index, term, .. } = summary.header;
        let info = SnapshotInfo { index, term, bytes: length, sha256 };
        files.outgoing = Some(OutgoingSnapshot { info, used_us: env.now_us, bytes: bytes.into() });
        Ok(files.outgoing.clone())
    }
}

impl Node {
    /// Returns the request for the next part of a snapshot.
    pub(crate) fn start_receiver(&self, at_least: Index) -> SnapshotReceiver {
        let files = self.storage.files();
        SnapshotReceiver::new(at_least, (files.partial.sha256, files.partial.bytes.len() as u64))
    }

    /// Receives the next part of a snapshot. Returns whether the snapshot is complete.
    pub(crate) fn receive_part(
        &mut self,
        mut receiver: SnapshotReceiver,
        outgoing: &OutgoingSnapshot,
        env: &mut Environment,
    ) -> Result<bool, BrokenInvariant> {
        let machine = self.machine;
        let broken =
            |error: &dyn std::fmt::Display| ("snapshot", format!("node {machine}: {error}"));
        let (offer, start) = outgoing.info.offer(receiver.request());
        let offer = codec::transfer(|out| offer.encode(out), SnapshotOffer::decode)?;
        let interrupted = std::mem::take(&mut self.fetch_interrupted);
        let mut files = self.storage.files();
        let partial = &mut files.partial;
        match receiver.accept(offer).map_err(|error| broken(&error))? {
            true => env.coverage.snapshots_resumed += u64::from(interrupted),
            false => {
                *partial = PartialSnapshot { sha256: receiver.info().sha256, bytes: Vec::new() }
            }
        }
        let start = if env.bug == Some(PlantedBug::PieceMisplaced) { 0 } else { start };
        let rest = &outgoing.bytes[usize::try_from(start).expect("the snapshot is in memory")..];
        let piece = outgoing.bytes.len().div_ceil(env.settings.snapshot_pieces).max(1);
        let chunk = &rest[..rest.len().min(piece)];
        let offset = receiver.receive(chunk.len()).map_err(|error| broken(&error))?;
        partial.bytes.resize(usize::try_from(offset).expect("the snapshot is in memory"), 0);
        partial.bytes.extend_from_slice(chunk);
        let end = partial.bytes.len();
        env.coverage.snapshot_pieces += 1;
        env.trace.record([30, machine as u64, end as u64]);
        env.print(|| format!("n{machine} has {end} bytes of a snapshot"));
        let is_cut = env.bug == Some(PlantedBug::PartInstalled);
        if !receiver.is_complete() && !is_cut {
            if let Some(running) = &self.running {
                let chance = env.settings.faults.power_cut_in_fetch;
                running.process.maybe_cut_power(chance, 2_000, env);
            }
            return Ok(false);
        }
        let partial = std::mem::take(partial);
        match check_snapshot(|| Ok(&partial.bytes[..]), &partial.sha256) {
            Ok(_summary) => {}
            Err(_) if is_cut => {}
            // A crash damaged the received part, so the transfer starts again.
            Err(SnapshotError::Io(_)) => {
                env.coverage.snapshots_damaged += 1;
                return Ok(false);
            }
            Err(error) => return Err(broken(&error)),
        }
        files.snapshot = Some(partial.bytes.into());
        let becomes_full = files.fills_after_fetch;
        drop(files);
        if becomes_full {
            self.set_disk_full(true);
        }
        if let Some(running) = &mut self.running {
            running.process.snapshot_fetch = None;
            let fetched = Input::SnapshotFetched { index: receiver.info().index };
            running.process.push_input(fetched, env);
        }
        Ok(true)
    }

    /// Removes a damaged engine. It could look intact and newer than the fetched snapshot.
    pub(crate) fn remove_engine(&mut self) {
        self.storage.files().remove_engine();
    }
}
