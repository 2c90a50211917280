//! Large deletes that outlast their client and their node.
//!
//! The node that receives the request only adds the delete to a replicated queue, and waits for its result. The current leader
//! proposes the steps, so a delete continues after any crash.

use std::time::{Duration, Instant};

use remex_command::{Applied, Op, Receipt};
use remex_model::{ClusterVersion, Consistency, Context, Error, ErrorCode, KeyRange};
use remex_state::QueuedDelete;
use remex_state::work::STEP_BYTES;

use crate::requests::handler::RequestHandler;
use crate::requests::range_delete::STEP_KEYS;
use crate::unpoisoned::read;

/// Time between two checks of the queue.
const PAUSE: Duration = Duration::from_millis(100);

/// Time limit of each step.
const TIMEOUT: Duration = Duration::from_secs(10);

impl RequestHandler {
    /// Queues a delete, and waits for its last step. The deadline applies to each contact with the leader.
    pub(super) async fn queue_delete(
        &self,
        context: &Context<'_>,
        range: KeyRange,
    ) -> Result<Receipt, Error> {
        let timeout = context.deadline.saturating_duration_since(Instant::now());
        match self.membership.leader.require_version(ClusterVersion::QUEUED_DELETES, context).await
        {
            Err(error) if error.code == ErrorCode::NotReady => {
                tracing::warn!(
                    reason = error.detail,
                    "cannot queue a large delete; it stops if its client or this node fails"
                );
                return self.delete_range(context, range, None, None).await;
            }
            raised => raised?,
        }
        let receipt = self.commit(context, Op::QueueDelete(Box::new(range)).into()).await?;
        let Applied::DeleteQueued(number) = receipt.applied else { return Ok(receipt) };
        let result = self.wait_for_delete(number, timeout).await;
        result.map_err(|error| {
            error.effect_unknown().hint("the cluster deletes the remaining keys by itself")
        })
    }

    async fn wait_for_delete(&self, number: u64, timeout: Duration) -> Result<Receipt, Error> {
        loop {
            tokio::time::sleep(PAUSE).await;
            self.check_open()?;
            // The read fails if the cluster has no leader that could continue.
            let context =
                Context::of_node(Instant::now() + timeout).with(Consistency::Linearizable);
            let replica = self.wait_readable(&context, None).await?;
            let delete =
                read(&replica.state).queued_deletes().find(|it| it.number == number).cloned();
            let forgotten =
                || Error::new(ErrorCode::Timeout, "the result of the delete is no longer stored");
            if let QueuedDelete { remaining: None, count, revision, .. } =
                delete.ok_or_else(forgotten)?
            {
                return Ok(Receipt { revision, applied: Applied::Deleted(count) });
            }
        }
    }

    /// Proposes the steps of queued deletes while this node is the leader. Runs until the future is dropped.
    pub(crate) async fn continue_deletes(&self) {
        let keys_max = u32::try_from(STEP_KEYS).expect("a step has few keys");
        loop {
            while self.must_continue_delete() {
                let context = Context::of_node(Instant::now() + TIMEOUT);
                let step = Op::ContinueDelete { keys_max }.into();
                if let Err(error) = self.commit_step(&context, step, STEP_BYTES).await {
                    tracing::debug!(
                        reason = error.detail,
                        "cannot continue a large delete; retrying"
                    );
                    break;
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn must_continue_delete(&self) -> bool {
        self.ready_replica().is_some_and(|replica| {
            replica.cluster.leader() == Some(replica.cluster.local_member.id)
                && read(&replica.state).queued_deletes().any(|delete| delete.remaining.is_some())
        })
    }
}
