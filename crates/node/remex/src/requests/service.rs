//! The node's implementation of [`Service`], where the requests of all APIs enter.
//!
//! The released types end here: a command becomes a [`Proposal`], and its [`Receipt`] an [`Outcome`]. Most methods count the
//! request for the metrics (`count_range`, `count_op`), and pass it to the request handler.
//!
//! A read takes four steps:
//!
//! 1. `admit` checks the permission and the rate, so that a denied request does not reach the leader.
//! 2. `wait_readable` waits until the state of this node is as new as the consistency requires.
//! 3. The node reads its own state.
//! 4. It checks the permission again, because the state may now contain data from after the permission was withdrawn.
//!
//! `check_open` fails while the node shuts down. `check_running` discards the result of a read if the replica has stopped,
//! because the files of the engine may have been replaced during the read.

use std::sync::Arc;

use futures_util::TryFutureExt;
use remex_command::{Applied, Proposal, Receipt};
use remex_model::auth::{Need, Verb};
use remex_model::{
    ClusterSettings, Command, Context, Effect, Error, ErrorCode, ExtendedCommand, Forecast, Get,
    GetResponse, HistoryPage, Key, KeyRange, LeasePage, Limits, List, ListResponse, LogTime,
    Outcome, ReadHistory, ReadLeases, RefusalCause, ResultFuture, Revision, Scan, Scanner, Service,
    Settings, Watch, Watcher as WatcherPort,
};

use crate::replica::handle::stopped;
use crate::requests::context::NodeContext;
use crate::requests::renewal::Subject;
use crate::requests::watcher::compacted;
use crate::requests::write::DryRun;
use crate::unpoisoned::read;

impl NodeContext {
    /// Carries out a write that has arrived as a released type.
    fn write_released<'a>(
        &'a self,
        context: &'a Context<'a>,
        proposal: Proposal,
    ) -> ResultFuture<'a, Outcome> {
        let request = self.count_op(context, &proposal.op);
        if let Some(subject) = Subject::of(&proposal, &context.caller) {
            let renewing = self.requests.renew(context, subject, proposal);
            return request.run(renewing.map_ok(Receipt::into_outcome));
        }
        request.run(self.requests.write(context, proposal).map_ok(Receipt::into_outcome))
    }

    /// Opens a watch. With `includes_oldest`, it may start at the oldest readable revision, as in etcd. The changes of that revision
    /// have no previous records.
    async fn open_watch(
        &self,
        context: &Context<'_>,
        watch: Watch,
        includes_oldest: bool,
    ) -> Result<Box<dyn WatcherPort>, Error> {
        let requests = &self.requests;
        requests.check_open()?;
        if watch.ranges.is_empty() || watch.ranges.iter().any(|range| range.is_empty()) {
            return Err(Error::new(
                ErrorCode::BadRequest,
                "the range of the watch contains no keys",
            )
            .hint("the end of a range must be greater than its start"));
        }
        // A watch without a start begins after the newest revision, so the node must first know that revision.
        let replica = requests.wait_readable(context, None).await?;
        let need = Need::Ranges(Verb::Read, &watch.ranges);
        let identity = requests.admit(context, need).await?;
        let permit = requests.limits.quotas.open_watch(&identity, need);
        let permit = permit.map_err(|error| requests.limits.refusals.note(error))?;

        let (newest, history_end) = {
            let state = read(&replica.state);
            // Ranges can have histories of different lengths, and the shortest one limits the watch. The *end* of a history is
            // its oldest readable revision.
            let ends = watch.ranges.iter().map(|range| state.history_end(range));
            (state.revision(), ends.max_by_key(|end| end.revision).unwrap_or_default())
        };
        let from = watch.from.unwrap_or(newest.next());
        let mut watcher = self.watch_ranges(watch.ranges, from).for_caller(context.caller, permit);
        // The position is the revision before `from`. Unless the oldest revision is included, it must still be readable.
        if includes_oldest && from >= history_end.revision {
            watcher.include_oldest();
        } else if watcher.position() < history_end.revision {
            return Err(compacted(watcher.position(), &history_end));
        }
        // This fails if a restore or a recovery has rolled that revision back.
        self.check_position(watcher.position())?;
        Ok(Box::new(watcher))
    }
}

