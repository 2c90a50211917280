//! The commands, grouped by subject. Each command has its own file or folder, with its options and its help.
//!
//! A new command needs a variant of [`Command`] and a line in [`FRONT_PAGE`]. No command imports this module.

mod bench;
mod cluster;
mod data;
mod run;
mod security;
mod selection;
mod version;

use clap::{Parser, Subcommand};

use crate::options::Globals;
use crate::options::credentials::explain_empty_token_file;
use crate::runtime::{block_on, interruptible};
use crate::terminal::exit::Failure;
use crate::terminal::front_page::FRONT_PAGE;

/// The command line.
#[derive(Debug, Parser)]
#[command(
    name = "remex",
    version,
    help_template = FRONT_PAGE,
    disable_help_subcommand = true,
    subcommand_required = true,
    arg_required_else_help = true,
    infer_long_args = false
)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) globals: Globals,
    #[command(subcommand)]
    command: Command,
}

/// The commands.
#[derive(Debug, Subcommand)]
enum Command {
    Serve(run::serve::Serve),
    Dev(run::dev::Dev),
    As(run::imitate::As),
    Get(data::get::Get),
    Put(data::put::Put),
    Del(data::del::Del),
    Ls(data::ls::Ls),
    Watch(data::watch::Watch),
    Txn(data::txn::Txn),
    Lock(data::lock::Lock),
    Elect(data::elect::Elect),
    Touch(data::touch::Touch),
    Lease(data::lease::Lease),
    Status(cluster::status::Status),
    Health(cluster::health::Health),
    Cluster(cluster::membership::Cluster),
    Settings(cluster::settings::Settings),
    Snapshot(cluster::snapshot::Snapshot),
    Import(cluster::import::Import),
    Auth(security::auth::Auth),
    Audit(security::audit::Audit),
    Quota(security::quota::Quota),
    Cert(security::cert::Cert),
    Bench(bench::Bench),
    Version(version::Version),
}

/// Runs the command of a command line.
pub(crate) fn run(cli: Cli) -> Result<(), Failure> {
    let globals = &cli.globals;
    let result = match cli.command {
        Command::Serve(serve) => serve.run(globals),
        Command::Dev(dev) => dev.run(globals),
        Command::As(imitate) => imitate.run(globals),
        Command::Get(get) => interruptible(get.run(globals)),
        Command::Put(put) => interruptible(put.run(globals)),
        Command::Del(del) => interruptible(del.run(globals)),
        Command::Ls(ls) => interruptible(ls.run(globals)),
        Command::Watch(watch) => interruptible(watch.run(globals)),
        Command::Txn(txn) => interruptible(txn.run(globals)),
        Command::Lock(lock) => block_on(lock.run(globals)),
        Command::Elect(elect) => block_on(elect.run(globals)),
        Command::Touch(touch) => interruptible(touch.run(globals)),
        Command::Lease(lease) => interruptible(lease.run(globals)),
        Command::Status(status) => interruptible(status.run(globals)),
        Command::Health(health) => interruptible(health.run(globals)),
        Command::Cluster(cluster) => interruptible(cluster.run(globals)),
        Command::Settings(settings) => interruptible(settings.run(globals)),
        Command::Snapshot(snapshot) => interruptible(snapshot.run(globals)),
        Command::Import(import) => block_on(import.run(globals)),
        Command::Auth(auth) => interruptible(auth.run(globals)),
        Command::Cert(cert) => cert.run(globals),
        Command::Audit(audit) => interruptible(audit.run(globals)),
        Command::Quota(quota) => interruptible(quota.run(globals)),
        Command::Bench(bench) => interruptible(bench.run(globals)),
        Command::Version(version) => version.run(globals),
    };
    result.map_err(|failure| globals.tls.complete_hint(explain_empty_token_file(failure)))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::terminal::front_page;

    #[test]
    fn front_page_lists_exactly_the_existing_commands_and_options() {
        let command = Cli::command();
        command.clone().debug_assert();
        let listed: Vec<&str> = front_page::commands().collect();
        let existing: Vec<&str> = command.get_subcommands().map(clap::Command::get_name).collect();
        assert_eq!(listed, existing);
        for argument in command.get_arguments().filter_map(clap::Arg::get_long) {
            assert!(FRONT_PAGE.contains(&format!("--{argument} ")), "--{argument} is not listed");
        }
    }

    #[test]
    fn help_of_every_command_ends_with_examples() {
        fn check(command: &mut clap::Command) {
            let help = command.render_help().to_string();
            let examples = help.rfind("Examples:").unwrap_or_else(|| panic!("{help}"));
            assert!(help[examples..].contains("  remex "), "{help}");
            assert!(help[examples..].lines().skip(1).all(|line| line.starts_with("  ")), "{help}");
            command.get_subcommands_mut().for_each(check);
        }
        Cli::command().get_subcommands_mut().for_each(check);
    }
}
