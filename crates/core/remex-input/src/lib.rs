//! Internal to Remex: reads input as people save and type it. Every other crate uses these functions, so that a file
//! or a value has the same meaning everywhere.
//!
//! Invariants:
//! - Input with two possible meanings is an error, and every error names the cause and the fix.
//! - No input causes a panic or an overflow, and every read has a limit.
//! - No error contains the content of a file, which may be a secret.
//!
//! Stored values are not input in this sense: they keep their bytes.

pub mod address;
mod date;
pub mod hint;
pub mod lookup;
pub mod memory;
pub mod moment;
mod number;
pub mod older_servers;
pub mod open_files;
pub mod path;
pub mod private_file;
pub mod resource;
pub mod shell;
pub mod size;
pub mod suggest;
pub mod temporary;
pub mod text;
pub mod time;
pub mod unix_time;
pub mod variable;
