//! Creates a watch on a stream.

use bytes::Bytes;
use remex_model::auth::{Need, Verb};
use remex_model::{Consistency, Error, ErrorCode, RefusalCause, Revision};

use super::events::Selection;
use super::{NO_WATCH, Watch, WatchStream};
use crate::convert;
use crate::proto::{WatchCreateRequest, WatchResponse};
use crate::status::{Code, Status};

/// Maximum number of watches on one stream. It is half of the default limit of a node.
const WATCHES_MAX: usize = 20_000;

impl WatchStream<'_> {
    pub(super) async fn create(&mut self, request: WatchCreateRequest) -> Result<(), Status> {
        let key =
            if request.key.is_empty() { Bytes::from_static(&[0]) } else { request.key.clone() };
        let range = convert::range(&key, &request.range_end);
        let Ok(start) = u64::try_from(request.start_revision).map(Revision) else {
            return self.refuse(Status::COMPACTED.message().into()).await;
        };
        if range.is_empty() {
            // etcd checks the permission first.
            return match self.context.authorize(Need::Key(Verb::Read, &key)).await {
                Ok(_) => self.refuse("mvcc: watcher range is empty".into()).await,
                Err(status) => self.refuse(self.context.explain(status).to_string()).await,
            };
        }
        if request.watch_id != 0 && self.watches.get_mut(request.watch_id).is_some() {
            return self
                .refuse("mvcc: duplicate watch ID provided on the WatchStream".into())
                .await;
        }
        if self.watches.count() >= WATCHES_MAX {
            let detail =
                format!("this stream already has {WATCHES_MAX} watches, which is the limit");
            self.context.call.service().record_refusal(RefusalCause::Streams, &detail);
            return self.refuse(Status::TOO_MANY_REQUESTS.to_string()).await;
        }
        let from = (start > Revision(0)).then_some(start);
        if from.is_none() {
            // Otherwise the watch could report a write that another node has acknowledged before.
            self.catch_up().await;
        }
        let (context, call) = (self.context, self.context.call.restarted());
        let permit = match context.api.server.open_substream(&call) {
            Ok(permit) => permit,
            Err(error) => return self.refuse_with(error, from).await,
        };
        let watch = remex_model::Watch { ranges: vec![range], from };
        let stale = call.context().with(Consistency::Stale);
        let opened = call.service().watch_including_oldest(&stale, watch).await;
        let mark = context.compaction_mark();
        let mut watcher = match opened {
            Ok(_) if from.is_some_and(|from| from < mark) => {
                return self.create_compacted(&request, mark).await;
            }
            Ok(watcher) => watcher,
            Err(error) if error.code == ErrorCode::Compacted => {
                return self.create_compacted(&request, error.revision.unwrap_or(mark)).await;
            }
            Err(error) => return self.refuse_with(error, from).await,
        };
        watcher.outlive_login();
        if request.prev_kv {
            watcher.include_previous();
        }
        let created = if from.is_none() { watcher.position() } else { self.revision() };
        self.reported = self.reported.max(created);
        let watch = Watch {
            selection: Selection::new(&request, mark),
            start,
            created,
            header_revision: created,
            wants_progress: request.progress_notify,
            has_sent: false,
            _permit: permit,
        };
        let id = self.confirm(&request, created).await;
        self.watches.insert(id, watcher, watch);
        Ok(())
    }

    /// Sends the response `created`, and returns the id of the watch.
    async fn confirm(&mut self, request: &WatchCreateRequest, revision: Revision) -> i64 {
        let mut id = request.watch_id;
        if id == 0 {
            while self.watches.get_mut(self.next_id).is_some() {
                self.next_id += 1;
            }
            (id, self.next_id) = (self.next_id, self.next_id + 1);
        }
        self.responses.send(&WatchResponse { created: true, ..self.response(id, revision) }).await;
        id
    }

    async fn create_compacted(
        &mut self,
        request: &WatchCreateRequest,
        first_stored: Revision,
    ) -> Result<(), Status> {
        let id = self.confirm(request, self.revision()).await;
        self.send_compacted(id, first_stored).await
    }

    /// Refuses one watch, or ends the stream if the client should use another node.
    async fn refuse_with(&mut self, error: Error, from: Option<Revision>) -> Result<(), Status> {
        let status = self.context.explain(error.clone().into());
        // A watch with a start may be resuming, and clients never repeat a canceled watch.
        let must_retry = from.is_some() && status == Status::TOO_MANY_REQUESTS;
        if must_retry || status.code() == Code::Unavailable {
            return Err(Status::resumable(&error));
        }
        self.refuse(status.to_string()).await
    }

    async fn refuse(&mut self, cancel_reason: String) -> Result<(), Status> {
        let response = self.response(NO_WATCH, self.revision());
        self.responses
            .send(&WatchResponse { created: true, canceled: true, cancel_reason, ..response })
            .await;
        Ok(())
    }
}
