//! `remex cluster`: members, leadership, and recovery from a lost quorum.

mod change;
mod compare;
mod join_token;
mod members;
mod recover;

use clap::{Args, Subcommand};

use self::change::Action;
use crate::options::Globals;
use crate::terminal::exit::Failure;

pub(crate) use members::{Commits, ago, read_commits, table};

/// Manage members and leadership
#[derive(Debug, Args)]
#[command(
    disable_help_subcommand = true,
    after_help = "\
The cluster makes one membership change at a time, and refuses a change after which too few voters
could take writes for a quorum.

Exit code 3 if the member does not exist, 9 if the change was refused to protect data.

Examples:
  remex cluster members
  remex cluster add 10.0.0.4:7481
  remex cluster remove n1
  remex cluster transfer n2
  remex cluster recover --data-dir /var/lib/remex/data"
)]
pub(crate) struct Cluster {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    #[command(aliases = ["ls", "list"])]
    Members(members::Members),
    Add(change::Add),
    JoinToken(join_token::JoinToken),
    /// Remove a member permanently
    #[command(after_help = "\
The node exits with code 9, unless it runs with --wait-after-removal. It cannot rejoin with its
data, but it can join again with an empty data directory. A leader hands over leadership first.

Refused with exit code 9 if too few voters could take writes for a quorum. --force removes the
member anyway. Then the cluster accepts no writes until enough voters work again.

Output formats: value (default): name, id and previous role; json (the object of the API).

Examples:
  remex cluster remove n3 --dry-run
  remex cluster remove n3
  remex cluster remove 52b1c07a9e34d681
  remex cluster remove n3 --force")]
    Remove(change::Change),
    /// Make a learner a voter
    #[command(after_help = "\
The command waits until the learner has caught up. Only a learner that was demoted, or added with
--learner, needs this command. Others become voters by themselves.

Output formats: value (default): name, id and role; json (the object of the API).

Examples:
  remex cluster promote n4")]
    Promote(change::Change),
    /// Make a voter a learner
    #[command(after_help = "\
The member still receives all writes and serves clients, but no longer votes. A leader hands over
leadership first. To undo this: remex cluster promote NAME

Output formats: value (default): name, id and role; json (the object of the API).

Examples:
  remex cluster demote n3
  remex cluster demote n3 --force")]
    Demote(change::Change),
    Transfer(change::Transfer),
    Compare(compare::Compare),
    Recover(recover::Recover),
}

impl Cluster {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        match self.command {
            Command::Members(members) => members.run(globals).await,
            Command::Add(add) => add.run(globals).await,
            Command::JoinToken(token) => token.run(globals).await,
            Command::Remove(change) => change.run(Action::Remove, globals).await,
            Command::Promote(change) => change.run(Action::Promote, globals).await,
            Command::Demote(change) => change.run(Action::Demote, globals).await,
            Command::Transfer(transfer) => transfer.run(globals).await,
            Command::Compare(compare) => compare.run(globals),
            Command::Recover(recover) => recover.run(globals).await,
        }
    }
}
