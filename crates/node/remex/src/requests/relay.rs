//! Sends [renewals](super::renewal) to other members, without the driver thread, the state or the disk of this node.
//!
//! One batch is under way at a time, so the relay adds little load if the whole cluster is slow. Any healthy member will do,
//! which matters because a node whose driver hangs does not learn of a new leader.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use remex_model::{Member, NodeId};
use tokio::sync::{Notify, oneshot};
use tokio::time::sleep;

use crate::peers::cluster::Cluster;
use crate::peers::protocol::client::send_request;
use crate::peers::protocol::frame::HANDSHAKE_BYTES_MAX;
use crate::peers::protocol::renewals::Renewed;
use crate::peers::protocol::request::PeerRequest;
use crate::peers::protocol::response::PeerResponse;
use crate::requests::handler::RequestHandler;
use crate::unpoisoned::lock;

/// Together with [`PROPOSAL_BYTES_MAX`], this limits the queue to 8 MiB.
const WAITING_MAX: usize = 4096;

/// A renewal has about a hundred bytes, and more only with long names.
const PROPOSAL_BYTES_MAX: usize = 2048;

/// A batch is full at this size, so that the request and its response each fit into a frame.
const BATCH_BYTES: usize = HANDSHAKE_BYTES_MAX / 2;

/// After this time without all results, the next member gets the batch too.
const NEXT_MEMBER_DELAY: Duration = Duration::from_millis(250);

/// Each batch needs a new connection, and this pause limits their rate.
const BATCH_PAUSE: Duration = Duration::from_millis(10);

/// A renewal whose client waits.
#[derive(Debug)]
struct Waiting {
    proposal: Bytes,
    /// `None` once the client has its result.
    reply: Option<oneshot::Sender<Renewed>>,
}

impl Waiting {
    /// Returns whether the client has a result, from whichever node, or has given up.
    fn is_done(&self) -> bool {
        self.reply.as_ref().is_none_or(oneshot::Sender::is_closed)
    }
}

/// The renewals for the next batches.
#[derive(Debug, Default)]
pub(super) struct Relay {
    queue: Mutex<VecDeque<Waiting>>,
    added: Notify,
}

impl Relay {
    /// Makes one attempt to have another member carry out an encoded renewal.
    pub(super) async fn send(&self, proposal: Bytes) -> Renewed {
        let (reply, replied) = oneshot::channel();
        {
            let mut queue = lock(&self.queue);
            if queue.len() >= WAITING_MAX || proposal.len() > PROPOSAL_BYTES_MAX {
                return Renewed::Unknown;
            }
            queue.push_back(Waiting { proposal, reply: Some(reply) });
        }
        self.added.notify_one();
        replied.await.unwrap_or(Renewed::Unknown)
    }

    fn take_batch(&self) -> Vec<Waiting> {
        let mut queue = lock(&self.queue);
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while bytes < BATCH_BYTES
            && let Some(waiting) = queue.pop_front()
        {
            if !waiting.is_done() {
                bytes += waiting.proposal.len();
                batch.push(waiting);
            }
        }
        batch
    }
}

impl RequestHandler {
    /// Runs until the future is dropped.
    pub(crate) async fn relay_renewals(&self) {
        let mut preferred = None;
        loop {
            let batch = self.relay.take_batch();
            if batch.is_empty() {
                self.relay.added.notified().await;
                continue;
            }
            // A reference to the replica would keep its files open during a repair.
            let cluster = self.replica().map(|replica| Arc::clone(&replica.cluster));
            if let Some(cluster) = cluster {
                preferred = self.relay_batch(&cluster, batch, preferred).await;
            }
            sleep(BATCH_PAUSE).await;
        }
    }

    /// Sends a batch to one member after the other until it is complete. Returns the member that has completed it.
    async fn relay_batch(
        &self,
        cluster: &Cluster,
        mut batch: Vec<Waiting>,
        preferred: Option<NodeId>,
    ) -> Option<NodeId> {
        let request = &PeerRequest::Renew(batch.iter().map(|it| it.proposal.clone()).collect());
        let mut attempts = FuturesUnordered::new();
        for (position, member) in (0..).zip(list_members(cluster, preferred)) {
            attempts.push(async move {
                sleep(NEXT_MEMBER_DELAY * position).await;
                (member.id, self.request_renewals(cluster, &member, request).await)
            });
        }
        while let Some((member, results)) = attempts.next().await {
            for (waiting, result) in batch.iter_mut().zip(results) {
                if result != Renewed::Unknown
                    && let Some(reply) = waiting.reply.take()
                {
                    reply.send(result).ok();
                }
            }
            if batch.iter().all(Waiting::is_done) {
                return Some(member);
            }
        }
        None
    }

    /// Returns the results of a member, or none after a failure.
    async fn request_renewals(
        &self,
        cluster: &Cluster,
        member: &Member,
        request: &PeerRequest,
    ) -> Vec<Renewed> {
        let (handshake, address) = (cluster.handshake(), &member.peer_address);
        let limit = self.membership.local.timeouts.handshake;
        let sending =
            send_request(&cluster.security, &handshake, address, Some(member), request, limit);
        match sending.await.map(|(_, response)| response) {
            Ok(PeerResponse::Renewed(results)) => results,
            other => {
                tracing::debug!(member = member.name, reason = ?other, "cannot relay renewals, still retrying");
                Vec::new()
            }
        }
    }
}

/// Returns the other members that understand the request: first the preferred one, and then the last known leader.
fn list_members(cluster: &Cluster, preferred: Option<NodeId>) -> Vec<Member> {
    let mut members = Vec::new();
    for peer in cluster.peers().values() {
        let info = peer.info();
        // The request came with the same release as the second lane.
        if info.has_protocol_0_6 {
            members.push(info.member);
        }
    }
    let leader = cluster.leader();
    members.sort_by_key(|member| (Some(member.id) != preferred, Some(member.id) != leader));
    members
}
