//! The error that clients see.

use std::fmt;

use thiserror::Error as ThisError;

use crate::Revision;

/// Whether a failed request may have been applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The request was not applied, and will not be. A retry is safe.
    None,
    /// The request may have been applied, or may still be applied later. Only a read shows which.
    Unknown,
}

/// Whether a retry of the same request can succeed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retry {
    /// A retry fails too.
    Never,
    /// A retry after a pause can succeed.
    After {
        /// Time until the next attempt, in milliseconds.
        pause_ms: u64,
    },
}

/// A category of error codes. Each API maps the kinds to its own status codes, and treats a single
/// [`ErrorCode`] separately only where its protocol does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ErrorKind {
    /// The request is malformed, exceeds a limit, or is not supported.
    Invalid,
    /// The caller has no permission for the request.
    Denied,
    /// The key, member or path in the request does not exist.
    NotFound,
    /// The revision is not in the stored history.
    OutOfRange,
    /// The request is valid, but the current state of the store or the cluster forbids it.
    Refused,
    /// A resource is exhausted: memory for requests, or disk space.
    Exhausted,
    /// The node or the cluster cannot serve requests at the moment.
    Unavailable,
    /// The deadline has passed.
    Timeout,
    /// A bug in Remex.
    Internal,
}

/// The cause of an error. The names of the codes are part of the API, and their meaning never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ErrorCode {
    /// The request is malformed.
    BadRequest,
    /// The key is empty, or has characters that the API does not accept.
    InvalidKey,
    /// The key is longer than the limit.
    KeyTooLong,
    /// The request body must be JSON and is not.
    InvalidJson,
    /// The request has an unknown query parameter.
    UnknownParameter,
    /// The request has no valid credentials.
    Unauthenticated,
    /// The user lacks a permission, or the request may come from a web page of another site.
    Denied,
    /// The key does not exist.
    KeyNotFound,
    /// The requested revision is older than the stored history.
    Compacted,
    /// The store has not reached the requested revision.
    FutureRevision,
    /// The key has another revision than the condition requires.
    RevisionMismatch,
    /// The key exists, but the condition requires that it does not.
    AlreadyExists,
    /// The request conflicts with an earlier request, or with the state of the cluster.
    Conflict,
    /// A node with a newer version refused the request with a code that this version does not know.
    Refused,
    /// The store has no lease with this id.
    LeaseNotFound,
    /// Another client holds the lock.
    LockHeld,
    /// The session of the request has ended, or no longer stores the outcome of the request.
    RequestTooOld,
    /// The cluster has no member with this name or id.
    MemberNotFound,
    /// The cluster already has a member with this name or address.
    MemberExists,
    /// The node has data of another cluster, so it cannot become a member of this cluster.
    OtherCluster,
    /// Another membership change is in progress.
    ChangeInProgress,
    /// The reachable voters would have no quorum after the change.
    WouldLoseQuorum,
    /// The value is longer than the limit.
    ValueTooLarge,
    /// The request is longer than the limit.
    RequestTooLarge,
    /// The request body has an unsupported media type or encoding.
    UnsupportedMediaType,
    /// The server has no such path.
    NotFound,
    /// The path does not support the method.
    MethodNotAllowed,
    /// Too many requests are waiting.
    Overloaded,
    /// The node knows no leader.
    NoLeader,
    /// The node cannot serve requests yet, or no longer.
    NotReady,
    /// The node is shutting down.
    Draining,
    /// The deadline has passed.
    Timeout,
    /// The disk is full.
    NoSpace,
    /// The write would exceed the bytes, keys or leases of a quota.
    QuotaExceeded,
    /// The request would exceed the rate or the watches of a quota.
    RateLimited,
    /// A bug in Remex.
    Internal,
}

