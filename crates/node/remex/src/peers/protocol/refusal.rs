//! [`Refusal`]: why a node does not accept a connection. [`super::handshake`] describes its encoding.

use std::io;

use remex_consensus::Mark;
use remex_input::hint::Hint::ShareAuthentication;
use remex_model::{DecodeError, Decoder, Encoder};
use thiserror::Error;

use super::handshake::{decode_mark, encode_mark};

/// Why a node refuses the connection of another node. The refused node reacts differently to each code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RefusalCode {
    /// Any other reason. The refused node can try again, and may succeed later.
    Other,
    /// The refusing node belongs to no cluster, so a member can invite it.
    Waiting,
    OtherCluster,
    /// The cluster of the refusing node does not have the refused node as a member.
    NotAMember,
    /// The refused node was removed from the cluster.
    Removed,
    /// The refused node has lost log entries. The value is the last position that it had acknowledged.
    RolledBack(Mark),
    /// Another process is connected as the same member.
    Clone,
    /// One of the nodes lacks the certificate or the peer secret that the other requires. This code exists only inside a node:
    /// a stranger must get the refusal of release 0.1, which every release can read.
    Authentication,
}

/// Tells another node why it is refused.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{reason}")]
pub(crate) struct Refusal {
    pub(crate) code: RefusalCode,
    /// Explains the refusal to the operator, with the names of both nodes.
    pub(crate) reason: String,
}

impl Refusal {
    pub(crate) fn new(code: RefusalCode, reason: impl Into<String>) -> Self {
        Self { code, reason: reason.into() }
    }

    /// Returns the refusal of a stranger, in the words for the operator of this node.
    pub(crate) fn authentication() -> Self {
        let reason = format!("authentication failed; {ShareAuthentication}");
        Self::new(RefusalCode::Authentication, reason)
    }

    /// Returns whether an error of a connection is a failed authentication.
    pub(crate) fn is_authentication(error: &io::Error) -> bool {
        let refusal = error.get_ref().and_then(|source| source.downcast_ref::<Self>());
        refusal.is_some_and(|refusal| refusal.code == RefusalCode::Authentication)
    }
}

impl RefusalCode {
    pub(super) fn encode(self, encoder: &mut Encoder<'_>) {
        match self {
            Self::Other | Self::Authentication => encoder.u8(0),
            Self::Waiting => encoder.u8(1),
            Self::OtherCluster => encoder.u8(2),
            Self::NotAMember => encoder.u8(3),
            Self::Removed => encoder.u8(4),
            Self::RolledBack(mark) => {
                encoder.u8(5);
                encode_mark(mark, encoder);
            }
            Self::Clone => encoder.u8(6),
        }
    }

    pub(super) fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        Ok(match decoder.u8("refusal")? {
            0 => Self::Other,
            1 => Self::Waiting,
            2 => Self::OtherCluster,
            3 => Self::NotAMember,
            4 => Self::Removed,
            5 => Self::RolledBack(decode_mark(decoder)?),
            6 => Self::Clone,
            other => return Err(DecodeError::unknown("refusal", other)),
        })
    }
}
