//! [`Target`]: writes to Remex in steps, and keeps the imported leases alive.
//!
//! It stores no position in Remex, so it also serves a cluster that cannot be a [`Mirror`](super::Mirror).

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use remex_etcd::proto::method::{COMPACT, IMPORT, LEASE_LEASES, PREPARE_IMPORT};
use remex_etcd::proto::{
    CompactionRequest, Empty, ImportRequest, KeyValue, MirrorReport, PrepareImportRequest,
};
use remex_etcd::{Code, Status};
use tokio::time::Instant;

use super::follower::{Destination, Follower, check_keys};
use super::link::Link;
use super::snapshot::{EtcdSnapshot, TTL_MIN_S};
use super::source::ChangeStream;
use super::steps::{Changes, explain_size, write_leases};
use super::{Error, Progress};

/// During the import, a lease lives this much longer than its time to live. Only etcd decides when it ends, unless the
/// import is killed.
const HOLD_S: i64 = 120;

/// Interval at which the import extends all leases.
const EXTENSION_INTERVAL: Duration = Duration::from_secs(20);

#[derive(Debug)]
pub(super) struct Target {
    pub(super) link: Link,
    /// The time to live of each imported lease, in seconds.
    pub(super) leases: BTreeMap<i64, i64>,
    /// The revision of Remex after the last step.
    pub(super) revision: i64,
    /// Number of imported keys that exist.
    pub(super) keys: u64,
    /// The revision of the last copied snapshot.
    pub(super) snapshot_revision: i64,
    /// Remex has all changes of etcd up to this revision.
    pub(super) position: i64,
    /// The revision that Remex has if no other client has written since the copy.
    own_revision: i64,
    extended: Instant,
}

impl Target {
    pub(super) fn new(link: Link) -> Self {
        let extended = Instant::now();
        Self {
            link,
            leases: BTreeMap::new(),
            revision: 0,
            keys: 0,
            snapshot_revision: 0,
            position: 0,
            own_revision: 0,
            extended,
        }
    }

    /// Writes the keys and leases of a snapshot. Writes nothing if the cluster is not empty or its limits are too low.
    pub(super) async fn copy(
        &mut self,
        snapshot: &EtcdSnapshot,
        replace: bool,
        progress: &dyn Fn(Progress),
    ) -> Result<(), Error> {
        if let Some(id) = snapshot.find_negative_lease() {
            return Err(Error::NegativeLease(id));
        }
        let request = PrepareImportRequest { replace, ..snapshot.needs() };
        let prepared = self.link.call(PREPARE_IMPORT, &request).await.map_err(Error::Target)?;
        self.link.request_bytes_max =
            usize::try_from(prepared.request_bytes_max).unwrap_or(usize::MAX);
        // Clients of the cluster must notice the copy, so it needs a revision that they have not seen.
        let is_new = prepared.revision == 1;
        let revision = snapshot.revision.max(prepared.revision + i64::from(!is_new));
        (self.keys, self.snapshot_revision) = (snapshot.keys(), snapshot.revision);
        self.position = snapshot.revision;
        self.leases.clone_from(&snapshot.leases);
        self.end_other_leases().await?;
        self.write_all_leases(HOLD_S).await?;
        if is_new {
            self.copy_to_new_store(snapshot, progress).await?;
        } else {
            self.copy_keys(snapshot, revision, progress).await?;
        }
        self.own_revision = self.revision;
        progress(Progress::Copying { keys: snapshot.keys(), total: snapshot.keys() });
        Ok(())
    }

    /// Copies the keys and the compaction mark. The changes of the last revision get a step of their own, so that a watch can
    /// start with them.
    async fn copy_to_new_store(
        &mut self,
        snapshot: &EtcdSnapshot,
        progress: &dyn Fn(Progress),
    ) -> Result<(), Error> {
        let revision = snapshot.revision;
        match self.read_last_step(snapshot)? {
            Some(mut last) if revision > 1 => {
                self.copy_keys(snapshot, revision - 1, progress).await?;
                // After an empty copy, the store would not know that the revision has no changes.
                let is_copy = last.count > 0;
                self.write_changes(&mut last, revision, is_copy).await?;
            }
            _ => self.copy_keys(snapshot, revision, progress).await?,
        }
        if snapshot.compacted <= 0 {
            return Ok(());
        }
        let request = CompactionRequest { revision: snapshot.compacted, physical: false };
        match self.link.call(COMPACT, &request).await {
            // A repeated request finds its own mark.
            Err(status) if status != Status::COMPACTED => Err(Error::Target(status)),
            _ => Ok(()),
        }
    }

