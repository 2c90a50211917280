//! The service `Watch`: one stream carries many watches, which the client creates and cancels.
//!
//! - `create`: checks a request, and opens its watch.
//! - `events`: the responses for the changes of one watch.
//!
//! Invariants:
//! - A progress notification has a revision that this node has applied. It follows all events up to this revision, precedes
//!   all later ones, and is never below the start of a watch.
//! - A failure of one watch cancels only that watch. A failure of the node ends the stream, so that the client resumes on
//!   another node.

mod create;
mod events;

use std::pin::pin;
use std::time::Duration;

use remex_model::{Caller, Error, ErrorCode, ExtendedChanges, Revision};
use remex_ops::watch::{Update, WatchSet, catch_up};
use tokio::time::{Instant, sleep, sleep_until};

use self::events::{Fragment, Selection};
use crate::context::Context;
use crate::convert::signed;
use crate::proto::{WatchRequest, WatchResponse};
use crate::status::Status;
use crate::stream::{Requests, Responses};

/// The id in a response that belongs to no single watch.
const NO_WATCH: i64 = -1;

/// The shortest time between two periodic progress notifications, as in etcd.
const PROGRESS_INTERVAL_MIN: Duration = Duration::from_millis(100);

/// One stream.
struct WatchStream<'a> {
    context: &'a Context,
    responses: &'a Responses,
    watches: WatchSet<Watch>,
    /// The next id for a request without one.
    next_id: i64,
    /// The highest revision that the client has got. The published revision of the node follows its state with a delay.
    reported: Revision,
}

/// What the stream knows about one watch.
#[derive(Debug)]
struct Watch {
    selection: Selection,
    /// The requested first revision, or 0.
    start: Revision,
    /// The revision of the node when the watch was created.
    created: Revision,
    /// The revision in the header of its last past events. Later headers never fall below it.
    header_revision: Revision,
    wants_progress: bool,
    /// Whether the watch has sent events in the current interval of the progress notifications.
    has_sent: bool,
    _permit: remex_server::Stream,
}

pub(crate) async fn watch(
    context: &Context,
    mut requests: Requests,
    responses: &Responses,
) -> Result<(), Status> {
    let (watches, reported) = (WatchSet::default(), Revision(0));
    let mut stream = WatchStream { context, responses, watches, next_id: 0, reported };
    let interval = context.api.options.progress_interval.max(PROGRESS_INTERVAL_MIN);
    let mut tick = pin!(sleep(interval));
    // The watches continue after the client has closed its direction, as each client of the gateway does.
    let mut has_requests = true;
    loop {
        let is_free = !stream.watches.is_busy();
        tokio::select! {
            update = stream.watches.next() => stream.send_ready(update).await?,
            request = requests.next(), if is_free && has_requests => match request? {
                Some(request) => stream.handle(request).await?,
                None => has_requests = false,
            },
            () = &mut tick, if is_free => {
                stream.notify_idle();
                tick.set(sleep(interval));
            }
        }
    }
}

