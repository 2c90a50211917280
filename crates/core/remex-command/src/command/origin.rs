//! The origin of a command: the sender of the request.
//!
//! The origin is a prefix of the encoded command, so a retry has the same bytes after the prefix:
//!
//! ```text
//! u8 version = 3, u8 flags = 8
//! u8 caller: 0 anonymous | 1 token, 32 bytes hash | 2 certificate, bytes name | 3 password, u64 revision
//!            | 4 node | 5 peer, u64 id
//! u8 has address, [16 bytes IPv6 or mapped IPv4 address, u16 port]
//! bytes request id, u8 wants previous values
//! ```

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;

use crate::auth::{Name, TokenHash};
use crate::{Caller, Context, DecodeError, Decoder, Encoder, NodeId};

const MARK: [u8; 2] = [3, 8];

/// The parts of a [`Context`] that all nodes need to apply a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    /// See [`Context::caller`].
    pub caller: Caller,
    /// See [`Context::address`].
    pub address: Option<SocketAddr>,
    /// See [`Context::request_id`].
    pub request_id: String,
    /// See [`Context::wants_previous`].
    pub wants_previous: bool,
}

impl Origin {
    /// Returns the origin of a request.
    pub fn of(context: &Context<'_>) -> Self {
        let Context { caller, address, request_id, wants_previous, .. } = *context;
        Self { caller, address, request_id: request_id.to_owned(), wants_previous }
    }

    /// Appends the encoded origin. An encoded command without an origin must follow.
    pub fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.raw(&MARK);
        match &self.caller {
            Caller::Anonymous => encoder.u8(0),
            Caller::Token(hash) => {
                encoder.u8(1);
                encoder.raw(&hash.0);
            }
            Caller::Certificate(name) => {
                encoder.u8(2);
                encoder.bytes(name.as_str().as_bytes());
            }
            Caller::Password(revision) => {
                encoder.u8(3);
                encoder.u64(*revision);
            }
            Caller::Node => encoder.u8(4),
            Caller::Peer(id) => {
                encoder.u8(5);
                encoder.u64(id.0);
            }
        }
        encoder.bool(self.address.is_some());
        if let Some(address) = self.address {
            encoder.raw(&match address.ip() {
                IpAddr::V4(ip) => ip.to_ipv6_mapped().octets(),
                IpAddr::V6(ip) => ip.octets(),
            });
            encoder.raw(&address.port().to_le_bytes());
        }
        encoder.bytes(self.request_id.as_bytes());
        encoder.bool(self.wants_previous);
    }

    /// Splits an encoded command into its origin and the remaining bytes.
    ///
    /// # Errors
    /// Fails if the origin is invalid.
    pub fn split(command: Bytes) -> Result<(Option<Box<Self>>, Bytes), DecodeError> {
        if !command.starts_with(&MARK) {
            return Ok((None, command));
        }
        let mut decoder = Decoder::new(command.slice(MARK.len()..));
        let caller = match decoder.u8("kind of caller")? {
            0 => Caller::Anonymous,
            1 => Caller::Token(TokenHash(decoder.array("token hash")?)),
            2 => Caller::Certificate(Name::decode(&mut decoder)?),
            3 => Caller::Password(decoder.u64("revision of the password")?),
            4 => Caller::Node,
            5 => Caller::Peer(NodeId(decoder.u64("node id")?)),
            other => return Err(DecodeError::unknown("kind of caller", other)),
        };
        let mut address = None;
        if decoder.bool("has address")? {
            let ip = IpAddr::from(decoder.array::<16>("address")?).to_canonical();
            address = Some(SocketAddr::new(ip, u16::from_le_bytes(decoder.array("port")?)));
        }
        let request_id = decoder.text("request id")?;
        let wants_previous = decoder.bool("wants previous values")?;
        Ok((Some(Box::new(Self { caller, address, request_id, wants_previous })), decoder.rest()))
    }
}
