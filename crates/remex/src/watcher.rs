//! One open watch. Runs a [`Cursor`] in the task of its client.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use remex_model::{
    Effect, Error, ErrorCode, KeyRange, ResultFuture, Revision, RevisionChanges, Watcher as Port,
};
use remex_replica::watch::{Accepted, Next};

use crate::replica_handle::{ChangesError, stopped};
use crate::request_handler::RequestHandler;
use crate::status::PublishedStatus;
use crate::watch::{Cursor, Hub};

/// Pause before the next read while the node replaces its state.
const PAUSE: Duration = Duration::from_millis(20);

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
    is_over: bool,
}

impl Watcher {
    /// Creates a watcher for these ranges that starts with a revision.
    pub(crate) fn new(sources: Sources, ranges: Vec<KeyRange>, revision: Revision) -> Self {
        let cursor = Cursor::new(Arc::clone(&sources.hub), ranges, revision);
        Self { sources, cursor, is_over: false }
    }

    /// See [`Port::next`].
    pub(crate) async fn next(&mut self) -> Result<Arc<RevisionChanges>, Error> {
        if let Next::Changes(changes) = self.cursor.take() {
            return Ok(changes);
        }
        if self.is_over {
            return Err(stopped(Effect::None));
        }
        let sources = self.sources.clone();
        let next = tokio::select! {
            biased;
            error = ended(&sources) => Err(error),
            next = self.wait() => next,
        };
        self.is_over = next.is_err();
        next
    }

    async fn wait(&mut self) -> Result<Arc<RevisionChanges>, Error> {
        let mut has_read = false;
        loop {
            match self.cursor.take() {
                Next::Changes(changes) => return Ok(changes),
                Next::Wait => self.cursor.signal().wait().await,
                Next::ReadAfter(revision) => {
                    // A long history without watched keys must not block the requests of other clients.
                    if std::mem::replace(&mut has_read, true) {
                        tokio::task::yield_now().await;
                    }
                    self.read(revision).await?;
                }
            }
        }
    }

    /// Reads the next changes from the stored history.
    async fn read(&mut self, after: Revision) -> Result<(), Error> {
        let page = self.sources.requests.next_replica().await.changes(&self.cursor);
        match page.map(|page| self.cursor.accept(page)) {
            Ok(Accepted::Progress) => return Ok(()),
            Ok(Accepted::NoMemory) => {
                let detail = "slow watches use all memory of this node for large revisions";
                let hint = "continue on another node after the last revision";
                return Err(Error::new(ErrorCode::Overloaded, detail).hint(hint).retry_after(1000));
            }
            Err(ChangesError::Compacted { oldest }) => return Err(compacted(after, oldest)),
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
        self.cursor.position()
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

/// Waits until the node shuts down or fails.
async fn ended(sources: &Sources) -> Error {
    tokio::select! {
        biased;
        () = sources.requests.drained() => stopped(Effect::None),
        fatal = sources.status.failed() => Error::new(ErrorCode::NotReady, fatal.to_string()),
    }
}

/// Returns the error for a watch whose next changes are no longer stored.
pub(crate) fn compacted(after: Revision, oldest: Revision) -> Error {
    let (wanted, first) = (after.next(), oldest.next());
    let detail = format!(
        "the changes of revision {wanted} are no longer stored; the oldest stored changes are \
         those of revision {first}"
    );
    Error::new(ErrorCode::Compacted, detail)
        .hint("list the keys again, and watch from the revision after that of the list")
        .at_revision(first)
}