impl WatchStream<'_> {
    async fn handle(&mut self, request: WatchRequest) -> Result<(), Status> {
        if let Some(request) = request.create_request {
            // The box keeps the future of an idle stream small.
            return Box::pin(self.create(request)).await;
        }
        if let Some(request) = request.cancel_request {
            self.cancel(request.watch_id).await;
        } else if request.progress_request.is_some() {
            self.request_progress().await;
        }
        Ok(())
    }

    async fn cancel(&mut self, id: i64) {
        if self.watches.remove(id) {
            let revision = self.revision();
            self.responses
                .send(&WatchResponse { canceled: true, ..self.response(id, revision) })
                .await;
        }
    }

    /// As in etcd, the request has no response if the stream has no watch, or if one begins in the future.
    async fn request_progress(&mut self) {
        if self.watches.count() == 0 {
            return;
        }
        // Kubernetes waits for the revision of a read that another node may have served.
        self.catch_up().await;
        let revision = self.revision();
        if self.watches.values().all(|watch| watch.start <= revision) {
            self.watches.request_progress(revision);
        }
    }

    /// Requests a notification for each watch that wants them, and had no events in the last interval.
    fn notify_idle(&mut self) {
        let revision = self.revision();
        self.watches.request_progress_of(revision, |watch| {
            !std::mem::take(&mut watch.has_sent) && watch.wants_progress && watch.start <= revision
        });
    }

    /// Sends an update, and a limited number of further ones that are ready. The HTTP library writes them together.
    async fn send_ready(&mut self, update: Update) -> Result<(), Status> {
        /// The requests of the client get their turn after this number of updates.
        const UPDATES_MAX: usize = 1024;
        let has_events = matches!(update, Update::Changes { .. });
        self.send(update).await?;
        for _ in 1..UPDATES_MAX {
            let update = tokio::select! {
                biased;
                update = self.watches.next() => update,
                () = std::future::ready(()) => {
                    let pause = has_events.then(|| self.context.api.pacing.after_write(Instant::now()));
                    if let Some(end) = pause.flatten() {
                        sleep_until(end).await;
                    }
                    break;
                }
            };
            self.send(update).await?;
        }
        Ok(())
    }

    async fn send(&mut self, update: Update) -> Result<(), Status> {
        // A long history whose events are filtered out never waits for the client, but must let other tasks run.
        tokio::task::coop::consume_budget().await;
        match update {
            Update::Changes { id, revisions } => self.send_events(id, &revisions).await,
            Update::Progress { id, revision } => {
                // A repair empties the state for a while, and later notifications must not report that.
                self.reported = self.reported.max(revision);
                self.responses.send(&self.response(id.unwrap_or(NO_WATCH), revision)).await;
            }
            Update::Ended { id, error } => self.end(id, error).await?,
        }
        Ok(())
    }

    async fn send_events(&mut self, id: i64, revisions: &[ExtendedChanges]) {
        let Some(watch) = self.watches.get_mut(id) else { return };
        for group in events::groups(revisions, watch.created) {
            let Some(last) = group.last().map(ExtendedChanges::revision) else { continue };
            // As in etcd, past events have the current revision of the store, and new ones the revision that they have created.
            if events::is_past(group, watch.created) {
                watch.header_revision = self.reported.max(self.context.admin().revision());
            }
            let revision = last.max(watch.header_revision);
            self.reported = self.reported.max(revision);
            let mut fragment = Fragment::default();
            while let Some(next) = watch.selection.next_fragment(group, fragment) {
                let (context, selection) = (self.context, &watch.selection);
                let response = || WatchResponse {
                    header: context.header(revision),
                    watch_id: id,
                    fragment: !next.is_last,
                    events: selection.events(group, next),
                    ..WatchResponse::default()
                };
                self.responses.send_with(next.bytes, response).await;
                (fragment, watch.has_sent) = (next, true);
            }
        }
    }

    /// Reports the error that has ended a watch.
    async fn end(&mut self, id: i64, error: Error) -> Result<(), Status> {
        if error.code == ErrorCode::Compacted {
            self.send_compacted(id, error.revision.unwrap_or_default()).await?;
        } else if matches!(self.context.call.context().caller, Caller::Anonymous) {
            // If users were just enabled, a client with a password logs in for its next stream.
            return Err(Status::resumable(&error));
        } else if matches!(error.code, ErrorCode::Denied | ErrorCode::Unauthenticated) {
            let (cancel_reason, revision) =
                (self.context.explain(error.into()).to_string(), self.revision());
            let response =
                WatchResponse { canceled: true, cancel_reason, ..self.response(id, revision) };
            self.responses.send(&response).await;
        } else {
            return Err(Status::resumable(&error));
        }
        Ok(())
    }

    /// Cancels a watch whose changes before `first_stored` are not available.
    async fn send_compacted(&mut self, id: i64, first_stored: Revision) -> Result<(), Status> {
        let found = self.context.call.service().compact_revision(first_stored);
        let revision = found.map_err(|error| Status::resumable(&error))?;
        let compact_revision = signed(revision.get()).max(1);
        let response =
            WatchResponse { canceled: true, compact_revision, ..self.response(id, Revision(0)) };
        self.responses.send(&response).await;
        Ok(())
    }

    /// Lets this node apply the writes that other nodes have acknowledged, if it has a leader.
    async fn catch_up(&mut self) {
        let context = self.context;
        if context.admin().leader().is_some() {
            Box::pin(catch_up(&context.call, context.api.options.election_timeout / 2)).await;
        }
    }

    /// Returns the newest revision of this node.
    fn revision(&self) -> Revision {
        self.reported.max(self.context.admin().revision())
    }

    fn response(&self, watch_id: i64, revision: Revision) -> WatchResponse {
        WatchResponse {
            header: self.context.header(revision),
            watch_id,
            ..WatchResponse::default()
        }
    }
}