impl ErrorCode {
    /// Returns the name in the API, the kind, and a short title.
    fn properties(self) -> (&'static str, ErrorKind, &'static str) {
        use ErrorKind::{
            Denied, Exhausted, Internal, Invalid, NotFound, OutOfRange, Refused, Timeout,
            Unavailable,
        };
        match self {
            Self::BadRequest => ("bad_request", Invalid, "Bad request"),
            Self::InvalidKey => ("invalid_key", Invalid, "Invalid key"),
            Self::KeyTooLong => ("key_too_long", Invalid, "Key too long"),
            Self::InvalidJson => ("invalid_json", Invalid, "Invalid JSON"),
            Self::UnknownParameter => ("unknown_parameter", Invalid, "Unknown parameter"),
            Self::Unauthenticated => ("unauthenticated", Denied, "Not authenticated"),
            Self::Denied => ("denied", Denied, "Denied"),
            Self::KeyNotFound => ("key_not_found", NotFound, "Key not found"),
            Self::Compacted => ("compacted", OutOfRange, "Revision compacted"),
            Self::FutureRevision => ("future_revision", OutOfRange, "Revision not reached"),
            Self::RevisionMismatch => ("revision_mismatch", Refused, "Revision mismatch"),
            Self::AlreadyExists => ("already_exists", Refused, "Key already exists"),
            Self::Conflict => ("conflict", Refused, "Conflict"),
            Self::Refused => ("refused", Refused, "Refused"),
            Self::LeaseNotFound => ("lease_not_found", NotFound, "Lease not found"),
            Self::RequestTooOld => ("request_too_old", Refused, "Request too old"),
            Self::LockHeld => ("lock_held", Refused, "Lock held by another client"),
            Self::MemberNotFound => ("member_not_found", NotFound, "No such member"),
            Self::MemberExists => ("member_exists", Refused, "Member already exists"),
            Self::OtherCluster => ("other_cluster", Refused, "Node belongs to another cluster"),
            Self::ChangeInProgress => ("change_in_progress", Refused, "Change in progress"),
            Self::WouldLoseQuorum => ("would_lose_quorum", Refused, "Would lose quorum"),
            Self::ValueTooLarge => ("value_too_large", Invalid, "Value too large"),
            Self::RequestTooLarge => ("request_too_large", Invalid, "Request too large"),
            Self::UnsupportedMediaType => {
                ("unsupported_media_type", Invalid, "Unsupported media type")
            }
            Self::NotFound => ("not_found", NotFound, "No such path"),
            Self::MethodNotAllowed => ("method_not_allowed", Invalid, "Method not allowed"),
            Self::Overloaded => ("overloaded", Exhausted, "Overloaded"),
            Self::NoLeader => ("no_leader", Unavailable, "No leader"),
            Self::NotReady => ("not_ready", Unavailable, "Not ready"),
            Self::Draining => ("draining", Unavailable, "Shutting down"),
            Self::Timeout => ("timeout", Timeout, "Timed out"),
            Self::NoSpace => ("no_space", Exhausted, "No space left"),
            Self::QuotaExceeded => ("quota_exceeded", Exhausted, "Quota exceeded"),
            Self::RateLimited => ("rate_limited", Exhausted, "Too many requests for a quota"),
            Self::Internal => ("internal", Internal, "Internal error"),
        }
    }

    /// Returns the kind of the errors with this code.
    pub fn kind(self) -> ErrorKind {
        self.properties().1
    }

    /// Returns the name in the API: lower case with underscores.
    pub fn as_str(self) -> &'static str {
        self.properties().0
    }

    /// Returns a short title of the error.
    pub fn title(self) -> &'static str {
        self.properties().2
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.as_str())
    }
}

/// An error that a client gets as the response to its request.
#[derive(Clone, Debug, PartialEq, Eq, ThisError)]
#[error("{code}: {detail}")]
pub struct Error {
    /// Cause of the error.
    pub code: ErrorCode,
    /// Description of the error, with the values of this request.
    pub detail: String,
    /// Advice for the caller, preferably a command.
    pub hint: Option<String>,
    /// Whether the request may have been applied.
    pub effect: Effect,
    /// Whether a retry can succeed.
    pub retry: Retry,
    /// For [`ErrorCode::Compacted`], the oldest revision that can be read. For
    /// [`ErrorCode::RevisionMismatch`] and [`ErrorCode::AlreadyExists`], the revision of the key.
    pub revision: Option<Revision>,
}

impl Error {
    /// Creates an error with [`Effect::None`] and [`Retry::Never`].
    pub fn new(code: ErrorCode, detail: impl Into<String>) -> Self {
        Self {
            code,
            detail: detail.into(),
            hint: None,
            effect: Effect::None,
            retry: Retry::Never,
            revision: None,
        }
    }

    /// Adds advice for the caller.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Sets [`Effect::Unknown`]: the request may have been applied.
    #[must_use]
    pub fn effect_unknown(mut self) -> Self {
        self.effect = Effect::Unknown;
        self
    }

    /// Sets [`Retry::After`]: a retry after this pause can succeed.
    #[must_use]
    pub fn retry_after(mut self, pause_ms: u64) -> Self {
        self.retry = Retry::After { pause_ms };
        self
    }

    /// Sets [`Error::revision`], which is the oldest readable revision or the revision of the key.
    #[must_use]
    pub fn at_revision(mut self, revision: Revision) -> Self {
        self.revision = Some(revision);
        self
    }
}
