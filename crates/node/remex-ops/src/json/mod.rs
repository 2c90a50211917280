//! JSON that keeps its text: the digits of numbers, the escapes of strings, the order of names and the white space.
//!
//! - [`Json`] is a checked text. [`Json::open`] returns its children, so it serves as a tree without a copy.
//! - [`Pointer`] selects a part (RFC 6901).
//! - [`Patch`] computes a new text from an old one. [`crate::patch`] applies it to a key.
//!
//! Invariants:
//! - A [`Json`] has at most [`DEPTH_MAX`] levels, so a function may recurse into it.
//! - If an object has a name twice, the last member counts, as in jq, JavaScript and the comparisons of transactions.

mod budget;
mod layout;
mod number;
mod operations;
mod patch;
mod plain;
mod pointer;
mod scan;
mod shown_bytes;
#[cfg(test)]
mod tests;
mod tree;
mod value;

#[doc(hidden)]
pub use budget::{TreeBudget, TreeError};
pub(crate) use patch::NewValue;
pub use patch::Patch;
#[doc(hidden)]
pub use plain::Plain;
pub use pointer::Pointer;
#[doc(hidden)]
pub use shown_bytes::ShownBytes;
pub use value::{Content, DEPTH_MAX, Invalid, Json, Member};
