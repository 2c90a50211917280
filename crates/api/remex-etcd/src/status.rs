//! [`Status`]: the error of an RPC, with the codes and the texts of etcd.
//!
//! Clients compare these texts, so nothing is ever added to one. An error that etcd does not have gets the text of Remex.
//!
//! The code and the text also decide whether a client sends its request again. So the conversion from an [`Error`] of the store
//! never reports a write that may have been applied as refused.
#![warn(clippy::wildcard_enum_match_arm)]

use std::borrow::Cow;

use http::StatusCode;
use remex_model::{Effect, Error, ErrorCode};

/// A status code of gRPC. The order of the variants gives their numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[expect(missing_docs, reason = "gRPC defines the codes")]
pub enum Code {
    Ok,
    Canceled,
    Unknown,
    InvalidArgument,
    DeadlineExceeded,
    NotFound,
    AlreadyExists,
    PermissionDenied,
    ResourceExhausted,
    FailedPrecondition,
    Aborted,
    OutOfRange,
    Unimplemented,
    Internal,
    Unavailable,
    DataLoss,
    Unauthenticated,
}

impl Code {
    /// All codes, each at the position of its number.
    pub(crate) const ALL: [Self; 17] = [
        Self::Ok,
        Self::Canceled,
        Self::Unknown,
        Self::InvalidArgument,
        Self::DeadlineExceeded,
        Self::NotFound,
        Self::AlreadyExists,
        Self::PermissionDenied,
        Self::ResourceExhausted,
        Self::FailedPrecondition,
        Self::Aborted,
        Self::OutOfRange,
        Self::Unimplemented,
        Self::Internal,
        Self::Unavailable,
        Self::DataLoss,
        Self::Unauthenticated,
    ];

    /// Returns the code with this number, or [`Code::Unknown`].
    pub fn from_number(number: usize) -> Self {
        Self::ALL.get(number).copied().unwrap_or(Self::Unknown)
    }

    /// Returns the status of the JSON gateway, as in grpc-gateway. For `Canceled`, its versions differ between 408 and 499.
    pub(crate) fn http_status(self) -> StatusCode {
        match self {
            Self::Ok => StatusCode::OK,
            Self::Canceled => StatusCode::REQUEST_TIMEOUT,
            Self::InvalidArgument | Self::FailedPrecondition | Self::OutOfRange => {
                StatusCode::BAD_REQUEST
            }
            Self::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
            Self::NotFound => StatusCode::NOT_FOUND,
            Self::AlreadyExists | Self::Aborted => StatusCode::CONFLICT,
            Self::PermissionDenied => StatusCode::FORBIDDEN,
            Self::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
            Self::Unimplemented => StatusCode::NOT_IMPLEMENTED,
            Self::Unknown | Self::Internal | Self::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
            Self::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            Self::Unauthenticated => StatusCode::UNAUTHORIZED,
        }
    }
}

/// Why an RPC has failed. It prints as the Go client of etcd prints it. Two values are equal if a client cannot tell them apart.
#[derive(Clone, Debug, thiserror::Error)]
#[error("rpc error: code = {code:?} desc = {message}")]
pub struct Status {
    code: Code,
    message: Cow<'static, str>,
    origin: Origin,
}

/// Where a status comes from. The transport decides on this, and clients never see it.
#[derive(Clone, Copy, Debug)]
enum Origin {
    /// A check of this API.
    Rpc,
    /// An error of the store with this code.
    Store(ErrorCode),
    /// A failed reservation for a response that needs this number of bytes.
    Memory(usize),
}

impl PartialEq for Status {
    fn eq(&self, other: &Self) -> bool {
        self.code == other.code && self.message == other.message
    }
}

impl Eq for Status {}

/// Defines a constant of [`Status`] for each line `NAME = Code "text";`. The text gets etcd's prefix.
macro_rules! etcd_errors {
    ($($name:ident = $code:ident $text:literal;)*) => {
        impl Status {
            $(
                #[doc = concat!("`etcdserver: ", $text, "`")]
                pub const $name: Self = Self::fixed(Code::$code, concat!("etcdserver: ", $text));
            )*
        }
    };
}

