//! Tests of the state machine: comparison with a simple model, golden scripts, file formats, and
//! faults.

#![expect(clippy::unwrap_used, reason = "an unwrap on an error fails the test")]

mod adoption;
mod auth;
mod counts;
mod deleted_keys;
mod faults;
mod folders;
mod forget;
mod format;
mod gaps;
mod generate;
mod history;
mod large_leases;
mod lasting;
mod listing;
mod maintenance;
mod membership;
mod mirror;
mod model;
mod past;
mod queued_deletes;
mod random;
mod retries;
mod scripts;
mod sessions;
mod settings;
mod snapshot;
mod transactions;
#[cfg(target_os = "linux")]
mod unread_values;
mod value_files;

use bytes::Bytes;
use remex_model::{
    BatchBuilder, BatchTime, ClusterVersion, Command, Incarnation, Member, NodeId, Proposal,
    ProposalId,
};

/// Encodes a batch of commands.
fn batch(time_ms: u64, commands: &[Command]) -> Bytes {
    batch_of(ClusterVersion::FIRST, time_ms, commands)
}

/// Encodes a batch of commands in a cluster of this version.
fn batch_of(version: ClusterVersion, time_ms: u64, commands: &[Command]) -> Bytes {
    batch_at(version, BatchTime { wall_ms: time_ms, steady_ms: time_ms }, commands)
}

/// Encodes a batch of commands with this time in a cluster of this version.
fn batch_at(version: ClusterVersion, time: BatchTime, commands: &[Command]) -> Bytes {
    let mut builder = BatchBuilder::new(version, time, 0);
    for (sequence, command) in (1..).zip(commands) {
        let id = ProposalId::new(1, sequence);
        builder.push(&Proposal { id, command: command.to_bytes() });
    }
    Bytes::from(builder.finish())
}

/// Returns a member with fields that depend on its id.
fn member(id: u64) -> Member {
    Member {
        id: NodeId(id),
        incarnation: Incarnation(id + 100),
        name: format!("node-{id}"),
        peer_address: format!("10.0.0.{id}:7400"),
        client_url: format!("http://10.0.0.{id}:7380"),
        promote: id.is_multiple_of(2),
    }
}
