//! Certificates, lookups of host names, TCP and TLS connections, join tokens and the peer secret. The only crate that uses the TLS library.
//!
//! Invariants:
//! - A certificate belongs to a node if its subject has `OU=remex-node`. Its common name is then the name of the node.
//!   Every other certificate belongs to a client, and its common name is the name of a user. Only [`ForeignRules`] and
//!   [shared certificates](NodeTls::load_shared) differ.
//! - A node replaces its certificates only by files that are complete and valid together.
//! - A new certificate is verified against its CA before it is written.
//! - No error and no `Debug` output contains a key, a token or the peer secret.
//!
//! Only ports with [`ForeignRules`] have revocation lists. Session resumption is not supported.

mod authority;
mod certificate;
mod client;
mod client_files;
#[doc(hidden)]
pub mod dns;
mod files;
mod foreign;
#[doc(hidden)]
pub mod fuzzing;
mod join_token;
mod keepalive;
mod key_type;
mod loaded;
mod node;
mod peer_failure;
mod pem;
mod private_key;
mod provider;
mod rules;
mod secret;
mod signing;
mod stream;
mod tcp;
#[cfg(test)]
mod tests;
mod validation;
mod verifier;

pub use authority::{Authority, CA_VALIDITY, NewKey, VALIDITY, create_self_signed};
pub use certificate::{Certificate, EXPIRY_WARNING_DAYS, Kind, Subject, days_until};
pub use client::{ClientTls, explain_refusal};
pub use files::Files;
pub use foreign::ForeignRules;
#[doc(hidden)]
pub use foreign::address::Location;
#[doc(hidden)]
pub use foreign::exemptions::{Exemptions, Link, Mismatch};
pub use join_token::JoinToken;
pub use keepalive::set_keepalive;
pub use loaded::Expiry;
pub use node::{NodeTls, Verified};
pub use peer_failure::explain_peer_failure;
pub use provider::install_default_provider;
pub use secret::{NONCE_BYTES, PeerSecret, Side, nonce};
pub use stream::{Encryptor, Stream};
pub use tcp::connect_tcp;

/// Why a certificate, a key or a token cannot be used. The message is one line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    message: String,
    depends_on_clock: bool,
}

impl Error {
    fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), depends_on_clock: false }
    }

    fn of_clock(message: String) -> Self {
        Self { message, depends_on_clock: true }
    }

    /// Returns whether a certificate is not valid yet or has expired. The same files can work at another time, for
    /// example once the clock of a starting machine is set.
    pub fn depends_on_clock(&self) -> bool {
        self.depends_on_clock
    }

    /// Adds the failed action.
    fn context(self, action: impl std::fmt::Display) -> Self {
        Self { message: format!("{action}: {}", self.message), ..self }
    }
}

/// Returns a function that adds the failed action to an error.
fn failed<E: std::fmt::Display>(action: impl std::fmt::Display) -> impl FnOnce(E) -> Error {
    move |error| Error::new(error.to_string()).context(action)
}