impl Service for NodeContext {
    fn get<'a>(&'a self, context: &'a Context<'a>, get: Get) -> ResultFuture<'a, GetResponse> {
        let requests = &self.requests;
        self.count_range(context, get.key.as_bytes()).run(async move {
            requests.check_open()?;
            let need = Need::Key(Verb::Read, get.key.as_bytes());
            requests.admit(context, need).await?;
            if let Err(error) = requests.limits.get().admit_key(&get.key) {
                // A key that was stored under a higher limit stays readable.
                requests.limits_for_stored_key(&get.key, error)?;
            }
            requests.catch_up_to(context, get.options.at).await;
            let replica = requests.wait_readable(context, get.options.min_revision).await?;
            let read_here = || {
                // One lock covers the second check and the read, so both see the same state.
                let state = read(&replica.state);
                requests.clock.authorize(state.rules(), &context.caller, need)?;
                replica.check_running(state.get(&get.key, get.options.at))
            };
            if let Some(found) = replica.short_reads.run(read_here) {
                return found;
            }
            let key = get.key.clone();
            let at = get.options.at;
            let reading = replica.read_in_thread(move |replica| read(&replica.state).get(&key, at));
            let found = Box::pin(reading).await;
            // The caller may have lost the permission while the read waited for its thread.
            replica.authorize_read(context, need)?;
            found
        })
    }

    fn list<'a>(&'a self, context: &'a Context<'a>, list: List) -> ResultFuture<'a, ListResponse> {
        let requests = &self.requests;
        self.count_range(context, &list.range.start).run(async move {
            requests.check_open()?;
            let need = Need::Range(Verb::Read, &list.range);
            requests.admit(context, need).await?;
            requests.catch_up_to(context, list.options.at).await;
            let replica = requests.wait_readable(context, list.options.min_revision).await?;
            let page = replica.list(context, list.clone()).await;
            // If the permission is gone, the caller gets the denial, even if the read has failed too.
            replica.authorize_read(context, need)?;
            page
        })
    }

    fn permitted<'a>(
        &'a self,
        context: &'a Context<'a>,
        verb: Verb,
        range: KeyRange,
    ) -> ResultFuture<'a, Vec<KeyRange>> {
        Box::pin(self.requests.permitted(context, verb, range))
    }

    fn scan<'a>(
        &'a self,
        context: &'a Context<'a>,
        scan: Scan,
    ) -> ResultFuture<'a, Box<dyn Scanner>> {
        self.count_range(context, &scan.range.start).run(self.requests.open_scan(context, scan))
    }

    fn history<'a>(
        &'a self,
        context: &'a Context<'a>,
        read: ReadHistory,
    ) -> ResultFuture<'a, HistoryPage> {
        self.count_read(context, &read.range.start).run(self.requests.history(context, read))
    }

    fn revision_at<'a>(
        &'a self,
        context: &'a Context<'a>,
        range: KeyRange,
        time_ms: u64,
    ) -> ResultFuture<'a, Revision> {
        Box::pin(self.requests.revision_at(context, range, time_ms))
    }

    fn forget<'a>(&'a self, context: &'a Context<'a>, key: Key) -> ResultFuture<'a, Revision> {
        Box::pin(self.requests.forget(context, key))
    }

    fn wait_for_capacity<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, ()> {
        // This wait precedes a write. The metrics count that write, and the wait only if it fails.
        self.measurements.traffic.follow_up().run(async move {
            self.requests.check_open()?;
            self.requests.wait_for_capacity(context).await
        })
    }

    fn record_refusal(&self, cause: RefusalCause, detail: &str) {
        self.requests.limits.refusals.record(cause, detail);
    }

    fn leases<'a>(
        &'a self,
        context: &'a Context<'a>,
        read: ReadLeases,
    ) -> ResultFuture<'a, LeasePage> {
        let requests = &self.requests;
        Box::pin(async move {
            requests.check_open()?;
            requests.admit(context, Need::User).await?;
            let replica = requests.wait_readable(context, None).await?;
            replica.leases(context, &read)
        })
    }

    fn write<'a>(
        &'a self,
        context: &'a Context<'a>,
        command: Command,
    ) -> ResultFuture<'a, Outcome> {
        self.write_released(context, Proposal::from_command(command))
    }

    fn write_extended<'a>(
        &'a self,
        context: &'a Context<'a>,
        command: ExtendedCommand,
    ) -> ResultFuture<'a, Outcome> {
        self.write_released(context, Proposal::from_extended(command))
    }

    fn check_write<'a>(
        &'a self,
        context: &'a Context<'a>,
        command: ExtendedCommand,
    ) -> ResultFuture<'a, Forecast> {
        let checked = self.requests.check_write(context, Proposal::from_extended(command));
        Box::pin(checked.map_ok(|DryRun { revision, branches }| match branches {
            Ok(branches) => Forecast::accepted(revision, branches),
            Err(declined) => {
                let receipt = Receipt { revision, applied: Applied::Declined(declined) };
                Forecast::from(receipt.into_outcome())
            }
        }))
    }

    fn watch<'a>(
        &'a self,
        context: &'a Context<'a>,
        watch: Watch,
    ) -> ResultFuture<'a, Box<dyn WatcherPort>> {
        Box::pin(self.open_watch(context, watch, false))
    }

    fn watch_including_oldest<'a>(
        &'a self,
        context: &'a Context<'a>,
        watch: Watch,
    ) -> ResultFuture<'a, Box<dyn WatcherPort>> {
        Box::pin(self.open_watch(context, watch, true))
    }

    fn compact_revision(&self, first_stored: Revision) -> Result<Revision, Error> {
        let replica = self.requests.ready_replica().ok_or_else(|| stopped(Effect::None))?;
        let revision = read(&replica.state).compact_revision(first_stored);
        replica.check_running(Ok(revision))
    }

    fn check_position(&self, position: Revision) -> Result<(), Error> {
        // Without a state, nothing shows that the revision was rolled back.
        let Some(replica) = self.requests.ready_replica() else { return Ok(()) };
        let Err(error) = read(&replica.state).check_position(position) else { return Ok(()) };
        replica.check_running(Err(error))
    }

    fn settings<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, Arc<Settings>> {
        Box::pin(async move {
            let settings = self.cluster_settings(context).await?;
            Ok(settings.released())
        })
    }

    fn cluster_settings<'a>(
        &'a self,
        context: &'a Context<'a>,
    ) -> ResultFuture<'a, Arc<ClusterSettings>> {
        let requests = &self.requests;
        Box::pin(async move {
            requests.check_open()?;
            let replica = requests.wait_readable(context, None).await?;
            let settings = Arc::clone(read(&replica.state).settings());
            replica.authorize_read(context, Need::User)?;
            Ok(requests.visible_settings(context, &settings))
        })
    }

    fn may_lag_as_leader(&self) -> bool {
        let Some(replica) = self.requests.ready_replica() else { return false };
        let cluster = &replica.cluster;
        if cluster.leader() != Some(cluster.local_member.id) || cluster.peers().is_empty() {
            return false;
        }
        let last = cluster.status.read(|values| values.last);
        // The state is locked while entries are applied.
        !replica.state.try_read().is_ok_and(|state| state.applied() >= last)
    }

    fn log_time(&self) -> LogTime {
        self.requests.clock.now()
    }

    fn limits(&self) -> Arc<Limits> {
        self.requests.limits.get()
    }
}
