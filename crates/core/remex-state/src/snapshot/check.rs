//! Checks the rows of a snapshot, so that a state with these rows can be read without errors.

use bytes::Bytes;
use remex_model::Revision;
use remex_model::auth::Rules;

use super::{Damage, Header};
use crate::error::Fatal;
use crate::layers::record::StoredRecord;
use crate::layers::rows;
use crate::tables::forgotten::Forgotten;
use crate::tables::history::History;
use crate::tables::lease::{Clock, Lease};
use crate::tables::meta::Meta;
use crate::tables::requests::StoredRequest;
use crate::tables::sessions::Sessions;
use crate::tables::usage::Usage;
use crate::tables::{
    audit, backups, change_log, deletes, lease_keys, maintenance, mirror, rules, settings,
};

/// Length limit for the row keys of an engine, in bytes.
const KEY_BYTES_MAX: usize = u16::MAX as usize;

/// Revisions, indexes and terms are below this number, so they are exact in JSON and never overflow.
const COUNTER_LIMIT: u64 = 1 << 53;

/// Checks the rows of one snapshot in order.
#[derive(Debug, Default)]
pub(super) struct RowCheck {
    last: Bytes,
    /// Numbers of the idempotency keys that the rest of the snapshot must contain: the next one,
    /// and the one after the last. `None` before the first row, which contains these numbers.
    requests: Option<(u64, u64)>,
}

impl RowCheck {
    /// Checks that a row of the snapshot is valid and follows the previous row.
    pub(super) fn row(
        &mut self,
        header: &Header,
        key: &Bytes,
        value: &Bytes,
    ) -> Result<(), Damage> {
        if key.len() > KEY_BYTES_MAX {
            return Err(Damage::LongKey(key.len()));
        }
        match &mut self.requests {
            None => self.requests = Some(meta(header, key, value)?),
            Some(_) if *key <= self.last => return Err(Damage::Order),
            Some((due, next)) => {
                if let Some(number) = content(header, key, value)? {
                    if number != *due || number == *next {
                        return Err(Damage::Request { expected: *due });
                    }
                    *due += 1;
                }
            }
        }
        self.last = key.clone();
        Ok(())
    }

    /// Checks that no row is missing at the end of the snapshot.
    pub(super) fn finish(&self) -> Result<(), Damage> {
        match self.requests {
            None => Err(Damage::Meta),
            Some((due, next)) if due != next => Err(Damage::Request { expected: due }),
            Some(_) => Ok(()),
        }
    }
}

/// Checks the row `meta`, which is the first row of a snapshot. Returns the range of numbers of the
/// idempotency keys that the snapshot must contain.
fn meta(header: &Header, key: &Bytes, value: &Bytes) -> Result<(u64, u64), Damage> {
    if key[..] != [rows::META] {
        return Err(Damage::Meta);
    }
    let meta = Meta::decode(value.clone()).map_err(undecodable)?;
    let same = (meta.applied, meta.term, meta.revision)
        == (header.index, header.term, header.revision)
        && (meta.time_ms, meta.digest.0) == (header.time_ms, header.hash)
        && *meta.membership == header.membership
        && meta.requests.0 <= meta.requests.1
        && meta.history.fits(meta.revision);
    if !same {
        return Err(Damage::Meta);
    }
    let counters = [
        ("revision", meta.revision.get()),
        ("index", meta.applied.get()),
        ("term", meta.term.get()),
    ];
    match counters.into_iter().find(|(_, value)| *value >= COUNTER_LIMIT) {
        Some((name, _)) => Err(Damage::TooLarge(name)),
        None => Ok(meta.requests),
    }
}

