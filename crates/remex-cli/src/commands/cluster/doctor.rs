//! `remex doctor`.

use clap::Args;

use crate::options::Globals;
use crate::terminal::exit::Failure;

/// Not available yet
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  remex doctor")]
pub(crate) struct Doctor {}

impl Doctor {
    pub(crate) async fn run(self, _: &Globals) -> Result<(), Failure> {
        Err(Failure::usage("this command is not available yet"))
    }
}
