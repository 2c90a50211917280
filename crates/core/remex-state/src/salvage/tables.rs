//! Makes the tables consistent with each other after a loss of rows.

use std::sync::Arc;

use remex_engine::{Engine, Unreadable};
use remex_model::{Membership, Revision};

use super::keys::read_record;
use super::{Corrections, Salvage, is_affected, is_certain};
use crate::apply::REVIVED_LEASE_MS;
use crate::error::Fatal;
use crate::layers::record::StoredRecord;
use crate::layers::rows;
use crate::tables::lease::{Clock, Lease, Stage};
use crate::tables::lease_keys::{LEASED_PREFIX, leased_key};
use crate::tables::meta::Meta;
use crate::tables::usage::{Amount, Usage};

impl Salvage {
    /// Writes a row `meta` that fits the other rows, and returns it.
    pub(super) fn mend_meta(
        &mut self,
        engine: &impl Engine,
        unreadable: &Unreadable,
        membership: Membership,
    ) -> Result<Meta, Fatal> {
        let stored = engine.get(&[rows::META])?.map(Meta::decode).transpose()?;
        self.is_position_lost = stored.is_none() || !is_certain(engine, unreadable, &[rows::META])?;
        let version = membership.version();
        let mut meta = stored.unwrap_or_else(|| Meta::initial(membership));
        if self.is_position_lost {
            self.has_diverged = true;
            Arc::make_mut(&mut meta.membership).raise_version(version);
            advance_to_last_write(engine, &mut meta)?;
            // The hole may have had later revisions. One more keeps the table `changes` from looking complete.
            if is_affected(unreadable, rows::CHANGES) {
                meta.revision = meta.revision.next();
            }
        }
        // The numbers of the idempotency keys must be consecutive, so those before a lost one are dropped.
        let (mut first, mut next) = (meta.requests.0, meta.requests.0);
        for row in rows::scan(engine, rows::REQUESTS..=rows::REQUESTS) {
            let number = rows::number(&row?.0).ok_or_else(|| rows::bad_key("requests"))?;
            if number > next {
                first = number;
            }
            next = next.max(number + 1);
        }
        meta.requests = (first, next);
        engine.ingest(&mut |sink| meta.fill(sink))?;
        Ok(meta)
    }

    /// Derives the keys of the leases, and the usage of quotas, from the remaining records.
    pub(super) fn mend_leases_and_usage(
        &mut self,
        engine: &impl Engine,
    ) -> Result<Corrections, Fatal> {
        let mut corrections = Corrections::new();
        for row in rows::scan(engine, rows::LEASED..=rows::LEASED) {
            let (row_key, _) = row?;
            let Some((prefix, key)) = row_key.split_at_checked(LEASED_PREFIX) else { continue };
            // The lease 0 has the names of removed users.
            let Some(lease @ 1..) = rows::number(prefix) else { continue };
            if read_record(engine, key)?.is_none_or(|record| record.lease != lease) {
                self.incomplete_leases.insert(lease);
                corrections.insert(row_key.to_vec(), None);
            }
        }
        let now_ms = mend_clock(engine, &mut corrections)?;
        let (quotas, mut usage) = Usage::read(engine)?;
        usage.reset_amounts();
        for row in rows::scan(engine, rows::CURRENT..=rows::CURRENT) {
            let (row_key, value) = row?;
            let key = row_key.slice(1..);
            let record = StoredRecord::decode("current", value)?;
            usage.replace(&key, None, Amount::default(), Some(&record));
            if record.lease == 0 {
                continue;
            }
            let attachment = leased_key(record.lease, &key);
            if engine.get(&attachment)?.is_none() {
                corrections.insert(attachment, Some(Vec::new()));
            }
            // Without a lease, a lock would be held forever. Its holder gets time for a renewal.
            let lease_row = rows::numbered_key(rows::LEASES, record.lease);
            if engine.get(&lease_row)?.is_none() {
                corrections.insert(lease_row.to_vec(), Some(revive_lease(record.owner, now_ms)));
                self.losses.unsure_keys.insert(key);
            }
        }
        corrections.insert(vec![rows::QUOTAS], usage.to_row(&quotas));
        Ok(corrections)
    }
}

/// Raises the revision and the time to those of the last write that has left a row.
fn advance_to_last_write(engine: &impl Engine, meta: &mut Meta) -> Result<(), Fatal> {
    for row in rows::scan(engine, rows::CURRENT..=rows::CHANGES) {
        let (key, value) = row?;
        if key.starts_with(&[rows::CHANGES]) {
            meta.revision = meta.revision.max(Revision(rows::number(&key).unwrap_or(0)));
            continue;
        }
        let record = StoredRecord::decode("current or history", value)?;
        if record.mod_revision > meta.revision {
            meta.revision = record.mod_revision;
            meta.time_ms = record.time_ms;
        }
    }
    Ok(())
}

/// Advances a lost or outdated lease clock to the last renewal, and returns its time.
fn mend_clock(engine: &impl Engine, corrections: &mut Corrections) -> Result<u64, Fatal> {
    let mut clock = Clock::default();
    let mut renewed_ms = 0;
    for row in rows::scan(engine, rows::LEASES..=rows::LEASES) {
        let (key, value) = row?;
        if rows::number(&key).is_none() {
            clock = Clock::decode(value)?;
        } else if let Lease { stage: Stage::Live, end_ms, ttl_ms, .. } = Lease::decode(value)? {
            renewed_ms = end_ms.saturating_sub(ttl_ms).max(renewed_ms);
        }
    }
    if renewed_ms > clock.now_ms {
        clock.now_ms = renewed_ms;
        let mut row = Vec::new();
        clock.encode(&mut row);
        corrections.insert(vec![rows::LEASES], Some(row));
    }
    Ok(clock.now_ms)
}

fn revive_lease(owner: u64, now_ms: u64) -> Vec<u8> {
    let ttl_ms = REVIVED_LEASE_MS;
    let lease = Lease {
        ttl_ms,
        end_ms: now_ms + ttl_ms,
        ends_without_keys: false,
        owner,
        stage: Stage::Live,
    };
    let mut row = Vec::new();
    lease.encode(&mut rows::value_encoder(&mut row));
    row
}
