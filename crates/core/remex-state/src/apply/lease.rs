//! Ends leases, and deletes their keys.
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
use remex_model::{ClusterVersion, WriteResult};

use super::Change;
use super::condition::Fetched;
use super::write::RevisionWriter;
use crate::error::Fatal;
use crate::leases::Stage;
use crate::state::State;
use crate::work::{ATOMIC_BYTES_MAX, LEASED_KEY_BYTES, STEP_BYTES, leased_bytes};

/// Number of leases that one batch can end. The leader makes further batches until no ended lease is left.
const ENDED_PER_BATCH: usize = 256;

/// A batch ends no further lease after it has read keys of this size, and deletes no key of a larger lease.
const EXPIRED_BYTES_PER_BATCH: usize = 256 * 1024;

/// The leader waits this long for the next step of a client's revoke, before it deletes the remaining keys itself.
const REVOKE_PAUSE_MS: u64 = 5_000;

impl<E: Engine> State<E> {
    /// Ends the leases whose time has passed.
    pub(super) fn end_leases(&mut self, changes: &mut Vec<Change>) -> Result<(), Fatal> {
        let mut total_bytes = 0;
        for _ in 0..ENDED_PER_BATCH {
            let Some(lease) = self.leases.ended() else { break };
            let mut fetched = Fetched::new();
            let bytes = self.fetch_expired(lease, &mut fetched)?;
            if bytes > EXPIRED_BYTES_PER_BATCH {
                self.leave_unfinished(lease, Stage::Expired, 0);
            } else {
                let mut writer = self.writer(fetched, changes);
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
    fn fetch_expired(&self, lease: u64, fetched: &mut Fetched) -> Result<usize, Fatal> {
        if !self.deletes_in_steps() {
            return Ok(0);
        }
        let mut bytes = 0;
        for key in self.first_lease_keys(lease, EXPIRED_BYTES_PER_BATCH / LEASED_KEY_BYTES + 1)? {
            bytes += leased_bytes(&key, self.current(&key, fetched)?);
            if bytes > EXPIRED_BYTES_PER_BATCH {
                break;
            }
        }
        Ok(bytes)
    }

    /// Returns whether a revoke with an idempotency key has left keys. Its client then gets time for the next step,
    /// so that the count in its outcome includes all keys.
    pub(super) fn expect_next_revoke(&mut self, lease: u64) -> bool {
        let stage = self.leases.get(lease).map_or(Stage::Live, |lease| lease.stage);
        if stage != Stage::Live {
            self.leave_unfinished(lease, stage, REVOKE_PAUSE_MS);
        }
        stage != Stage::Live
    }

    /// Returns whether these keys of a lease are too large for one revision. Keeps no value in memory.
    fn needs_steps(&self, keys: &BTreeSet<Bytes>) -> Result<bool, Fatal> {
        if keys.len() <= 1 {
            return Ok(false);
        }
        let mut bytes = keys.len() * LEASED_KEY_BYTES;
        for key in keys {
            if bytes > ATOMIC_BYTES_MAX {
                break;
            }
            bytes += leased_bytes(key, self.current(key, &mut Fetched::new())?) - LEASED_KEY_BYTES;
        }
        Ok(bytes > ATOMIC_BYTES_MAX)
    }

    fn deletes_in_steps(&self) -> bool {
        self.meta.membership.version() >= ClusterVersion::LARGE_LEASES
    }

    fn leave_unfinished(&mut self, lease: u64, stage: Stage, pause_ms: u64) {
        let due_ms = self.leases.leave_unfinished(lease, stage, pause_ms);
        self.meta.digest.lease(lease, due_ms);
    }
}

impl<E: Engine> RevisionWriter<'_, E> {
    /// Ends a lease, and deletes as many of its keys as one command may.
    pub(super) fn revoke(&mut self, lease: u64) -> Result<WriteResult, Fatal> {
        let (is_whole, next_stage) = match self.state.leases.get(lease).map(|lease| lease.stage) {
            None | Some(Stage::Live) => (true, Stage::PartlyRevoked),
            Some(Stage::Expired) => (true, Stage::PartlyExpired),
            Some(stage @ (Stage::PartlyExpired | Stage::PartlyRevoked)) => (false, stage),
        };
        self.is_expiry |= next_stage == Stage::PartlyExpired;
        let mut bytes_max = match (self.state.deletes_in_steps(), is_whole) {
            (false, _) => usize::MAX,
            (true, true) => ATOMIC_BYTES_MAX,
            (true, false) => STEP_BYTES,
        };
        let keys = self.state.first_lease_keys(lease, bytes_max / LEASED_KEY_BYTES + 1)?;
        if bytes_max == ATOMIC_BYTES_MAX && self.state.needs_steps(&keys)? {
            bytes_max = STEP_BYTES;
        }
        let mut keys = keys.into_iter();
        let (mut count, mut bytes) = (0, 0);
        while let Some(key) = keys.next() {
            let previous = self.delete(key.clone(), None)?;
            count += u64::from(previous.is_some());
            bytes += leased_bytes(&key, previous.as_ref());
            if bytes >= bytes_max && keys.len() > 0 {
                self.state.leases.deleted_through.insert(lease, key);
                self.state.leave_unfinished(lease, next_stage, 0);
                return Ok(WriteResult::Deleted { count, previous: None });
            }
        }
        self.end_lease(lease);
        Ok(WriteResult::Deleted { count, previous: None })
    }
}
