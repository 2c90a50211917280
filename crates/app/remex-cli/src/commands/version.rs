//! `remex version`: prints the version of this program.

use clap::Args;

use crate::options::Globals;
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format};
use crate::version;

/// Print the version
#[derive(Debug, Args)]
#[command(after_help = "\
Prints the version and the Git commit of this program. For those of the nodes: remex status

Output formats: value (default), json.

Examples:
  remex version
  remex version -o json")]
pub(crate) struct Version {}

impl Version {
    pub(crate) fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        match format {
            Format::Json => output::json(
                &serde_json::json!({ "version": remex::VERSION, "commit": version::COMMIT }),
            ),
            _ => output::line(&format!("remex {}", version::describe_own())),
        }
    }
}
