//! The bytes of a connection, below the HTTP library.

pub(crate) mod authority;
pub(crate) mod batched;
pub(crate) mod client_stream;
pub(crate) mod request_lines;
pub(crate) mod socket;
pub(crate) mod tls;
