//! How this node becomes a member. The [`joiner`] chooses one of four ways, usually after a round of [`discovery`]:
//!
//! - New nodes [`create`] a cluster together, for which each of them gives a [`promise`].
//! - A listed node that starts later makes a [`claim`] to the id that the cluster has reserved for it.
//! - An [`applicant`] asks an existing cluster to add it.
//! - A member adds the node, and sends it an [`invitation`].
//!
//! Requests of other nodes can change the phase of this node at any time. So each step checks the phase and changes it under
//! one lock of the identity.

mod applicant;
pub(super) mod claim;
mod create;
pub(super) mod discovery;
pub(super) mod invitation;
pub(super) mod joiner;
mod problem;
pub(super) mod promise;