etcd_errors! {
    EMPTY_KEY = InvalidArgument "key is not provided";
    KEY_NOT_FOUND = InvalidArgument "key not found";
    VALUE_PROVIDED = InvalidArgument "value is provided";
    LEASE_PROVIDED = InvalidArgument "lease is provided";
    TOO_MANY_OPERATIONS = InvalidArgument "too many operations in txn request";
    DUPLICATE_KEY = InvalidArgument "duplicate key given in txn request";
    INVALID_SORT_OPTION = InvalidArgument "invalid sort option";
    MEMBER_URLS_INVALID = InvalidArgument "given member URLs are invalid";
    REQUEST_TOO_LARGE = InvalidArgument "request is too large";
    USER_EMPTY = InvalidArgument "user name is empty";
    ROLE_EMPTY = InvalidArgument "role name is empty";
    AUTHENTICATION_FAILED = InvalidArgument "authentication failed, invalid user ID or password";
    PERMISSION_NOT_GIVEN = InvalidArgument "permission not given";
    AUTH_REVISION_OLD = InvalidArgument "revision of auth store is old";
    INVALID_AUTH_MANAGEMENT = InvalidArgument "invalid auth management";
    DOWNGRADE_VERSION_FORMAT = InvalidArgument "wrong downgrade target version format";
    DOWNGRADE_VERSION_INVALID = InvalidArgument "invalid downgrade target version";
    COMPACTED = OutOfRange "mvcc: required revision has been compacted";
    FUTURE_REVISION = OutOfRange "mvcc: required revision is a future revision";
    LEASE_TTL_TOO_LARGE = OutOfRange "too large lease TTL";
    NO_SPACE = ResourceExhausted "mvcc: database space exceeded";
    TOO_MANY_REQUESTS = ResourceExhausted "too many requests";
    LEASE_NOT_FOUND = NotFound "requested lease not found";
    MEMBER_NOT_FOUND = NotFound "member not found";
    LEASE_EXISTS = FailedPrecondition "lease already exists";
    PEER_URLS_EXIST = FailedPrecondition "Peer URLs already exists";
    NOT_ENOUGH_STARTED = FailedPrecondition "re-configuration failed due to not enough started members";
    NOT_A_LEARNER = FailedPrecondition "can only promote a learner member";
    LEARNER_NOT_READY = FailedPrecondition "can only promote a learner member which is in sync with leader";
    TOO_MANY_LEARNERS = FailedPrecondition "too many learner members in cluster";
    ROOT_USER_MISSING = FailedPrecondition "root user does not exist";
    ROOT_ROLE_MISSING = FailedPrecondition "root user does not have root role";
    USER_EXISTS = FailedPrecondition "user name already exists";
    USER_NOT_FOUND = FailedPrecondition "user name not found";
    ROLE_EXISTS = FailedPrecondition "role name already exists";
    ROLE_NOT_FOUND = FailedPrecondition "role name not found";
    ROLE_NOT_GRANTED = FailedPrecondition "role is not granted to the user";
    PERMISSION_NOT_GRANTED = FailedPrecondition "permission is not granted to the role";
    AUTH_NOT_ENABLED = FailedPrecondition "authentication is not enabled";
    NOT_LEADER = FailedPrecondition "not leader";
    NOT_FOR_LEARNER = FailedPrecondition "rpc not supported for learner";
    BAD_TRANSFEREE = FailedPrecondition "bad leader transferee";
    NO_DOWNGRADE = FailedPrecondition "no inflight downgrade job";
    NO_LEADER = Unavailable "no leader";
    STOPPED = Unavailable "server stopped";
    TIMEOUT = Unavailable "request timed out";
    UNHEALTHY = Unavailable "unhealthy cluster";
    INVALID_TOKEN = Unauthenticated "invalid auth token";
    PERMISSION_DENIED = PermissionDenied "permission denied";
    CORRUPT = DataLoss "corrupt cluster";
}

impl Status {
    /// The timeout of the client has passed.
    pub(crate) const DEADLINE_EXCEEDED: Self =
        Self::fixed(Code::DeadlineExceeded, "context deadline exceeded");

    /// Creates an error that etcd has no fixed text for.
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self { code, message: message.into().into(), origin: Origin::Rpc }
    }

    /// Like [`Status::new`], without an allocation.
    pub const fn fixed(code: Code, message: &'static str) -> Self {
        Self { code, message: Cow::Borrowed(message), origin: Origin::Rpc }
    }

    /// Returns the error of a request that must wait for memory, and then begin again.
    pub(crate) fn needs_memory(bytes: usize) -> Self {
        Self { origin: Origin::Memory(bytes), ..Self::TOO_MANY_REQUESTS }
    }

    /// Returns the error for a response that exceeds a limit.
    pub(crate) fn too_large(bytes_max: usize) -> Self {
        let message = format!(
            "the response needs more than {bytes_max} bytes, which is the limit; read the range in pages with a limit"
        );
        Self::new(Code::ResourceExhausted, message)
    }

    /// Returns the error for an outcome that the command cannot have.
    pub(crate) fn unexpected_result() -> Self {
        Error::new(ErrorCode::Internal, "the result of the write does not match its operation")
            .into()
    }

    /// Returns the status code.
    pub fn code(&self) -> Code {
        self.code
    }

    /// Returns the text.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Returns whether this is [`Status::TOO_MANY_REQUESTS`] with any code, because etcd 3.5 sends its text with
    /// [`Code::Unknown`].
    pub fn is_overload(&self) -> bool {
        self.message == Self::TOO_MANY_REQUESTS.message
    }

    /// Returns the code of the store's error that this status reports.
    pub(crate) fn cause(&self) -> Option<ErrorCode> {
        if let Origin::Store(code) = self.origin { Some(code) } else { None }
    }

    /// Returns the memory for which the request must wait, if the status comes from [`Status::needs_memory`].
    pub(crate) fn needed_bytes(&self) -> Option<usize> {
        if let Origin::Memory(bytes) = self.origin { Some(bytes) } else { None }
    }

    /// Returns the text of an error of Remex, followed by its hint.
    pub(crate) fn described(code: Code, error: &Error) -> Self {
        match &error.hint {
            Some(hint) => Self::new(code, format!("{}; {hint}", error.detail)),
            None => Self::new(code, &error.detail),
        }
    }

    /// Returns the status after which clients resume their watches. They give up after other codes, and after
    /// [`Status::NO_LEADER`], which etcd sends only to a stream that requires a leader.
    pub(crate) fn resumable(error: &Error) -> Self {
        let status = Self::from(error.clone());
        if status.code == Code::Unavailable && status != Self::NO_LEADER {
            return status;
        }
        Self::described(Code::Unavailable, error)
    }
}

