//! `remex kube`: shows and undoes changes of the objects that a Kubernetes API server has stored.

mod changes;
mod diff;
mod get;
mod log;
mod scope;
mod undo;

use clap::{Args, Subcommand};

use self::scope::Scope;
use crate::options::Globals;
use crate::terminal::exit::Failure;

/// See what changed in Kubernetes, and undo it
#[derive(Debug, Args)]
#[command(
    disable_help_subcommand = true,
    after_help = "\
These commands read the store of a Kubernetes cluster directly, so they need no running API server.
Objects have the same names as in kubectl.

Examples:
  remex kube log -n shop --since 1h
  remex kube -n shop diff deployment/web
  remex kube undo -n shop --to 10m"
)]
pub(crate) struct Kube {
    #[command(flatten)]
    _scope: Scope,
    #[command(subcommand)]
    command: KubeCommand,
}

#[derive(Debug, Subcommand)]
enum KubeCommand {
    Get(get::Get),
    Log(log::Log),
    Diff(diff::Diff),
    Undo(undo::Undo),
}

impl Kube {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        match self.command {
            KubeCommand::Get(get) => get.run(globals).await,
            KubeCommand::Log(log) => log.run(globals).await,
            KubeCommand::Diff(diff) => diff.run(globals).await,
            KubeCommand::Undo(undo) => Box::pin(undo.run(globals)).await,
        }
    }
}
