//! Decides which nodes a command contacts, and where its credentials are.
//!
//! Each value comes from the first of these sources that has it:
//!
//! 1. its option, such as `--endpoint` or `--token-file`
//! 2. the context of `--context`
//! 3. its variable, such as `REMEX_ENDPOINTS` or `REMEX_TOKEN`
//! 4. the context of `REMEX_CONTEXT`, or else the current context
//!
//! Two rules keep credentials from the wrong cluster. A context is ignored if another source names other nodes. And
//! `--context` ignores all variables while `REMEX_ENDPOINTS` is set, because they belong to those nodes.

use remex_client::Endpoint;
use remex_input::variable::{path_variable, variable};

use super::Globals;
use super::contexts::{Context, Contexts};
use super::credentials::TokenSource;
use super::tls::TlsFiles;
use crate::terminal::exit::Failure;
use crate::terminal::shell::DEFAULT_ENDPOINT;

/// The variable with `USER:PASSWORD` for a reverse proxy.
pub(super) const BASIC_AUTH: &str = "REMEX_BASIC_AUTH";

/// The cluster of a command.
#[derive(Debug)]
pub(crate) struct Target {
    /// The name of the context, if the command uses one.
    pub(crate) context: Option<String>,
    /// The endpoints, separated by commas.
    pub(super) list: String,
    pub(super) token: Option<TokenSource>,
    pub(super) tls: TlsFiles,
    /// Whether the command uses the variable [`BASIC_AUTH`].
    pub(crate) has_basic_auth: bool,
}

/// The credentials in one source.
#[derive(Default)]
struct Credentials {
    token: Option<TokenSource>,
    tls: TlsFiles,
    has_basic_auth: bool,
}

impl Credentials {
    fn of_options(globals: &Globals) -> Self {
        let token = globals.token_file.clone().map(|it| TokenSource::file(it, "--token-file"));
        Self { token, tls: globals.tls.clone(), has_basic_auth: false }
    }

    fn of_variables() -> Self {
        let [cacert, cert, key_file] =
            ["REMEX_CACERT", "REMEX_CERT", "REMEX_KEY"].map(path_variable);
        Self {
            token: TokenSource::of_variables(),
            tls: TlsFiles { cacert, cert, key_file },
            has_basic_auth: variable(BASIC_AUTH).is_some(),
        }
    }

    fn of_context(name: &str, context: Context) -> Self {
        let Context { endpoints: _, token_file, cacert, cert, key } = context;
        let token = token_file.map(|it| TokenSource::file(it, &format!("the context {name}")));
        Self { token, tls: TlsFiles { cacert, cert, key_file: key }, has_basic_auth: false }
    }

    fn or(self, other: Self) -> Self {
        Self {
            token: self.token.or(other.token),
            tls: self.tls.or(other.tls),
            has_basic_auth: self.has_basic_auth || other.has_basic_auth,
        }
    }
}

/// Returns the value of `REMEX_ENDPOINTS`. An empty value is an error later, and does not select another cluster.
pub(crate) fn endpoints_variable() -> Option<String> {
    std::env::var_os("REMEX_ENDPOINTS").map(|list| list.to_string_lossy().into_owned())
}

/// Returns the name of the context for a command without options.
pub(crate) fn default_context() -> Result<Option<String>, Failure> {
    match (endpoints_variable(), variable("REMEX_CONTEXT")) {
        (Some(_), _) => Ok(None),
        (None, Some(name)) => Ok(Some(name)),
        (None, None) => Ok(Contexts::read()?.current),
    }
}

impl Target {
    pub(super) fn select(globals: &Globals) -> Result<Self, Failure> {
        let option = (!globals.endpoint.is_empty()).then(|| globals.endpoint.join(","));
        let selected = match (&globals.context, &option) {
            (Some(name), _) => Some((name.clone(), Contexts::read()?.find(name)?)),
            (None, Some(_)) => None,
            (None, None) => default_context()?.map(find_default).transpose()?,
        };
        let selected = selected.filter(|(name, context)| {
            let applies = option.as_ref().is_none_or(|list| has_nodes(context, list));
            if !applies {
                globals.note(&format!(
                    "the context {name} and its credentials are not used, because --endpoint names other nodes"
                ));
            }
            applies
        });
        let (options, variables) = (Credentials::of_options(globals), Credentials::of_variables());
        let Some((name, context)) = selected else {
            let list = option.or_else(endpoints_variable).unwrap_or(DEFAULT_ENDPOINT.to_owned());
            let Credentials { token, tls, has_basic_auth } = options.or(variables);
            return Ok(Self { context: None, list, token, tls, has_basic_auth });
        };
        let list = option.unwrap_or_else(|| context.urls().join(","));
        let stored = Credentials::of_context(&name, context);
        let Credentials { token, tls, has_basic_auth } = options.or(match globals.context {
            Some(_) if endpoints_variable().is_some() => stored,
            Some(_) => stored.or(variables),
            None => variables.or(stored),
        });
        Ok(Self { context: Some(name), list, token, tls, has_basic_auth })
    }
}

/// Returns the context that no option has named. The error explains where its name comes from.
fn find_default(name: String) -> Result<(String, Context), Failure> {
    let context = Contexts::read()?.find(&name).map_err(|failure| {
        match variable("REMEX_CONTEXT") {
            Some(_) => failure.remedy("check the variable REMEX_CONTEXT"),
            None => failure.hint("select another one with `remex context use NAME`, or none: remex context use --none"),
        }
    })?;
    Ok((name, context))
}

/// Returns whether all endpoints of a list belong to a context. A URL that drops TLS does not.
fn has_nodes(context: &Context, list: &str) -> bool {
    let urls = context.urls();
    Endpoint::parse_list(list)
        .is_ok_and(|list| list.iter().all(|it| urls.contains(&it.to_string())))
}
