//! The request and the response of `POST /v1/txn`.
//!
//! - `wire`: the types of the bodies.
//! - `request`: converts a request body to a [`remex_model::Transaction`].
//! - `response`: converts the result to a response body.

mod request;
mod response;
mod wire;

pub(crate) use request::transaction;
pub(crate) use response::body;
#[cfg(test)]
pub(crate) use wire::{ResponseBody, TransactionBody};