/// Returns the code that a client gets for an error.
fn code_for_client(error: &Error) -> ErrorCode {
    use ErrorCode as E;
    // Clients take these errors as a proof that nothing was written, and send the request again. So if the write may have
    // been applied, they get a timeout, which promises nothing.
    let is_refusal = matches!(
        error.code,
        E::Unauthenticated | E::Overloaded | E::RateLimited | E::NoLeader | E::NotReady
    );
    if is_refusal && error.effect != Effect::None {
        return E::Timeout;
    }
    error.code
}

impl From<Error> for Status {
    fn from(error: Error) -> Self {
        use ErrorCode as E;
        let described = |code| Self::described(code, &error);
        let cause = code_for_client(&error);
        let status = match cause {
            E::Unauthenticated => Self::INVALID_TOKEN,
            E::Denied => Self::PERMISSION_DENIED,
            E::KeyNotFound => Self::KEY_NOT_FOUND,
            E::Compacted => Self::COMPACTED,
            E::FutureRevision => Self::FUTURE_REVISION,
            E::LeaseNotFound => Self::LEASE_NOT_FOUND,
            E::MemberNotFound => Self::MEMBER_NOT_FOUND,
            E::MemberExists => Self::PEER_URLS_EXIST,
            E::WouldLoseQuorum => Self::NOT_ENOUGH_STARTED,
            E::ChangeInProgress => Self::UNHEALTHY,
            E::ValueTooLarge | E::RequestTooLarge => Self::REQUEST_TOO_LARGE,
            E::Overloaded | E::RateLimited => Self::TOO_MANY_REQUESTS,
            E::NoSpace => Self::NO_SPACE,
            E::NoLeader => Self::NO_LEADER,
            E::NotReady => described(Code::Unavailable),
            E::Draining => Self::STOPPED,
            E::Timeout => Self::TIMEOUT,
            E::QuotaExceeded => described(Code::ResourceExhausted),
            E::BadRequest
            | E::InvalidKey
            | E::KeyTooLong
            | E::InvalidJson
            | E::UnknownParameter
            | E::UnsupportedMediaType => described(Code::InvalidArgument),
            E::RevisionMismatch
            | E::AlreadyExists
            | E::Conflict
            | E::Refused
            | E::LockHeld
            | E::RequestTooOld
            | E::OtherCluster => described(Code::FailedPrecondition),
            E::NotFound => described(Code::NotFound),
            E::MethodNotAllowed => described(Code::Unimplemented),
            E::Internal => {
                tracing::error!(
                    detail = error.detail,
                    "request failed because of an internal error"
                );
                described(Code::Internal)
            }
        };
        Self { origin: Origin::Store(cause), ..status }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_that_may_be_applied_is_never_reported_as_refused() {
        for (code, refusal) in [
            (ErrorCode::Unauthenticated, Status::INVALID_TOKEN),
            (ErrorCode::Overloaded, Status::TOO_MANY_REQUESTS),
            (ErrorCode::NoLeader, Status::NO_LEADER),
        ] {
            assert_eq!(Status::from(Error::new(code, "why")), refusal);
            let status = Status::from(Error::new(code, "why").effect_unknown());
            assert_eq!((status.cause(), status), (Some(ErrorCode::Timeout), Status::TIMEOUT));
        }
    }

    #[test]
    fn failure_of_the_node_lets_clients_resume_their_watches() {
        let status = |code| Status::resumable(&Error::new(code, "why"));
        assert_eq!(status(ErrorCode::Draining), Status::STOPPED);
        for code in [ErrorCode::NotReady, ErrorCode::NoLeader, ErrorCode::Overloaded] {
            assert_eq!(status(code), Status::new(Code::Unavailable, "why"));
        }
    }
}
