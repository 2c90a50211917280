//! Functions for the APIs of several other stores. The module [`remex_http::mount`] has more of
//! them.
//!
//! - `add_member`: adds a node to the cluster.
//! - `request`: reads keys, query parameters and bodies.
//! - `response`: writes text and JSON as Go's `net/http` does.
//! - `value`: converts values to text.

mod add_member;
mod request;
mod response;
mod value;

pub(crate) use add_member::add_member;
pub(crate) use remex_http::mount::{
    error_text, final_error, final_response, indent, is_addressed_to, peer_address, retry_after,
    status_of, within,
};
pub(crate) use request::{
    consistency, delete, get, invalid_json, key, key_in_path, members, parameter, parameter_text,
    put, read_body, read_value, write_body,
};
pub(crate) use response::{
    error_status, method_not_allowed, plain_error, plain_json, plain_status,
};
pub(crate) use value::{value_bytes, value_text};
