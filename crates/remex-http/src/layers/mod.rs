//! Steps that every request passes, whatever its protocol is, and functions that several protocols share.
//!
//! - `respond`: the outermost layer. It checks the access, adds the headers `request-id`, `remex-served-by` and
//!   `remex-leader`, writes the bodies of errors, handles HEAD, and counts the response.
//! - `access`: rejects requests of foreign web pages.
//! - `credentials`: finds the caller, and rejects requests without a user.
//! - `request_id`: takes the id of the client, or creates one.
//! - `current_request`: the context for calls of `Service` and `Admin`, and the timeout of the client.
//! - `deadline`: calls `Service` and `Admin` with a deadline.
//! - `body`: reads a request body with a size limit.
//! - `node_headers`: names of the responding node and of the leader.
//! - `problem`: an error response with the body of the native API. `final_response`: an error response with
//!   another format.
//! - `pretty`: indents JSON without other changes.
//! - `parse`: parsers for parts of requests.
//!
//! Invariant: nothing here depends on a path, a parameter or a status of a single protocol.

mod access;
mod body;
mod credentials;
mod current_request;
mod deadline;
mod final_response;
mod node_headers;
mod parse;
mod pretty;
mod problem;
mod request_id;
mod respond;

pub use access::is_addressed_to;
pub(crate) use body::discard;
pub use body::read;
pub(crate) use credentials::Client;
pub use credentials::authorize;
pub use current_request::CurrentRequest;
pub(crate) use current_request::{limit_deadline, request_deadline};
pub use deadline::{change_members, get, within, write, write_all};
pub(crate) use deadline::{leases, list, read_key, settings, watch, write_with};
pub use final_response::{error_text, final_error, final_response, status_of};
pub(crate) use node_headers::NodeHeaders;
pub use parse::{PlusSign, decode, key_text, peer_address};
pub use pretty::indent;
pub use problem::retry_after;
pub(crate) use problem::{CheckBody, Problem, entity_tag};
pub(crate) use request_id::RequestIds;
pub(crate) use respond::{CheckedRequest, Exchange, reject_unread, wrap};
