//! Decides how many keys of an ended lease one revision deletes.
//!
//! Below [`ClusterVersion::LARGE_LEASES`], all keys of a lease are deleted at one revision, whatever their size. From
//! this version on, the [`work`](crate::work) of each entry is bounded:
//!
//! - A lease that expires loses its keys at once only if they are small. Otherwise it stays *unfinished*: it has ended
//!   for all clients, and the leader revokes it as soon as its write buffer has space.
//! - A revoke deletes all keys if they have at most [`ATOMIC_BYTES_MAX`]. Otherwise the lease stays unfinished, and
//!   each revoke deletes [`STEP_BYTES`].
//!
//! All limits in this file are part of the log format.

use std::collections::BTreeSet;

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::ClusterVersion;

use super::work::{ATOMIC_BYTES_MAX, LEASED_KEY_BYTES, STEP_BYTES, leased_bytes};
use crate::error::Fatal;
use crate::layers::{Fetched, Layers};
use crate::state::State;
use crate::tables::Tables;
use crate::tables::lease::Stage;
use crate::tables::meta::Meta;

/// The leader waits this long for the next step of a client's revoke, before it deletes the remaining keys itself.
const REVOKE_PAUSE_MS: u64 = 5_000;

/// What one revoke deletes.
pub(super) struct RevokeStep {
    pub(super) keys: BTreeSet<Bytes>,
    /// The step ends after this work.
    pub(super) bytes_max: usize,
    /// The stage of the lease if keys are left.
    pub(super) next_stage: Stage,
}

impl RevokeStep {
    pub(super) fn plan(state: &State<impl Engine>, lease: u64) -> Result<Self, Fatal> {
        let (is_whole, next_stage) = match state.tables.leases.get(lease).map(|lease| lease.stage) {
            None | Some(Stage::Live) => (true, Stage::PartlyRevoked),
            Some(Stage::Expired) => (true, Stage::PartlyExpired),
            Some(stage @ (Stage::PartlyExpired | Stage::PartlyRevoked)) => (false, stage),
        };
        let mut bytes_max = match (deletes_in_steps(&state.tables.meta), is_whole) {
            (false, _) => usize::MAX,
            (true, true) => ATOMIC_BYTES_MAX,
            (true, false) => STEP_BYTES,
        };
        let keys = state.first_lease_keys(lease, bytes_max / LEASED_KEY_BYTES + 1)?;
        if bytes_max == ATOMIC_BYTES_MAX && needs_steps(&state.layers, &keys)? {
            bytes_max = STEP_BYTES;
        }
        Ok(Self { keys, bytes_max, next_stage })
    }
}

/// Returns whether a revoke with an idempotency key has left keys. Its client then gets time for the next step,
/// so that the count in its outcome includes all keys.
pub(super) fn expect_next_revoke(tables: &mut Tables, lease: u64) -> bool {
    let stage = tables.leases.get(lease).map_or(Stage::Live, |lease| lease.stage);
    if stage != Stage::Live {
        tables.leases.leave_unfinished(lease, stage, REVOKE_PAUSE_MS, &mut tables.meta.digest);
    }
    stage != Stage::Live
}

/// Returns whether these keys of a lease are too large for one revision. Keeps no value in memory.
fn needs_steps(layers: &Layers<impl Engine>, keys: &BTreeSet<Bytes>) -> Result<bool, Fatal> {
    if keys.len() <= 1 {
        return Ok(false);
    }
    let mut bytes = keys.len() * LEASED_KEY_BYTES;
    for key in keys {
        if bytes > ATOMIC_BYTES_MAX {
            break;
        }
        bytes += leased_bytes(key, layers.current(key, &mut Fetched::new())?) - LEASED_KEY_BYTES;
    }
    Ok(bytes > ATOMIC_BYTES_MAX)
}

pub(super) fn deletes_in_steps(meta: &Meta) -> bool {
    meta.membership.version() >= ClusterVersion::LARGE_LEASES
}
