//! Requests of simulated clients and the responses of nodes.

use std::sync::Arc;

use remex_command::{GetResponse, Key, Proposal, Receipt};

/// Identifies one attempt of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RequestId {
    pub(crate) client: usize,
    pub(crate) attempt: u64,
}

#[derive(Clone, Debug)]
pub(crate) enum ClientRequest {
    Write(Arc<Proposal>),
    Read(Key),
}

#[derive(Clone, Debug)]
pub(crate) enum ClientResponse {
    Written(Receipt),
    Read(GetResponse),
    /// The request certainly had no effect.
    NotApplied,
    /// The write may have been applied, or may be applied later.
    Unknown,
}
