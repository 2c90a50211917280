//! [`Mirror`]: an importer that repeats the revisions of etcd, and stores its position in the target.
//!
//! It reads etcd only with ranges and a watch. Each attempt begins at the stored position, so every failure has the same
//! remedy: another attempt, of this importer or of a later one.
//!
//! - `follow`: one attempt. `copy`: the comparison of all keys. `store`: the writes to Remex.
//!
//! Missing: the history before the first copy.

mod copy;
mod follow;
pub(super) mod in_node;
mod store;

use std::time::Duration;

use bytes::Bytes;
use remex_etcd::proto::method::{AUTH_ENABLE, PREPARE_IMPORT, RANGE};
use remex_etcd::proto::{Empty, MirrorClaim, MirrorResponse, RangeRequest};
use remex_etcd::{Code, Status};
use tokio::time::{Instant, sleep};

use self::store::{REPORT_INTERVAL, Store};
use super::accounts::Accounts;
use super::follow::has_accounts;
use super::link::{Link, RETRY_PAUSE, RETRY_TIME};
use super::source::{self, ALL_KEYS};
use super::target::Target;
use super::{Error, EtcdSnapshot, Progress, Summary, download, users};

/// Longest pause after a failure that needs an operator. Each attempt may read all keys of etcd.
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// Which targets an importer accepts, apart from a cluster that already follows etcd.
// Exhaustive: only the program uses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// A cluster that never had a key. etcd need not run yet.
    Unused,
    /// One without keys, whose revision is before that of etcd.
    Empty,
    /// Any whose revision is before that of etcd, even if it follows another etcd.
    Replace,
}

/// An importer for a target that stores how far it has followed etcd.
pub struct Mirror<'a> {
    source: Link,
    /// The URLs of etcd, for messages.
    name: String,
    store: Store<'a>,
    /// The users and roles for the switch. Without them, the target is read-only.
    accounts: Option<Accounts>,
    /// Whether the keys were compared on the current connection to etcd.
    is_checked: bool,
    /// Whether the last copy after a compaction has not ended.
    is_filling_gap: bool,
    /// If etcd does not list its leases: the id of the last checked lease.
    checked_lease: Option<i64>,
    /// The revision of the last copy of this importer.
    copied_revision: i64,
}

impl std::fmt::Debug for Mirror<'_> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Mirror").field("name", &self.name).finish_non_exhaustive()
    }
}

impl<'a> Mirror<'a> {
    /// Returns an importer that makes its target read-only. `name` has the URLs of etcd.
    pub fn new(source: Link, name: String, target: Link, progress: &'a dyn Fn(Progress)) -> Self {
        let mut store = Store::new(target, progress);
        store.source_addresses = source.addresses();
        Self {
            source,
            name,
            store,
            accounts: None,
            is_checked: false,
            is_filling_gap: false,
            checked_lease: None,
            copied_revision: 0,
        }
    }

    /// Returns the links to etcd and to the target.
    pub fn into_links(self) -> (Link, Link) {
        (self.source, self.store.link)
    }

    /// Becomes the only importer of the target.
    ///
    /// # Errors
    /// Fails without a change of the keys if the target does not fit `start`.
    pub async fn begin(&mut self, start: Start) -> Result<(), Error> {
        self.store.read().await?;
        if self.store.state.is_active {
            // A wrong URL must not stop an importer that works. An etcd that is down is checked later.
            if start == Start::Empty
                && self.store.state.has_importer
                && let Ok(header) = source::read_header(&mut self.source).await
            {
                self.check_cluster_id(header.cluster_id)?;
            }
            self.claim(0).await?;
            if start != Start::Replace {
                return Ok(());
            }
            match self.check_source().await {
                Err(Error::Diverged(_)) => self.store.report = Default::default(),
                result => return result,
            }
        }
        let revision = self.store.state.revision;
        if start == Start::Unused && revision > 1 {
            return Err(has_keys());
        }
        if start == Start::Empty && !self.store.read_page(Bytes::new()).await?.kvs.is_empty() {
            return Err(has_keys());
        }
        if start != Start::Unused {
            // The page also shows whether the user may read all keys.
            let page = source::read_page(&mut self.source, ALL_KEYS, 1, 0).await;
            let etcd = page.map_err(Error::Source)?.header.unwrap_or_default().revision;
            if revision > 1 && revision >= etcd {
                return Err(Error::Ahead { revision, etcd });
            }
        }
        self.claim(revision).await
    }

