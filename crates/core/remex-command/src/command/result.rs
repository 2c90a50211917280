//! The result of one write, and the reasons why a write is impossible.

use remex_input::hint::for_http;

use crate::{Error, ErrorCode, Key, Record, Revision, SessionRequest, TransactionResult, Write};

/// Why a write is impossible in the current state of the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The lease with this id does not exist.
    LeaseNotFound(u64),
    /// A lease with this id already exists.
    LeaseExists(u64),
    /// The key does not exist, and the write needs its value.
    KeyNotFound(Key),
    /// The session of the request has ended.
    SessionEnded(u64),
    /// The session has forgotten the outcome of the request, because the client has received it.
    RequestTooOld(SessionRequest),
    /// The ranges that a transaction deletes or compares have more than [`Write::range_keys_max`] keys together.
    TooManyKeys,
    /// A transaction compares more than [`crate::Transaction::JSON_BYTES_MAX`] bytes as JSON.
    TooMuchJson,
    /// The store already has [`crate::LEASES_MAX`] leases.
    TooManyLeases,
    /// The store already has [`crate::SESSIONS_MAX`] client sessions.
    TooManySessions,
    /// The rules of the cluster forbid the command. This outcome is not stored for the idempotency key.
    Rejected(Box<Error>),
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Rejected(error) => *error,
            Failure::LeaseNotFound(lease) => Self::new(
                ErrorCode::LeaseNotFound,
                format!("the lease {lease:016x} does not exist"),
            )
            .hint("the lease may have expired: grant a new one, and write the keys again"),
            Failure::LeaseExists(lease) => {
                Self::new(ErrorCode::Conflict, format!("the lease {lease:016x} already exists"))
                    .hint("omit the id, and the node chooses an unused one")
            }
            Failure::KeyNotFound(key) => {
                let key = String::from_utf8_lossy(key.as_bytes()).into_owned();
                Self::new(ErrorCode::KeyNotFound, format!("the key `{key}` does not exist"))
            }
            Failure::SessionEnded(session) => {
                Self::new(ErrorCode::RequestTooOld, format!("the session {session:x} has ended"))
                    .hint("if this was a retry, read the keys to see whether the write was applied")
                    .effect_unknown()
            }
            Failure::RequestTooOld(SessionRequest { lease, number, .. }) => {
                let detail = format!(
                    "the session {lease:x} no longer stores the outcome of request {number}"
                );
                Self::new(ErrorCode::RequestTooOld, detail)
                    .hint("give each new request a higher number, and send the same numbers in its retries")
                    .effect_unknown()
            }
            Failure::TooManyLeases => {
                let detail =
                    format!("the cluster has reached its limit of {} leases", crate::LEASES_MAX);
                Self::new(ErrorCode::Conflict, detail)
                    .hint("revoke unused leases, or attach several keys to one lease")
            }
            // After a conflict, the Rust client writes without a session.
            Failure::TooManySessions => {
                let detail = format!(
                    "the cluster has reached its limit of {} sessions",
                    crate::SESSIONS_MAX
                );
                Self::new(ErrorCode::Conflict, detail)
                    .hint("close unused sessions, or write without a session")
            }
            Failure::TooMuchJson => {
                let max = crate::Transaction::JSON_BYTES_MAX;
                let detail = format!("the transaction compares more than {max} bytes of JSON");
                Self::new(ErrorCode::RequestTooLarge, detail)
                    .hint("compare fewer values, or compare their revisions")
            }
            Failure::TooManyKeys => {
                let (max, old_max) = (Write::LARGE_RANGE_KEYS_MAX, Write::DELETE_RANGE_KEYS_MAX);
                let detail = format!(
                    "the ranges of the transaction have too many keys together; the limit is {max}, \
                     or {old_max} below cluster version 4"
                );
                Self::new(ErrorCode::RequestTooLarge, detail).hint(for_http(
                    "use smaller ranges; to delete many keys without a transaction, send \
                     DELETE /v1/kv?prefix=PREFIX",
                ))
            }
        }
    }
}

/// The result of one [`crate::Write`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteResult {
    /// Result of a put.
    Put {
        /// Revision of the write that created the key.
        create_revision: Revision,
        /// Number of writes to the key since its creation, including this write.
        version: u64,
        /// The replaced record. Always `None` if [`crate::Written::repeated`] is set.
        previous: Option<Record>,
    },
    /// Result of a delete.
    Deleted {
        /// Number of deleted keys.
        count: u64,
        /// The deleted record of a [`crate::Write::Delete`]. Always `None` if [`crate::Written::repeated`] is set.
        previous: Option<Record>,
    },
    /// Result of a [`Write::GrantLease`] or a [`Write::RenewLease`].
    Lease {
        /// The lease.
        lease: u64,
        /// Time from now to the end of the lease, in milliseconds.
        ttl_ms: u64,
    },
    /// Result of a [`Write::Set`].
    Set,
    /// Result of a [`Write::Transaction`].
    Transaction(TransactionResult),
}
