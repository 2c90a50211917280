//! Applies log entries that change the membership.

use std::sync::Arc;

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::{Index, Membership, MembershipChange, MembershipError, ProposalId, Term};

use crate::error::Fatal;
use crate::state::State;

/// The result of applying a membership change. All nodes get the same result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedMembership {
    /// The id of the proposal.
    pub id: ProposalId,
    /// The membership after this entry.
    pub membership: Arc<Membership>,
    /// Whether the change was valid. An invalid change does not modify the membership.
    pub accepted: Result<(), MembershipError>,
}

impl<E: Engine> State<E> {
    /// Applies a committed entry with an encoded [`MembershipChange`]. Modifies only memory.
    ///
    /// # Errors
    /// Returns an error if the entry is not the next one or cannot be decoded. Then the state is
    /// unchanged.
    pub fn apply_membership(
        &mut self,
        index: Index,
        term: Term,
        payload: Bytes,
    ) -> Result<AppliedMembership, Fatal> {
        self.check_next(index)?;
        let MembershipChange { id, changes } =
            MembershipChange::decode(payload).map_err(|source| Fatal::Entry { index, source })?;
        let meta = &mut self.meta;
        let accepted = meta.membership.after(&changes).map(|membership| {
            assert!(
                membership.version() >= meta.membership.version(),
                "the cluster version never decreases"
            );
            assert!(
                !(meta.membership.is_joint() && membership.is_joint()),
                "a joint membership ends before the next change"
            );
            meta.digest.membership(&membership);
            meta.membership = Arc::new(membership);
        });
        if accepted.is_err() {
            meta.digest.invalid_change(id.sequence);
        }
        (meta.applied, meta.term) = (index, term);
        Ok(AppliedMembership { id, membership: Arc::clone(&meta.membership), accepted })
    }
}
