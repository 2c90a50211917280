//! One attempt to follow etcd, from the claim until a failure or the request to stop.

use std::collections::BTreeSet;
use std::ops::Bound;

use remex_etcd::proto::KeyValue;
use remex_etcd::{Code, Status};
use remex_model::mirror::StepKind;
use tokio::time::{Instant, sleep_until};

use super::Mirror;
use super::store::REPORT_INTERVAL;
use crate::import::link::{RETRY_TIME, in_time};
use crate::import::source::{self, CONCURRENT_REQUESTS, ChangeStream};
use crate::import::{Error, Progress};

/// What etcd had at one moment.
struct Poll {
    began: Instant,
    /// Whether the poll began after the request to stop.
    is_last: bool,
    /// The revision of etcd before it listed its leases.
    listed_after: i64,
    ended_leases: BTreeSet<i64>,
    /// The keys of the ended leases were deleted up to this revision.
    revision: i64,
}

impl Mirror<'_> {
    /// Follows one member of etcd, until the store has all changes that etcd had after the request to stop.
    pub(super) async fn follow(&mut self, should_stop: &dyn Fn() -> bool) -> Result<(), Error> {
        // The claim discards the parts of a revision, and the writes of the last attempt that are still on their way.
        self.claim(0).await?;
        let leases = source::list_leases(&mut self.store.link).await;
        self.store.leases = leases.map_err(Error::Target)?;
        self.check_source().await?;
        self.store.report.problem.clear();
        self.store.send_report(None).await?;
        loop {
            let newest = self.store.report.source_revision;
            if self.store.state.position == 0 {
                self.copy(newest).await?;
            } else if !self.store.is_complete() {
                self.fill_gap(newest).await?;
            } else if let Some(oldest) = self.watch(should_stop).await? {
                // The oldest revision leaves the shortest gap, but the next compaction removes it first.
                let is_repeated = std::mem::replace(&mut self.is_filling_gap, true);
                let newest = self.read_revision().await?;
                self.fill_gap(if is_repeated { newest } else { oldest }).await?;
            } else {
                return Ok(());
            }
            self.is_filling_gap = false;
            self.is_checked = true;
        }
    }

    /// Fails if the store has followed another etcd. After a compaction, the next copy makes this check.
    pub(super) async fn check_source(&mut self) -> Result<(), Error> {
        self.read_revision().await?;
        if self.is_checked || self.store.state.position == 0 {
            return Ok(());
        }
        if self.store.is_complete() {
            match self.check_keys().await {
                Err(Error::Source(status)) if status == Status::COMPACTED => {}
                result => return result.map(|()| self.is_checked = true),
            }
        }
        // An earlier comparison has failed, and a copy could miss the same difference.
        match self.store.state.has_diverged {
            true => Err(Error::Diverged(self.store.state.problem.clone())),
            false => Ok(()),
        }
    }

    /// Repeats the changes of etcd. If the next ones are lost, returns the oldest revision that etcd has.
    async fn watch(&mut self, should_stop: &dyn Fn() -> bool) -> Result<Option<i64>, Error> {
        let opening = ChangeStream::open(&mut self.source, self.store.state.position);
        let mut changes = self.store.wait(opening).await?;
        if !self.is_checked {
            return self.store.wait(in_time(wait_for_compaction(changes))).await.map(Some);
        }
        let mut unreached = None;
        let (mut next_poll, mut received) = (Instant::now(), Instant::now());
        loop {
            if Instant::now() >= next_poll {
                match unreached {
                    None => {
                        (unreached, received) = (Some(self.poll(should_stop()).await?), next_poll)
                    }
                    Some(_) => self.report_lag(received).await?,
                }
                next_poll = Instant::now() + REPORT_INTERVAL;
            }
            let position = self.store.state.position;
            if let Some(poll) = unreached.take_if(|poll: &mut Poll| poll.revision <= position) {
                self.store.end_leases(&poll.ended_leases).await?;
                self.store.send_report(Some(poll.began)).await?;
                self.show_position();
                if poll.is_last {
                    return Ok(None);
                }
            }
            let batch = tokio::select! {
                biased;
                batch = changes.next(position) => batch,
                () = sleep_until(next_poll) => continue,
            };
            let batch = match batch {
                Err(status) if status == Status::COMPACTED => return Ok(Some(changes.compacted)),
                batch => batch.map_err(Error::Source)?,
            };
            // A client may have granted a lease after the list, even with the id of an ended one.
            if let Some(poll) = &mut unreached {
                for change in batch.iter().filter(|it| it.mod_revision > poll.listed_after) {
                    poll.ended_leases.remove(&change.lease);
                }
            }
            if let Some(next) = self.repeat(&batch).await? {
                return Ok(Some(next));
            }
            received = Instant::now();
        }
    }

    /// Writes changes up to the first revision that does not follow its predecessor, and returns that revision.
    async fn repeat(&mut self, changes: &[KeyValue]) -> Result<Option<i64>, Error> {
        let mut last = self.store.state.position;
        let mut count = 0;
        for revision in changes.chunk_by(|a, b| a.mod_revision == b.mod_revision) {
            if revision[0].mod_revision != last + 1 {
                break;
            }
            last += 1;
            count += revision.len();
        }
        let (consecutive, rest) = changes.split_at(count);
        if !consecutive.is_empty() {
            self.add_leases_of(consecutive).await?;
            self.store.write_revisions(consecutive, last, StepKind::Revisions).await?;
        }
        Ok(rest.first().map(|change| change.mod_revision))
    }

    /// Updates the lag while the store catches up. `received` is the time of the last changes.
    async fn report_lag(&mut self, received: Instant) -> Result<(), Error> {
        if received.elapsed() > RETRY_TIME {
            let status = Status::fixed(Code::Unavailable, "the watch delivers no changes");
            return Err(Error::Source(status));
        }
        self.read_revision().await?;
        self.show_position();
        self.store.send_report(None).await
    }

    fn show_position(&self) {
        let revision = self.store.state.position;
        let behind = (self.store.report.source_revision - revision).max(0);
        (self.store.progress)(Progress::Following { revision, behind });
    }

    async fn poll(&mut self, is_last: bool) -> Result<Poll, Error> {
        let began = Instant::now();
        let listed_after = self.read_revision().await?;
        let ended_leases = self.find_ended_leases().await?;
        let revision = self.read_revision().await?;
        Ok(Poll { began, is_last, listed_after, ended_leases, revision })
    }

    /// Returns the newest revision of etcd. Fails if this cannot be the etcd of the store.
    async fn read_revision(&mut self) -> Result<i64, Error> {
        let header = self.store.wait(source::read_header(&mut self.source)).await?;
        self.check_cluster_id(header.cluster_id)?;
        let revision = self.store.state.revision;
        if header.revision < revision {
            return Err(Error::Diverged(format!(
                "etcd was restored or replaced: it is at revision {}, but Remex has copied \
                 revision {revision}",
                header.revision
            )));
        }
        self.store.report.cluster_id = header.cluster_id;
        self.store.report.source_revision = header.revision;
        Ok(header.revision)
    }

    pub(super) fn check_cluster_id(&self, id: u64) -> Result<(), Error> {
        let known = self.store.state.cluster_id;
        if known == 0 || known == id {
            return Ok(());
        }
        Err(Error::Diverged(format!(
            "etcd was restored or replaced: its cluster id is {id:x} instead of {known:x}"
        )))
    }

    /// Returns the leases of the store that etcd no longer has, and adds its new ones.
    async fn find_ended_leases(&mut self) -> Result<BTreeSet<i64>, Error> {
        if self.checked_lease.is_none() {
            match self.store.wait(source::list_leases(&mut self.source)).await {
                Err(Error::Source(status)) if status == Status::PERMISSION_DENIED => {}
                listed => {
                    let live = listed?;
                    // A lease with a negative id matters only once it has a key.
                    self.add_leases(live.range(1..).copied().collect()).await?;
                    return Ok(&self.store.leases - &live);
                }
            }
        }
        // Newer releases of etcd list their leases only for root, so each poll asks for some of the known ones.
        let after = Bound::Excluded(self.checked_lease.unwrap_or(0));
        let ids = self.store.leases.range((after, Bound::Unbounded)).take(CONCURRENT_REQUESTS);
        let ids: BTreeSet<i64> = ids.copied().collect();
        let is_last_page = ids.last() == self.store.leases.last();
        self.checked_lease = match ids.last() {
            Some(last) if !is_last_page => Some(*last),
            // The next round begins with the first lease again.
            _ => Some(0),
        };
        let ttls = self.store.wait(source::read_ttls(&mut self.source, ids)).await?;
        Ok(ttls.into_iter().filter(|(_, ttl)| *ttl <= 0).map(|(id, _)| id).collect())
    }

    pub(super) async fn add_leases_of(&mut self, changes: &[KeyValue]) -> Result<(), Error> {
        self.add_leases(changes.iter().map(|kv| kv.lease).filter(|id| *id != 0).collect()).await
    }

    /// Adds the unknown ones of these leases. A lease that has already ended is needed until its keys are deleted.
    async fn add_leases(&mut self, ids: BTreeSet<i64>) -> Result<(), Error> {
        let unknown = &ids - &self.store.leases;
        match unknown.first() {
            None => return Ok(()),
            Some(&id @ ..0) => return Err(Error::NegativeLease(id)),
            Some(_) => {}
        }
        let ttls = self.store.report_during(source::read_ttls(&mut self.source, unknown)).await?;
        self.store.add_leases(&ttls.map_err(Error::Source)?).await
    }
}

/// Returns the oldest revision of etcd, from a watch whose start is known to be compacted.
async fn wait_for_compaction(mut changes: ChangeStream) -> Result<i64, Status> {
    loop {
        match changes.next(i64::MAX).await {
            Err(status) if status == Status::COMPACTED => return Ok(changes.compacted),
            Err(status) => return Err(status),
            Ok(_) => {}
        }
    }
}
