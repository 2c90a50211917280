//! Selects the algorithms of the TLS library: those of ring, and after them the curves and hashes that ring lacks.

mod ecdh;
mod ecdsa;

use std::sync::{Arc, LazyLock};

use rustls::crypto::{self, CryptoProvider};

pub(crate) use self::ecdsa::P521Key;

/// Returns the cryptography for all connections. A program that embeds Remex may have another default.
pub(crate) fn provider() -> Arc<CryptoProvider> {
    static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| Arc::new(create()));
    Arc::clone(&PROVIDER)
}

#[expect(deprecated, reason = "ring has no post-quantum key exchange, but needs only a C compiler")]
fn create() -> CryptoProvider {
    let mut provider = crypto::ring::default_provider();
    // A key exchange with P-384 needs several times the processor time of the other groups.
    provider.kx_groups.sort_by_key(|group| group.name() == rustls::NamedGroup::secp384r1);
    // In TLS 1.2, a server uses a certificate with P-521 only if the client also offers this group.
    provider.kx_groups.push(&ecdh::P521Group);
    provider.signature_verification_algorithms =
        ecdsa::extend(provider.signature_verification_algorithms);
    provider
}

/// Makes this cryptography the default of the process, unless it has one. Libraries with their own TLS connections need a default.
pub fn install_default_provider() {
    drop(Arc::unwrap_or_clone(provider()).install_default());
}
