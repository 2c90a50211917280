//! One open watch. Runs a [`Cursor`] in the task of its client.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use remex_model::auth::{Need, Verb};
use remex_model::{
    Caller, Effect, Error, ErrorCode, ExtendedChanges, HistoryEnd, Key, KeyRange, RefusalCause,
    ResultFuture, Revision, RevisionChanges, Watcher as Port,
};
use remex_ops::history::retention_hint;
use remex_replica::watch::{Accepted, HistoryPage, Next};
use remex_state::ReadError;
use tokio::task::JoinSet;

use crate::replica::handle::{ChangesError, ReplicaHandle, stopped};
use crate::requests::handler::RequestHandler;
use crate::shared::quotas::WatchPermit;
use crate::shared::status::PublishedStatus;
use crate::shared::watch_hub::{Cursor, Hub};
use crate::unpoisoned::read;

/// Pause before the next read while the node replaces its state.
const PAUSE: Duration = Duration::from_millis(20);

const LIST_AGAIN: &str = "list the keys again, and watch from the revision after that of the list";

/// The parts of the node that a watch needs.
#[derive(Clone, Debug)]
pub(crate) struct Sources {
    pub(crate) hub: Arc<Hub>,
    pub(crate) requests: Arc<RequestHandler>,
    pub(crate) status: Arc<PublishedStatus>,
}

pub(crate) struct Watcher {
    sources: Sources,
    cursor: Cursor,
    /// The read of a long revision, if one runs. It is a task, because a client that does not read would otherwise keep its turn,
    /// and because the caller may drop the future of `next`.
    long_read: JoinSet<Result<HistoryPage, ChangesError>>,
    is_over: bool,
    /// How often this node had been removed from a cluster when the watch began.
    removals: u64,
    caller: Caller,
    /// The id of the user, if `caller` only names it. A new user with the same name must not inherit the watch.
    user_id: Option<u64>,
    _permit: WatchPermit,
    /// The position before the changes that the caller was not allowed to get.
    denied_at: Option<Revision>,
}

impl Watcher {
    /// Creates a watcher for these ranges that starts with a revision.
    pub(crate) fn new(sources: Sources, ranges: Vec<KeyRange>, revision: Revision) -> Self {
        let cursor = Cursor::new(Arc::clone(&sources.hub), ranges, revision);
        Self {
            removals: sources.requests.rules.removals(),
            sources,
            cursor,
            long_read: JoinSet::new(),
            is_over: false,
            caller: Caller::Node,
            user_id: None,
            _permit: WatchPermit::default(),
            denied_at: None,
        }
    }

    /// Ends the watch as soon as this caller may no longer read the ranges.
    pub(crate) fn for_caller(self, caller: Caller, permit: WatchPermit) -> Self {
        Self { caller, _permit: permit, ..self }
    }

    /// See [`remex_model::Service::watch_including_oldest`].
    pub(crate) fn include_oldest(&mut self) {
        self.cursor.include_oldest();
    }

    fn authorize(&self) -> Result<(), Error> {
        if self.sources.requests.rules.removals() != self.removals {
            return Err(Error::new(ErrorCode::NotReady, "this node was removed from its cluster")
                .hint("continue on another node after the last revision"));
        }
        let need = Need::Ranges(Verb::Read, self.cursor.ranges());
        let rules = self.sources.requests.rules.get();
        let identity = self.sources.requests.clock.authorize(&rules, &self.caller, need)?;
        if rules.is_enabled && self.user_id.is_some_and(|id| id != identity.user_id) {
            return Err(self.caller.unauthenticated());
        }
        Ok(())
    }

    /// Checks changes that may have waited in memory while an admin erased one of their values.
    fn check_not_erased(&self, changes: Option<&ExtendedChanges>) -> Result<(), Error> {
        let erased = changes.and_then(|it| self.sources.requests.forgotten.load().find(it));
        erased.map_or(Ok(()), |(key, oldest)| Err(forgotten(&key, oldest)))
    }

    /// See [`Port::next`].
    pub(crate) async fn next(&mut self) -> Result<Arc<RevisionChanges>, Error> {
        let changes = self.next_extended(None).await?;
        Ok(changes.expect("only a limit ends the changes").released)
    }

    /// See [`Port::next_extended`].
    async fn next_extended(
        &mut self,
        through: Option<Revision>,
    ) -> Result<Option<ExtendedChanges>, Error> {
        if self.denied_at.is_some() {
            return Err(stopped(Effect::None));
        }
        let changes = self.next_unchecked(through).await?;
        // The check follows the read, so the rules are at least as new as the changes.
        if let Err(error) = self.authorize().and_then(|()| self.check_not_erased(changes.as_ref()))
        {
            let before =
                |changes: ExtendedChanges| Revision(changes.revision().get().saturating_sub(1));
            self.denied_at = Some(changes.map_or_else(|| self.cursor.position(), before));
            return Err(error);
        }
        Ok(changes)
    }

    async fn next_unchecked(
        &mut self,
        through: Option<Revision>,
    ) -> Result<Option<ExtendedChanges>, Error> {
        match self.cursor.take_through(through) {
            None => return Ok(None),
            Some(Next::Changes(changes)) => return Ok(Some(changes)),
            Some(Next::Wait | Next::ReadAfter(_)) => {}
        }
        if self.is_over {
            return Err(stopped(Effect::None));
        }
        let sources = self.sources.clone();
        let next = tokio::select! {
            biased;
            error = ended(&sources) => Err(error),
            next = self.wait(through) => next,
        };
        self.is_over = next.is_err();
        next
    }

