//! [`WatchSet`]: the watches that share one stream to a client.

use std::collections::{BTreeMap, VecDeque};
use std::future::pending;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use remex_model::{Error, ExtendedChanges, Revision, Watcher};
use tokio::sync::oneshot;

/// Estimated size of the changes after which an update ends, and the next watch gets its turn.
const UPDATE_BYTES: usize = 48 * 1024;

/// What the client of a [`WatchSet`] must learn next.
// Exhaustive: an API must handle every update.
#[derive(Debug)]
pub enum Update {
    /// The next revisions of one watch.
    Changes {
        /// The id of the watch.
        id: i64,
        /// At least one revision, in order.
        revisions: Vec<ExtendedChanges>,
    },
    /// All changes up to this revision were returned, and no later ones.
    Progress {
        /// The id of the watch, or `None` for all watches.
        id: Option<i64>,
        /// The requested revision.
        revision: Revision,
    },
    /// A watch has failed, and is no longer in the set.
    Ended {
        /// The id of the watch.
        id: i64,
        /// See [`Watcher::next`].
        error: Error,
    },
}

/// Watches with ids, and the data `T` that an API keeps for each. A change costs nothing for the watches of other keys.
///
/// The watches only advance during [`WatchSet::next`]. So if the client does not read, its changes wait in the history.
#[derive(Debug)]
pub struct WatchSet<T> {
    members: BTreeMap<i64, Member<T>>,
    /// Each future owns one watcher, and returns it when it has news or is interrupted.
    reads: FuturesUnordered<BoxFuture<'static, Read>>,
    next_serial: u64,
    updates: VecDeque<Update>,
    /// The revision of a running [`WatchSet::request_progress`].
    common_progress: Option<Revision>,
    /// The watches that have reached this revision, and wait for the others.
    arrived: Vec<Reader>,
}

#[derive(Debug)]
struct Member<T> {
    data: T,
    /// Distinguishes the watch from a removed one with the same id.
    serial: u64,
    /// The revision of its next progress notification.
    progress: Option<Revision>,
    /// Dropping it interrupts the read.
    interrupt: Option<oneshot::Sender<()>>,
}

#[derive(Debug)]
struct Reader {
    id: i64,
    serial: u64,
    watcher: Box<dyn Watcher>,
    /// An error that has followed the last changes. It must not remove the watch before the caller has sent them.
    failure: Option<Error>,
}

struct Read {
    reader: Reader,
    revisions: Vec<ExtendedChanges>,
    /// Whether the watch has reached the revision of its progress notification.
    has_arrived: Result<bool, Error>,
}

impl<T> Default for WatchSet<T> {
    fn default() -> Self {
        Self {
            members: BTreeMap::new(),
            reads: FuturesUnordered::new(),
            next_serial: 0,
            updates: VecDeque::new(),
            common_progress: None,
            arrived: Vec::new(),
        }
    }
}

impl<T> WatchSet<T> {
    /// Returns the number of watches.
    pub fn count(&self) -> usize {
        self.members.len()
    }

    /// Returns the data of a watch.
    pub fn get_mut(&mut self, id: i64) -> Option<&mut T> {
        self.members.get_mut(&id).map(|member| &mut member.data)
    }

    /// Returns the data of all watches.
    pub fn values(&self) -> impl Iterator<Item = &T> {
        self.members.values().map(|member| &member.data)
    }

    /// Returns whether [`WatchSet::next`] must run before the set is changed or progress is requested.
    pub fn is_busy(&self) -> bool {
        self.common_progress.is_some() || !self.updates.is_empty()
    }

    /// Adds a watch, or replaces the one with this id.
    pub fn insert(&mut self, id: i64, watcher: Box<dyn Watcher>, data: T) {
        debug_assert!(!self.is_busy(), "updates belong to the present watches");
        self.next_serial += 1;
        let serial = self.next_serial;
        self.members.insert(id, Member { data, serial, progress: None, interrupt: None });
        self.start(Reader { id, serial, watcher, failure: None });
    }

    /// Ends a watch. Returns whether it has existed.
    pub fn remove(&mut self, id: i64) -> bool {
        debug_assert!(!self.is_busy(), "updates belong to the present watches");
        self.members.remove(&id).is_some()
    }

    /// Requests one [`Update::Progress`] for all watches. The node must have applied the revision, and no later changes may
    /// have been returned. Later changes wait until every watch has reached it, so constant writes cannot delay the answer.
    pub fn request_progress(&mut self, revision: Revision) {
        self.request_progress_of(revision, |_| true);
        self.common_progress = (!self.members.is_empty()).then_some(revision);
    }

    /// Like [`WatchSet::request_progress`], but each selected watch gets its own update, and waits for no other.
    pub fn request_progress_of(
        &mut self,
        revision: Revision,
        mut select: impl FnMut(&mut T) -> bool,
    ) {
        debug_assert!(!self.is_busy(), "one request of progress runs at a time");
        for member in self.members.values_mut() {
            if select(&mut member.data) {
                (member.progress, member.interrupt) = (Some(revision), None);
            }
        }
    }

