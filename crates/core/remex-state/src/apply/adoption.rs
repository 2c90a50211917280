//! Builds the first state of a cluster from the data of another store, without log entries.
//!
//! Each member builds its own copy, at its own time and in its own steps. So nothing that is replicated may depend on
//! either: the time stays 0, which means "unknown", and [`State::found`] sets all tables except the keys.

use std::sync::Arc;

use remex_engine::Engine;
use remex_model::auth::Rules;
use remex_model::{
    Error, Import, Index, MaintenanceWrite, Membership, Revision, SettingChange, SupportedVersions,
    Term,
};

use super::import;
use crate::error::Fatal;
use crate::options::Retention;
use crate::read::Change;
use crate::state::State;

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
    /// A step that has only leases.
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
        // The version decides how the engine stores large values.
        Arc::make_mut(&mut self.tables.meta.membership)
            .raise_version(SupportedVersions::OWN.newest);
        // The write buffer normally counts keys and values with their log entry, but these changes have no entry.
        for change in &step.changes {
            let value_bytes = change.record.as_ref().map_or(0, |record| record.value.bytes.len());
            self.layers.active.bytes += change.key.as_bytes().len() + value_bytes;
        }
        let mut changes = Vec::new();
        import::write_keys(self, step, &mut changes)?;
        // `found` stamps all these revisions at once.
        self.layers.active.stamps.clear();
        self.tables.stamps.last = None;
        self.tables.expire_history();
        Ok(changes)
    }

    /// Replaces the state hash of a state that is being loaded. The next flush stores it together with the keys.
    pub fn set_hash(&mut self, hash: u64) {
        self.tables.meta.digest.0 = hash;
    }

    /// Turns loaded keys into the first state of a cluster. Modifies only memory, and must be called only once.
    ///
    /// # Errors
    /// Returns an error if there are too many leases, or if the compaction is after the last revision.
    pub fn found(&mut self, first: FirstTables) -> Result<(), Error> {
        let State { tables, layers, .. } = self;
        let meta = &mut tables.meta;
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
        // The age of the adopted history is unknown, so it begins now.
        let ageless = Retention { history_age_ms: 0, ..Retention::UNLIMITED };
        meta.history.adapt_marks(0, first.time_ms, &ageless);
        meta.time_ms = first.time_ms;
        tables.stamps.add_adopted(&mut layers.active, meta);
        Ok(())
    }
}
