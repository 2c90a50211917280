//! The options that all commands share: the nodes to contact, credentials, and the form of the output.

pub(crate) mod contexts;
pub(crate) mod credentials;
pub(crate) mod etcd_source;
pub(crate) mod message;
pub(crate) mod target;
mod tls;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Args, ColorChoice};
use remex_client::{Consistency, Endpoint, Moment};
use remex_input::variable::variable;
use remex_model::{Error, units};
use remex_ops::json::Pointer;

use self::target::{BASIC_AUTH, Target};
use self::tls::TlsFiles;
use crate::terminal::exit::{BASIC_AUTH_HINT, Failure};
use crate::terminal::output::{self, Format};
use crate::terminal::{self, shell};

/// Options that every command accepts. Only the front page of the help describes them.
#[derive(Clone, Debug, Args)]
pub(crate) struct Globals {
    /// URLs of the nodes [env: REMEX_ENDPOINTS]
    #[arg(short, long, alias = "endpoints", global = true, hide = true, value_name = "URL[,URL]")]
    pub(crate) endpoint: Vec<String>,
    /// Use the nodes and credentials of this context [env: REMEX_CONTEXT]
    #[arg(long, global = true, hide = true, value_name = "CONTEXT")]
    context: Option<String>,
    /// File with the token of a user [env: REMEX_TOKEN_FILE, or REMEX_TOKEN]
    #[arg(id = "token-file", long = "token-file", global = true, hide = true, value_name = "FILE")]
    pub(crate) token_file: Option<String>,
    #[command(flatten)]
    pub(crate) tls: TlsFiles,
    /// Output format [env: REMEX_OUTPUT]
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
    /// Only some commands have this [option](message).
    #[arg(skip)]
    pub(crate) message: Option<String>,
    /// Selected at its first use, so that a broken file of contexts affects only commands that need a cluster.
    #[arg(skip)]
    target: Arc<OnceLock<Result<Target, Failure>>>,
}

impl Globals {
    /// Writes a line to standard error, unless `--quiet` was given.
    pub(crate) fn note(&self, text: &str) {
        if !self.quiet {
            output::note_line(text);
        }
    }

    /// Returns the cluster of this command. From now on, messages name its context.
    pub(crate) fn target(&self) -> Result<&Target, Failure> {
        let target = self.target.get_or_init(|| Target::select(self));
        let target = target.as_ref().map_err(Failure::clone)?;
        target.context.iter().for_each(|name| terminal::target::use_context(name));
        Ok(target)
    }

    /// Makes printed commands name their nodes, if they would otherwise go to the cluster of a context.
    pub(crate) fn detect_default_context(&self) {
        if !matches!(target::default_context(), Ok(None)) {
            terminal::target::note_default_context(&self.endpoint.join(","));
        }
    }

    /// Returns the command line `remex {command}` with the options for the cluster of this command line.
    /// The endpoints are left out if a context, `REMEX_ENDPOINTS` or the default has them.
    pub(crate) fn suggest(&self, command: &str) -> String {
        format!("remex {command}{}", self.cluster_options())
    }

    /// Returns the options with which another command reaches the cluster of this one, each after a space.
    pub(crate) fn cluster_options(&self) -> String {
        match self.target() {
            Ok(Target { context: None, list, tls, .. }) => {
                let is_known = target::endpoints_variable().as_ref() == Some(list);
                let option = if is_known { String::new() } else { shell::endpoint_option(list) };
                option + &tls.as_arguments()
            }
            Ok(_) | Err(_) => self.tls.as_arguments(),
        }
    }

    /// Returns the TLS files for a command line of `remex` or `curl`, each option after a space.
    pub(crate) fn tls_arguments(&self) -> String {
        self.target().map(|target| target.tls.as_arguments()).unwrap_or_default()
    }

    /// Returns the nodes with their credentials. With a TLS file, every endpoint uses TLS.
    pub(crate) fn endpoints(&self) -> Result<Vec<Endpoint>, Failure> {
        let target = self.target()?;
        let mut list = Endpoint::parse_list(&target.list).map_err(|error| {
            Failure::usage(error).hint(match target.list.contains('@') {
                true => BASIC_AUTH_HINT,
                false => {
                    "add -e http://HOST:PORT with the address of a node, or set REMEX_ENDPOINTS"
                }
            })
        })?;
        if target.has_basic_auth
            && let Some(text) = variable(BASIC_AUTH)
        {
            let (user, password) = text.split_once(':').ok_or_else(|| {
                Failure::usage(format!("{BASIC_AUTH} has no colon")).hint(BASIC_AUTH_HINT)
            })?;
            list = list.into_iter().map(|it| it.with_basic_auth(user, password)).collect();
        }
        crate::terminal::target::note_tls_arguments(target.tls.as_arguments());
        let token = credentials::token(target.token.as_ref())?;
        let tls = target.tls.load().map_err(|failure| match &target.context {
            Some(name) => failure.hint(format!(
                "check the TLS files of the context {name}: remex context ls -o json"
            )),
            None => failure,
        })?;
        let list = list.into_iter().map(|endpoint| endpoint.with_optional_tls(tls.clone()));
        Ok(list.map(|endpoint| endpoint.with_token(token.clone())).collect())
    }
}

/// Refuses the path prefix of a proxy, for a command that would otherwise ignore it.
pub(crate) fn without_prefix(endpoints: Vec<Endpoint>) -> Result<Vec<Endpoint>, Failure> {
    match endpoints.iter().find(|it| !it.path_prefix().is_empty()) {
        Some(url) => Err(Failure::usage(format!("this command cannot use the path in {url}"))
            .hint("use the URL of a node, such as http://HOST:PORT")),
        None => Ok(endpoints),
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

/// Parses like [`moment`], for the end of a period.
pub(crate) fn end_moment(text: &str) -> Result<Moment, String> {
    Moment::parse_local_end(text, &jiff::Zoned::now())
}
