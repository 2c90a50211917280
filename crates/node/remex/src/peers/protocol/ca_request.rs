//! Requests to the certificate authority (CA) of a cluster, and their encoding.

use remex_model::{DecodeError, Decoder, Encoder};
use remex_tls::JoinToken;

/// A request that needs the private key of the CA.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CaRequest {
    CreateToken { ttl_s: u32 },
    Sign { token: JoinToken, name: String, hosts: Vec<String>, public_key: Vec<u8> },
}

impl CaRequest {
    pub(super) fn encode(&self, encoder: &mut Encoder<'_>) {
        match self {
            Self::CreateToken { ttl_s } => {
                encoder.u8(0);
                encoder.u32(*ttl_s);
            }
            Self::Sign { token, name, hosts, public_key } => {
                encoder.u8(1);
                encoder.bytes(token.reveal().as_bytes());
                encoder.bytes(name.as_bytes());
                encoder.count(hosts.len());
                hosts.iter().for_each(|host| encoder.bytes(host.as_bytes()));
                encoder.bytes(public_key);
            }
        }
    }

    pub(super) fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        match decoder.u8("request to the CA")? {
            0 => Ok(Self::CreateToken { ttl_s: decoder.u32("time to live")? }),
            1 => Ok(Self::Sign {
                token: decode_token(decoder)?,
                name: decoder.text("name")?,
                hosts: decoder.list(4, "number of hosts", |decoder| decoder.text("host"))?,
                public_key: decoder.bytes("public key")?.to_vec(),
            }),
            other => Err(DecodeError::unknown("request to the CA", other)),
        }
    }
}

pub(super) fn decode_token(decoder: &mut Decoder) -> Result<JoinToken, DecodeError> {
    decoder.text("join token")?.parse().ok().ok_or(DecodeError::Truncated("join token"))
}
