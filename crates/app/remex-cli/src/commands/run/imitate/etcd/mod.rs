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

use remex_daemon::settings::Flags;
use remex_input::hint::FrontEnd;

use self::given::Given;
use super::serve_options::{self, ServeOptions};
use crate::options::Globals;
use crate::process::{self, RunOptions};
use crate::stop::Input;
use crate::terminal::exit::Failure;
use crate::terminal::{help, output};

pub(super) fn run(words: Vec<String>, globals: &Globals) -> Result<(), Failure> {
    refuse_proxy_command(&words)?;
    FrontEnd::Etcd.use_in_process();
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
        notes: plan.remarks.iter().map(|remark| format!("note: {remark}")).collect(),
        // Like etcd, the node writes nothing to standard output.
        greeting: Some(String::new()),
        background: None,
        etcd: Some(etcd),
        adoption,
    };
    process::run(Flags(plan.settings), run, globals).map_err(|failure| {
        match given.get("config-file").filter(|_| failure.concerns_options) {
            Some(path) => {
                failure.remedy(format!("this node takes the options of etcd only from {path}"))
            }
            None => failure,
        }
    })
}

pub(super) fn has_option(name: &str) -> bool {
    table::find(name).is_some()
}

/// As in etcd, only the first word can be a command.
fn refuse_proxy_command(words: &[String]) -> Result<(), Failure> {
    let Some(command @ ("gateway" | "grpc-proxy")) = words.first().map(String::as_str) else {
        return Ok(());
    };
    Err(Failure::usage(format!("Remex does not support the command `etcd {command}`"))
        .hint("give the clients the URLs of the members"))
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
