//! Renews leases and tokens, even while the disk of this node hangs.
//!
//! A client stays with a node as long as its connection works, so it would lose its lease although a majority is healthy.
//! Unlike other writes, a renewal may be applied twice. So if the own replica is late, the node also
//! [relays](super::relay) it to another member, and responds with the first result. That member makes all the usual checks,
//! and commits the renewal like one of its own clients.

use std::future::pending;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::join_all;
use remex_command::{Applied, Declined, Op, Proposal, Receipt};
use remex_model::auth::TokenHash;
use remex_model::{
    Caller, Context, Effect, Error, ErrorCode, ErrorKind, Failure, Origin, ResultFuture, Write,
    WriteResult,
};
use tokio::time::sleep;

use crate::config::timeouts::STUCK;
use crate::membership::parts::Renewer;
use crate::peers::protocol::handshake::Handshake;
use crate::peers::protocol::renewals::Renewed;
use crate::requests::handler::RequestHandler;

/// The second way starts this long after the first. A client renews the shortest lease with 1.3 s left.
const HEAD_START: Duration = Duration::from_millis(250);

/// What a renewal extends.
#[derive(Clone, Copy, Debug)]
pub(super) enum Subject {
    Lease(u64),
    Token(TokenHash),
}

impl Subject {
    /// Returns `None` unless the proposal is a renewal and nothing else.
    pub(super) fn of(proposal: &Proposal, caller: &Caller) -> Option<Self> {
        if proposal.request_key.is_some() {
            return None;
        }
        match (&proposal.op, caller) {
            (Op::Writes { conditions, writes }, _) if conditions.is_empty() => match writes[..] {
                [Write::RenewLease { lease }] => Some(Self::Lease(lease)),
                _ => None,
            },
            (Op::Auth(change), Caller::Token(hash)) if change.is_renewal_by(caller) => {
                Some(Self::Token(*hash))
            }
            _ => None,
        }
    }
}

impl RequestHandler {
    /// Carries out a renewal on this node or on another member. All errors come from this node, also that at the deadline.
    pub(super) async fn renew(
        &self,
        context: &Context<'_>,
        subject: Subject,
        proposal: Proposal,
    ) -> Result<Receipt, Error> {
        // A node that knows of its problem relays first. So its clients need not wait, and no renewals pile up for its driver.
        let relays_first = self
            .replica()
            .is_some_and(|replica| !replica.cluster.takes_entries(replica.cluster.local_member.id));
        let head_start =
            HEAD_START.min(context.deadline.saturating_duration_since(Instant::now()) / 2);
        let here = async {
            if relays_first {
                sleep(head_start).await;
            }
            self.renew_here(context, &proposal).await
        };
        let elsewhere = async {
            if !relays_first {
                sleep(head_start).await;
            }
            self.renew_elsewhere(context, subject, proposal.clone()).await
        };
        tokio::select! {
            biased;
            result = here => result,
            receipt = elsewhere => Ok(receipt),
        }
    }

    /// Passes a renewal to the own replica. A driver that resumes after a stall can time out even the requests that have just
    /// arrived, so these get a second attempt.
    async fn renew_here(
        &self,
        context: &Context<'_>,
        proposal: &Proposal,
    ) -> Result<Receipt, Error> {
        let error = match self.write(context, proposal.clone()).await {
            Err(error) if matches!(error.code, ErrorCode::Timeout | ErrorCode::NoLeader) => error,
            result => return result,
        };
        if Instant::now() + HEAD_START >= context.deadline {
            return Err(error);
        }
        let follow_up = Context { is_follow_up: true, ..*context };
        match self.write(&follow_up, proposal.clone()).await {
            Err(second) if error.effect == Effect::Unknown => Err(second.effect_unknown()),
            result => result,
        }
    }

