//! Decides when users and roles raise the cluster version to [`ClusterVersion::WIDE_ACCOUNTS`].
//!
//! A higher version ends the way back to an earlier release, so only a valid change that needs it may raise it.

use remex_command::{Op, Proposal, Receipt};
use remex_model::{Caller, ClusterVersion, Context, Error, ErrorCode, Origin};

use crate::requests::handler::RequestHandler;

impl RequestHandler {
    /// Proposes a command that can name users or roles.
    pub(super) async fn commit_for_accounts(
        &self,
        context: &Context<'_>,
        proposal: Proposal,
    ) -> Result<Receipt, Error> {
        if self.has_wide_accounts() {
            return self.commit(context, proposal).await;
        }
        if proposal.since() >= ClusterVersion::WIDE_ACCOUNTS {
            // The dry run fails for a mistyped name, before `commit` raises the version for it.
            let follow_up = Context { is_follow_up: true, ..*context };
            self.check_write(&follow_up, proposal.clone()).await.map(drop)?;
        }
        match self.commit(context, proposal.clone()).await {
            Err(error)
                if error.code == ErrorCode::Conflict && self.needs_higher_limits(&proposal.op) => {}
            result => return result,
        }
        self.require_version(context, ClusterVersion::WIDE_ACCOUNTS).await?;
        self.commit(context, proposal).await
    }

    /// Returns the sender of a request in a form that all members can decode.
    pub(super) fn origin_for_log(&self, context: &Context<'_>) -> Origin {
        let mut origin = Origin::of(context);
        // Any certificate of the CA can have such a name. As long as no user has it, the client is anonymous anyway.
        if let Caller::Certificate(name) = &context.caller
            && !name.is_plain()
            && !self.has_wide_accounts()
            && !self.rules.get().users.contains_key(name)
        {
            origin.caller = Caller::Anonymous;
        }
        origin
    }

    fn has_wide_accounts(&self) -> bool {
        let Some(replica) = self.replica() else { return false };
        replica.cluster.membership().version() >= ClusterVersion::WIDE_ACCOUNTS
    }

    fn needs_higher_limits(&self, op: &Op) -> bool {
        let Op::Auth(change) = op.regular() else { return false };
        let after = self.rules.get().with_change(change, self.clock.now().to_stored_ms());
        after.is_ok_and(|rules| rules.needs_wide_accounts())
    }
}
