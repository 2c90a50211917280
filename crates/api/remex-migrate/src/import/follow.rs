//! [`Follower`]: repeats the changes of a running etcd in a target that stores no position. It serves an import that
//! only catches up after its snapshot, and targets that cannot be a [`Mirror`](super::Mirror).
//!
//! A watch delivers the keys. etcd has no watch for leases, so the follower lists them at intervals, which also shows
//! whether the connection still works. If users or roles have changed, they come from another snapshot at the end.

use std::collections::BTreeSet;
use std::time::Duration;

use remex_etcd::proto::method::{AUTH_STATUS, ROLE_LIST, USER_LIST};
use remex_etcd::proto::{Empty, KeyValue};
use remex_etcd::{Code, Status};
use tokio::time::{Instant, sleep, sleep_until};

use super::accounts::Accounts;
use super::link::{Link, RETRY_PAUSE, RETRY_TIME, in_time};
use super::source::{self, ChangeStream};
use super::target::Target;
use super::{Error, Progress, download};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(super) struct Follower<'a> {
    pub(super) source: Link,
    pub(super) target: &'a mut Target,
    /// The users and roles of the last snapshot.
    pub(super) accounts: &'a mut Accounts,
    /// Remex has all changes of etcd up to this revision.
    pub(super) position: i64,
    pub(super) should_stop: &'a dyn Fn() -> bool,
    pub(super) progress: &'a dyn Fn(Progress),
    /// The id of etcd's cluster, or 0 before its first response.
    pub(super) cluster_id: u64,
    /// Since when etcd has not responded.
    pub(super) lost: Option<Instant>,
}

/// What one poll has found.
#[derive(Debug)]
struct Poll {
    /// The revision of etcd. The keys of the ended leases were deleted before.
    revision: i64,
    /// The leases that have not ended. `None` after the others have ended in Remex too.
    live_leases: Option<BTreeSet<i64>>,
    /// The revision of etcd before it listed its leases.
    listed_after: i64,
    /// Whether the poll began after the request to stop.
    is_last: bool,
}

