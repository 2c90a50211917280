//! Steps that every request passes, whatever its protocol is.
//!
//! - `exchange`: runs the checks, creates the call, and completes the response.
//! - `access`: rejects requests of foreign web pages.
//! - `credentials`: finds the caller. `permission`: checks it as far as that is possible without the body.
//! - `incoming`: the body of a request, which fails if it is truncated.
//! - `body`: reads a request body with a size limit and a deadline.

pub(crate) mod access;
pub(crate) mod body;
pub(crate) mod credentials;
pub(crate) mod exchange;
pub(crate) mod incoming;
pub(crate) mod permission;
