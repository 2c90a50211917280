//! `remex snapshot`: the whole store as a file.

mod convert;
pub(super) mod restore;
mod save;
pub(super) mod verify;

use clap::{Args, Subcommand};

use crate::options::Globals;
use crate::terminal::exit::Failure;

/// Save, verify and restore the whole store as a file
#[derive(Debug, Args)]
#[command(
    disable_help_subcommand = true,
    after_help = "\
Any node can save a snapshot while clients write. The snapshot has every write that was acknowledged
before the command started. `restore` creates a new cluster from a snapshot.

Examples:
  remex snapshot save backup.snapshot
  remex snapshot verify backup.snapshot
  remex snapshot restore backup.snapshot --data-dir ./restored"
)]
pub(crate) struct Snapshot {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Save(save::Save),
    Verify(verify::Verify),
    Restore(restore::Restore),
    Convert(convert::Convert),
}

impl Snapshot {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        match self.command {
            Command::Save(save) => save.run(globals).await,
            Command::Verify(verify) => verify.run(globals),
            Command::Restore(restore) => restore.run(globals),
            Command::Convert(convert) => convert.run(globals).await,
        }
    }
}