impl Follower<'_> {
    /// Follows until the request to stop, and then catches up. Returns the error of etcd if that is impossible.
    pub(super) async fn run(&mut self) -> Result<Option<Status>, Error> {
        loop {
            let result = match self.watch().await {
                Err(Error::Source(status)) if status == Status::COMPACTED => self.copy().await,
                Ok(()) => match self.refresh_accounts().await {
                    Ok(()) => return Ok(None),
                    failed => failed,
                },
                failed => failed,
            };
            let status = match result {
                Ok(()) => continue,
                Err(Error::Source(status)) if self.source.is_temporary(&status) => status,
                Err(error) => return Err(error),
            };
            if self.lost.is_none() {
                (self.progress)(Progress::Reconnecting(status.message().to_owned()));
            }
            let lost = *self.lost.get_or_insert_with(Instant::now);
            if (self.should_stop)() && lost.elapsed() > RETRY_TIME {
                return Ok(Some(status));
            }
            self.source.disconnect();
            self.target.extend_leases().await?;
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Replaces all keys, because etcd no longer has the next changes.
    async fn copy(&mut self) -> Result<(), Error> {
        (self.progress)(Progress::Compacted);
        let snapshot = download(&mut self.source, self.progress).await?;
        self.target.copy(&snapshot, true, self.progress).await?;
        (self.position, *self.accounts) = (snapshot.revision, snapshot.accounts);
        Ok(())
    }

    /// Reads the users and roles again unless they are unchanged. Only a snapshot has the password hashes.
    async fn refresh_accounts(&mut self) -> Result<(), Error> {
        if has_accounts(self.accounts, &mut self.source).await.map_err(Error::Source)? {
            return Ok(());
        }
        let mut download = Box::pin(download(&mut self.source, self.progress));
        loop {
            tokio::select! {
                snapshot = &mut download => {
                    *self.accounts = snapshot?.accounts;
                    return Ok(());
                }
                () = sleep(POLL_INTERVAL) => self.target.extend_leases().await?,
            }
        }
    }

    /// Follows one member of etcd until the last poll.
    async fn watch(&mut self) -> Result<(), Error> {
        let mut poll = self.poll().await?;
        let opened = ChangeStream::open(&mut self.source, self.position).await;
        let mut events = opened.map_err(Error::Source)?;
        let mut next_poll = Instant::now() + POLL_INTERVAL;
        loop {
            let is_behind = self.position < poll.revision;
            let revision = self.position;
            let behind = (poll.revision - revision).max(0);
            (self.progress)(match self.target.revision == revision {
                true => Progress::Following { revision, behind },
                false => Progress::WithoutHistory { revision },
            });
            if !is_behind {
                if let Some(live) = poll.live_leases.take() {
                    self.target.retain_leases(&live).await?;
                }
                if poll.is_last {
                    return Ok(());
                }
                if Instant::now() >= next_poll || (self.should_stop)() {
                    poll = self.poll().await?;
                    next_poll = Instant::now() + POLL_INTERVAL;
                    continue;
                }
            }
            let changes = tokio::select! {
                changes = in_time(events.next(self.position)) => changes.map_err(Error::Source)?,
                () = sleep_until(next_poll), if !is_behind => continue,
            };
            // A client may have granted a lease after the list, even with the id of an ended one.
            if let Some(live) = &mut poll.live_leases {
                let later = changes.iter().filter(|it| it.mod_revision > poll.listed_after);
                live.extend(later.map(|change| change.lease));
            }
            self.repeat(&changes).await?;
        }
    }

    async fn repeat(&mut self, changes: &[KeyValue]) -> Result<(), Error> {
        self.add_leases(changes.iter().map(|kv| kv.lease).filter(|id| *id != 0).collect()).await?;
        self.target.repeat(changes).await?;
        self.position = changes.last().map_or(self.position, |kv| kv.mod_revision);
        self.target.extend_leases().await
    }

    async fn poll(&mut self) -> Result<Poll, Error> {
        let is_last = (self.should_stop)();
        let listed_after = self.source_revision().await?;
        let live = source::list_leases(&mut self.source).await.map_err(Error::Source)?;
        let revision = self.source_revision().await?;
        self.add_leases(live.clone()).await?;
        self.target.extend_leases().await?;
        self.target.read_revision().await?;
        self.lost = None;
        Ok(Poll { revision, live_leases: Some(live), listed_after, is_last })
    }

    async fn source_revision(&mut self) -> Result<i64, Error> {
        let header = source::read_header(&mut self.source).await.map_err(Error::Source)?;
        let is_other = ![0, header.cluster_id].contains(&self.cluster_id);
        if is_other || header.revision < self.position {
            return Err(Error::OtherCluster);
        }
        self.cluster_id = header.cluster_id;
        Ok(header.revision)
    }

    /// Imports the unknown ones of these leases. A lease that has already ended is needed until its keys are deleted.
    async fn add_leases(&mut self, mut ids: BTreeSet<i64>) -> Result<(), Error> {
        ids.retain(|id| !self.target.leases.contains_key(id));
        match ids.first() {
            None => return Ok(()),
            Some(&id @ ..0) => return Err(Error::NegativeLease(id)),
            Some(_) => {}
        }
        let leases = source::read_ttls(&mut self.source, ids).await;
        self.target.add_leases(&leases.map_err(Error::Source)?).await
    }
}

/// Returns whether it is certain that etcd still has these accounts.
pub(super) async fn has_accounts(accounts: &Accounts, source: &mut Link) -> Result<bool, Status> {
    match source.call_once(AUTH_STATUS, &Empty {}).await {
        Ok(now) => {
            Ok(now.enabled == accounts.is_enabled && Some(now.auth_revision) == accounts.revision)
        }
        // etcd 3.4 does not report the revision.
        Err(status) if status.code() == Code::Unimplemented => Ok(accounts.users.is_empty()
            && accounts.roles.is_empty()
            && source.call_once(USER_LIST, &Empty {}).await?.users.is_empty()
            && source.call_once(ROLE_LIST, &Empty {}).await?.roles.is_empty()),
        Err(status) => Err(status),
    }
}
