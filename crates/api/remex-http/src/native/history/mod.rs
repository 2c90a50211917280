//! The history and differences in requests and responses.
//!
//! - `request`: the keys and moments of a request.
//! - `position`: the cursors of the history and of a comparison.
//! - `wire`: the bodies.

pub(crate) mod position;
pub(crate) mod readable;
pub(crate) mod request;
pub(crate) mod wire;
