//! The options that all commands share: the nodes to contact, credentials, and the form of the output.

pub(crate) mod credentials;
mod tls;
pub(crate) mod variables;

use std::time::Duration;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Args, ColorChoice};
use remex_client::{Consistency, Endpoint, Moment};
use remex_model::{Error, units};
use remex_ops::json::Pointer;

use self::tls::TlsOptions;
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format};
use crate::terminal::shell::{self, DEFAULT_ENDPOINT};

/// Options that every command accepts. Only the front page of the help describes them.
#[derive(Clone, Debug, Args)]
pub(crate) struct Globals {
    /// URLs of the nodes that receive the requests
    #[arg(
        short,
        long,
        alias = "endpoints",
        global = true,
        hide = true,
        value_name = "URL[,URL]",
        env = "REMEX_ENDPOINTS",
        default_value = DEFAULT_ENDPOINT
    )]
    endpoint: Vec<String>,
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
        value_parser = consistency())]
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
    /// When to use colors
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
        let list = self.endpoint.join(",");
        let is_known = std::env::var("REMEX_ENDPOINTS").is_ok_and(|known| known == list);
        let option = if is_known { String::new() } else { shell::endpoint_option(&list) };
        format!("remex {command}{option}{}", self.tls.as_arguments())
    }

    /// Parses `--endpoint`. With a TLS option, every endpoint uses TLS.
    pub(crate) fn endpoints(&self) -> Result<Vec<Endpoint>, Failure> {
        let list = Endpoint::parse_list(&self.endpoint.join(",")).map_err(|error| {
            Failure::usage(error)
                .hint("add -e http://HOST:PORT with the address of a node, or set REMEX_ENDPOINTS")
        })?;
        let token = credentials::token(self.token_file.as_deref())?;
        let tls = self.tls.load()?;
        let list = list.into_iter().map(|endpoint| endpoint.with_optional_tls(tls.clone()));
        Ok(list.map(|endpoint| endpoint.with_token(token.clone())).collect())
    }
}

/// The short names are those of `etcdctl`.
fn consistency() -> impl TypedValueParser<Value = Consistency> {
    let names = [("linearizable", "l"), ("stale", "s")];
    let names = names.map(|(name, short)| PossibleValue::new(name).alias(short));
    PossibleValuesParser::new(names).map(|name| match name.starts_with('s') {
        true => Consistency::Stale,
        false => Consistency::Linearizable,
    })
}

/// Checks a JSON Pointer from an option.
pub(crate) fn pointer(text: &str) -> Result<String, String> {
    let explain = |error: Error| format!("{}; {}", error.detail, error.hint.unwrap_or_default());
    Pointer::parse(text).map(|_| text.to_owned()).map_err(explain)
}

/// Parses a revision from an option.
pub(crate) fn revision(text: &str) -> Result<u64, String> {
    let revision = text.parse().ok().filter(|revision| *revision > 0);
    revision.ok_or_else(|| "a revision must be a number of at least 1".to_owned())
}

/// Parses a revision, an age or a time from an option. A time without an offset is local.
pub(crate) fn moment(text: &str) -> Result<Moment, String> {
    Moment::parse_local(text, &jiff::Zoned::now())
}
