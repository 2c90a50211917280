//! Replaces the crate `raft-proto` 0.7, which generates its types with `protobuf` 2 and its code
//! generator while it is built.
//!
//! The types are plain structs here. Accessors exist as far as the Raft library and
//! `remex-consensus` call them. Only entries and membership changes have a protobuf encoding,
//! because the Raft library encodes nothing else.
//!
//! Names, fields and field numbers are those of `eraftpb.proto` in `raft-proto`. The functions for
//! membership changes behave like those of `raft-proto`. Copyright 2019-2020 TiKV Project Authors,
//! licensed under Apache-2.0.
//!
//! To remove this crate, delete its folder and its line below `[patch.crates-io]` in the
//! `Cargo.toml` of the workspace, together with `protobuf`.
//! `docs/explanation/decisions/001-raft-library.md` has the reasons.

mod change;
#[cfg(feature = "protobuf-codec")]
mod encoding;
pub mod eraftpb;

pub use self::change::{ConfChangeI, conf_state_eq, new_conf_change_single};

/// All message types.
pub mod prelude {
    pub use crate::eraftpb::*;
}