    /// Waits for the next update. None is lost if the caller drops the future.
    pub async fn next(&mut self) -> Update {
        loop {
            if let Some(update) = self.updates.pop_front() {
                return update;
            }
            match self.reads.next().await {
                Some(read) => self.accept(read),
                None => pending().await,
            }
        }
    }

    fn start(&mut self, reader: Reader) {
        let Some(member) = self.members.get_mut(&reader.id) else { return };
        let (interrupt, interrupted) = oneshot::channel();
        member.interrupt = Some(interrupt);
        self.reads.push(Box::pin(reader.read(member.progress, interrupted)));
    }

    fn accept(&mut self, Read { reader, revisions, has_arrived }: Read) {
        let id = reader.id;
        let Some(member) = self.members.get_mut(&id).filter(|it| it.serial == reader.serial) else {
            return;
        };
        if !revisions.is_empty() {
            self.updates.push_back(Update::Changes { id, revisions });
        }
        match has_arrived.map(|has_arrived| member.progress.take_if(|_| has_arrived)) {
            Ok(None) => self.start(reader),
            Ok(Some(_)) if self.common_progress.is_some() => self.arrived.push(reader),
            Ok(Some(revision)) => {
                self.updates.push_back(Update::Progress { id: Some(id), revision });
                self.start(reader);
            }
            Err(error) => {
                self.members.remove(&id);
                self.updates.push_back(Update::Ended { id, error });
            }
        }
        let have_all_arrived = self.arrived.len() == self.members.len();
        if let Some(revision) = self.common_progress.take_if(|_| have_all_arrived)
            && !self.arrived.is_empty()
        {
            self.updates.push_back(Update::Progress { id: None, revision });
            std::mem::take(&mut self.arrived).into_iter().for_each(|reader| self.start(reader));
        }
    }
}

impl Reader {
    /// Waits for one revision, and adds those that are ready too.
    async fn read(
        mut self,
        progress: Option<Revision>,
        interrupted: oneshot::Receiver<()>,
    ) -> Read {
        if let Some(error) = self.failure.take() {
            return Read { reader: self, revisions: Vec::new(), has_arrived: Err(error) };
        }
        let mut next = tokio::select! {
            biased;
            _ = interrupted => None,
            next = self.watcher.next_extended(progress) => Some(next),
        };
        let (mut revisions, mut bytes) = (Vec::new(), 0);
        let has_arrived = loop {
            match next {
                None => break Ok(false),
                Some(Ok(None)) => break Ok(true),
                Some(Err(error)) if revisions.is_empty() => break Err(error),
                Some(Err(error)) => {
                    self.failure = Some(error);
                    break Ok(false);
                }
                Some(Ok(Some(changes))) => {
                    bytes += changes.bytes();
                    revisions.push(changes);
                }
            }
            if bytes >= UPDATE_BYTES {
                break Ok(false);
            }
            next = self.watcher.next_extended(progress).now_or_never();
        };
        Read { reader: self, revisions, has_arrived }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use remex_model::{ResultFuture, RevisionChanges};
    use tokio::sync::mpsc;

    use super::*;

    /// Returns the revisions from a channel, and counts how often it is polled.
    #[derive(Debug)]
    struct Counting(mpsc::UnboundedReceiver<Revision>, Arc<AtomicUsize>);

    impl Watcher for Counting {
        fn next(&mut self) -> ResultFuture<'_, Arc<RevisionChanges>> {
            Box::pin(std::future::poll_fn(|context| {
                self.1.fetch_add(1, Ordering::Relaxed);
                let changes = |revision| RevisionChanges { revision, changes: Vec::new() };
                self.0.poll_recv(context).map(|it| Ok(Arc::new(changes(it.unwrap()))))
            }))
        }

        fn position(&self) -> Revision {
            Revision(0)
        }
    }

    #[tokio::test]
    async fn change_does_not_poll_idle_watches() {
        let (mut set, polls) = (WatchSet::default(), Arc::new(AtomicUsize::new(0)));
        for id in 0..10_000 {
            let (sender, receiver) = mpsc::unbounded_channel();
            set.insert(id, Box::new(Counting(receiver, Arc::clone(&polls))), sender);
        }
        for revision in (2..10).map(Revision) {
            polls.store(0, Ordering::Relaxed);
            set.get_mut(9_999).unwrap().send(revision).unwrap();
            let update = tokio::task::coop::unconstrained(set.next()).await;
            assert!(matches!(update, Update::Changes { id: 9_999, .. }), "{update:?}");
        }
        assert_eq!(polls.load(Ordering::Relaxed), 2, "for the change, and for further ones");
    }
}