/// Checks a row of the snapshot, except the first one. Returns the number of the idempotency key if
/// the row contains one.
fn content(header: &Header, key: &Bytes, value: &Bytes) -> Result<Option<u64>, Damage> {
    let current = header.revision;
    let known = |table, revision| {
        if revision <= current { Ok(()) } else { Err(Damage::Future(table)) }
    };
    let number = |table| rows::number(key).ok_or_else(|| undecodable(rows::bad_key(table)));
    match key.first() {
        Some(_) if key[..] == rows::FORGOTTEN => {
            if !Forgotten::decode(value.clone()).map_err(undecodable)?.fits(header.index, current) {
                return Err(Damage::Future("forgotten"));
            }
        }
        Some(&rows::CURRENT) => {
            let record = StoredRecord::decode("current", value.clone()).map_err(undecodable)?;
            known("current", record.mod_revision)?;
        }
        Some(&rows::HISTORY) => {
            let (_, superseded) = rows::parse_history_key(key).map_err(undecodable)?;
            known("history", superseded)?;
            let record = StoredRecord::decode("history", value.clone()).map_err(undecodable)?;
            known("history", record.mod_revision)?;
        }
        Some(&rows::CHANGES) => {
            known("changes", Revision(number("changes")?))?;
            change_log::decode(value.clone()).map_err(undecodable)?;
        }
        Some(&rows::REQUESTS) => {
            StoredRequest::decode(value.clone()).map_err(undecodable)?;
            return number("requests").map(Some);
        }
        Some(&rows::LEASES) if key.len() == 1 => {
            Clock::decode(value.clone()).map_err(undecodable)?;
        }
        Some(&rows::LEASES) => {
            number("leases")?;
            Lease::decode(value.clone()).map_err(undecodable)?;
        }
        Some(&rows::LEASED) if key.len() > lease_keys::LEASED_PREFIX => {}
        Some(&rows::SESSIONS) => {
            Sessions::default().read_row(key, value.clone()).map_err(undecodable)?
        }
        Some(&rows::SETTINGS) => drop(settings::decode(key, value.clone()).map_err(undecodable)?),
        Some(&rows::PREFIXES) => {
            let history = rows::decode_value("prefixes", value.clone(), History::decode);
            if !history.map_err(undecodable)?.fits(current) {
                return Err(Damage::Future("prefixes"));
            }
        }
        Some(&rows::RULES) => {
            rules::read_row(&mut Rules::default(), key, value.clone()).map_err(undecodable)?;
        }
        _ => return administration_row(header, key, value).map(|()| None),
    }
    Ok(None)
}

/// Checks a row of the tables for the administration.
fn administration_row(header: &Header, key: &Bytes, value: &Bytes) -> Result<(), Damage> {
    let known = |table, revision: Revision| {
        if revision <= header.revision { Ok(()) } else { Err(Damage::Future(table)) }
    };
    match key.first() {
        Some(&rows::QUOTAS) if key.len() == 1 => {
            drop(Usage::decode(value.clone()).map_err(undecodable)?)
        }
        Some(&rows::AUDIT) => audit::check_row(key, value.clone()).map_err(undecodable)?,
        Some(&rows::MAINTENANCE) if key.len() == 1 => {
            let mark = maintenance::decode(value.clone()).map_err(undecodable)?.compaction_mark;
            known("maintenance", mark.unwrap_or_default())?;
        }
        Some(&rows::BACKUPS) if key.len() == 1 => {
            drop(backups::decode(value.clone()).map_err(undecodable)?);
        }
        Some(&rows::DELETES) if key.len() == 1 => {
            let queue = deletes::decode(value.clone()).map_err(undecodable)?;
            queue.iter().try_for_each(|delete| known("deletes", delete.through))?;
        }
        Some(&rows::MIRROR) => {
            known("mirror", mirror::check_row(key, value.clone()).map_err(undecodable)?)?;
        }
        table => return Err(Damage::Table(table.copied().unwrap_or_default())),
    }
    Ok(())
}

/// Converts a decoding error to damage of the snapshot.
fn undecodable(fatal: Fatal) -> Damage {
    match fatal {
        Fatal::Row { table, source } => Damage::Undecodable { table, source },
        Fatal::Engine(_)
        | Fatal::Entry { .. }
        | Fatal::Missing { .. }
        | Fatal::Gap { .. }
        | Fatal::Poisoned => unreachable!("decoding a row returns only row errors"),
    }
}
