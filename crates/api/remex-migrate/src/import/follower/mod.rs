//! [`Follower`]: repeats the changes of a running etcd in a [`Destination`]. Mirrors and imports both use it.
//!
//! Each attempt begins at the position of the destination, so every failure has the same remedy: another attempt.
//!
//! - `watch`: the changes of keys. `leases`: those of leases, for which etcd has no watch.
//! - `check`: whether etcd is still the same after a new connection.
//! - `reports`: the signs of life, which continue while the follower waits for etcd.

mod check;
mod leases;
mod reports;
mod watch;

use std::time::Duration;

use bytes::Bytes;
use remex_etcd::Status;
use remex_etcd::proto::{KeyValue, MirrorReport};
use tokio::time::{Instant, sleep};

pub(super) use self::check::{check_keys, diverged};
use self::leases::Leases;
pub(super) use self::reports::REPORT_INTERVAL;
use self::reports::Reports;
use self::watch::{Watch, WatchEnd};
use super::accounts::Accounts;
use super::link::{Link, RETRY_PAUSE, RETRY_TIME};
use super::source::{self, ChangeStream};
use super::{Error, Progress, download};

/// Longest pause after a failure that needs an operator.
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// How long an import looks for clients that still write to etcd. This adds to the pause of the switch.
const QUIET_TIME: Duration = Duration::from_millis(500);

/// The cluster of Remex that gets the changes.
pub(super) trait Destination: Sized {
    fn link(&mut self) -> &mut Link;

    /// Returns whether a failure that needs an operator ends the run. A read-only mirror waits for the remedy instead.
    fn has_operator(&self) -> bool;

    /// Returns the last revision of etcd that it has completely.
    fn position(&self) -> i64;

    /// Returns `false` in the middle of a copy.
    fn is_complete(&self) -> bool;

    /// Returns whether its revisions have the same numbers as in etcd.
    fn has_history(&self) -> bool;

    /// Begins an attempt. Returns the changes after [`Destination::position`].
    async fn resume(follower: &mut Follower<'_, Self>) -> Result<ChangeStream, Error>;

    /// Copies the keys again, because etcd has no revision before `oldest`. Returns the changes after the copy.
    async fn copy_again(
        follower: &mut Follower<'_, Self>,
        oldest: i64,
    ) -> Result<ChangeStream, Error>;

    /// Prepares the next attempt after a failure. Fails if none may follow, and otherwise returns whether the cause is a
    /// temporary one in Remex.
    async fn recover(&mut self, error: &Error) -> Result<bool, Error>;

    /// Writes the next whole revisions.
    async fn repeat(&mut self, changes: &[KeyValue]) -> Result<(), Error>;

    /// Sends one request of [`write_leases`](super::steps::write_leases).
    async fn write_lease_step(&mut self, leases: Bytes) -> Result<(), Error>;

    /// Adds leases, each with its time to live in seconds.
    async fn add_leases(&mut self, leases: &[(i64, i64)]) -> Result<(), Error>;

    async fn end_leases(&mut self, ids: &[i64]) -> Result<(), Error>;

    /// Runs at least once in each [`REPORT_INTERVAL`].
    async fn report(&mut self, report: MirrorReport) -> Result<(), Error>;
}

pub(super) struct Follower<'a, D> {
    pub(super) source: Link,
    pub(super) destination: D,
    pub(super) reports: Reports<'a>,
    pub(super) leases: Leases,
    /// The users and roles for the switch of an import. A mirror has none.
    pub(super) accounts: Option<Accounts>,
}

impl<'a, D: Destination> Follower<'a, D> {
    pub(super) fn new(source: Link, destination: D, progress: &'a dyn Fn(Progress)) -> Self {
        let reports = Reports::new(&source, progress);
        Self { source, destination, reports, leases: Leases::new(), accounts: None }
    }

    /// Follows until `should_stop`, and then up to etcd's revision at that time. Returns the error of etcd if it cannot confirm
    /// this revision.
    pub(super) async fn run(
        &mut self,
        should_stop: &dyn Fn() -> bool,
    ) -> Result<Option<Status>, Error> {
        let mut pause = RETRY_PAUSE;
        // The first failure after the request to stop.
        let mut failing_since = None;
        loop {
            let before = self.destination.position();
            let Err(error) = Box::pin(self.attempt(should_stop)).await else { return Ok(None) };
            if self.destination.position() > before {
                pause = RETRY_PAUSE;
                failing_since = None;
            }
            if matches!(error, Error::Ended { .. } | Error::OtherImporter | Error::Diverged(_)) {
                return Err(error);
            }
            let is_temporary = self.recover(&error).await?;
            let is_late = should_stop()
                && failing_since.get_or_insert_with(Instant::now).elapsed() > RETRY_TIME;
            let needs_operator = !is_temporary && self.destination.has_operator();
            match error {
                Error::Source(status) if is_late && self.destination.is_complete() => {
                    return Ok(Some(status));
                }
                error if is_late || needs_operator => return Err(error),
                error => self.reports.set_problem(error.to_string()),
            }
            pause = (2 * pause).min(if is_temporary { REPORT_INTERVAL } else { PAUSE_MAX });
            let mut waiting = std::pin::pin!(sleep(pause));
            if self.reports.send_during(&mut self.destination, &mut waiting).await.is_err() {
                // The next attempt finds the cause.
                waiting.await;
            }
        }
    }

