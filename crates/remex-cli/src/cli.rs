//! The command line: commands, global options, and the front page of the help.

use std::ffi::OsString;
use std::process::ExitCode;
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::error::ErrorKind;
use clap::{Args, ColorChoice, Parser, Subcommand};
use remex_client::{Consistency, Endpoint};

use crate::client_tls::TlsOptions;
use crate::exit::{Exit, Failure};
use crate::output::{self, Format};
use crate::settings::units;
use crate::{commands, credentials, mistake, shell};

/// The output of `remex --help`, which fits on one screen. A test compares it with the commands.
const FRONT_PAGE: &str = "\
Remex, a highly available key/value store: server, command line, benchmark.

Usage: remex COMMAND [OPTIONS]

Run:
  serve      Run a node
  dev        Run a whole cluster on this machine
  as         Run a node with the command line and the API of another store
Data:
  get        Read a key
  put        Write a key
  del        Delete a key, or all keys under a prefix
  ls         List keys
  watch      Print the changes of keys, or run a command for each change
  txn        Write and read several keys at once, depending on conditions
  lock       Run a command while holding a lock
  elect      Become the leader of a group of processes, or follow its leaders
  touch      Set the time after which a key is deleted
  lease      Manage leases, which delete keys after a time
Cluster:
  status     Show the leader, the members, and how many more may fail
  health     Check whether nodes accept requests
  cluster    Manage members and leadership: list, add, remove, promote, transfer, recover
  settings   Show or change settings that are equal on all nodes
  snapshot   Save, verify and restore the whole store as a file
  auth       Manage users, roles and tokens
  audit      Show who changed what, and when
  quota      Limit what a user or a prefix may use
  cert       Create, show and replace certificates for TLS
Other:
  bench      Measure the speed of a cluster
  version    Print the version

Options of the data and cluster commands:
  -e, --endpoint URL[,URL]   Node URLs [env: REMEX_ENDPOINTS] [default: http://127.0.0.1:7480]
  -o, --output FORMAT        table, json, ndjson or value (see COMMAND --help) [env: REMEX_OUTPUT]
      --token-file FILE      File with the token of a user [env: REMEX_TOKEN_FILE, or REMEX_TOKEN]
      --consistency LEVEL    Reads: linearizable, or stale (needs no leader) [default: linearizable]
      --timeout TIME         Time limit of the whole command, such as 30s [default: 5s per request]
      --retries N            How often to retry a request that is safe to repeat [default: 8]
      --cacert FILE          Use TLS, and trust the CAs in this file [env: REMEX_CACERT]
      --cert FILE --key FILE Client certificate and its key [env: REMEX_CERT, REMEX_KEY]
      --yes                  Do not ask for confirmation
Options of every command:
  -q, --quiet                Print fewer messages
  -v, --verbose              Print each request as a curl command on standard error
      --color WHEN           Color messages: auto, always or never [default: auto; obeys NO_COLOR]
  -h, --help (-V, --version) Print the help of a command, which has examples (the version)
Exit codes: 0 success, 2 wrong usage, 3 not found, 4 condition not met, 5 denied, 6 unavailable and
nothing written, 7 write may have been applied, 8 check failed, 9 refused to protect data, 1 other.
";

/// The default of `--endpoint`.
pub(crate) const ENDPOINT: &str = "http://127.0.0.1:7480";

/// The command line.
#[derive(Debug, Parser)]
#[command(
    name = "remex",
    version,
    help_template = FRONT_PAGE,
    disable_help_subcommand = true,
    subcommand_required = true,
    arg_required_else_help = true,
    infer_long_args = false
)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) globals: Globals,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// The commands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Serve(commands::serve::Serve),
    Dev(commands::dev::Dev),
    As(commands::imitate::As),
    Get(commands::get::Get),
    Put(commands::put::Put),
    Del(commands::del::Del),
    Ls(commands::ls::Ls),
    Watch(commands::watch::Watch),
    Txn(commands::txn::Txn),
    Lock(commands::lock::Lock),
    Elect(commands::elect::Elect),
    Touch(commands::touch::Touch),
    Lease(commands::lease::Lease),
    Status(commands::status::Status),
    Health(commands::health::Health),
    Cluster(commands::cluster::Cluster),
    Settings(commands::settings::Settings),
    Snapshot(commands::snapshot::Snapshot),
    Auth(commands::auth::Auth),
    Audit(commands::audit::Audit),
    Quota(commands::quota::Quota),
    Cert(commands::cert::Cert),
    Bench(commands::bench::Bench),
    Version(commands::version::Version),
}

