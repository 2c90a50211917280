//! The context of a request: deadline, caller, request id and consistency.

use std::fmt;
use std::net::SocketAddr;
use std::time::Instant;

use crate::auth::{Name, TokenHash};
use crate::{Error, ErrorCode, NodeId};

/// Properties that every request has, independent of its operation.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a> {
    /// The caller waits until this moment. If it passes after a write was proposed, the outcome of the
    /// write is unknown. In every other case the request has no effect.
    pub deadline: Instant,
    /// Sender of the request.
    pub caller: Caller,
    /// Address of the client. `None` for calls within the process.
    pub address: Option<SocketAddr>,
    /// Whether the caller needs the values that a write replaces. They require the permission to read.
    pub wants_previous: bool,
    /// Whether the call continues a request that already counted for the rate of a quota.
    pub is_follow_up: bool,
    /// Identifies the request in log lines and in its response. Empty for calls within the process.
    pub request_id: &'a str,
    /// Consistency of a read, a watch or a snapshot. Writes ignore it.
    pub consistency: Consistency,
}

impl Context<'_> {
    /// Returns the context of a linearizable request without a request id.
    pub fn until(deadline: Instant) -> Self {
        Self {
            deadline,
            caller: Caller::Anonymous,
            address: None,
            wants_previous: false,
            is_follow_up: false,
            request_id: "",
            consistency: Consistency::Linearizable,
        }
    }

    /// Returns the context of a request that the node or its embedding program makes.
    pub fn of_node(deadline: Instant) -> Self {
        Self { caller: Caller::Node, ..Self::until(deadline) }
    }

    /// Returns the same context with another consistency.
    pub fn with(self, consistency: Consistency) -> Self {
        Self { consistency, ..self }
    }
}

/// Sender of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "a released variant cannot get a box")]
pub enum Caller {
    /// A client without credentials.
    Anonymous,
    /// A client with a token, which may be invalid.
    Token(TokenHash),
    /// A client with a verified certificate that has this common name.
    Certificate(Name),
    /// A client that has sent a correct password. The number is the revision of the rules that has set the password.
    Password(u64),
    /// The node itself, or the program that embeds the node.
    Node,
    /// Another node of the cluster, on behalf of its client.
    Peer(NodeId),
}

impl Caller {
    /// Returns whether the caller is a node. Permissions do not apply to nodes.
    pub fn is_node(&self) -> bool {
        matches!(self, Self::Node | Self::Peer(_))
    }

    /// Returns the error for this caller if its credentials belong to no user.
    pub fn unauthenticated(&self) -> Error {
        let detail = match self {
            Self::Anonymous | Self::Node | Self::Peer(_) => "the request has no token".to_owned(),
            Self::Token(_) => "the token is unknown, expired or revoked".to_owned(),
            Self::Certificate(name) => {
                format!("the user `{name}` of the certificate does not exist")
            }
            Self::Password(_) => {
                return Error::new(
                    ErrorCode::Unauthenticated,
                    "the user name or the password is wrong",
                )
                .hint("root can set a new password: remex auth user passwd USER");
            }
        };
        Error::new(ErrorCode::Unauthenticated, detail)
    }
}

impl fmt::Display for Caller {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Anonymous => formatter.write_str("anonymous"),
            Self::Token(hash) => write!(formatter, "token {hash:?}"),
            Self::Certificate(name) => write!(formatter, "certificate of {name}"),
            Self::Password(_) => formatter.write_str("password"),
            Self::Node => formatter.write_str("this node"),
            Self::Peer(id) => write!(formatter, "node {id}"),
        }
    }
}

/// Consistency of a read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Consistency {
    /// The read returns every write that any node acknowledged before the read began.
    #[default]
    Linearizable,
    /// The read returns the state of this node at one revision, which may be old.
    Stale,
}
