//! Builds the first state of a cluster from the data of another store, without log entries.
//!
//! The caller passes the keys to [`State::load`] in any number of steps, and then calls [`State::found`] once, which
//! founds the cluster: it sets all other tables, and the log position at which Raft begins.
//!
//! Each member builds its own copy, at its own time and in its own steps, and all copies must be equal. So nothing that
//! is replicated may depend on the time or the steps. In particular, loaded keys have the time 0, which means "unknown".

use std::sync::Arc;

use remex_engine::Engine;
use remex_model::auth::Rules;
use remex_model::{
    ClusterVersion, Error, Import, Index, MaintenanceWrite, Membership, Revision, SettingChange,
    Term,
};

use super::import;
use crate::error::Fatal;
use crate::options::Retention;
use crate::read::Change;
use crate::state::State;
use crate::tables::digest::Digest;

/// What the first state of a cluster has apart from its keys. All members use the same values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FirstTables {
    /// The log of the cluster begins after this index.
    pub index: Index,
    /// The term of that entry.
    pub term: Term,
    /// When the cluster was created, in milliseconds since 1970.
    pub time_ms: u64,
    /// The members.
    pub membership: Membership,
    /// The revision at which clients have compacted the history.
    pub compacted: Option<Revision>,
    /// The settings that differ from their defaults.
    pub settings: Vec<SettingChange>,
    /// The leases, as a step of an import that has no keys.
    pub leases: Import,
    /// The users and roles.
    pub rules: Rules,
}

impl<E: Engine> State<E> {
    /// Applies the keys of a step, and returns the changes. Their leases need not exist.
    ///
    /// The state hash of members would depend on their steps, so the caller must replace it with [`State::set_hash`].
    ///
    /// # Errors
    /// Returns an error if the engine fails.
    pub fn load(&mut self, step: &Import) -> Result<Vec<Change>, Fatal> {
        // The cluster version decides how the engine stores large values, so it must be final before the first flush.
        let membership = Arc::make_mut(&mut self.tables.meta.membership);
        membership.raise_version(ClusterVersion::ADOPTION);
        // The write buffer normally counts keys and values with their log entry, but these changes have no entry.
        for change in &step.changes {
            self.layers.active.bytes += change.key.as_bytes().len();
            if let Some(record) = &change.record {
                self.layers.active.bytes += record.value.bytes.len();
            }
        }
        let mut changes = Vec::new();
        import::write_keys(self, step, &mut changes)?;
        // A stamp has the time and the user of a range of revisions. These ranges would depend on the steps, so
        // `found` stamps all revisions at once.
        self.layers.active.stamps.clear();
        self.tables.stamps.last = None;
        // This usually follows each log entry. Without it, the history would exceed its size limit.
        self.tables.expire_history();
        Ok(changes)
    }

    /// Replaces the state hash of a state that is being loaded. The next flush stores it together with the keys.
    pub fn set_hash(&mut self, hash: u64) {
        self.tables.meta.digest = Digest(hash);
    }

    /// Turns loaded keys into the first state of a cluster. Modifies only memory, and must be called only once.
    ///
    /// # Errors
    /// Returns an error if there are too many leases, or if the compaction is after the last revision.
    pub fn found(&mut self, first: FirstTables) -> Result<(), Error> {
        let State { tables, layers, .. } = self;
        let meta = &mut tables.meta;
        // The state looks like a snapshot at this entry, so the log can begin after it.
        meta.applied = first.index;
        meta.term = first.term;
        meta.digest.membership(&first.membership);
        meta.membership = Arc::new(first.membership);
        tables.leases.import(&first.leases, &mut meta.digest)?;
        tables.rules.current = Arc::new(first.rules);
        for change in first.settings {
            tables.settings.set(change, meta);
        }
        if let Some(revision) = first.compacted {
            tables.maintenance.apply(MaintenanceWrite::Compact(revision), meta)?;
        }
        // The age of the adopted history is unknown, so it begins now. The marks of the history have the time 0, and a
        // retention without an age moves them to the present without aging them.
        let ageless = Retention { history_age_ms: 0, ..Retention::UNLIMITED };
        meta.history.adapt_marks(0, first.time_ms, &ageless);
        meta.time_ms = first.time_ms;
        tables.stamps.add_adopted(&mut layers.active, meta);
        Ok(())
    }
}