    async fn wait(&mut self, through: Option<Revision>) -> Result<Option<ExtendedChanges>, Error> {
        let mut has_read = false;
        while let Some(next) = self.cursor.take_through(through) {
            match next {
                Next::Changes(changes) => return Ok(Some(changes)),
                Next::Wait => {
                    let requests = &self.sources.requests;
                    let changed = requests.rules.changed();
                    self.authorize()?;
                    tokio::select! {
                        biased;
                        () = self.cursor.signal().wait() => {}
                        () = changed => {}
                        () = expired(requests, &self.caller) => {}
                    }
                }
                Next::ReadAfter(revision) => {
                    // A long history without watched keys must not block the requests of other clients.
                    if std::mem::replace(&mut has_read, true) {
                        tokio::task::yield_now().await;
                    }
                    self.read(revision).await?;
                }
            }
        }
        Ok(None)
    }

    async fn read_page(&mut self) -> Result<HistoryPage, ChangesError> {
        let requests = Arc::clone(&self.sources.requests);
        // The driver may not have published the rules of the state that was read.
        let with_rules = move |replica: &ReplicaHandle, page| {
            requests.rules.advance(read(&replica.state).rules(), requests.clock.now());
            page
        };
        if self.long_read.is_empty() {
            let replica = self.sources.requests.next_replica().await;
            let reader = self.cursor.history_reader();
            if let Some(page) = replica.changes(&reader) {
                return with_rules(&replica, page);
            }
            self.long_read
                .spawn(async move { with_rules(&replica, replica.long_changes(reader).await) });
        }
        let page = self.long_read.join_next().await.and_then(Result::ok);
        page.unwrap_or(Err(ChangesError::GenerationEnded))
    }

    /// Reads the next changes from the stored history.
    async fn read(&mut self, after: Revision) -> Result<(), Error> {
        let page = self.read_page().await;
        match page.map(|page| self.cursor.accept(page)) {
            Ok(Accepted::Progress) => return Ok(()),
            Ok(Accepted::NoMemory) => {
                let detail = "slow watches use all memory of this node for large revisions";
                let hint = "continue on another node after the last revision";
                self.sources.requests.limits.refusals.record(RefusalCause::Memory, detail);
                return Err(Error::new(ErrorCode::Overloaded, detail).hint(hint).retry_after(1000));
            }
            Err(ChangesError::Compacted(end)) => return Err(compacted(after, &end)),
            Err(ChangesError::Forgotten { key, oldest }) => return Err(forgotten(&key, oldest)),
            Err(ChangesError::RolledBack(error)) => return Err(error),
            Ok(Accepted::NoProgress) | Err(ChangesError::GenerationEnded) => {}
        }
        // The node is replacing its state. For a moment, the new state may be older than the position of the
        // watcher.
        tokio::time::sleep(PAUSE).await;
        Ok(())
    }
}

impl Port for Watcher {
    fn next(&mut self) -> ResultFuture<'_, Arc<RevisionChanges>> {
        Box::pin(self.next())
    }

    fn position(&self) -> Revision {
        self.denied_at.unwrap_or_else(|| self.cursor.position())
    }

    fn next_extended(
        &mut self,
        through: Option<Revision>,
    ) -> ResultFuture<'_, Option<ExtendedChanges>> {
        Box::pin(self.next_extended(through))
    }

    fn include_previous(&mut self) {
        self.cursor.include_previous();
    }

    fn outlive_login(&mut self) {
        let rules = self.sources.requests.rules.get();
        if let Caller::Token(hash) = &self.caller
            && let Some(token) = rules.tokens.get(hash).filter(|token| token.is_login)
            && let Some(user) = rules.users.get(&token.user)
        {
            // Like a certificate, the caller now only names the user.
            (self.caller, self.user_id) = (Caller::Certificate(token.user), Some(user.id));
        }
    }
}

impl fmt::Debug for Watcher {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Watcher")
            .field("ranges", &self.cursor.ranges())
            .field("position", &self.position())
            .finish_non_exhaustive()
    }
}

/// Waits until the token of a caller expires. Returns after a minute at the latest, because the clock can jump.
async fn expired(requests: &RequestHandler, caller: &Caller) {
    let expires = match caller {
        Caller::Token(hash) if requests.rules.get().is_enabled => {
            requests.rules.get().tokens.get(hash).map(|token| token.expires())
        }
        _ => return std::future::pending().await,
    };
    let left = expires.map_or(Duration::ZERO, |it| it.since(requests.clock.now()));
    tokio::time::sleep(left.min(Duration::from_secs(60))).await;
}

/// Waits until the node shuts down or fails.
async fn ended(sources: &Sources) -> Error {
    tokio::select! {
        biased;
        () = sources.requests.drained() => stopped(Effect::None),
        fatal = sources.status.failed() => Error::new(ErrorCode::NotReady, fatal.to_string()),
    }
}

/// Returns the error for a watch whose next changes are no longer stored.
pub(crate) fn compacted(after: Revision, end: &HistoryEnd) -> Error {
    let (wanted, first) = (after.next(), end.revision.next());
    let detail = format!(
        "the changes of revision {wanted} are no longer stored; the oldest stored changes are \
         those of revision {first}"
    );
    Error::new(ErrorCode::Compacted, detail)
        .hint(format!("{LIST_AGAIN}{}", retention_hint(end)))
        .at_revision(first)
}

/// Returns the error for a watch whose next changes contain an erased value. It can continue after `oldest`.
fn forgotten(key: &Key, oldest: Revision) -> Error {
    let detail = ReadError::Forgotten { key: key.clone(), oldest }.to_string();
    Error::new(ErrorCode::Compacted, detail).hint(LIST_AGAIN).at_revision(oldest.next())
}
