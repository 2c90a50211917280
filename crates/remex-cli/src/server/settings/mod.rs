//! Settings of a server.
//!
//! Each setting in [`TABLE`] can be given in five places. The first one in this list wins:
//!
//! 1. an option of `remex serve` (`--max-value-bytes`)
//! 2. an environment variable (`REMEX_MAX_VALUE_BYTES`)
//! 3. the settings file (`max-value-bytes` in the TOML file of `--config`)
//! 4. the cluster file (`--cluster-file`), which has the addresses of all nodes
//! 5. the default
//!
//! All sources have the value as text, and the same function parses it. An error message names the
//! source of the invalid value.

pub(crate) mod cluster_file;
mod file;
mod layers;
mod ports;
mod readers;
mod security;
mod server;
mod table;

pub(crate) use layers::{JOIN_TOKEN_VARIABLE, Layers};
pub(crate) use security::{Certificates, TokenSource};
pub(crate) use server::Server;
pub(crate) use table::{Flags, TABLE};
