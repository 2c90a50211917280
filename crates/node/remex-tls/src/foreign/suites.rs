//! The versions and cipher suites of a port.

use std::sync::Arc;

use rustls::version::{TLS12, TLS13};
use rustls::{ConfigBuilder, ServerConfig, SupportedCipherSuite, WantsVerifier};

use super::ForeignRules;
use crate::Error;
use crate::provider::provider;

impl ForeignRules {
    /// Returns the entries of [`ForeignRules::cipher_suites`] that Remex lacks.
    #[doc(hidden)]
    pub fn unsupported_cipher_suites(&self) -> Vec<&str> {
        let supported = &provider().cipher_suites;
        let names = self.cipher_suites.iter().map(String::as_str);
        names.filter(|name| !supported.iter().any(|suite| has_name(suite, name))).collect()
    }

    pub(crate) fn server_builder(
        &self,
    ) -> Result<ConfigBuilder<ServerConfig, WantsVerifier>, Error> {
        let mut provider = Arc::unwrap_or_clone(provider());
        // As in Go, the suites of TLS 1.3 cannot be chosen.
        provider.cipher_suites.retain(|suite| {
            suite.tls13().is_some()
                || self.cipher_suites.is_empty()
                || self.cipher_suites.iter().any(|name| has_name(suite, name))
        });
        let mut versions = Vec::new();
        if !self.refuses_tls13 {
            versions.push(&TLS13);
        }
        if !self.requires_tls13 {
            versions.push(&TLS12);
        }
        let builder = ServerConfig::builder_with_provider(Arc::new(provider));
        builder.with_protocol_versions(&versions).map_err(|_has_no_suite| {
            Error::new(
                "no supported cipher suite remains; allow TLS 1.3, or a suite with ECDHE and \
                 AES-GCM or ChaCha20",
            )
        })
    }
}

/// Compares with the name in Go, which is that of the IANA. The suites with ChaCha20 also have an older name without the hash.
fn has_name(suite: &SupportedCipherSuite, name: &str) -> bool {
    let own = suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_");
    own == name || own.replace("POLY1305_SHA256", "POLY1305") == name
}