    /// Like [`Mirror::begin`], for an import that ends with [`Mirror::switch`]. Clients can write to its target, which ends it.
    ///
    /// # Errors
    /// Also fails if the target is read-only, or if its limits are too low for the snapshot.
    pub async fn begin_move(&mut self, snapshot: &EtcdSnapshot, start: Start) -> Result<(), Error> {
        if let Some(id) = snapshot.find_negative_lease() {
            return Err(Error::NegativeLease(id));
        }
        match self.store.link.call(PREPARE_IMPORT, &snapshot.needs()).await {
            Err(status) if status.code() != Code::AlreadyExists => {
                return Err(Error::Target(status));
            }
            _ => {}
        }
        self.accounts = Some(snapshot.accounts.clone());
        self.copied_revision = snapshot.revision;
        self.begin(start).await
    }

    /// Waits until the mirror has no importer, and becomes its importer again.
    ///
    /// # Errors
    /// Fails if the mirror ends, or if the target is unavailable.
    pub async fn stand_by(&mut self) -> Result<(), Error> {
        self.is_checked = false;
        loop {
            self.store.read().await?;
            if !self.store.state.is_active {
                return self.store.check_claim();
            }
            if !self.store.state.has_importer {
                return self.claim(0).await;
            }
            sleep(REPORT_INTERVAL).await;
        }
    }

    /// Repeats the changes of etcd until `should_stop`, and then up to etcd's revision at that time. Returns the error of etcd
    /// if it cannot confirm this revision.
    ///
    /// # Errors
    /// Fails if the mirror has ended, has another importer, or differs from etcd. A read-only mirror outlasts all other failures.
    pub async fn run(&mut self, should_stop: &dyn Fn() -> bool) -> Result<Option<Status>, Error> {
        let (mut pause, mut failing_since) = (RETRY_PAUSE, None);
        loop {
            let before = self.store.state.position;
            let error = match Box::pin(self.attempt(should_stop)).await {
                Ok(()) => return Ok(None),
                Err(error) => error,
            };
            if self.store.state.position > before {
                (pause, failing_since) = (RETRY_PAUSE, None);
            }
            let is_temporary = self.is_temporary(&error);
            let error = self.record_failure(error).await?;
            let is_late = should_stop()
                && failing_since.get_or_insert_with(Instant::now).elapsed() > RETRY_TIME;
            match error {
                Error::Source(status) if is_late && self.store.is_complete() => {
                    return Ok(Some(status));
                }
                error if is_late || !is_temporary && self.accounts.is_some() => return Err(error),
                _ => {}
            }
            pause = (2 * pause).min(if is_temporary { REPORT_INTERVAL } else { PAUSE_MAX });
            let mut waiting = std::pin::pin!(sleep(pause));
            if self.store.report_during(&mut waiting).await.is_err() {
                // The next attempt finds the cause.
                waiting.await;
            }
        }
    }

