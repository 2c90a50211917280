//! Makes a usable state from the readable rows of a damaged engine and the readable entries of its log.
//!
//! 1. `keys` finds out which keys the unreadable rows had, and removes the rows that they had replaced.
//! 2. `tables` makes leases, quotas and the row `meta` consistent with the remaining keys.
//! 3. `replay` applies the entries, and notes each write that may now have another result than its client has seen.
//!
//! Invariants:
//!
//! - A value that is known to be outdated is removed. One that may be outdated stays, and is in [`Losses::unsure_keys`].
//! - A store that may have had users requires a login afterward.
//! - After a loss of rows, the history is dropped, because it would contradict the keys.

mod keys;
mod replay;
mod tables;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use remex_engine::{Engine, Unreadable};
use remex_model::{ClusterVersion, KeyRange, Membership};

use crate::error::Fatal;
use crate::layers::rows;
use crate::state::State;

/// The tables that influence the results of writes, with their names for people.
const DECIDING_TABLES: [(u8, &str); 7] = [
    (rows::REQUESTS, "idempotency keys"),
    (rows::LEASES, "leases"),
    (rows::SESSIONS, "client sessions"),
    (rows::RULES, "users, roles and tokens"),
    (rows::QUOTAS, "quotas"),
    (rows::DELETES, "unfinished large deletes"),
    (rows::MIRROR, "the position of a mirror"),
];

const OTHER_TABLES: [(u8, &str); 5] = [
    (rows::META, "the list of erased keys"),
    (rows::SETTINGS, "settings"),
    (rows::AUDIT, "the audit log"),
    (rows::MAINTENANCE, "alarms"),
    (rows::BACKUPS, "the schedule of backups"),
];

/// How a salvaged state may differ from the one before the damage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Losses {
    /// Keys that existed, and are absent now.
    pub lost_keys: BTreeSet<Bytes>,
    /// Ranges that may have had further keys.
    pub lost_ranges: Vec<KeyRange>,
    /// Keys whose last change may be missing.
    pub unsure_keys: BTreeSet<Bytes>,
    /// The names of other data that may be incomplete or outdated.
    pub unsure_tables: Vec<&'static str>,
    /// Whether the earlier values of all keys are dropped.
    pub is_history_lost: bool,
    /// Whether users were enabled, because it is unknown whether the store had any.
    pub is_locked: bool,
}

/// The progress of a salvage. The default is for an intact engine.
#[derive(Debug, Default)]
pub struct Salvage {
    losses: Losses,
    /// The leases that have lost a key.
    incomplete_leases: BTreeSet<u64>,
    /// Whether the state lacks something that may change the result of any write.
    has_diverged: bool,
    /// Whether the row `meta` is lost, so that only the times of entries tell which of them the state contains.
    is_position_lost: bool,
    may_have_had_users: bool,
}

/// Rows to write. `None` deletes a row.
type Corrections = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

impl Salvage {
    /// Corrects the incomplete copy of an engine, so that a state can open it. `membership` replaces a lost one.
    ///
    /// # Errors
    /// Returns an error if the engine fails, or has rows of a newer version.
    pub fn mend(
        engine: &impl Engine,
        unreadable: &Unreadable,
        membership: Membership,
    ) -> Result<Self, Fatal> {
        let mut salvage = Self::default();
        salvage.losses.is_history_lost = true;
        salvage.has_diverged =
            DECIDING_TABLES.iter().any(|(table, _)| is_affected(unreadable, *table));
        for (table, name) in DECIDING_TABLES.into_iter().chain(OTHER_TABLES) {
            if is_affected(unreadable, table) {
                salvage.losses.unsure_tables.push(name);
            }
        }
        // This row tells whether users are enabled.
        salvage.may_have_had_users = !is_certain(engine, unreadable, &[rows::RULES, 0])?;

        let meta = salvage.mend_meta(engine, unreadable, membership)?;
        let key_corrections =
            keys::find_losses(engine, unreadable, meta.revision, &mut salvage.losses)?;
        write(engine, &key_corrections)?;
        drop(key_corrections);
        let table_corrections = salvage.mend_leases_and_usage(engine)?;
        write(engine, &table_corrections)?;
        Ok(salvage)
    }

    /// Completes the state. Call `State::skip_revisions` first: dropping the history keeps the current revision readable, and
    /// after a loss that must not be a revision which clients have seen.
    pub fn finish(mut self, state: &mut State<impl Engine>) -> Losses {
        if self.losses.is_history_lost {
            state.tables.meta.drop_history();
        }
        if self.may_have_had_users {
            // Users require the same cluster version as leases.
            Arc::make_mut(&mut state.tables.meta.membership).raise_version(ClusterVersion::LEASES);
            let rules = Arc::make_mut(&mut state.tables.rules.current);
            self.losses.is_locked = !rules.is_enabled;
            rules.is_enabled = true;
            // The ids of users come from this counter. A new user must not own the keys and leases of a lost one.
            rules.revision += 1 << 32;
        }
        self.losses.unsure_keys.retain(|key| !self.losses.lost_keys.contains(key));
        self.losses
    }
}

/// Returns whether rows of a table may be missing or outdated.
fn is_affected(unreadable: &Unreadable, table: u8) -> bool {
    let range = vec![table]..vec![table + 1];
    let has_hole =
        unreadable.holes.iter().any(|hole| hole.after < range.end && hole.before > range.start);
    let mut named = unreadable.lost.range(range.clone()).chain(unreadable.unsure.range(range));
    has_hole || named.next().is_some()
}

/// Returns whether the copy is known to have the right row for a key, or is right in having none.
fn is_certain(engine: &impl Engine, unreadable: &Unreadable, key: &[u8]) -> Result<bool, Fatal> {
    if unreadable.lost.contains(key) || unreadable.unsure.contains(key) {
        return Ok(false);
    }
    let is_in_hole =
        unreadable.holes.iter().any(|hole| &hole.after[..] < key && key < &hole.before[..]);
    // A row that is not unsure is newer than all holes around it.
    Ok(!is_in_hole || engine.get_lazy(key)?.is_some())
}

fn write(engine: &impl Engine, corrections: &Corrections) -> Result<(), Fatal> {
    Ok(engine.ingest(&mut |sink| {
        corrections.iter().try_for_each(|(key, value)| match value {
            Some(value) => sink.put(key, value),
            None => sink.delete(key),
        })
    })?)
}
