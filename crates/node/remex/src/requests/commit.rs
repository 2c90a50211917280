//! Proposes one command, and waits until this node has applied it.
//!
//! Every write of the node ends here, after its checks. A command is proposed a second time only if that cannot apply it
//! twice: because it has an idempotency key, or because its first entry was rejected.

use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use remex_command::{Applied, CheckMark, Declined, Op, Proposal, Receipt, Touch};
use remex_model::{Caller, ClusterVersion, Context, Effect, Encoder, Error, ErrorCode, Failure};
use tokio::sync::oneshot;

use crate::replica::handle::{ReplicaHandle, RequestFailure, remaining_time};
use crate::requests::handler::RequestHandler;
use crate::requests::queue::SHORT_WRITE_BYTES_MAX;
use crate::shared::driver_inbox::{Input, ResponseSender};
use crate::unpoisoned::read;

/// Disk space that a write needs, as a multiple of its size. It is written to the log first and to the engine
/// later.
const DISK_BYTES_FACTOR: usize = 2;

/// A write without a result.
struct PendingWrite {
    /// The encoded proposal.
    command: Bytes,
    /// The cluster version that the command requires.
    version: ClusterVersion,
    /// Whether the command begins with its origin, which names the sender.
    has_origin: bool,
    needs_disk_space: bool,
    /// A command with an idempotency key is applied only once. So it can be proposed again after a restart of the replica.
    is_repeatable: bool,
    /// Whether a replica stopped before it reported the result. Then the command may have been applied, even if a later
    /// attempt fails.
    is_in_doubt: bool,
}

impl PendingWrite {
    /// Replaces the mark in front of the command, and returns the previous one.
    fn replace_mark(&mut self, mark: Option<CheckMark>) -> Option<CheckMark> {
        let previous = CheckMark::take(&mut self.command).expect("this node has encoded the mark");
        if let Some(mark) = mark {
            self.command = mark.attach(&self.command);
        }
        previous
    }
}

impl RequestHandler {
    /// Proposes a command, and returns its result.
    pub(crate) fn commit(
        &self,
        context: &Context<'_>,
        proposal: Proposal,
    ) -> impl Future<Output = Result<Receipt, Error>> {
        self.commit_marked(context, proposal, None)
    }

    /// Like [`Self::commit`], for a command whose values may have passed [`Self::check_values`].
    ///
    /// The function is not `async`, so that it encodes and drops the proposal at once. The request may wait for seconds, and
    /// its values must not be in memory twice for that time.
    pub(super) fn commit_marked(
        &self,
        context: &Context<'_>,
        mut proposal: Proposal,
        mark: Option<CheckMark>,
    ) -> impl Future<Output = Result<Receipt, Error>> {
        let has_origin = self.needs_origin(context, &proposal.op);
        proposal.origin =
            if has_origin { Some(Box::new(self.origin_for_log(context))) } else { None };
        let mut write = PendingWrite {
            command: proposal.to_bytes(),
            version: proposal.since(),
            has_origin,
            needs_disk_space: proposal.op.footprint().any(Touch::needs_disk_space),
            is_repeatable: proposal.request_key.is_some(),
            is_in_doubt: false,
        };
        write.replace_mark(mark);
        async move {
            match self.propose(context, &mut write).await {
                Err(error) if write.is_in_doubt => Err(error.effect_unknown()),
                result => result,
            }
        }
    }

    /// Returns whether the log must contain the sender of a command. An origin needs cluster version 3, so a
    /// write of keys gets one only for users or for the audit log.
    fn needs_origin(&self, context: &Context<'_>, op: &Op) -> bool {
        if op.footprint().any(Touch::is_audited) || self.limits.audits_keys() {
            return true;
        }
        // The rules have the revision 0 until their first change.
        context.caller != Caller::Anonymous && self.rules.get().revision > 0
    }