    /// Copies the users and roles, makes the target an ordinary store, and enables users if etcd had.
    ///
    /// # Errors
    /// Fails if Remex is unavailable, or if another client has written to it.
    pub async fn switch(
        mut self,
        replace: bool,
        unconfirmed: Option<Status>,
    ) -> Result<Summary, Error> {
        let accounts = self.accounts.take().unwrap_or_default();
        let mut target = Target::new(self.store.link);
        let imported = Box::pin(users::import(&accounts, &mut target, replace)).await?;
        self.store.link = target.link;
        let count = RangeRequest {
            key: ALL_KEYS,
            range_end: ALL_KEYS,
            count_only: true,
            ..RangeRequest::default()
        };
        let keys = self.store.link.call(RANGE, &count).await.map_err(Error::Target)?.count;
        self.store.read().await?;
        self.store.check_claim()?;
        let etcd_revision = self.store.state.position;
        self.store.end().await?;
        let mut authentication = None;
        if accounts.is_enabled {
            authentication = Some(self.store.link.call(AUTH_ENABLE, &Empty {}).await.map(drop));
        }
        Ok(Summary {
            keys: keys.cast_unsigned(),
            leases: self.store.leases.len() as u64,
            snapshot_revision: self.copied_revision,
            etcd_revision,
            revision: self.store.state.revision,
            accounts: imported,
            authentication,
            unconfirmed,
        })
    }

    /// Makes a mirror an ordinary store if `may_end` accepts its state. Returns this state, and the new revision.
    ///
    /// # Errors
    /// Fails if Remex is unavailable.
    pub async fn end<E>(
        target: Link,
        may_end: impl FnOnce(&MirrorResponse) -> Result<(), E>,
    ) -> Result<Result<(MirrorResponse, i64), E>, Error> {
        let mut store = Store::new(target, &drop);
        store.read().await?;
        let before = store.state.clone();
        if let Err(refusal) = may_end(&before) {
            return Ok(Err(refusal));
        }
        store.end().await?;
        Ok(Ok((before, store.state.revision)))
    }

    /// With a `start` other than 0, begins a first copy.
    async fn claim(&mut self, start: i64) -> Result<(), Error> {
        let claim = MirrorClaim {
            source: self.name.clone(),
            is_read_only: self.accounts.is_none(),
            start: start.cast_unsigned(),
        };
        self.store.claim(claim).await
    }

    async fn attempt(&mut self, should_stop: &dyn Fn() -> bool) -> Result<(), Error> {
        self.store.read().await?;
        self.store.check_claim()?;
        self.follow(should_stop).await?;
        // Only a snapshot has the password hashes.
        let Some(accounts) = &mut self.accounts else { return Ok(()) };
        if !self.store.wait(has_accounts(accounts, &mut self.source)).await? {
            let downloading = Box::pin(download(&mut self.source, self.store.progress));
            *accounts = self.store.report_during(downloading).await??.accounts;
        }
        Ok(())
    }

    fn is_temporary(&self, error: &Error) -> bool {
        match error {
            // A compaction has interrupted a copy.
            Error::Source(status) => {
                self.source.is_temporary(status) || *status == Status::COMPACTED
            }
            Error::Target(status) => self.store.link.is_temporary(status),
            _ => false,
        }
    }

    /// Shows and reports the failure of an attempt, and returns it. Fails if no further attempt may follow.
    async fn record_failure(&mut self, error: Error) -> Result<Error, Error> {
        match &error {
            Error::Ended { .. } | Error::OtherImporter => return Err(error),
            Error::Diverged(reason) => {
                self.store.report.problem.clone_from(reason);
                self.store.report.has_diverged = true;
                // If the report is lost, the next importer makes the same check.
                self.store.send_report(None).await.ok();
                return Err(error);
            }
            Error::Source(_) => {
                self.source.disconnect();
                self.is_checked = false;
                self.checked_lease = None;
            }
            Error::Target(status) if status.code() == Code::FailedPrecondition => {
                // A read that fails leaves the last state, in which this importer had the claim.
                self.store.read().await.ok();
                self.store.check_claim()?;
            }
            Error::Target(_) => self.store.link.disconnect(),
            _ => {}
        }
        self.store.set_problem(error.to_string());
        Ok(error)
    }
}

fn has_keys() -> Error {
    Error::Target(Status::fixed(Code::AlreadyExists, "the cluster already has keys"))
}
