//! `remex touch`: sets the time to live of a key.

use std::time::Duration;

use clap::Args;
use remex_client::{KeyLease, PutResult};
use remex_model::{Write, units};

use crate::commands::dry_run::keys::{self, Expected, Found};
use crate::commands::dry_run::{self, DryRun};
use crate::options::Globals;
use crate::session::Session;
use crate::terminal::exit::{Exit, Failure};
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
        if self.dry_run.is_on {
            return self.preview(&Session::open(globals)?).await;
        }
        let lease = self.ttl.map_or(KeyLease::None, KeyLease::Ttl);
        let response = Session::open(globals)?.send(&lease.call(&self.key)?).await?;
        if format == Format::Json {
            return output::document(&response.body);
        }
        let result: PutResult = response.json()?;
        globals.note(&format!("revision {}", result.revision));
        Ok(())
    }

    async fn preview(&self, session: &Session<'_>) -> Result<(), Failure> {
        let key = &self.key;
        let write = Write::SetLease { key: key.into(), lease: 0 };
        if keys::check_key(session, key, write, Expected::default()).await? == Found::Absent {
            return Err(Failure::new(Exit::NotFound, format!("the key '{key}' does not exist")));
        }
        let action = match self.ttl {
            Some(ttl) => format!("delete '{key}' after {ttl:?}"),
            None => format!("keep '{key}' without a time limit"),
        };
        dry_run::print(session.globals, &[action])
    }
}
