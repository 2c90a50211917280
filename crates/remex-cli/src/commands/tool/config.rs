//! `remex config`.

use clap::Args;

use crate::options::Globals;
use crate::terminal::exit::Failure;

/// Not available yet
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  remex config")]
pub(crate) struct Config {}

impl Config {
    pub(crate) async fn run(self, _: &Globals) -> Result<(), Failure> {
        Err(Failure::usage("this command is not available yet"))
    }
}