/// Options that every command accepts. Only [`FRONT_PAGE`] describes them.
#[derive(Clone, Debug, Args)]
pub(crate) struct Globals {
    /// URLs of the nodes that receive the requests
    #[arg(
        short,
        long,
        global = true,
        hide = true,
        value_name = "URL[,URL]",
        env = "REMEX_ENDPOINTS",
        default_value = ENDPOINT
    )]
    pub(crate) endpoint: String,
    /// File with the token of a user
    #[arg(id = "token-file", long = "token-file", global = true, hide = true, value_name = "FILE")]
    pub(crate) token_file: Option<String>,
    #[command(flatten)]
    pub(crate) tls: TlsOptions,
    /// Output format
    #[arg(short, long, global = true, hide = true, value_name = "FORMAT")]
    pub(crate) output: Option<Format>,
    /// Consistency of reads
    #[arg(long, global = true, hide = true, value_name = "LEVEL", default_value = "linearizable",
        value_parser = PossibleValuesParser::new(["linearizable", "stale"]).map(consistency))]
    pub(crate) consistency: Consistency,
    /// Time limit of the whole command
    #[arg(long, global = true, hide = true, value_name = "TIME",
        value_parser = units::positive_duration)]
    pub(crate) timeout: Option<Duration>,
    /// Number of retries of a request that is safe to repeat
    #[arg(long, global = true, hide = true, value_name = "N", default_value_t = 8)]
    pub(crate) retries: u32,
    /// Do not ask for confirmation
    #[arg(long, global = true, hide = true)]
    pub(crate) yes: bool,
    /// Print fewer messages
    #[arg(short, long, global = true, hide = true)]
    pub(crate) quiet: bool,
    /// Print each request as a curl command
    #[arg(short, long, global = true, hide = true)]
    pub(crate) verbose: bool,
    /// When to color standard error
    #[arg(long, global = true, hide = true, value_name = "WHEN", default_value = "auto")]
    pub(crate) color: ColorChoice,
}

impl Globals {
    /// Writes a line to standard error, unless `--quiet` was given.
    pub(crate) fn note(&self, text: &str) {
        if !self.quiet {
            output::note_line(text);
        }
    }

    /// Returns the command line `remex {command}` with the `--endpoint` option of this command line.
    /// The option is left out if `REMEX_ENDPOINTS` or the default has the same value.
    pub(crate) fn suggest(&self, command: &str) -> String {
        let is_known = std::env::var("REMEX_ENDPOINTS").is_ok_and(|known| known == self.endpoint);
        let option = if is_known { String::new() } else { shell::endpoint_option(&self.endpoint) };
        format!("remex {command}{option}{}", self.tls.as_arguments())
    }

    /// Parses `--endpoint`. With a TLS option, every endpoint uses TLS.
    pub(crate) fn endpoints(&self) -> Result<Vec<Endpoint>, Failure> {
        let list = Endpoint::parse_list(&self.endpoint).map_err(|error| {
            Failure::usage(error)
                .hint("add -e http://HOST:PORT with the address of a node, or set REMEX_ENDPOINTS")
        })?;
        let token = credentials::token(self.token_file.as_deref())?;
        let tls = self.tls.load()?;
        let list = list.into_iter().map(|endpoint| endpoint.with_optional_tls(tls.clone()));
        Ok(list.map(|endpoint| endpoint.with_token(token.clone())).collect())
    }
}

fn consistency(name: String) -> Consistency {
    if name == "stale" { Consistency::Stale } else { Consistency::Linearizable }
}

/// Parses a revision from an option.
pub(crate) fn revision(text: &str) -> Result<u64, String> {
    let revision = text.parse().ok().filter(|revision| *revision > 0);
    revision.ok_or_else(|| "a revision must be a number of at least 1".to_owned())
}

/// Parses the command line. If there is no command to run, prints the help, the version or the usage error, and
/// returns the exit code as an error.
pub(crate) fn parse(args: impl IntoIterator<Item = OsString>) -> Result<Cli, ExitCode> {
    let mut args: Vec<OsString> = args.into_iter().collect();
    // `remex help COMMAND` is the same as `remex COMMAND --help`.
    if args.get(1).is_some_and(|first| first == "help") {
        args.remove(1);
        args.push("--help".into());
    }
    Cli::try_parse_from(&args).map_err(|error| match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => {
            let written = output::write(error.render().to_string().as_bytes());
            written.map_or_else(|failure| failure.exit.into(), |()| ExitCode::SUCCESS)
        }
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            output::note(error.render().to_string().trim_end());
            Exit::Usage.into()
        }
        _ => {
            mistake::lines(&error, &args).iter().for_each(|line| output::note(line));
            Exit::Usage.into()
        }
    })
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn front_page_lists_exactly_the_existing_commands_and_options() {
        let command = Cli::command();
        command.clone().debug_assert();
        let listed: Vec<&str> = FRONT_PAGE
            .lines()
            .filter(|line| line.starts_with("  ") && !line.trim_start().starts_with('-'))
            .filter_map(|line| line.split_whitespace().next())
            .collect();
        let existing: Vec<&str> = command.get_subcommands().map(clap::Command::get_name).collect();
        assert_eq!(listed, existing);
        for argument in command.get_arguments().filter_map(clap::Arg::get_long) {
            assert!(FRONT_PAGE.contains(&format!("--{argument} ")), "--{argument} is not listed");
        }
    }

    #[test]
    fn front_page_fits_on_one_screen() {
        assert!(FRONT_PAGE.lines().count() <= 50);
        assert!(FRONT_PAGE.lines().all(|line| line.chars().count() <= 100));
    }

    #[test]
    fn help_of_every_command_ends_with_examples() {
        fn check(command: &mut clap::Command) {
            let help = command.render_help().to_string();
            let examples = help.rfind("Examples:").unwrap_or_else(|| panic!("{help}"));
            assert!(help[examples..].contains("  remex "), "{help}");
            assert!(help[examples..].lines().skip(1).all(|line| line.starts_with("  ")), "{help}");
            command.get_subcommands_mut().for_each(check);
        }
        Cli::command().get_subcommands_mut().for_each(check);
    }
}
