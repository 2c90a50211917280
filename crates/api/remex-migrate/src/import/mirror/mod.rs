//! [`Mirror`]: an importer that repeats the revisions of etcd, and stores its position in the target.
//!
//! It reads etcd only with ranges and a watch, and a later importer continues where this one has stopped.
//!
//! - `store`: the writes to Remex. `resume`: the start of each attempt of the [`Follower`].
//! - `copy`, `differences`: the first copy, and the copy after a gap.
//! - `backlog`: whether to accept a gap instead of watching the missed changes.
//! - `in_node`: an importer in the process of its node.
//!
//! Missing: the history before the end of the first copy.

mod backlog;
mod copy;
mod differences;
pub(super) mod in_node;
mod resume;
mod store;

use remex_etcd::proto::method::AUTH_ENABLE;
use remex_etcd::proto::{Empty, MirrorReport, MirrorResponse};
use remex_etcd::{Code, Status};
use tokio::time::sleep;

use self::resume::Checked;
use self::store::Store;
use super::follower::{Destination, Follower, REPORT_INTERVAL, check_cluster_id};
use super::link::Link;
use super::target::Target;
use super::{Error, EtcdSnapshot, Progress, Summary, source, users};

type MirrorFollower<'a> = Follower<'a, Store>;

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
    follower: MirrorFollower<'a>,
    /// With [`Start::Replace`]: the position of a store that could not be compared with etcd yet.
    replaceable: Option<i64>,
}

impl std::fmt::Debug for Mirror<'_> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Mirror").finish_non_exhaustive()
    }
}

impl<'a> Mirror<'a> {
    /// Returns an importer that makes its target read-only. `name` has the URLs of etcd.
    pub fn new(source: Link, name: String, target: Link, progress: &'a dyn Fn(Progress)) -> Self {
        Self {
            follower: Follower::new(source, Store::new(target, name), progress),
            replaceable: None,
        }
    }

    /// Returns the links to etcd and to the target.
    pub fn into_links(self) -> (Link, Link) {
        (self.follower.source, self.follower.destination.link)
    }

    /// Becomes the only importer of the target.
    ///
    /// # Errors
    /// Fails without a change of the keys if the target does not fit `start`.
    pub async fn begin(&mut self, start: Start) -> Result<(), Error> {
        let Follower { source, destination: store, .. } = &mut self.follower;
        store.read().await?;
        if !store.state.is_active {
            return self.begin_copy(start).await;
        }
        // A wrong URL must not stop an importer that works. An etcd that is down is checked later.
        if start == Start::Empty
            && store.state.has_importer
            && let Ok(header) = source::read_header(source).await
        {
            check_cluster_id(store.state.cluster_id, header.cluster_id)?;
        }
        let is_dropped = |old| store.source.split(',').all(|url| url != old);
        let has_other_source = store.state.source.split(',').any(is_dropped);
        store.claim(0).await?;
        if store.state.has_diverged && has_other_source {
            // The verdict may be about a wrong URL. Only a sync clears it, so this repeats the last one.
            let synced_age_ms = store.state.lag_ms;
            let problem = "the keys have not been compared with those of etcd yet".to_owned();
            store
                .report(MirrorReport {
                    is_synced: true,
                    synced_age_ms,
                    problem,
                    ..MirrorReport::default()
                })
                .await?;
        }
        if start != Start::Replace {
            return Ok(());
        }
        match Box::pin(resume::check_source(&mut self.follower)).await {
            Err(Error::Diverged(_)) => return self.begin_copy(start).await,
            Err(error) => return Err(error),
            Ok(Checked::Equal) => {}
            Ok(Checked::Compacted | Checked::Incomplete) => {
                self.replaceable = Some(self.follower.destination.position())
            }
        }
        Ok(())
    }

