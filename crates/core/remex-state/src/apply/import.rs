//! Applies the steps of an import from another store.
//!
//! A change whose revision is still ahead of the store is an ordinary write at this revision. Any other change keeps its
//! older revision, which the history cannot express. So the history ends, and clients that need it list the keys again.

use std::collections::BTreeSet;

use remex_engine::Engine;
use remex_model::auth::Need;
use remex_model::{
    Caller, Command, Failure, Import, ImportedChange, LEASES_MAX, Outcome, Record, Revision, Write,
    Written,
};
use xxhash_rust::xxh3::xxh3_64;

use super::Change;
use super::condition::Fetched;
use crate::buffer::Version;
use crate::error::Fatal;
use crate::requests::StoredResult;
use crate::state::State;

impl<E: Engine> State<E> {
    /// Applies a step if its sender is root, unless it was applied before. `bytes` is the encoded command.
    pub(super) fn apply_import(
        &mut self,
        command: &Command,
        import: &Import,
        bytes: &[u8],
        changes: &mut Vec<Change>,
    ) -> Result<Outcome, Fatal> {
        let origin = command.origin.as_deref();
        let caller = origin.map_or(&Caller::Anonymous, |origin| &origin.caller);
        let identity = match self.rules().authorize(caller, self.meta.time_ms, Need::Root) {
            Ok(identity) => identity,
            Err(error) => return Ok(self.reject(error)),
        };
        let (key, fingerprint) = (command.request_key.as_ref(), xxh3_64(bytes));
        if let Some((number, StoredResult::Done(outcome))) =
            key.and_then(|key| self.find(key, fingerprint))
        {
            self.meta.digest.repeat(number);
            return Ok(outcome);
        }
        if let Err(failure) = self.import_leases(import) {
            self.meta.digest.failure(self.meta.revision);
            return Ok(Outcome::Failed { revision: self.meta.revision, failure });
        }
        let first_change = changes.len();
        if import.is_copy {
            self.overwrite(import.revision.max(self.meta.revision), &import.changes, changes)?;
        } else {
            for group in import.changes.chunk_by(|a, b| a.revision == b.revision) {
                self.repeat_revision(group, changes)?;
            }
            if import.revision > self.meta.revision {
                self.skip_until(import.revision);
                self.meta.revision = import.revision;
            }
        }
        self.audit_keys(&changes[first_change..], origin, identity.user);
        let revision = self.meta.revision;
        let outcome = Outcome::Written(Written { revision, results: Vec::new(), repeated: false });
        if let Some(key) = key.filter(|key| self.find(key, fingerprint).is_none()) {
            self.store(key, fingerprint, &outcome, None);
        }
        Ok(outcome)
    }

    /// Creates or replaces the leases of a step. Changes nothing if a key would have a lease that does not exist.
    fn import_leases(&mut self, import: &Import) -> Result<(), Failure> {
        let ids: BTreeSet<u64> = import.leases.iter().map(|it| it.id).collect();
        // The lease has ended, but still has keys.
        if let Some(id) = ids.iter().find(|id| self.has_remaining_keys(**id)) {
            return Err(Failure::LeaseExists(*id));
        }
        let added = ids.iter().filter(|id| !self.leases.exists(**id)).count();
        if self.lease_count() + added > LEASES_MAX {
            return Err(Failure::TooManyLeases);
        }
        let mut used = import.changes.iter().filter_map(|it| Some(it.record.as_ref()?.lease));
        let is_missing =
            |id: &u64| *id != 0 && !ids.contains(id) && self.leases.live(*id).is_none();
        if let Some(id) = used.find(is_missing) {
            return Err(Failure::LeaseNotFound(id));
        }
        for lease in &import.leases {
            let end_ms = self.leases.import(lease);
            self.meta.digest.lease(lease.id, end_ms);
        }
        Ok(())
    }

    /// Applies the changes that share one revision in the other store.
    fn repeat_revision(
        &mut self,
        group: &[ImportedChange],
        changes: &mut Vec<Change>,
    ) -> Result<(), Fatal> {
        if group[0].revision <= self.meta.revision {
            return self.overwrite(self.meta.revision.next(), group, changes);
        }
        self.skip_until(group[0].revision);
        let write = |change: &ImportedChange| match (change.key.clone(), change.record.clone()) {
            (key, Some(Record { value, lease, .. })) => Write::Put { key, value, lease },
            (key, None) => Write::Delete { key },
        };
        let mut writer = self.writer(Fetched::new(), changes);
        writer.run(group.iter().map(write).collect(), Vec::new())?;
        writer.finish();
        Ok(())
    }

    /// Makes `next` the revision of the next write.
    fn skip_until(&mut self, next: Revision) {
        let before = Revision(next.get() - 1);
        if before > self.meta.revision {
            self.add_revision_gap(before);
        }
    }

    /// Writes records with their own revisions. `revision` becomes the revision of the store, and the only readable one.
    fn overwrite(
        &mut self,
        revision: Revision,
        imported: &[ImportedChange],
        changes: &mut Vec<Change>,
    ) -> Result<(), Fatal> {
        self.meta.revision = revision;
        self.meta.drop_history();
        self.counts = Default::default();
        let time_ms = self.meta.time_ms;
        for ImportedChange { key, revision: changed, record, .. } in imported {
            let mod_revision = revision.min(*changed);
            let record = record.clone().map(|it| Record { mod_revision, owner: 0, time_ms, ..it });
            let previous = self.current(key.bytes(), &mut Fetched::new())?.cloned();
            match (&record, &previous) {
                (Some(record), _) => {
                    self.meta.digest.put(key.bytes(), record);
                    self.lower.record_cache.put(key.bytes(), record);
                }
                (None, Some(previous)) => {
                    self.meta.digest.delete(key.bytes(), revision, previous.version);
                    self.lower.record_cache.remove(key.bytes());
                }
                (None, None) => continue,
            }
            self.usage.replace(key.bytes(), previous.as_ref(), record.as_ref());
            let version = record.clone().map_or(Version::Deleted(revision), Version::Put);
            self.active.overwrite(key.bytes(), previous.clone(), version);
            changes.push(Change {
                revision,
                key: key.clone(),
                record,
                previous,
                is_expired: false,
            });
        }
        Ok(())
    }
}