    /// Follows one member of etcd.
    async fn attempt(&mut self, should_stop: &dyn Fn() -> bool) -> Result<(), Error> {
        let mut changes = Box::pin(D::resume(self)).await?;
        while let WatchEnd::Gap { oldest } =
            Box::pin(Watch::new(self, changes).run(should_stop)).await?
        {
            changes = Box::pin(D::copy_again(self, oldest)).await?;
        }
        self.refresh_accounts().await?;
        if self.destination.has_operator() {
            self.report_later_writes().await;
        }
        Ok(())
    }

    /// A later write is no error, because the leases of stopped clients expire, which also creates revisions.
    async fn report_later_writes(&mut self) {
        sleep(QUIET_TIME).await;
        let after = self.destination.position();
        // A failure is ignored: the copy is complete, and the operator may have stopped etcd by now.
        let header = self.request(source::read_header).await;
        if header.is_ok_and(|header| header.revision > after) {
            self.show(Progress::LaterWrites { after });
        }
    }

    /// Prepares the next attempt, and returns whether it may succeed without an operator.
    async fn recover(&mut self, error: &Error) -> Result<bool, Error> {
        let is_temporary = self.destination.recover(error).await?;
        let Error::Source(status) = error else { return Ok(is_temporary) };
        self.source.disconnect();
        // The next member may list its leases.
        self.leases.checked = None;
        Ok(self.source.is_temporary(status) || *status == Status::COMPACTED)
    }

    /// Reads the users and roles again unless they are unchanged. Only a snapshot has the password hashes.
    async fn refresh_accounts(&mut self) -> Result<(), Error> {
        let Some(accounts) = &self.accounts else { return Ok(()) };
        let comparison = source::has_accounts(accounts, &mut self.source);
        if !self.reports.wait(&mut self.destination, comparison).await? {
            self.accounts = Some(self.download().await?.accounts);
        }
        Ok(())
    }

    pub(super) async fn download(&mut self) -> Result<super::EtcdSnapshot, Error> {
        let downloading = Box::pin(download(&mut self.source, self.reports.progress));
        self.reports.send_during(&mut self.destination, downloading).await?
    }

    /// Runs a request to etcd, and continues the reports meanwhile.
    pub(super) async fn request<T>(
        &mut self,
        request: impl AsyncFnOnce(&mut Link) -> Result<T, Status>,
    ) -> Result<T, Error> {
        self.reports.wait(&mut self.destination, Box::pin(request(&mut self.source))).await
    }

    /// See [`ChangeStream::open`].
    pub(super) async fn open_changes(&mut self, after: Option<i64>) -> Result<ChangeStream, Error> {
        self.request(async |source| ChangeStream::open(source, after).await).await
    }

    /// Returns the newest revision of etcd. Fails if this cannot be the etcd that the destination has followed.
    pub(super) async fn read_revision(&mut self) -> Result<i64, Error> {
        let header = self.request(source::read_header).await?;
        check_cluster_id(self.reports.next.cluster_id, header.cluster_id)?;
        check_revision(self.destination.position(), header.revision)?;
        self.reports.next.cluster_id = header.cluster_id;
        self.reports.next.source_revision = header.revision;
        Ok(header.revision)
    }

    pub(super) async fn add_leases_of(&mut self, changes: &[KeyValue]) -> Result<(), Error> {
        leases::add_used(self, changes.iter().map(|kv| kv.lease).filter(|id| *id != 0).collect())
            .await
    }

    /// Adds the leases without keys, if etcd lists them for this user.
    pub(super) async fn add_other_leases(&mut self) -> Result<(), Error> {
        match leases::add_listed(self).await {
            Err(Error::Source(status)) if status == Status::PERMISSION_DENIED => Ok(()),
            listed => listed.map(drop),
        }
    }

    pub(super) fn show(&self, progress: Progress) {
        (self.reports.progress)(progress);
    }
}

/// `known` is 0 before the first response of etcd.
pub(super) fn check_cluster_id(known: u64, id: u64) -> Result<(), Error> {
    if known == 0 || known == id {
        return Ok(());
    }
    Err(Error::Diverged(format!(
        "etcd was restored or replaced: its cluster id is {id:x} instead of {known:x}"
    )))
}

pub(super) fn check_revision(copied: i64, newest: i64) -> Result<(), Error> {
    if newest >= copied {
        return Ok(());
    }
    Err(Error::Diverged(format!(
        "etcd was restored or replaced: it is at revision {newest}, but Remex has copied revision \
         {copied}"
    )))
}
