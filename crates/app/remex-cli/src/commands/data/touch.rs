//! `remex touch`: sets the time to live of a key.

use std::time::Duration;

use clap::Args;
use remex_client::{KeyLease, PutResult};
use remex_model::units;

use crate::commands::dry_run::{self, DryRun};
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format};

/// Set the time after which a key is deleted
#[derive(Debug, Args)]
#[command(after_help = "\
The value of the key stays the same. The key gets a new revision.

Exit code 3 if the key does not exist.
Output formats: value (default, prints nothing on standard output), json (the object of the API).

Examples:
  remex touch sessions/7 --ttl 1m
  remex touch sessions/7 --no-ttl")]
pub(crate) struct Touch {
    /// The key
    key: String,
    /// Delete the key after this time, at least 2s
    #[arg(long, value_name = "TIME", value_parser = units::positive_duration,
        required_unless_present = "no_ttl")]
    ttl: Option<Duration>,
    /// Keep the key until it is deleted
    #[arg(long, conflicts_with = "ttl")]
    no_ttl: bool,
    #[command(flatten)]
    dry_run: DryRun,
}

impl Touch {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        let requester = Requester::open(globals)?;
        let call = self.ttl.map_or(KeyLease::None, KeyLease::Ttl).call(&self.key)?;
        if self.dry_run.is_on {
            return dry_run::ask(&requester, call, Failure::from).await?.print(globals, &[]);
        }
        let response = requester.send(&call).await?;
        if format == Format::Json {
            return output::document(&response.body);
        }
        let result: PutResult = response.json()?;
        globals.note(&format!("revision {}", result.revision));
        Ok(())
    }
}
