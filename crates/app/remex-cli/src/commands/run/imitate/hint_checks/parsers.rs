//! Finds the commands, options and requests in a text, and passes them to the parsers of the front ends.

use clap::error::{ContextKind, ErrorKind};
use clap::{Command, CommandFactory, value_parser};
use remex_daemon::settings;
use remex_dialects::IMITATED_STORES;
use remex_input::hint::FrontEnd;

use super::super::etcd;
use crate::commands::Cli;
use crate::terminal::front_page;

/// Stands for a `{…}` of `format!`, which can be any words.
const UNKNOWN: &str = "UNKNOWN";

/// The methods and paths of the native API.
const OPENAPI: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../api/remex-http/openapi.json"));

pub(super) struct Parsers {
    remex: Command,
    openapi: serde_json::Value,
}

/// A command of `remex` in a text.
pub(super) struct Found<'a> {
    line: &'a str,
    /// A sentence or a page of help can name a command without its arguments.
    is_complete: bool,
}

impl Parsers {
    pub(super) fn new() -> Self {
        let remex = accept_placeholders(Cli::command());
        Self { remex, openapi: serde_json::from_str(OPENAPI).unwrap() }
    }

    /// Returns the mistakes in the commands of `remex` in a text.
    pub(super) fn check(&self, text: &str) -> Vec<String> {
        commands_in(text).iter().filter_map(|found| self.check_command(found)).collect()
    }

    fn check_command(&self, found: &Found<'_>) -> Option<String> {
        let words: Vec<String> = found.line.split(' ').map(without_templates).collect();
        if let [_, verb, store, options @ ..] = &words[..]
            && verb == "as"
            && options != ["--help"]
        {
            return check_options(FrontEnd::from_name(store), &options.join(" ")).pop();
        }
        let error = self.remex.clone().try_get_matches_from(&words).err()?;
        let is_unknown = |kind| error.get(kind).is_some_and(|word| word.to_string() == UNKNOWN);
        let is_accepted = match error.kind() {
            ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => true,
            ErrorKind::InvalidSubcommand => is_unknown(ContextKind::InvalidSubcommand),
            ErrorKind::UnknownArgument => is_unknown(ContextKind::InvalidArg),
            ErrorKind::MissingRequiredArgument
            | ErrorKind::MissingSubcommand
            | ErrorKind::InvalidValue
            | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
                !found.is_complete || found.line.contains('{')
            }
            _ => false,
        };
        (!is_accepted).then(|| format!("`{}`: {}", found.line, error.kind()))
    }

    /// Returns the requests in a text that no route of the native API accepts.
    pub(super) fn check_requests(&self, text: &str) -> Vec<String> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let mut mistakes = Vec::new();
        for pair in words.windows(2) {
            let (method, target) = (pair[0].trim_start_matches('`'), pair[1]);
            let is_method = ["GET", "PUT", "POST", "PATCH", "DELETE"].contains(&method);
            if !is_method || !target.starts_with('/') {
                continue;
            }
            let path = target.split(['?', ';', ',', '`']).next().unwrap().trim_end_matches('.');
            let mut routes = self.openapi["paths"].as_object().unwrap().iter();
            let has_route = routes.any(|(pattern, methods)| {
                matches_route(pattern, path) && methods.get(method.to_lowercase()).is_some()
            });
            if !has_route {
                mistakes.push(format!("`{method} {path}`: no such route"));
            }
        }
        mistakes
    }
}

/// A parameter at the end of a pattern can be a key with slashes.
fn matches_route(pattern: &str, path: &str) -> bool {
    let parts = pattern.split('/').count();
    let limit = if pattern.ends_with('}') { parts } else { usize::MAX };
    let given: Vec<&str> = path.splitn(limit, '/').collect();
    let mut pairs = pattern.split('/').zip(&given);
    given.len() == parts && pairs.all(|(part, given)| part == *given || part.starts_with('{'))
}

/// Hints have placeholders such as `NAME`, which the parsers of values would refuse.
fn accept_placeholders(command: Command) -> Command {
    let command = command.mut_args(|argument| match argument.get_action().takes_values() {
        true => argument.value_parser(value_parser!(String)),
        false => argument,
    });
    command.mut_subcommands(accept_placeholders)
}

fn without_templates(word: &str) -> String {
    match word.split_once('{') {
        None => word.to_owned(),
        Some(("", _)) => UNKNOWN.to_owned(),
        Some((start, _)) => start.to_owned(),
    }
}

/// Returns the commands at the start of a text, after a colon, and in backticks.
pub(super) fn commands_in(text: &str) -> Vec<Found<'_>> {
    const ENDS: [&str; 9] = [";", "`", "\n", ", ", ". ", " | ", " > ", " && ", " ["];
    let mut commands = Vec::new();
    for (start, _) in text.match_indices("remex ") {
        let (before, rest) = text.split_at(start);
        let name = rest.split([' ', '{']).nth(1).unwrap();
        let is_whole_text =
            before.is_empty() && (name.is_empty() || front_page::commands().any(|it| it == name));
        let is_introduced = [": ", "&& ", ", or "].iter().any(|it| before.ends_with(it));
        if before.ends_with("Usage: ") {
            continue;
        }
        if is_whole_text || is_introduced || before.ends_with('`') {
            let end = ENDS.iter().filter_map(|it| rest.find(it)).min().unwrap_or(rest.len());
            let is_help = text.trim_end().contains('\n');
            let line = rest[..end].trim_end();
            commands.push(Found { line, is_complete: is_introduced && !is_help });
        }
    }
    commands
}

/// Returns the options in a text that belong to no command of `remex`.
pub(super) fn options_in(text: &str) -> Vec<String> {
    let mut prose = text.to_owned();
    for found in commands_in(text) {
        prose = prose.replace(found.line, "");
    }
    let words = prose.split(|it: char| !it.is_ascii_alphanumeric() && it != '-');
    let options = words.filter(|word| word.starts_with('-') && word.len() > "--".len());
    options.map(str::to_owned).collect()
}

/// Returns the options in a text with which this front end cannot start a node.
pub(super) fn check_options(front_end: FrontEnd, text: &str) -> Vec<String> {
    let store = IMITATED_STORES.iter().find(|store| store.protocol.name == front_end.name());
    let is_own = |name: &str| match store {
        Some(store) => (store.command_line.has_option)(name),
        None => front_end == FrontEnd::Etcd && etcd::has_option(name),
    };
    // Every front end also takes the options of `remex serve`.
    let is_of_serve = |option: &str| option.strip_prefix("--").and_then(settings::find).is_some();
    let mut unknown = options_in(text);
    unknown.retain(|option| !is_own(option.trim_start_matches('-')) && !is_of_serve(option));
    unknown.iter().map(|option| format!("{front_end:?} has no option {option}: {text}")).collect()
}
