//! [`Watch`]: writes the changes of one stream, and checks once a second how far etcd is.

use std::collections::BTreeSet;

use remex_etcd::proto::KeyValue;
use remex_etcd::{Code, Status};
use tokio::time::{Instant, sleep_until};

use super::{Destination, Follower, REPORT_INTERVAL, leases};
use crate::import::link::RETRY_TIME;
use crate::import::source::ChangeStream;
use crate::import::{Error, Progress};

pub(super) enum WatchEnd {
    /// The destination has all changes that etcd had after the request to stop.
    Stopped,
    /// The next changes are lost, and etcd begins at this revision.
    Gap { oldest: i64 },
}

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

pub(super) struct Watch<'f, 'a, D> {
    follower: &'f mut Follower<'a, D>,
    changes: ChangeStream,
    /// The last poll, until the destination has its revision.
    unreached: Option<Poll>,
    /// Since when the stream owes data.
    waiting_since: Instant,
}

impl<'f, 'a, D: Destination> Watch<'f, 'a, D> {
    pub(super) fn new(follower: &'f mut Follower<'a, D>, changes: ChangeStream) -> Self {
        Self { follower, changes, unreached: None, waiting_since: Instant::now() }
    }

    pub(super) async fn run(mut self, should_stop: &dyn Fn() -> bool) -> Result<WatchEnd, Error> {
        let mut next_poll = Instant::now();
        loop {
            if Instant::now() >= next_poll {
                match self.unreached {
                    None => self.poll(should_stop()).await?,
                    Some(_) => self.report_lag().await?,
                }
                next_poll = Instant::now() + REPORT_INTERVAL;
            }
            let position = self.follower.destination.position();
            if let Some(poll) = self.unreached.take_if(|poll| poll.revision <= position) {
                leases::end(self.follower, poll.ended_leases).await?;
                leases::refresh_reused(self.follower).await?;
                self.report(Some(poll.began)).await?;
                if poll.is_last {
                    return Ok(WatchEnd::Stopped);
                }
            }
            let batch = tokio::select! {
                biased;
                batch = self.changes.next() => batch,
                () = sleep_until(next_poll) => continue,
            };
            let oldest = match batch {
                Ok(batch) => self.repeat(&batch).await?,
                Err(status) if status == Status::COMPACTED => Some(self.changes.compacted),
                Err(status) => return Err(Error::Source(status)),
            };
            if let Some(oldest) = oldest {
                return Ok(WatchEnd::Gap { oldest });
            }
            self.waiting_since = Instant::now();
        }
    }

    /// Writes changes up to the first revision that does not follow its predecessor, and returns that revision.
    async fn repeat(&mut self, changes: &[KeyValue]) -> Result<Option<i64>, Error> {
        // A client may have granted a lease after the list, even with the id of an ended one.
        if let Some(poll) = &mut self.unreached {
            for change in changes.iter().filter(|it| it.mod_revision > poll.listed_after) {
                poll.ended_leases.remove(&change.lease);
            }
        }
        let next = self.follower.destination.position() + 1;
        let revisions = changes.chunk_by(|a, b| a.mod_revision == b.mod_revision);
        let mut count = 0;
        for (expected, revision) in (next..).zip(revisions) {
            if revision[0].mod_revision != expected {
                break;
            }
            count += revision.len();
        }
        let (consecutive, rest) = changes.split_at(count);
        if !consecutive.is_empty() {
            self.follower.add_leases_of(consecutive).await?;
            self.follower.destination.repeat(consecutive).await?;
        }
        Ok(rest.first().map(|change| change.mod_revision))
    }

    async fn poll(&mut self, is_last: bool) -> Result<(), Error> {
        let began = Instant::now();
        let listed_after = self.follower.read_revision().await?;
        let ended_leases = leases::find_ended(self.follower, is_last).await?;
        let revision = if ended_leases.is_empty() {
            listed_after
        } else {
            self.follower.read_revision().await?
        };
        self.unreached = Some(Poll { began, is_last, listed_after, ended_leases, revision });
        self.waiting_since = Instant::now();
        Ok(())
    }

    /// Updates the lag while the destination catches up.
    async fn report_lag(&mut self) -> Result<(), Error> {
        if self.waiting_since.elapsed() > RETRY_TIME {
            let status = Status::fixed(Code::Unavailable, "the watch delivers no changes");
            return Err(Error::Source(status));
        }
        self.follower.read_revision().await?;
        self.report(None).await
    }

    async fn report(&mut self, synced: Option<Instant>) -> Result<(), Error> {
        let Follower { destination, reports, .. } = self.follower;
        reports.send(destination, synced).await?;
        let revision = destination.position();
        let behind = (reports.next.source_revision - revision).max(0);
        (reports.progress)(match destination.has_history() {
            true => Progress::Following { revision, behind },
            false => Progress::WithoutHistory { revision },
        });
        Ok(())
    }
}