    /// Proposes a command until there is a result.
    async fn propose(
        &self,
        context: &Context<'_>,
        write: &mut PendingWrite,
    ) -> Result<Receipt, Error> {
        let mut active = self.enter_queue(context, write.command.len()).await?;
        loop {
            let replica = self.wait_until_proposable(context, write).await?;
            let (reply, replied) = oneshot::channel();
            let timeout = remaining_time(context)?;
            let begun = Instant::now();
            let reply = ResponseSender::Write(reply);
            replica
                .inbox
                .push_request(Input::Write { command: write.command.clone(), timeout, reply })
                .await;

            let receipt = match replica.wait(context, replied, Effect::Unknown).await {
                Ok(receipt) => receipt,
                // The replica restarts, for example for a repair. Its successor gets the command again.
                Err(RequestFailure::GenerationEnded)
                    if write.is_repeatable && !self.is_draining() =>
                {
                    write.is_in_doubt = true;
                    continue;
                }
                Err(unanswered) => {
                    self.measurements.proposals_failed.add();
                    return Err(unanswered.error(Effect::Unknown));
                }
            };
            let Applied::Declined(Declined::Failed(Failure::Rejected(error))) = receipt.applied
            else {
                self.measurements.commit.record(begun.elapsed());
                return Ok(receipt);
            };
            if error.code == CheckMark::OUTDATED {
                // The check may be slow, and needs a place in the queue for its own read.
                drop(active);
                Box::pin(self.renew_mark(context, &replica, write)).await?;
                active = Box::pin(self.enter_queue(context, write.command.len())).await?;
                continue;
            }
            if error.code == ErrorCode::Denied
                && let Some(version) = find_allowing_version(&replica, write)?
            {
                // The next attempt raises the cluster version, which ends the way back to an earlier release.
                write.version = version;
                continue;
            }
            // The rules at the position of the entry have rejected the command. If this node did not know yet that the
            // cluster has users, it has left out the sender, and the command deserves another attempt.
            let lacks_origin = !write.has_origin && context.caller != Caller::Anonymous;
            if !lacks_origin || error.code != ErrorCode::Unauthenticated {
                return Err(self.limits.refusals.note(*error));
            }
            self.add_origin(context, write);
        }
    }

    /// Waits until a replica runs and the cluster can take the write, and reserves its disk space.
    async fn wait_until_proposable(
        &self,
        context: &Context<'_>,
        write: &PendingWrite,
    ) -> Result<Arc<ReplicaHandle>, Error> {
        let replica = self.wait_for_replica(context).await?;
        if self.membership.restored.is_waiting() {
            Box::pin(self.wait_for_voters(context, &replica)).await?;
        }
        // A member of an older release would stop at an entry that it cannot decode.
        if write.version > ClusterVersion::FIRST {
            Box::pin(self.require_version(context, write.version)).await?;
        }
        // While flushes lag, long writes slow down, before a full write buffer blocks all clients.
        if write.command.len() > SHORT_WRITE_BYTES_MAX {
            let pause = replica.cluster.status.values().write_pause;
            if !pause.is_zero() {
                tokio::time::sleep(pause.min(remaining_time(context)? / 2)).await;
            }
        }
        // A committed entry must be applied, so this is the last point at which a full disk can refuse the write.
        let disk_bytes = DISK_BYTES_FACTOR * write.command.len();
        if write.needs_disk_space && !replica.reserve_disk_space(context, disk_bytes).await {
            return Err(replica.no_space());
        }
        Ok(replica)
    }

    /// Checks the values again after a rule for them has changed. The replica has applied the rejected entry, so it knows that rule.
    async fn renew_mark(
        &self,
        context: &Context<'_>,
        replica: &ReplicaHandle,
        write: &mut PendingWrite,
    ) -> Result<(), Error> {
        let proposal =
            Proposal::decode(write.command.clone()).expect("this node has applied the command");
        let rules = Arc::clone(read(&replica.state).settings().value_rules());
        let mark = self.check_values(context, &proposal, rules).await?;
        write.replace_mark(mark);
        Ok(())
    }

    /// Puts the origin in front of a command that is already encoded.
    fn add_origin(&self, context: &Context<'_>, write: &mut PendingWrite) {
        let mark = write.replace_mark(None);
        let mut bytes = Vec::new();
        self.origin_for_log(context).encode(&mut Encoder::new(&mut bytes));
        bytes.extend_from_slice(&write.command);
        write.command = bytes.into();
        write.has_origin = true;
        write.replace_mark(mark);
    }

    /// Waits until enough nodes have joined a node that was restored from a snapshot.
    async fn wait_for_voters(
        &self,
        context: &Context<'_>,
        replica: &ReplicaHandle,
    ) -> Result<(), Error> {
        let mut memberships = replica.cluster.status.watch_membership();
        loop {
            let membership = Arc::clone(&memberships.borrow_and_update());
            let Err(error) = self.membership.restored.check(&membership) else {
                return Ok(());
            };
            self.wait(context, memberships.changed(), || error).await?.ok();
        }
    }
}

/// Returns a higher cluster version that allows a denied write, because it shares more leases between users.
fn find_allowing_version(
    replica: &ReplicaHandle,
    write: &PendingWrite,
) -> Result<Option<ClusterVersion>, Error> {
    let proposal =
        Proposal::decode(write.command.clone()).expect("this node has applied the command");
    let found = read(&replica.state).find_allowing_version(&proposal, write.version);
    replica.check_running(found.map_err(Into::into))
}
