//! Types and functions for crates that serve their own [`Protocol`] with the conventions of the native API: its headers
//! for credentials and timeouts, and its format for the errors of the server. A protocol with other conventions
//! implements [`remex_server::Protocol`], and is served with [`serve_with`](crate::serve_with).
//!
//! The access checks run before the handlers of a protocol, and its responses get the headers that all responses have.
//! A handler has two arguments besides its request:
//! - `Extension<Call>`: the [`Call`] reads and writes the store for the caller, until the deadline of the request.
//! - `State<Arc<ServerState>>`: the [`ServerState`] has the administration of the node, streams, and the start of the
//!   shutdown.
//!
//! A handler reads a request body with [`read`], which has a size limit and a deadline, and calls [`check_whole_body`].
//! An error response gets the body of the native API for its status, unless the handler marks it with [`final_response`].

pub(crate) mod adapter;
mod current_request;
mod protocol;
pub(crate) mod state;

#[expect(deprecated, reason = "released programs use these paths")]
pub use current_request::{CurrentRequest, authorize, change_members, get, write, write_all};
pub use protocol::{Availability, Protocol};
pub use remex_ops::Call;
pub use remex_server::{Stream, UNREAD_BYTES_MAX, is_addressed_to, read};
pub use state::ServerState;

pub use crate::admin::within;
pub use crate::conventions::{error_text, final_error, final_response, retry_after, status_of};
pub use crate::parse::{PlusSign, decode, key_text, peer_address, text_body};
pub use crate::pretty::indent;
pub use crate::route::Route;
pub use crate::whole_body::check_whole_body;
#[doc(hidden)]
pub use crate::{json_shape::check_json_shape, payload::pairs_bytes_max};
