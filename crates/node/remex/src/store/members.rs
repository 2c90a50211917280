//! Changes of the cluster's membership.

use remex_model::{Context, Error, ErrorCode, MemberAction, MemberRequest, MemberRole, MemberView};

use super::Store;
use crate::Fatal;

impl Store {
    /// Adds the node at a peer address to the cluster of this store. Returns once the node has copied all
    /// data and votes. Any member can add a node. If the node is a member already, nothing changes.
    ///
    /// The new node must have been opened with [`super::Builder::wait`], or be the only member of a cluster
    /// to which nothing was ever written. Such a node leaves its own cluster.
    ///
    /// # Errors
    /// - [`ErrorCode::NotReady`] if no node responds at the address.
    /// - [`ErrorCode::MemberExists`] if a running member has the same name.
    /// - [`ErrorCode::OtherCluster`] if the node holds data of another cluster.
    /// - [`ErrorCode::Timeout`] if the node has not copied all data in time. It is a member then, and becomes
    ///   a voter later.
    pub async fn join(&self, peer_address: impl Into<String>) -> Result<MemberView, Error> {
        let context = self.members_context();
        let add = MemberAction::Add {
            peer_address: peer_address.into(),
            name: None,
            role: MemberRole::Voter,
            allow_pending: false,
        };
        let added = self.change(&context, add).await?;
        self.change(&context, MemberAction::Promote(added.id.to_string())).await
    }

    /// Checks all members for problems, like `remex doctor`. It needs no quorum, and takes up to 6 seconds.
    ///
    /// # Errors
    /// [`ErrorCode::Draining`] if the store is closed.
    pub async fn doctor(&self) -> Result<remex_model::monitor::Diagnosis, Error> {
        self.shared.admin.diagnose(&self.members_context()).await
    }

    /// Removes this node permanently from its cluster and closes the store, for all clones of the handle. A
    /// leader transfers leadership first. The node can only join a cluster again with an empty directory.
    ///
    /// # Errors
    /// The store stays open after these errors:
    /// - [`ErrorCode::WouldLoseQuorum`] if the node is the last voter, or if the remaining members have no
    ///   quorum.
    /// - [`ErrorCode::Timeout`] if the cluster did not confirm the removal in time.
    pub async fn leave(&self) -> Result<(), Error> {
        let context = self.members_context();
        let local = self.shared.admin.node().id.to_string();
        let removed = async {
            match self.failed().await {
                Fatal::Removed(_) => Ok(()),
                Fatal::Failed(reason) | Fatal::Conflict(reason) => {
                    Err(Error::new(ErrorCode::NotReady, reason))
                }
            }
        };
        tokio::pin!(removed);
        tokio::select! {
            // The leader may disconnect this node before its response arrives. So the node also waits for the
            // removal itself.
            removed = &mut removed => removed?,
            changed = self.change(&context, MemberAction::Remove(local)) => {
                changed?;
                // The leader has removed this node. Waits until the node has stored that on disk.
                match tokio::time::timeout_at(context.deadline.into(), removed).await {
                    Ok(removed) => removed?,
                    Err(_elapsed) => {
                        tracing::warn!(
                            "this node was removed from its cluster, but has not stored the \
                             removal yet; closing the node anyway"
                        );
                    }
                }
            }
        }
        match self.close().await {
            Ok(()) | Err(Fatal::Removed(_)) => Ok(()),
            Err(Fatal::Failed(reason) | Fatal::Conflict(reason)) => {
                Err(Error::new(ErrorCode::Internal, reason))
            }
        }
    }

    /// Removes a member permanently, by name or id. If its node runs, it stops. Any member can remove another
    /// one.
    ///
    /// # Errors
    /// - [`ErrorCode::MemberNotFound`] if the cluster has no such member.
    /// - [`ErrorCode::WouldLoseQuorum`] if the remaining members have no quorum.
    /// - [`ErrorCode::ChangeInProgress`] if another change of the membership takes too long.
    /// - [`ErrorCode::Timeout`] if the cluster did not confirm the removal in time.
    pub async fn remove(&self, member: impl Into<String>) -> Result<MemberView, Error> {
        self.change(&self.members_context(), MemberAction::Remove(member.into())).await
    }

    async fn change(
        &self,
        context: &Context<'_>,
        action: MemberAction,
    ) -> Result<MemberView, Error> {
        self.shared.admin.change_members(context, MemberRequest { action, force: false }).await
    }
}
