//! `remex as etcd`, which also runs if the program is called `etcd`.
//!
//! [`table`] lists the options. [`given`] and [`config_file`] read their values, and [`plan`] converts them to the settings of
//! a node, with [`urls`], [`cluster`] and [`tls`]. [`check`] reports on them instead of starting the node.

mod check;
mod cluster;
mod config_file;
mod given;
mod plan;
mod sources;
mod table;
mod tls;
mod urls;
mod yaml;

use remex_dialects::OptionNames;

use self::given::Given;
use super::serve_options::{self, ServeOptions};
use crate::options::Globals;
use crate::server::settings::Flags;
use crate::server::{self, RunOptions};
use crate::stop::Input;
use crate::terminal::exit::Failure;
use crate::terminal::{help, output};

/// The options of a node that joins an existing cluster.
const JOINING: &str = "an empty --data-dir (and --wal-dir), --initial-cluster-state existing, and \
    itself and the members in --initial-cluster";

/// The options of a node that was removed.
const REJOINING: &str = "an empty --data-dir (and --wal-dir) and --initial-cluster-state existing, \
    after `etcdctl member add` has printed its --initial-cluster";

const OPTION_NAMES: OptionNames = OptionNames::new(&[
    (
        "an empty --data-dir and --join, or start it with --wait and add it as a new member",
        REJOINING,
    ),
    ("an empty --data-dir and --wait", JOINING),
    ("an empty --data-dir", "an empty --data-dir (and --wal-dir)"),
    (
        "the address of --peer-listen, or write http:// in front of it",
        "one of its --listen-peer-urls",
    ),
    ("--tls with the same CA", "https:// URLs for members with the same CA"),
    (
        "--token-file with a token of `remex cluster join-token`",
        "--peer-cert-file and --peer-key-file",
    ),
    (
        "each node with --tls remex-tls --security-transition, and once more without the last option",
        "all nodes with https:// URLs, their own files in --cert-file, --key-file, --peer-cert-file \
         and --peer-key-file, and ca.crt in --peer-trusted-ca-file",
    ),
    ("--listen", "--listen-client-urls"),
    ("--advertise", "--advertise-client-urls"),
    ("--peer-listen", "--listen-peer-urls"),
    ("--peer-advertise", "--initial-advertise-peer-urls"),
    ("--join", "--initial-cluster"),
    ("--log-dir", "--wal-dir"),
    ("--heartbeat", "--heartbeat-interval"),
    ("--require-client-cert", "--client-cert-auth with only https:// URLs"),
    ("--tls DIR (or --cert, --key and --cacert)", "https:// URLs with certificates"),
    ("--security-transition", "the http:// URLs and --peer-auto-tls"),
]);

pub(super) fn run(words: Vec<String>, globals: &Globals) -> Result<(), Failure> {
    refuse_proxy_command(&words)?;
    let has_option = |name: &str| table::find(name).is_some();
    if super::asks_for_help(&words) {
        return output::write(
            help::fitted(&(table::help() + &serve_options::help(has_option))).as_bytes(),
        );
    }
    let (words, options) = ServeOptions::take(words, has_option)?;
    let variables = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    let given = Given::read(&words, variables).map_err(|mistake| {
        Failure::usage(mistake).hint("to list the options, run: remex as etcd --help")
    })?;
    if given.is_on("version") {
        return output::write(version().as_bytes());
    }
    if given.is_on("check") || given.is_on("prepare") {
        return check::run(given, &options, globals);
    }
    if let Some(refusal) = given.refusals().next() {
        return Err(Failure::usage(refusal));
    }
    let (mut plan, etcd, adoption) = plan::with_options(&given, &options.flags)?;
    plan.remarks.extend(given.describe_ignored());
    let run = RunOptions {
        config: options.config,
        input: if options.exit_with_parent { Input::EndStops } else { Input::Ignored },
        option_names: OPTION_NAMES,
        notes: plan.remarks.iter().map(|remark| format!("note: {remark}")).collect(),
        // Like etcd, the node writes nothing to standard output.
        greeting: Some(String::new()),
        background: None,
        etcd: Some(etcd),
        adoption,
    };
    server::run(Flags(plan.settings), run, globals).map_err(|failure| {
        let words = failure.message.split([' ', ',', ';']);
        let names_option = words.filter_map(|word| word.strip_prefix("--")).any(has_option);
        match given.get("config-file").filter(|_| names_option) {
            Some(path) => {
                failure.remedy(format!("this node takes the options of etcd only from {path}"))
            }
            None => failure,
        }
    })
}

/// As in etcd, only the first word can be a command.
fn refuse_proxy_command(words: &[String]) -> Result<(), Failure> {
    let Some(command @ ("gateway" | "grpc-proxy")) = words.first().map(String::as_str) else {
        return Ok(());
    };
    Err(Failure::usage(format!("Remex does not support the command `etcd {command}`")).hint(
        "give the clients the URLs of the members, or run this command with the program of etcd",
    ))
}

/// Returns the four lines that programs expect.
fn version() -> String {
    use std::env::consts::{ARCH, OS};
    let architecture = match ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    format!(
        "etcd Version: {}\nGit SHA: remex-{}\nGo Version: none\nGo OS/Arch: {OS}/{architecture}\n",
        remex_etcd::VERSION,
        env!("CARGO_PKG_VERSION")
    )
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    /// Returns the code below a path, with each string on one line.
    fn read_code(path: &Path) -> String {
        match path.read_dir() {
            Ok(entries) => entries.map(|entry| read_code(&entry.unwrap().path())).collect(),
            Err(_) => {
                std::fs::read_to_string(path).unwrap().split("\\\n").map(str::trim_start).collect()
            }
        }
    }

    #[test]
    fn each_phrase_that_a_store_replaces_occurs_in_a_message() {
        let code = ["../../node/remex/src", "src/server"].map(|it| read_code(it.as_ref())).concat();
        let stores =
            remex_dialects::IMITATED_STORES.each_ref().map(|it| it.command_line.option_names);
        let tables = format!("{OPTION_NAMES:?} {stores:?}");
        for phrase in tables.split('"').skip(1).step_by(4).filter(|it| it.contains(' ')) {
            let phrase =
                phrase.replace("--log-dir", "{setting}").replace("--snapshot-dir", "{setting}");
            assert!(phrase.starts_with("--dialect") || code.contains(&phrase), "{phrase}");
        }
    }
}
