//! Internal to Remex: reads, writes and checks documents of configuration.
//!
//! Each format has a module that reads text into a tree of `Node`s, and writes it again. [`parse`] converts the tree
//! for checks, [`split`] cuts it into leaves, and [`join`] is the reverse. `docs/reference/formats.md` has the rules.
//!
//! Invariants:
//! - A value that is split and joined keeps its type and its digits, also for other programs that read the result.
//! - The module `limits` bounds the work for any input.
//! - An error of a reader names the place, but not the value, which may be a secret.
//!
//! Comments and the order of names are not kept.

mod env;
mod error;
mod format;
mod json;
mod leaf;
mod limits;
mod node;
mod properties;
mod read;
mod scalar;
pub mod schema;
#[cfg(test)]
mod tests;
mod toml;
mod yaml;

pub use self::env::variable_name;
pub use self::error::Error;
pub use self::format::Format;
pub use self::json::bare_word;
pub use self::leaf::{Leaf, join, split};
pub use self::limits::DOCUMENT_BYTES_MAX;
pub use self::read::parse;