    /// Relays a renewal until a member has applied it. Never returns after a refusal.
    async fn renew_elsewhere(
        &self,
        context: &Context<'_>,
        subject: Subject,
        mut proposal: Proposal,
    ) -> Receipt {
        proposal.origin = Some(Box::new(Origin::of(context)));
        let encoded = proposal.to_bytes();
        let (revision, applied) = loop {
            match (self.relay.send(encoded.clone()).await, subject) {
                (Renewed::Lease { revision, ttl_ms }, Subject::Lease(lease)) => {
                    break (revision, Applied::Written(vec![WriteResult::Lease { lease, ttl_ms }]));
                }
                (Renewed::LeaseEnded { revision }, Subject::Lease(lease)) => {
                    let declined = Declined::Failed(Failure::LeaseNotFound(lease));
                    break (revision, Applied::Declined(declined));
                }
                (Renewed::Token { revision, expires_ms }, Subject::Token(hash)) => {
                    self.rules.extend_token(hash, expires_ms);
                    break (revision, Applied::RulesChanged);
                }
                (Renewed::Unknown, _) => sleep(HEAD_START).await,
                _ => pending().await,
            }
        };
        Receipt { revision, applied }
    }

    /// Carries out one renewal for another member, with the permissions of its client. It is not relayed again.
    async fn renew_relayed(&self, encoded: Bytes) -> Renewed {
        let Ok(mut proposal) = Proposal::decode(encoded) else { return Renewed::Refused };
        let Some(origin) = proposal.origin.take() else { return Renewed::Refused };
        let Some(subject) = Subject::of(&proposal, &origin.caller) else { return Renewed::Refused };
        let context = Context {
            caller: origin.caller,
            address: origin.address,
            request_id: &origin.request_id,
            // The renewal of a token only accompanies a request, so it counts for no rate.
            is_follow_up: matches!(subject, Subject::Token(_)),
            ..Context::until(Instant::now() + STUCK)
        };
        match self.write(&context, proposal).await {
            Ok(receipt) => self.describe_renewal(subject, receipt),
            Err(error) if error.code.kind() == ErrorKind::Denied => Renewed::Refused,
            Err(_) => Renewed::Unknown,
        }
    }

    fn describe_renewal(&self, subject: Subject, receipt: Receipt) -> Renewed {
        let Receipt { revision, applied } = receipt;
        match (applied, subject) {
            (Applied::Written(results), _) => match results[..] {
                [WriteResult::Lease { ttl_ms, .. }] => Renewed::Lease { revision, ttl_ms },
                _ => Renewed::Refused,
            },
            (Applied::Declined(Declined::Failed(Failure::LeaseNotFound(_))), _) => {
                Renewed::LeaseEnded { revision }
            }
            (Applied::RulesChanged, Subject::Token(hash)) => {
                match self.rules.get().tokens.get(&hash) {
                    Some(token) => Renewed::Token { revision, expires_ms: token.expires_ms },
                    None => Renewed::Refused,
                }
            }
            _ => Renewed::Refused,
        }
    }

    /// Returns whether the other node is a member. Only members may name the caller of a write, as they do in the log.
    fn is_member(&self, from: &Handshake) -> bool {
        let Some(replica) = self.ready_replica() else { return false };
        let membership = replica.cluster.membership();
        let Some((member, _)) = membership.get(from.node.id) else { return false };
        from.cluster == Some(replica.cluster.id)
            && !member.is_pending()
            && member.incarnation == from.node.incarnation
    }
}

impl Renewer for RequestHandler {
    fn renew_for<'a>(
        &'a self,
        from: &'a Handshake,
        proposals: Vec<Bytes>,
    ) -> ResultFuture<'a, Vec<Renewed>> {
        Box::pin(async move {
            if !self.is_member(from) {
                return Err(Error::new(ErrorCode::Conflict, format!("{from} is not a member")));
            }
            // Concurrent renewals share a log entry.
            Ok(join_all(proposals.into_iter().map(|encoded| self.renew_relayed(encoded))).await)
        })
    }
}
