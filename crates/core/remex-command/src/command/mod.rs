//! The parts of an [`Op`](crate::Op) and of its result, each with its encoding.
//!
//! Most of them are also released types of `remex-model`, so a put reaches the log without a copy.

pub(crate) mod admin_write;
pub mod audit;
pub(crate) mod batch;
pub(crate) mod check_mark;
pub(crate) mod condition;
pub(crate) mod delete_step;
pub(crate) mod guard;
pub(crate) mod import;
pub(crate) mod maintenance;
pub(crate) mod message;
pub(crate) mod origin;
pub(crate) mod request_key;
pub(crate) mod result;
pub(crate) mod setting_change;
pub(crate) mod transaction;
pub(crate) mod update;
pub(crate) mod write;
