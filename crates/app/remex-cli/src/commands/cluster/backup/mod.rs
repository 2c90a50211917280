//! `remex backup`: backups that the cluster makes by itself, in a directory or in S3.
//!
//! `schedule` and `create` are requests to the cluster. `ls`, `verify` and `restore` read the destination, so they also work when
//! the cluster is gone.

mod create;
mod ls;
pub(crate) mod opened;
pub(crate) mod report;
mod restore;
mod schedule;
pub(crate) mod source;
pub(super) mod status;
mod verify;

use clap::{Args, Subcommand};

use crate::options::Globals;
use crate::terminal::exit::Failure;

/// Schedule, list, verify and restore backups in a directory or in S3
#[derive(Debug, Args)]
#[command(
    disable_help_subcommand = true,
    after_help = "\
The leader makes each backup, so it needs no cron job and no token. A backup is a snapshot with the
history, from which `restore --at` restores the keys of an earlier moment.

Examples:
  remex backup schedule --to s3://backups/remex --every 1h --keep 24
  remex backup ls
  remex backup verify s3://backups/remex
  remex backup restore s3://backups/remex --at 14:05 --data-dir ./restored"
)]
pub(crate) struct Backup {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Schedule(schedule::Schedule),
    Create(create::Create),
    #[command(alias = "list")]
    Ls(ls::Ls),
    Verify(verify::Verify),
    Restore(restore::Restore),
}

impl Backup {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        match self.command {
            Command::Schedule(schedule) => schedule.run(globals).await,
            Command::Create(create) => create.run(globals).await,
            Command::Ls(ls) => ls.run(globals).await,
            Command::Verify(verify) => verify.run(globals).await,
            Command::Restore(restore) => restore.run(globals).await,
        }
    }
}
