//! The option `--message` of the commands that change keys. Their client sends it, so the commands need no code for it.

use clap::{Arg, ArgMatches, Command};
use remex_model::Message;

use crate::terminal::exit::Failure;

const ID: &str = "message";

/// Adds the option to a command of the first level, or to its subcommand, if that changes keys.
pub(crate) fn add_option(command: Command) -> Command {
    let add_to = |name: &'static str| {
        move |inner: Command| if inner.get_name() == name { inner.arg(option()) } else { inner }
    };
    match command.get_name() {
        "put" | "del" | "cp" | "mv" | "edit" | "patch" | "incr" | "txn" | "lock" | "elect"
        | "touch" | "import" | "revert" => command.arg(option()),
        "lease" => command.mut_subcommands(add_to("revoke")),
        "kube" => command.mut_subcommands(add_to("undo")),
        _ => command,
    }
}

fn option() -> Arg {
    Arg::new(ID)
        .short('m')
        .long(ID)
        .value_name("TEXT")
        .help("Store this reason with the change, for `remex history`")
}

/// Returns the value of the option.
pub(crate) fn find(matches: &ArgMatches) -> Option<String> {
    match matches.subcommand() {
        Some((_, inner)) => find(inner),
        None => matches.try_get_one(ID).ok()?.cloned(),
    }
}

/// Refuses a message that the cluster would refuse, before the user edits or confirms anything.
pub(crate) fn check(text: &str) -> Result<(), Failure> {
    let refuse = |error: remex_model::Error| {
        Failure::usage(error.detail).hint("shorten the text of --message")
    };
    Message::parse(text).map(drop).map_err(refuse)
}
