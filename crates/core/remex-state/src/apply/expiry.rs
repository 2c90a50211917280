//! Ends the leases whose time has passed. The limits in this file are part of the log format.

use remex_engine::Engine;
use remex_model::SESSION_ID_MIN;

use super::lease::deletes_in_steps;
use super::work::{LEASED_KEY_BYTES, leased_bytes};
use super::write::RevisionWriter;
use crate::error::Fatal;
use crate::layers::Fetched;
use crate::read::Change;
use crate::state::State;
use crate::tables::lease::Stage;

/// Number of leases that one batch can end. The leader makes further batches until no ended lease is left.
const ENDED_PER_BATCH: usize = 256;

/// A batch ends no further lease after it has read keys of this size, and deletes no key of a larger lease.
const EXPIRED_BYTES_PER_BATCH: usize = 256 * 1024;

pub(super) fn end_leases(
    state: &mut State<impl Engine>,
    changes: &mut Vec<Change>,
) -> Result<(), Fatal> {
    let mut total_bytes = 0;
    for _ in 0..ENDED_PER_BATCH {
        let Some(lease) = state.tables.leases.ended() else { break };
        // Only etcd decides when the leases of its mirror end.
        if lease < SESSION_ID_MIN && state.tables.mirror.active().is_some() {
            state.tables.leases.renew(lease, &mut state.tables.meta.digest);
            continue;
        }
        let mut fetched = Fetched::new();
        let bytes = fetch_expired(state, lease, &mut fetched)?;
        if bytes > EXPIRED_BYTES_PER_BATCH {
            state.tables.leases.leave_unfinished(
                lease,
                Stage::Expired,
                0,
                &mut state.tables.meta.digest,
            );
        } else {
            let mut writer = RevisionWriter::new(state, fetched, changes);
            writer.is_expiry = true;
            writer.revoke(lease)?;
            writer.finish();
        }
        total_bytes += bytes;
        if total_bytes > EXPIRED_BYTES_PER_BATCH {
            break;
        }
    }
    Ok(())
}

/// Reads the keys of a lease until they exceed the limit of a batch, and returns their size. Returns 0 if the
/// cluster version has no limit.
fn fetch_expired(
    state: &State<impl Engine>,
    lease: u64,
    fetched: &mut Fetched,
) -> Result<usize, Fatal> {
    if !deletes_in_steps(&state.tables.meta) {
        return Ok(0);
    }
    let mut bytes = 0;
    for key in state.first_lease_keys(lease, EXPIRED_BYTES_PER_BATCH / LEASED_KEY_BYTES + 1)? {
        bytes += leased_bytes(&key, state.layers.current(&key, fetched)?);
        if bytes > EXPIRED_BYTES_PER_BATCH {
            break;
        }
    }
    Ok(bytes)
}
