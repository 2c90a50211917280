//! Join tokens. A new node exchanges a token for its certificate.
//!
//! ```text
//! remex-join-1.EXPIRY.SIGNATURE.CA[.CA]
//! ```
//!
//! The signature is an HMAC of a scope and the expiry, with the private key of the CA. So the cluster stores no
//! tokens. With the certificates of the CAs, the new node verifies a member before it sends the token.

use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;
use std::{fmt, io};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use remex_input::lookup;
use ring::hmac;
use tokio::net::TcpStream;

use crate::certificate::now_s;
use crate::files::{self, Chain};
use crate::verifier::{self, NodeVerifier};
use crate::{
    Authority, Certificate, ClientTls, Error, Files, Kind, Stream, failed, pem, validation,
};

const PREFIX: &str = "remex-join-1.";

/// The permission to get node certificates of one cluster for a limited time.
#[derive(Clone, PartialEq, Eq)]
pub struct JoinToken {
    /// End of the validity, in seconds since 1970.
    pub expires_s: i64,
    signature: Vec<u8>,
    trusted: Chain,
}

impl fmt::Debug for JoinToken {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("JoinToken")
    }
}

impl JoinToken {
    /// Creates a token that is valid for `ttl_s` seconds. The scope describes the cluster that accepts the token.
    pub fn create(authority: &Authority, scope: &[u8], ttl_s: u32) -> Self {
        let expires_s = now_s().saturating_add(ttl_s.into());
        let signature = hmac::sign(&authority.token_key, &message(scope, expires_s));
        Self {
            expires_s,
            signature: signature.as_ref().to_vec(),
            trusted: authority.trusted.clone(),
        }
    }

    /// Reads a token from a file.
    ///
    /// # Errors
    /// Fails if the file cannot be read or contains no token.
    pub fn read(path: &Path) -> Result<Self, Error> {
        if path.to_string_lossy().starts_with(PREFIX) {
            return Err(Error::new(
                "expected the name of a file, but got the join token itself".to_owned(),
            ));
        }
        let text = remex_input::text::read(path, files::FILE_BYTES_MAX);
        text.map_err(|error| Error::new(error.message()))?.parse().map_err(failed(path.display()))
    }

    /// Returns whether this CA has created the token for this scope, and the token has not expired.
    pub fn is_valid(&self, authority: &Authority, scope: &[u8]) -> bool {
        let message = message(scope, self.expires_s);
        hmac::verify(&authority.token_key, &message, &self.signature).is_ok() && !self.has_expired()
    }

    /// Returns whether the token has expired by the clock of this machine.
    pub fn has_expired(&self) -> bool {
        now_s() >= self.expires_s
    }

    /// Returns the secret text of the token.
    pub fn reveal(&self) -> String {
        let parts = std::iter::once(&*self.signature).chain(self.trusted.iter().map(|it| &**it));
        let parts: Vec<String> = parts.map(|part| URL_SAFE_NO_PAD.encode(part)).collect();
        format!("{PREFIX}{}.{}", self.expires_s, parts.join("."))
    }

    /// Starts TLS with a member.
    ///
    /// # Errors
    /// Fails unless the other end has a node certificate of a CA in the token.
    pub async fn connect(&self, socket: TcpStream) -> io::Result<Stream> {
        let config = NodeVerifier::new(&self.trusted).builder().with_no_client_auth();
        verifier::connect(Arc::new(config), socket).await
    }

    /// Returns the settings of an HTTP client that trusts the CAs in the token.
    pub fn client(&self) -> ClientTls {
        ClientTls::trusting(&self.trusted)
    }

    /// Checks the certificate that a member has returned for this token.
    ///
    /// # Errors
    /// Fails unless other nodes can verify the certificate with the CAs in the token.
    pub fn verify_certificate(&self, certificate: &[u8]) -> Result<(), Error> {
        validation::verify_new(certificate, &self.trusted, Kind::Node).map_err(failed(
            "the member with ca.key has issued an unusable certificate, so upgrade that member",
        ))
    }

    /// Writes the file with the trusted CAs, unless the file exists.
    ///
    /// # Errors
    /// Fails if the file cannot be written, or contains only other CAs.
    pub fn store_trusted(&self, files: &Files) -> Result<(), Error> {
        if !lookup::may_exist(&files.cacert) {
            return files::write_chain(&files.cacert, &self.trusted);
        }
        if pem::read_chain(&files.cacert)?.iter().any(|ca| self.trusted.contains(ca)) {
            return Ok(());
        }
        let file = files.cacert.display();
        Err(Error::new(format!(
            "{file} does not contain the CA of the join token; delete this file"
        )))
    }
}

impl FromStr for JoinToken {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let text = text.trim_start_matches(remex_input::text::BYTE_ORDER_MARK);
        let parse = || {
            let (expires_s, rest) = text.trim().strip_prefix(PREFIX)?.split_once('.')?;
            let mut parts = rest.split('.').map(|part| URL_SAFE_NO_PAD.decode(part).ok());
            let signature = parts.next()??;
            let certificates = parts.map(|der| der.filter(|der| Certificate::parse(der).is_ok()));
            let trusted: Chain =
                certificates.map(|der| Some(der?.into())).collect::<Option<_>>()?;
            (!trusted.is_empty()).then_some(Self {
                expires_s: expires_s.parse().ok()?,
                signature,
                trusted,
            })
        };
        parse().ok_or_else(|| Error::new("the text is not a complete join token".to_owned()))
    }
}

fn message(scope: &[u8], expires_s: i64) -> Vec<u8> {
    [PREFIX.as_bytes(), scope, &expires_s.to_le_bytes()].concat()
}
