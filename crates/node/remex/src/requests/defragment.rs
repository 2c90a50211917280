//! Removes deleted and expired values from the disk of this node on request.

use std::time::{Duration, Instant};

use remex_engine::Engine;
use remex_model::auth::Need;
use remex_model::{Consistency, Context, Effect, Error, ErrorCode};
use tokio::sync::oneshot;

use crate::replica::handle::{ReplicaHandle, stopped};
use crate::requests::context::NodeContext;
use crate::shared::driver_inbox::Input;
use crate::unpoisoned::{read, write};

/// Interval at which the request checks whether the flush has ended.
const FLUSH_PAUSE: Duration = Duration::from_millis(20);

/// Longest wait for the leader's confirmation that this node has the newest compaction mark.
const CATCH_UP_MAX: Duration = Duration::from_secs(2);

impl NodeContext {
    /// See [`remex_model::Admin::defragment`].
    pub(crate) async fn defragment_engine(&self, context: &Context<'_>) -> Result<(), Error> {
        let requests = &self.requests;
        requests.check_open()?;
        requests.authorize(context, Need::Root).await?;
        self.audit(
            context,
            "data.defragment",
            &format!("defragment the member {}", self.local.member().name),
        )
        .await;
        // Another member may have received the compaction just now. Without a quorum, the mark of this node must do.
        let deadline = context.deadline.min(Instant::now() + CATCH_UP_MAX);
        let replica = match requests.wait_readable(&Context { deadline, ..*context }, None).await {
            Ok(replica) => replica,
            Err(_) => {
                requests
                    .wait_readable(&Context { consistency: Consistency::Stale, ..*context }, None)
                    .await?
            }
        };
        let late = || {
            Error::new(ErrorCode::Timeout, "the defragmentation did not end in time")
                .hint("check the disk: remex status")
        };
        requests.wait(context, rewrite(&replica), late).await?
    }
}

async fn rewrite(replica: &ReplicaHandle) -> Result<(), Error> {
    let (applied, oldest) = {
        let mut state = write(&replica.state);
        state.drop_compacted_history();
        (state.applied(), state.oldest_revision())
    };
    replica.inbox.push(Input::Flush);
    while !read(&replica.state).is_durable(applied, oldest) {
        replica.check_running(Ok(()))?;
        tokio::time::sleep(FLUSH_PAUSE).await;
    }
    // The copy must not fill the disk, because puts would be refused meanwhile.
    let bytes = replica.engine.disk_bytes();
    let no_space = || {
        Error::new(
            ErrorCode::NoSpace,
            format!("the disk has no space for a copy of the {bytes} bytes of this node"),
        )
        .hint("free space on the disk, or delete keys")
    };
    if bytes > replica.cluster.status.available_bytes() {
        return Err(no_space());
    }
    let (reply, replied) = oneshot::channel();
    replica.rewrites.send(reply).await.map_err(|_closed| stopped(Effect::None))?;
    let had_space = replied.await.map_err(|_closed| stopped(Effect::None))?;
    if had_space { Ok(()) } else { Err(no_space()) }
}
