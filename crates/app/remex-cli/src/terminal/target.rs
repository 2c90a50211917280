//! Names the cluster in messages, so that a printed command does not reach the cluster of another context.

use std::sync::OnceLock;

use remex_client::shell_quoted as quoted;

/// The context that this command uses.
static CONTEXT: OnceLock<String> = OnceLock::new();

/// Set if commands without options use a context. The text is the value of `--endpoint`, or empty.
static BESIDE_DEFAULT: OnceLock<String> = OnceLock::new();

/// The TLS files of this command, each option after a space.
static TLS_ARGUMENTS: OnceLock<String> = OnceLock::new();

/// The message for the token file of this command, if that file is empty.
static EMPTY_TOKEN_FILE: OnceLock<String> = OnceLock::new();

/// The starts of the commands that contact no cluster.
const LOCAL_COMMANDS: [&str; 12] = [
    "serve",
    "dev",
    "as ",
    "cert",
    "context",
    "config",
    "completions",
    "cluster compare",
    "cluster recover",
    "snapshot verify",
    "snapshot restore",
    "--",
];

/// Records that this command uses a context.
pub(crate) fn use_context(name: &str) {
    CONTEXT.get_or_init(|| name.to_owned());
}

/// Records that commands without options use a context. `endpoints` is the value of `--endpoint`, or empty.
pub(crate) fn note_default_context(endpoints: &str) {
    BESIDE_DEFAULT.get_or_init(|| endpoints.to_owned());
}

pub(crate) fn note_tls_arguments(arguments: String) {
    TLS_ARGUMENTS.get_or_init(|| arguments);
}

pub(super) fn tls_arguments() -> &'static str {
    TLS_ARGUMENTS.get().map_or("", String::as_str)
}

pub(crate) fn note_empty_token_file(message: String) {
    EMPTY_TOKEN_FILE.get_or_init(|| message);
}

pub(super) fn empty_token_file() -> Option<&'static str> {
    EMPTY_TOKEN_FILE.get().map(String::as_str)
}

pub(crate) fn context() -> Option<&'static str> {
    CONTEXT.get().map(String::as_str)
}

/// Returns the words ` in the context NAME`, or nothing without a context.
pub(crate) fn place() -> String {
    context().map(|name| format!(" in the context {name}")).unwrap_or_default()
}

pub(super) fn has_default_context() -> bool {
    BESIDE_DEFAULT.get().is_some()
}

/// Returns the option that a printed command needs to reach the cluster of this command.
pub(super) fn option() -> Option<String> {
    let endpoints = || BESIDE_DEFAULT.get().filter(|list| !list.is_empty());
    let context = context().map(|name| format!("--context {}", quoted(name)));
    context.or_else(|| Some(format!("-e {}", quoted(endpoints()?))))
}

/// Returns whether the command after `remex ` at the start of a text contacts a cluster without naming it.
pub(super) fn lacks_cluster(text: &str) -> bool {
    let command = text.split([';', '\n', '`']).next().unwrap_or_default();
    !LOCAL_COMMANDS.iter().any(|start| command.starts_with(start))
        && ![" -e ", " --context ", " --help"].iter().any(|option| command.contains(option))
}
