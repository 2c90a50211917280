//! Settings of a node.
//!
//! Each setting can be given in five places. The first one in this list wins:
//!
//! 1. an option of `remex serve` (`--max-value-bytes`)
//! 2. an environment variable (`REMEX_MAX_VALUE_BYTES`)
//! 3. the settings file (`max-value-bytes` in the TOML file of `--config`)
//! 4. the cluster file (`--cluster-file`), which has the addresses of all nodes
//! 5. the default
//!
//! All sources have the value as text, and the same parser reads it. An error message names the
//! source of the invalid value.
//!
//! # Adding a setting
//!
//! Add one definition to `definitions.rs`:
//!
//! ```text
//! IDLE_TIMEOUT: Time = Setting::new(
//!     Group::Tuning, "idle-timeout", Time(1_000..=3_600_000),
//!     "Time after which an idle connection is closed; at most {max}",
//! )
//! .default("2m");
//! ```
//!
//! The option, the variable, the key of the settings file and the help follow from it, also for `remex dev` and
//! `remex as`. [`Server::from_layers`] reads the value with `layers.value(&setting::IDLE_TIMEOUT)?`.
//! `cargo golden` updates the table in `docs/reference/cli.md`.
//!
//! A value that must be equal on all nodes is a setting of the cluster instead: see [`remex_model::SettingId`].

pub mod cluster_file;
mod definitions;
mod file;
mod flags;
mod layers;
mod log;
mod mirror;
mod parsers;
pub(super) mod ports;
#[cfg(test)]
mod reference;
mod security;
mod server;
mod setting;
pub mod shown;
mod texts;

use std::path::Path;

pub use self::definitions::{ALL, find};
pub use self::flags::Flags;
pub use self::layers::{JOIN_TOKEN_VARIABLE, Layers};
pub use self::log::{LogFilter, LogFormat};
pub use self::mirror::{MirrorSettings, SourceOptions};
pub(crate) use self::security::{Certificates, TokenSource};
pub use self::server::Server;
pub(crate) use self::server::with_placeholders;
use crate::failure::Failure;

/// Reads all settings.
pub fn read(flags: Flags, config: Option<&Path>) -> Result<(Layers, Server), Failure> {
    let layers = Layers::read(flags, config)?;
    let server = Server::from_layers(&layers)?;
    Ok((layers, server))
}