    /// Returns the changes of the last revision, if they fit into one request.
    fn read_last_step(&self, snapshot: &EtcdSnapshot) -> Result<Option<Changes>, Error> {
        let Some(keys) = snapshot.last_changed_keys() else { return Ok(None) };
        let mut step = Changes::default();
        for key in keys {
            let change = snapshot.last_change_of(key).map_err(Error::File)?;
            if !step.has_space(std::slice::from_ref(&change), self.link.request_bytes_max) {
                return Ok(None);
            }
            step.push(&change);
        }
        Ok(Some(step))
    }

    /// Copies the keys that have not changed after a revision, which becomes the revision of the store.
    async fn copy_keys(
        &mut self,
        snapshot: &EtcdSnapshot,
        revision: i64,
        progress: &dyn Fn(Progress),
    ) -> Result<(), Error> {
        let mut step = Changes::default();
        let mut keys = 0;
        for record in snapshot.records() {
            let record = record.map_err(Error::File)?;
            if record.mod_revision > revision {
                continue;
            }
            if !step.has_space(std::slice::from_ref(&record), self.link.step_bytes()) {
                // The store could take the step that raises its revision for all changes of that revision.
                if self.revision < revision {
                    self.write_changes(&mut Changes::default(), revision, true).await?;
                }
                self.write_changes(&mut step, revision, true).await?;
                progress(Progress::Copying { keys, total: snapshot.keys() });
                self.extend_leases().await?;
            }
            step.push(&record);
            keys += 1;
        }
        self.write_changes(&mut step, revision, true).await
    }

    /// Raises the revision of Remex to at least `revision`. Keeps the history only if Remex is not ahead of `etcd_revision`.
    /// Otherwise, earlier watches may have received only the first step of the copy, and their clients must list again.
    pub(super) async fn skip_to(&mut self, revision: i64, etcd_revision: i64) -> Result<(), Error> {
        let is_copy = self.revision > etcd_revision;
        let revision = revision.max(self.revision + 1);
        self.write(ImportRequest { revision, is_copy, ..ImportRequest::default() }).await
    }

    /// Ends the leases that remain from replaced keys, or from an earlier copy.
    async fn end_other_leases(&mut self) -> Result<(), Error> {
        let listed = self.link.call(LEASE_LEASES, &Empty {}).await.map_err(Error::Target)?;
        let others = listed.leases.iter().filter(|lease| !self.leases.contains_key(&lease.id));
        let others: Vec<_> = others.map(|lease| (lease.id, TTL_MIN_S)).collect();
        write_leases(self, &others, None).await
    }

    /// Extends all leases if that is due.
    pub(super) async fn extend_leases(&mut self) -> Result<(), Error> {
        if self.extended.elapsed() < EXTENSION_INTERVAL {
            return Ok(());
        }
        self.check_leases()?;
        self.write_all_leases(HOLD_S).await
    }

    /// Starts the time to live of all leases, as after a change of the leader.
    pub(super) async fn release_leases(&mut self) -> Result<(), Error> {
        self.check_leases()?;
        self.write_all_leases(0).await
    }

    fn check_leases(&self) -> Result<(), Error> {
        let is_late = self.extended.elapsed().as_secs() >= HOLD_S.cast_unsigned();
        if is_late && !self.leases.is_empty() { Err(Error::Stalled) } else { Ok(()) }
    }

    async fn write_all_leases(&mut self, hold_s: i64) -> Result<(), Error> {
        self.extended = Instant::now();
        let leases: Vec<_> = self.leases.iter().map(|(id, ttl)| (*id, *ttl)).collect();
        write_leases(self, &leases, Some(hold_s)).await
    }

    async fn write_changes(
        &mut self,
        step: &mut Changes,
        revision: i64,
        is_copy: bool,
    ) -> Result<(), Error> {
        let Changes { encoded, largest_bytes, .. } = std::mem::take(step);
        let request = ImportRequest {
            revision,
            is_copy,
            changes: encoded.into(),
            ..ImportRequest::default()
        };
        let result = self.write(request).await;
        result
            .map_err(|error| explain_size(error, largest_bytes, self.link.request_bytes_max as u64))
    }

