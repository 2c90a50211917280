//! The two uses of a certificate in TLS.

/// The end of a connection that has sent a certificate.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Purpose {
    Server,
    Client,
}