    /// Claims the target for a first copy.
    async fn begin_copy(&mut self, start: Start) -> Result<(), Error> {
        let Follower { source, destination: store, reports, .. } = &mut self.follower;
        let revision = store.state.revision;
        if start == Start::Unused && revision > 1 {
            return Err(has_keys());
        }
        if start == Start::Empty
            && source::count_keys(&mut store.link).await.map_err(Error::Target)? > 0
        {
            return Err(has_keys());
        }
        if start != Start::Unused {
            // This shows whether the user may read all keys. Its retries also pass over a member without a quorum.
            source::count_keys(source).await.map_err(Error::Source)?;
            let etcd = source::read_header(source).await.map_err(Error::Source)?.revision;
            if revision > 1 && revision >= etcd {
                return Err(Error::Ahead { revision, etcd });
            }
        }
        reports.next = MirrorReport::default();
        store.interrupted = None;
        store.claim(revision).await
    }

    /// Like [`Mirror::begin`], for an import that ends with [`Mirror::switch`]. Clients can write to its target, which ends it.
    ///
    /// # Errors
    /// Also fails if the target is read-only, or if its limits are too low for the snapshot.
    pub async fn begin_move(&mut self, snapshot: &EtcdSnapshot, start: Start) -> Result<(), Error> {
        let store = &mut self.follower.destination;
        super::check_target(snapshot, Some(&mut store.link), false).await?;
        self.follower.accounts = Some(snapshot.accounts.clone());
        store.is_read_only = false;
        store.copied_revision = snapshot.revision;
        self.begin(start).await
    }

    /// Waits until the mirror has no importer, and becomes its importer again.
    ///
    /// # Errors
    /// Fails if the mirror ends, or if the target is unavailable.
    pub async fn stand_by(&mut self) -> Result<(), Error> {
        let store = &mut self.follower.destination;
        store.is_checked = false;
        store.interrupted = None;
        loop {
            store.read().await?;
            if !store.state.is_active {
                return store.check_claim();
            }
            if !store.state.has_importer {
                return store.claim(0).await;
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
        loop {
            let reason = match Box::pin(self.follower.run(should_stop)).await {
                Err(Error::Diverged(reason)) => reason,
                result => return result,
            };
            let Follower { destination: store, reports, .. } = &mut self.follower;
            let report = MirrorReport {
                problem: reason.clone(),
                has_diverged: true,
                ..reports.next.clone()
            };
            // If the report is lost, the next importer makes the same check.
            store.report(report).await.ok();
            if self.replaceable.take() != Some(store.position()) {
                return Err(Error::Diverged(reason));
            }
            self.begin_copy(Start::Replace).await?;
        }
    }

    /// Copies the users and roles, makes the target an ordinary store, and enables users if etcd had.
    ///
    /// # Errors
    /// Fails if Remex is unavailable, or if another client has written to it.
    pub async fn switch(
        self,
        replace: bool,
        unconfirmed: Option<Status>,
    ) -> Result<Summary, Error> {
        let Follower { destination: mut store, accounts, leases, .. } = self.follower;
        let accounts = accounts.unwrap_or_default();
        let mut target = Target::new(store.link);
        let imported = Box::pin(users::import(&accounts, &mut target, replace)).await?;
        store.link = target.link;
        let keys = source::count_keys(&mut store.link).await.map_err(Error::Target)?;
        store.read().await?;
        store.check_claim()?;
        let etcd_revision = store.state.position;
        store.end().await?;
        let mut authentication = None;
        if accounts.is_enabled {
            authentication = Some(store.link.call(AUTH_ENABLE, &Empty {}).await.map(drop));
        }
        Ok(Summary {
            keys,
            leases: leases.known.len() as u64,
            snapshot_revision: store.copied_revision,
            etcd_revision,
            revision: store.state.revision,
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
        let mut store = Store::new(target, String::new());
        store.read().await?;
        let before = store.state.clone();
        if let Err(refusal) = may_end(&before) {
            return Ok(Err(refusal));
        }
        store.end().await?;
        Ok(Ok((before, store.state.revision)))
    }
}

fn has_keys() -> Error {
    Error::Target(Status::fixed(Code::AlreadyExists, "the cluster already has keys"))
}
