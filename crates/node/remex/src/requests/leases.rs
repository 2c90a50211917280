//! The requests for leases that need more than one proposal or check: grants and revokes.

use std::time::Instant;

use remex_command::{Proposal, Receipt};
use remex_model::auth::Identity;
use remex_model::{
    ClusterVersion, Context, Effect, Error, ErrorCode, LEASES_MAX, RefusalCause, SESSION_ID_MIN,
    SESSIONS_MAX,
};
use remex_ops::pool::Pool;
use remex_state::work::{self, ATOMIC_BYTES_MAX, STEP_BYTES};

use crate::replica::handle::stopped;
use crate::requests::handler::RequestHandler;
use crate::requests::range_delete::fresh_key;
use crate::unpoisoned::read;

impl RequestHandler {
    /// Checks that a new lease or session leaves a reserve for other users. Concurrent grants can exceed the share
    /// by their number, which is small compared with the reserve.
    pub(crate) fn check_lease_share(&self, identity: &Identity, lease: u64) -> Result<(), Error> {
        let Some(replica) = self.ready_replica().filter(|_| self.rules.get().is_enabled) else {
            return Ok(());
        };
        let state = read(&replica.state);
        if state.lease_owner(lease).is_some() {
            // The request is a retry, or fails anyway.
            return Ok(());
        }
        let is_session = lease >= SESSION_ID_MIN;
        let (cause, pool, places, hint) = match is_session {
            true => (
                RefusalCause::Sessions,
                Pool::new(SESSIONS_MAX, state.session_count()),
                "sessions of the cluster",
                "close unused sessions, or write without a session",
            ),
            false => (
                RefusalCause::Leases,
                Pool::new(LEASES_MAX, state.lease_count()),
                "leases of the cluster",
                "revoke unused leases, or attach several keys to one lease",
            ),
        };
        let own = usize::try_from(state.count_owned(identity.user_id, is_session));
        // After a conflict, the Rust client writes without a session.
        pool.check_share(identity, own.unwrap_or(usize::MAX), places)
            .inspect_err(|detail| self.limits.refusals.record(cause, detail))
            .map_err(|detail| Error::new(ErrorCode::Conflict, detail).hint(hint))
    }

    /// Proposes the revoke in `proposal` until the lease has no keys. The first step ends the lease, and the deadline
    /// applies to each step.
    pub(crate) async fn revoke_lease(
        &self,
        context: &Context<'_>,
        identity: &Identity,
        lease: u64,
        mut proposal: Proposal,
    ) -> Result<Receipt, Error> {
        let step_timeout = context.deadline.saturating_duration_since(Instant::now());
        let bytes = self.measure_revoke(context, identity, lease).await?;
        if bytes > ATOMIC_BYTES_MAX {
            let deadline = Instant::now() + step_timeout / 2;
            self.enable_lease_steps(&Context { deadline, ..*context }).await;
        }
        if bytes > STEP_BYTES && proposal.request_key.is_none() {
            // The steps of one idempotency key add up their counts.
            proposal.request_key = Some(fresh_key()?);
        }
        let mut receipt = self.commit_step(context, proposal.clone(), bytes).await?;
        loop {
            let context = Context { deadline: Instant::now() + step_timeout, ..*context };
            if !receipt.applied.has_taken_effect() {
                return Ok(receipt);
            }
            // A node that is repairing its data cannot know whether keys remain.
            let has_keys = match self.ready_replica() {
                Some(replica) => read(&replica.state).has_remaining_keys(lease),
                None => bytes > ATOMIC_BYTES_MAX,
            };
            if !has_keys {
                return Ok(receipt);
            }
            if self.is_draining() {
                return Err(interrupted(stopped(Effect::None)));
            }
            receipt = self
                .commit_step(&context, proposal.clone(), STEP_BYTES)
                .await
                .map_err(interrupted)?;
        }
    }

    /// Returns the work of a revoke. Returns 0 for the lease of another user, because the revoke will be denied.
    async fn measure_revoke(
        &self,
        context: &Context<'_>,
        identity: &Identity,
        lease: u64,
    ) -> Result<usize, Error> {
        let replica = self.local_replica(context).await?;
        let owner = read(&replica.state).lease_owner(lease).unwrap_or_default();
        let is_foreign = owner != identity.user_id && self.rules.get().has_user_id(owner);
        if is_foreign && !identity.is_unrestricted {
            return Ok(0);
        }
        replica.read_in_thread(move |replica| work::of_lease(|| read(&replica.state), lease)).await
    }

    /// Raises the cluster version, so that the keys of large leases are deleted in steps. If that is impossible, all
    /// keys are deleted at once, as older versions of Remex do.
    pub(crate) async fn enable_lease_steps(&self, context: &Context<'_>) {
        let version = ClusterVersion::LARGE_LEASES;
        if let Err(error) = self.membership.leader.require_version(version, context).await {
            tracing::warn!(
                reason = error.detail,
                "cannot delete the keys of large leases in steps; other requests wait when they end"
            );
        }
    }
}

fn interrupted(mut error: Error) -> Error {
    error.detail = format!("{}; the lease has ended, but some of its keys remain", error.detail);
    error.effect_unknown().hint("the cluster deletes the remaining keys by itself")
}
