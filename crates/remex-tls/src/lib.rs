//! Certificates, TCP and TLS connections, join tokens and the peer secret. The only crate that uses the TLS library.
//!
//! Invariants:
//! - A certificate belongs to a node if its subject has `OU=remex-node`. Its common name is then the name of the node.
//!   Every other certificate belongs to a client, and its common name is the name of a user.
//! - A node replaces its certificates only by files that are complete and valid together.
//! - No error and no `Debug` output contains a key, a token or the peer secret.
//!
//! Revocation lists and session resumption are not supported.

mod authority;
mod certificate;
mod client;
mod client_files;
mod files;
mod join_token;
mod keepalive;
mod node;
mod peer_failure;
mod secret;
mod stream;
mod tcp;
#[cfg(test)]
mod tests;
mod verifier;

pub use authority::{Authority, CA_VALIDITY, NewKey, VALIDITY};
pub use certificate::{Certificate, EXPIRY_WARNING_DAYS, Kind, Subject, days_until};
pub use client::{ClientTls, explain_refusal};
pub use files::Files;
pub use join_token::JoinToken;
pub use keepalive::set_keepalive;
pub use node::{Expiry, NodeTls, Verified};
pub use peer_failure::explain_peer_failure;
pub use secret::{NONCE_BYTES, PeerSecret, Side, nonce};
pub use stream::{Encryptor, Stream};
pub use tcp::connect_tcp;

/// Why a certificate, a key or a token cannot be used. The message is one line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(String);

/// Returns a function that adds the failed action to an error.
fn failed<E: std::fmt::Display>(action: impl std::fmt::Display) -> impl FnOnce(E) -> Error {
    move |error| Error(format!("{action}: {error}"))
}
