//! Checks the permissions of a request on the node that receives it.
//!
//! The node uses its own copy of the rules, which may lag behind the leader. So this check is not the last one: a write is
//! checked again when its entry is applied, and a read against the rules of the state that it has read.

use std::time::{Duration, Instant};

use remex_model::auth::{Identity, Need, Rules};
use remex_model::{Caller, Context, Error, ErrorCode};

use crate::requests::handler::RequestHandler;

/// Longest time for which a denial waits for newer rules.
const CATCH_UP_MAX: Duration = Duration::from_secs(2);

impl RequestHandler {
    /// Checks that the caller has a permission, and returns who it is.
    pub(crate) fn authorize(
        &self,
        context: &Context<'_>,
        need: Need<'_>,
    ) -> impl Future<Output = Result<Identity, Error>> {
        self.authorize_with(context, move |rules| {
            self.clock.authorize(rules, &context.caller, need)
        })
    }

    /// Checks a request against the rules of this node. Before a denial, the node catches up with the leader, so
    /// that a new token or permission works at once on every node.
    pub(super) async fn authorize_with(
        &self,
        context: &Context<'_>,
        check: impl Fn(&Rules) -> Result<Identity, Error>,
    ) -> Result<Identity, Error> {
        if let Ok(identity) = check(&self.rules.get()) {
            return Ok(identity);
        }
        // Denials are rare, so the box keeps the future of all other requests small.
        let caught_up = Box::pin(async {
            let deadline = context.deadline.min(Instant::now() + CATCH_UP_MAX);
            self.catch_up(&Context { deadline, ..*context }).await
        });
        match caught_up.await {
            // The credentials may be newer than the rules of this node, so the client should retry.
            Err(error) if context.caller != Caller::Anonymous => Err(Error {
                detail: format!(
                    "this node cannot confirm the credentials or permissions: {}",
                    error.code.title().to_lowercase()
                ),
                ..error
            }),
            Ok(()) | Err(_) => check(&self.rules.get()),
        }
    }

    /// Authorizes a request, and counts it for the rates of its quotas.
    pub(crate) async fn admit(
        &self,
        context: &Context<'_>,
        need: Need<'_>,
    ) -> Result<Identity, Error> {
        let identity = self.authorize(context, need).await?;
        let admitted = self.limits.quotas.admit(context, &identity, need);
        admitted.map_err(|error| self.limits.refusals.note(error))?;
        Ok(identity)
    }

    /// Checks a request against rules that contain all acknowledged changes.
    pub(crate) async fn authorize_current(
        &self,
        context: &Context<'_>,
        need: Need<'_>,
    ) -> Result<Identity, Error> {
        if !context.caller.is_node() {
            self.wait_linearizable(context).await?;
        }
        self.clock.authorize(&self.rules.get(), &context.caller, need)
    }

    /// Waits until this node has applied all acknowledged changes, for a client that may have no credentials.
    pub(crate) async fn catch_up(&self, context: &Context<'_>) -> Result<(), Error> {
        let late = || {
            Error::new(
                ErrorCode::Overloaded,
                "too many requests wait for a check of their credentials",
            )
            .retry_after(1000)
        };
        // Anyone can cause this wait, so without the permits strangers could fill the request queue.
        let _permit = self.wait(context, self.catch_ups.acquire(), late).await?;
        self.wait_linearizable(context).await?;
        Ok(())
    }
}
