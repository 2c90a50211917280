//! `remex dev`: runs a whole cluster on this machine, on the loopback interface.
//!
//! The nodes are processes of this binary. Names and ports are determined first ([`layout`]), and checked
//! for overlaps ([`ports`]). Nothing is written or started before all checks have passed. Then `remex dev`
//! does one of these, always with the same command for a node ([`launch`]):
//!
//! - run the nodes as child processes until Ctrl-C ([`supervise`])
//! - run the nodes in a tmux session, one pane per node ([`tmux`])
//! - print the commands
//! - write the settings files, and print the commands ([`write`])
//!
//! With `--sample`, it adds example data to the running nodes ([`sample`]).
//!
//! In each of these modes, `remex dev` uses the same files for a cluster: see [`directory`]. For example,
//! `remex dev --tmux` can continue a cluster that `remex dev --write` has created.

mod banner;
mod directory;
mod launch;
mod layout;
mod options;
mod ports;
mod sample;
mod supervise;
mod tmux;
mod write;

pub(crate) use options::Dev;
