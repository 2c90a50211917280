//! [`RequestKey`]: how the state recognizes a retry.

use bytes::Bytes;

/// An idempotency key: the cluster applies a write with this key once, even if the client sends it
/// several times. The replicated state stores the key with the outcome of the write for some time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RequestKey {
    /// A text that the client has chosen. The store forgets it after some tens of thousands of other writes.
    Text(Bytes),
    /// A request of a session. The store keeps its outcome until the client has received it.
    Session(SessionRequest),
}

/// A numbered request of a client session. A retry has the same values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionRequest {
    /// The lease of the session. The session ends with its lease, and each request renews it.
    pub lease: u64,
    /// Number of the request. Each request of a session has a higher number than those before it.
    pub number: u64,
    /// The lowest number of a request that has no response yet. The store forgets the requests before it.
    pub first_open: u64,
}