    async fn write(&mut self, mut request: ImportRequest) -> Result<(), Error> {
        request.id = Bytes::from(format!("import-{:x}", fastrand::u128(..)));
        let response = self.link.call(IMPORT, &request).await.map_err(Error::Target)?;
        self.revision = response.header.unwrap_or_default().revision;
        Ok(())
    }
}

impl Destination for Target {
    fn link(&mut self) -> &mut Link {
        &mut self.link
    }

    fn has_operator(&self) -> bool {
        true
    }

    fn position(&self) -> i64 {
        self.position
    }

    /// A failure in the middle of a copy ends the import.
    fn is_complete(&self) -> bool {
        true
    }

    fn has_history(&self) -> bool {
        self.revision == self.position
    }

    async fn resume(follower: &mut Follower<'_, Self>) -> Result<ChangeStream, Error> {
        follower.leases.known = follower.destination.leases.keys().copied().collect();
        let is_reconnected = follower.reports.next.cluster_id != 0;
        follower.read_revision().await?;
        follower.reports.clear_problem(&mut follower.destination).await?;
        if is_reconnected {
            match Box::pin(check_keys(follower)).await {
                // The watch finds the compaction too, and all keys are then replaced.
                Err(Error::Source(status)) if status == Status::COMPACTED => {}
                // Release 0.4 cannot show its keys in pages.
                Err(Error::Target(status)) if status.code() == Code::Unimplemented => {
                    return Box::pin(Self::copy_again(follower, 0)).await;
                }
                result => result?,
            }
        }
        follower.open_changes(Some(follower.destination.position)).await
    }

    async fn copy_again(
        follower: &mut Follower<'_, Self>,
        _oldest: i64,
    ) -> Result<ChangeStream, Error> {
        follower.show(Progress::Compacted);
        // The watch comes first, because etcd may compact again during the copy.
        let mut changes = follower.open_changes(None).await?;
        let snapshot = follower.download().await?;
        follower.destination.copy(&snapshot, true, follower.reports.progress).await?;
        follower.leases.known = snapshot.leases.keys().copied().collect();
        follower.accounts = Some(snapshot.accounts);
        changes.position = snapshot.revision;
        Ok(changes)
    }

    /// The link has repeated each write already, and without a stored position, its effect is unknown.
    async fn recover(&mut self, _error: &Error) -> Result<bool, Error> {
        Ok(false)
    }

    /// A revision is split only if it does not fit into one request.
    async fn repeat(&mut self, changes: &[KeyValue]) -> Result<(), Error> {
        let (mut step, mut last) = (Changes::default(), 0);
        for revision in changes.chunk_by(|a, b| a.mod_revision == b.mod_revision) {
            if !step.has_space(revision, self.link.step_bytes()) {
                self.write_changes(&mut step, last, false).await?;
            }
            self.own_revision = revision[0].mod_revision.max(self.own_revision + 1);
            for change in revision {
                if !step.has_space(std::slice::from_ref(change), self.link.request_bytes_max) {
                    self.own_revision += 1;
                    self.write_changes(&mut step, last, false).await?;
                }
                step.push(change);
                last = change.mod_revision;
                // A new key has the version 1, and a delete the version 0.
                self.keys += u64::from(change.version == 1);
                self.keys = self.keys.saturating_sub(u64::from(change.version == 0));
            }
        }
        self.write_changes(&mut step, last, false).await?;
        self.position = last;
        Ok(())
    }

    async fn write_lease_step(&mut self, leases: Bytes) -> Result<(), Error> {
        self.write(ImportRequest { leases, ..ImportRequest::default() }).await
    }

    async fn add_leases(&mut self, leases: &[(i64, i64)]) -> Result<(), Error> {
        self.leases.extend(leases.iter().copied());
        write_leases(self, leases, Some(HOLD_S)).await
    }

    async fn end_leases(&mut self, ids: &[i64]) -> Result<(), Error> {
        let mut ended = Vec::new();
        for id in ids {
            self.leases.remove(id);
            ended.push((*id, TTL_MIN_S));
        }
        write_leases(self, &ended, None).await
    }

    async fn report(&mut self, _report: MirrorReport) -> Result<(), Error> {
        self.extend_leases().await?;
        // This updates the revision, which the writes of other clients raise too.
        self.write(ImportRequest::default()).await?;
        if self.revision > self.own_revision {
            return Err(Error::Ended { revision: self.revision });
        }
        Ok(())
    }
}
