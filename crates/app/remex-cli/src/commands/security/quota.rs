//! `remex quota`: limits for users and prefixes.

use clap::{ArgGroup, Args, Subcommand};
use remex_client::Call;
use remex_model::auth::Name;
use remex_model::quota::Resource;
use remex_model::units;
use serde::Serialize;
use serde_json::{Value, json};

use crate::commands::dry_run::{self, DryRun, items, refused};
use crate::commands::selection;
use crate::options::Globals;
use crate::session::Session;
use crate::terminal::exit::{Exit, Failure};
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
        let call = match &self.action {
            Action::Set(set) if set.dry_run.is_on => {
                return preview(&set.name, Some(json!(set)), globals).await;
            }
            Action::Remove { name, dry_run } if dry_run.is_on => {
                return preview(name, None, globals).await;
            }
            Action::Set(set) => Call::set_quota(&set.name, json!(set).to_string()),
            Action::Ls => Call::read("/v1/quotas"),
            Action::Remove { name, dry_run: _ } => Call::remove_quota(name),
        };
        let response =
            Session::open(globals)?.send(&call).await.map_err(|error| match error.status {
                Some(400) => Failure { exit: Exit::Usage, ..error.into() },
                Some(404) => Failure { exit: Exit::NotFound, ..error.into() },
                _ => error.into(),
            })?;
        if let Action::Set(set) = &self.action {
            selection::note_wildcard_in_rule(set.prefix.as_deref(), globals);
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

/// Prints what would happen to a quota. Without `new`, it would be removed.
async fn preview(name: &str, new: Option<Value>, globals: &Globals) -> Result<(), Failure> {
    Name::new(name).map_err(refused)?;
    // This read needs the same role as a change.
    let all = dry_run::read(&Session::open(globals)?, "/v1/quotas").await?;
    let (all, list) =
        (items(&all["quotas"]), format!("list the quotas: {}", globals.suggest("quota ls")));
    let has_scope =
        |it: &Value, new: &Value| it["user"] == new["user"] && it["prefix"] == new["prefix"];
    let rival =
        all.iter().find(|it| it["name"] != name && new.iter().any(|new| has_scope(it, new)));
    if let Some(rival) = rival {
        let message = format!("{} already has the quota {}", scope(rival), rival["name"]);
        return Err(Failure::new(Exit::Failure, message).hint(list));
    }
    let action = match (
        all.iter().find(|it| it["name"] == name).map(describe),
        new.as_ref().map(describe),
    ) {
        (Some(old), Some(new)) => format!("replace the quota {name} for {old} with one for {new}"),
        (Some(old), None) => format!("remove the quota {name} for {old}"),
        (None, Some(new)) => format!("create the quota {name} for {new}"),
        (None, None) => {
            let message = format!("the quota `{name}` does not exist");
            return Err(Failure::new(Exit::NotFound, message).hint(list));
        }
    };
    dry_run::print(globals, &[action])
}

/// Returns the scope and the limits of a quota.
fn describe(quota: &Value) -> String {
    let limit = |it: &Resource| {
        Some(format!("{} {}", it.name(), it.unit().format(quota[it.name()].as_u64()?)))
    };
    let limits: Vec<String> = Resource::ALL.iter().filter_map(limit).collect();
    let limits = if limits.is_empty() { "no limits".to_owned() } else { limits.join(", ") };
    format!("{} ({limits})", scope(quota))
}

fn scope(quota: &Value) -> String {
    match quota["user"].as_str() {
        Some(user) => format!("user {user}"),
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
