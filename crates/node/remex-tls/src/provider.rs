//! Selects the algorithms of the TLS library.

use std::sync::Arc;

use rustls::crypto;

/// Returns the cryptography for all connections. A program that embeds Remex may have another default.
#[expect(deprecated, reason = "ring has no post-quantum key exchange, but needs only a C compiler")]
pub(crate) fn provider() -> Arc<crypto::CryptoProvider> {
    let mut provider = crypto::ring::default_provider();
    // A key exchange with P-384 needs several times the processor time of the other groups.
    provider.kx_groups.sort_by_key(|group| group.name() == rustls::NamedGroup::secp384r1);
    Arc::new(provider)
}

/// Makes this cryptography the default of the process, unless it has one. Libraries with their own TLS connections need a default.
pub fn install_default_provider() {
    drop(Arc::unwrap_or_clone(provider()).install_default());
}
