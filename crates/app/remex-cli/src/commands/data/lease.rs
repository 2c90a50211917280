//! `remex lease`: grants, renews, revokes and lists leases.

use std::time::Duration;

use clap::{Args, Subcommand};
use remex_client::{Call, Deleted, GrantLease, Lease as LeaseObject, LeasePage, Response};
use remex_model::units;

use crate::commands::dry_run::{self, DryRun};
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format};

/// Manage leases, which delete keys after a time
#[derive(Debug, Args)]
#[command(
    disable_help_subcommand = true,
    after_help = "\
Keys that are attached to a lease are deleted together when its time to live has passed. A renewal
starts the time again. Only the time of a leader counts: while the cluster has no leader, no lease
ends.

Exit code 3 if the lease does not exist.

Examples:
  remex lease grant 30s
  remex put sessions/7 active --lease 694d5765fc71500b
  remex lease renew 694d5765fc71500b
  remex lease ls
  remex lease revoke 694d5765fc71500b"
)]
pub(crate) struct Lease {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Grant(Grant),
    /// Start the time to live of a lease again
    #[command(after_help = "\
Output formats: value (default, prints nothing on standard output), json (the object of the API).

Examples:
  remex lease renew 694d5765fc71500b")]
    Renew(Named),
    /// End a lease and delete its keys
    #[command(after_help = "\
Output formats: value (default): the number of deleted keys; json (the object of the API).

Examples:
  remex lease revoke 694d5765fc71500b")]
    Revoke {
        /// Id of the lease
        id: String,
        #[command(flatten)]
        dry_run: DryRun,
    },
    #[command(alias = "list")]
    Ls(Ls),
}

/// Create a lease and print its id
#[derive(Debug, Args)]
#[command(after_help = "\
Output formats: value (default): the id; json (the object of the API).

Examples:
  remex lease grant 30s
  remex put sessions/7 active --lease $(remex lease grant 30s)")]
struct Grant {
    /// Time from a renewal to the end of the lease, at least 2s; a number alone is seconds
    #[arg(value_name = "TIME", value_parser = ttl)]
    ttl: Duration,
    /// Id of the lease, up to 16 hexadecimal digits; the default is a random one
    #[arg(long)]
    id: Option<String>,
}

/// Parses the time of a lease. A number without a unit is seconds, as in `etcdctl`.
fn ttl(text: &str) -> Result<Duration, String> {
    match text.trim().parse::<u64>() {
        Ok(seconds) => units::positive_duration(&format!("{seconds}s")),
        Err(_) => units::positive_duration(text),
    }
}

#[derive(Debug, Args)]
struct Named {
    /// Id of the lease
    id: String,
}

/// List leases, or the keys of a lease
#[derive(Debug, Args)]
#[command(after_help = "\
Output formats: table (default on a terminal), json (default otherwise, one object of the API per
100 leases or keys), value (one id or key per line).

Examples:
  remex lease ls
  remex lease ls 694d5765fc71500b
  remex lease ls 694d5765fc71500b -o value")]
struct Ls {
    /// List the keys that are attached to this lease
    id: Option<String>,
}

impl Lease {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        match self.command {
            Command::Grant(Grant { ttl, id }) => {
                let call = GrantLease { ttl, id, idempotency_key: None }.call();
                let Some(response) = send(globals, &call).await? else { return Ok(()) };
                output::line(&response.json::<LeaseObject>()?.id)
            }
            Command::Renew(Named { id }) => {
                let call = LeaseObject::renew_call(&id);
                let Some(response) = send(globals, &call).await? else { return Ok(()) };
                let lease: LeaseObject = response.json()?;
                globals.note(&format!("lease {} ends in {}", lease.id, format_time(lease.ttl_ms)));
                Ok(())
            }
            Command::Revoke { id, dry_run } if dry_run.is_on => {
                let requester = Requester::open(globals)?;
                let call = LeaseObject::revoke_call(&id);
                dry_run::ask(&requester, call, Failure::from).await?.print(globals, &["deleted"])
            }
            Command::Revoke { id, dry_run: _ } => {
                let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
                let call = LeaseObject::revoke_call(&id);
                let response = super::del::send_large_delete(globals, &call).await?;
                if format == Format::Json {
                    return output::document(&response.body);
                }
                output::line(&format!("deleted {}", response.json::<Deleted>()?.deleted))
            }
            Command::Ls(ls) => ls.run(globals).await,
        }
    }
}

/// Sends a request. Prints the response and returns `None` if the output format is JSON.
async fn send(globals: &Globals, call: &Call) -> Result<Option<Response>, Failure> {
    let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
    let response = Requester::open(globals)?.send(call).await?;
    if format == Format::Json {
        output::document(&response.body)?;
        return Ok(None);
    }
    Ok(Some(response))
}

impl Ls {
    async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let offered = [Format::Table, Format::Json, Format::Value];
        let format = output::choose(globals.output, &offered)?;
        let requester = Requester::open(globals)?;
        let (mut rows, mut cursor) = (Vec::new(), None);
        loop {
            let call = match &self.id {
                Some(id) => LeaseObject::read_call(id, cursor.as_deref()),
                None => LeaseObject::list_call(cursor.as_deref()),
            };
            let response = requester.send(&call).await?;
            if format == Format::Json {
                output::document(&response.body)?;
            }
            let (page, next) = match &self.id {
                Some(_) => {
                    let lease: LeaseObject = response.json()?;
                    (lease.keys.iter().map(|key| vec![key.to_string()]).collect(), lease.next)
                }
                None => {
                    let page: LeasePage = response.json()?;
                    (page.items.iter().map(row).collect::<Vec<_>>(), page.next)
                }
            };
            match format {
                Format::Value => {
                    let lines = page.iter().flat_map(|row| output::record(row[0].as_bytes()));
                    output::write(&lines.collect::<Vec<_>>())?;
                }
                Format::Table => rows.extend(page),
                Format::Json | Format::Ndjson | Format::Yaml | Format::Name => {}
            }
            cursor = next;
            if cursor.is_none() {
                break;
            }
        }
        if format == Format::Table {
            let heading: &[&str] =
                if self.id.is_some() { &["KEY"] } else { &["LEASE", "TTL", "ENDS IN"] };
            output::write(output::table(heading, rows).as_bytes())?;
        }
        Ok(())
    }
}

fn row(lease: &LeaseObject) -> Vec<String> {
    vec![lease.id.clone(), format_time(lease.ttl_ms), format_time(lease.remaining_ms)]
}

/// Formats a time without its fraction of a second.
fn format_time(ms: u64) -> String {
    remex_input::time::format(Duration::from_secs(ms / 1000))
}
