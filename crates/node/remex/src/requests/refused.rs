//! The refusals of the [`RequestHandler`] whose cause depends on the other members.

use remex_model::{ClusterVersion, Context, Error, ErrorCode, RefusalCause};

use crate::peers::no_leader::no_leader;
use crate::requests::handler::RequestHandler;

impl RequestHandler {
    /// Returns the error for a full queue. Without a leader, it names that as the cause instead of overload.
    pub(super) fn explain_full_queue(&self, error: Error) -> Error {
        let leaderless = self.replica().filter(|replica| replica.cluster.leader().is_none());
        leaderless.map_or_else(|| self.limits.refusals.note(error), |it| no_leader(&it.cluster))
    }

    /// Waits until the cluster version is at least `version`, for a request that otherwise fails.
    pub(super) async fn require_version(
        &self,
        context: &Context<'_>,
        version: ClusterVersion,
    ) -> Result<(), Error> {
        self.membership.leader.require_version(version, context).await.inspect_err(|error| {
            if error.code == ErrorCode::NotReady && !context.caller.is_node() {
                self.limits.refusals.record(RefusalCause::ClusterVersion, &error.detail);
            }
        })
    }
}
