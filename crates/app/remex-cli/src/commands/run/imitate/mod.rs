//! `remex as`: runs a node with the command line of another store, such as TailFeather.
//!
//! `remex-dialects` parses this command line and returns a plan: the equivalent settings of `remex serve`, and steps
//! before and after the start. This module prints the equivalent command line of `remex serve`, and runs the same
//! server. For all these stores:
//!
//! - All options of `remex serve` are accepted too ([`serve_options`]), and `REMEX_*` variables and the
//!   settings file apply.
//! - The limits on keys and values are those of the other store, or else the maximum of Remex.
//! - Messages name the command line options of the other store ([`Failure::translated`]).
//! - The same command line restarts the node.
//! - For usage errors, the exit code is that of the other store: 2 if Go's `flag` package finds the error, otherwise 1.
//!
//! The command line of [`etcd`] has no equivalent in `remex serve`, and its own module.

mod etcd;
#[cfg(test)]
mod hint_checks;
mod machine;
mod native;
mod run;
mod serve_options;

use std::ffi::OsString;

use clap::{Args, ColorChoice};
use remex_daemon::settings;
use remex_dialects::{CommandLine, IMITATED_STORES, ImitatedStore, UsageError};
use remex_input::hint::FrontEnd;

use self::machine::ThisMachine;
use self::serve_options::ServeOptions;
use crate::options::Globals;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::help::fitted;
use crate::terminal::output;

/// Run a node with the command line and the API of another store
#[derive(Debug, Args)]
#[command(
    name = "as",
    override_usage = "remex as SYSTEM [OPTIONS OF THE SYSTEM]",
    after_help = "\
Systems: etcd, tailfeather, raft-example, hraftd, raftexample, raft. To list their options:
remex as SYSTEM --help

The node behaves like a node of that system, and also serves the API of Remex. All options of
`remex serve` and REMEX_* variables work too. Except for etcd, the equivalent command line of
`remex serve` is printed on standard error.

Examples:
  remex as etcd --name one --data-dir one.etcd
  remex as tailfeather --port=9079 --DataPath=One --Name=One --Bootstrap
  remex as raft-example --node-id node1 --raft-port 2222 --http-port 8222
  remex as hraftd -id node0 ./node0
  remex as raftexample --id 1 --cluster http://127.0.0.1:12379 --port 12380 --log-format json
  remex as raft --help"
)]
pub(crate) struct As {
    /// The name of the system to imitate, then the options of that system
    #[arg(
        value_name = "SYSTEM",
        required = true,
        num_args = 1..,
        // clap would read the option `-id` of another store as `-i` and `-d`.
        trailing_var_arg = true,
        allow_hyphen_values = true
    )]
    words: Vec<OsString>,
}

impl As {
    pub(crate) fn run(self, globals: &Globals) -> Result<(), Failure> {
        let mut words = Vec::with_capacity(self.words.len());
        for word in self.words {
            words.push(word.into_string().map_err(|word| {
                Failure::usage(format!("'{}' is not UTF-8", word.to_string_lossy()))
            })?);
        }
        let name = words.remove(0);
        if name == "etcd" {
            return etcd::run(words, globals);
        }
        if name == "huffleraft" {
            let message = "huffleraft is a library without a command line";
            return Err(Failure::usage(message).hint(
                "to run a node with the API of huffleraft, run: remex as hraftd -id node0 ./node0",
            ));
        }
        let system = IMITATED_STORES.iter().find(|system| system.protocol.name == name);
        let system = system.ok_or_else(|| {
            let names = IMITATED_STORES.each_ref().map(|system| system.protocol.name);
            Failure::usage(format!("'{name}' is not a store that remex can imitate"))
                .hint(format!("use one of: {}, etcd", names.join(", ")))
        })?;
        run(system, words, globals)
    }
}

fn run(system: &ImitatedStore, words: Vec<String>, globals: &Globals) -> Result<(), Failure> {
    let ImitatedStore { protocol, command_line } = system;
    let CommandLine { has_option, .. } = *command_line;
    FrontEnd::from_name(protocol.name).use_in_process();
    if asks_for_help(&words) {
        let help = (command_line.help)() + &serve_options::help(has_option);
        return output::write(fitted(&help).as_bytes());
    }
    let hint = |failure: Failure| failure.hint(format!("run: remex as {} --help", protocol.name));
    let (words, options) = ServeOptions::take(words, has_option).map_err(hint)?;
    let mut plan = (command_line.plan)(&words, &ThisMachine).map_err(|refusal| {
        let UsageError { message, is_from_flag_package } = refusal;
        if is_from_flag_package {
            output::note(&message);
            return Failure::silent(Exit::Usage);
        }
        hint(Failure::new(Exit::Failure, message))
    })?;
    native::check_cluster_options(&plan, &options.flags, has_option)?;
    native::check_ports(&plan, &options)?;
    let is_list = |name: &str| settings::find(name).is_some_and(|setting| setting.is_list());
    plan.add_options(&options.flags.0, is_list, &ThisMachine);
    native::set_limits(&mut plan, command_line.has_limits, options.config.as_deref());
    // Options of `remex as`, such as `--quiet`, can precede or follow the name of the other store.
    let mut globals = globals.clone();
    globals.quiet |= options.globals.quiet;
    if options.globals.color != ColorChoice::Auto {
        globals.color = options.globals.color;
    }
    run::run(plan, &options, &globals)
}

/// Returns whether the user asks for help. No other store has an option of this name with another meaning.
fn asks_for_help(words: &[String]) -> bool {
    let ended = words.iter().take_while(|word| *word != "--");
    ended.into_iter().any(|word| matches!(word.as_str(), "--help" | "-help" | "-h"))
}

/// Splits a command line without quotes into words.
#[cfg(test)]
fn words(line: &str) -> Vec<String> {
    line.split_whitespace().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn asks_for_help_accepts_all_forms() {
        let asks = |line| asks_for_help(&words(line));
        assert!(asks("-id a --help") && asks("-h") && asks("-help"));
        assert!(!asks("-id help") && !asks("-- --help") && !asks(""));
    }
}
