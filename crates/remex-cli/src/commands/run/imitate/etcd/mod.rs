//! `remex as etcd`, which also runs if the program is called `etcd`.
//!
//! [`table`] lists the options. [`given`] and [`config_file`] read their values, and [`plan`] converts them to the settings of
//! a node, with [`urls`] and [`tls`].

mod config_file;
mod given;
mod plan;
mod sources;
mod table;
mod tls;
mod urls;

use remex_dialects::OptionNames;

use self::given::Given;
use super::machine::ThisMachine;
use super::serve_options::{self, ServeOptions};
use crate::options::Globals;
use crate::server::settings::{self, Flags};
use crate::server::{self, RunOptions};
use crate::stop::Input;
use crate::terminal::exit::Failure;
use crate::terminal::output;

const OPTION_NAMES: OptionNames = OptionNames::new(&[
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
    let has_option = |name: &str| table::find(name).is_some();
    if super::asks_for_help(&words) {
        return output::write((table::help() + &serve_options::help(has_option)).as_bytes());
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
    let (mut plan, etcd) = plan::of(&given).map_err(Failure::usage)?;
    let is_list = |name: &str| settings::find(name).is_some_and(|setting| setting.is_list());
    plan.add_options(&options.flags.0, is_list, &ThisMachine);
    let run = RunOptions {
        config: options.config,
        input: if options.exit_with_parent { Input::EndStops } else { Input::Ignored },
        option_names: OPTION_NAMES,
        notes: plan.remarks.iter().map(|remark| format!("note: {remark}")).collect(),
        // Like etcd, the node writes nothing to standard output.
        greeting: Some(String::new()),
        background: None,
        etcd: Some(etcd),
    };
    server::run(Flags(plan.settings), run, globals)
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
