//! `remex quota`: limits for users and prefixes.

use clap::{ArgGroup, Args, Subcommand};
use remex_client::Call;
use remex_model::quota::Resource;
use remex_model::units;
use serde::Serialize;
use serde_json::{Value, json};

use super::auth::explain;
use crate::commands::dry_run::{self, DryRun};
use crate::commands::selection;
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format};

/// Limit what a user or a prefix may use
#[derive(Debug, Args)]
#[command(
    disable_help_subcommand = true,
    after_help = "\
Bytes, keys and leases count for the whole cluster. Each node counts the rate and the watches
separately. With users, these commands need the role root.

Examples:
  remex quota set logs --prefix log/ --bytes 1GiB --keys 100000
  remex quota ls
  remex quota remove logs"
)]
pub(crate) struct Quota {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Create a quota, or replace all its limits
    #[command(after_help = "\
An omitted limit is unlimited. Each user and each prefix can have one quota.

Examples:
  remex quota set logs --prefix log/ --bytes 1GiB --keys 100000
  remex quota set ada --user ada --bytes 100MiB --rate 500 --watches 20 --leases 100")]
    Set(Set),
    /// List the quotas with their usage
    #[command(
        alias = "list",
        after_help = "Output formats: table (default on a terminal), json.\n\nExamples:\n  remex quota ls\n  remex quota ls -o json"
    )]
    Ls,
    /// Remove a quota
    #[command(after_help = "Examples:\n  remex quota remove logs")]
    Remove {
        /// Name of the quota
        name: String,
        #[command(flatten)]
        dry_run: DryRun,
    },
}

#[derive(Debug, Args, Serialize)]
#[command(group = ArgGroup::new("scope").required(true))]
struct Set {
    /// Name of the quota, which appears in errors
    #[serde(skip)]
    name: String,
    /// Limit the requests of this user, and the keys that this user has written last
    #[arg(long, group = "scope")]
    user: Option<String>,
    /// Limit the keys with this prefix, and the requests for them
    #[arg(long, group = "scope")]
    prefix: Option<String>,
    /// Maximum size of the keys and their current values, such as 100MiB
    #[arg(long, value_name = "SIZE", value_parser = units::size)]
    bytes: Option<usize>,
    /// Maximum number of keys
    #[arg(long, value_name = "N")]
    keys: Option<u64>,
    /// Maximum number of leases of the user, or of keys with the prefix that have a lease
    #[arg(long, value_name = "N")]
    leases: Option<u64>,
    /// Maximum number of requests per second on each node
    #[arg(long, value_name = "N")]
    rate: Option<u64>,
    /// Maximum number of open watches on each node
    #[arg(long, value_name = "N")]
    watches: Option<u64>,
    #[serde(skip)]
    #[command(flatten)]
    dry_run: DryRun,
}

impl Quota {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Table, Format::Json])?;
        let (call, is_dry_run) = match &self.action {
            Action::Set(set) => {
                (Call::set_quota(&set.name, json!(set).to_string()), set.dry_run.is_on)
            }
            Action::Ls => (Call::read("/v1/quotas"), false),
            Action::Remove { name, dry_run } => (Call::remove_quota(name), dry_run.is_on),
        };
        let requester = Requester::open(globals)?;
        if is_dry_run {
            return dry_run::ask(&requester, call, explain).await?.print(globals, &[]);
        }
        let response = requester.send(&call).await.map_err(explain)?;
        if let Action::Set(set) = &self.action {
            selection::note_prefix_of_rule(set.prefix.as_deref(), globals);
        }
        match (self.action, format) {
            (Action::Set(_) | Action::Ls, Format::Json) => output::document(&response.body),
            (Action::Set(_) | Action::Remove { .. }, _) => Ok(()),
            (Action::Ls, _) => {
                let all: Value = response.json()?;
                let rows = all["quotas"].as_array().into_iter().flatten().map(row).collect();
                output::write(
                    output::table(
                        &["NAME", "FOR", "BYTES", "KEYS", "LEASES", "RATE", "WATCHES"],
                        rows,
                    )
                    .as_bytes(),
                )
            }
        }
    }
}

fn scope(quota: &Value) -> String {
    match quota["user"].as_str() {
        Some(user) => format!("user {}", output::account_name(user)),
        None if quota["counting"] == true => format!("prefix {} (counting)", quota["prefix"]),
        None => format!("prefix {}", quota["prefix"]),
    }
}

fn row(quota: &Value) -> Vec<String> {
    let cells = Resource::ALL.map(|resource| {
        let text = |number| {
            if resource == Resource::Bytes { output::size(number) } else { number.to_string() }
        };
        match [&quota["usage"], quota].map(|it| it[resource.name()].as_u64().map(text)) {
            [Some(used), Some(limit)] => format!("{used} of {limit}"),
            [None, Some(rate)] => format!("{rate}/s"),
            [used, None] => used.unwrap_or_else(|| "-".to_owned()),
        }
    });
    [quota["name"].as_str().unwrap_or_default().to_owned(), scope(quota)]
        .into_iter()
        .chain(cells)
        .collect()
}
