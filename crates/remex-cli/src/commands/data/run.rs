//! `remex run`.

use clap::Args;

use crate::options::Globals;
use crate::terminal::exit::Failure;

/// Not available yet
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  remex run")]
pub(crate) struct Run {}

impl Run {
    pub(crate) async fn run(self, _: &Globals) -> Result<(), Failure> {
        Err(Failure::usage("this command is not available yet"))
    }
}
