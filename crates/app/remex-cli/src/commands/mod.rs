//! The commands, grouped by subject. Each command has its own file or folder, with its options and its help.
//!
//! A new command needs a variant of [`Command`] and a line in [`FRONT_PAGE`]. No command imports this module.

mod bench;
mod cluster;
mod data;
mod dry_run;
mod history;
mod kube;
mod run;
mod security;
mod selection;
mod tool;
mod transfer;
mod version;
mod warnings;

use clap::{CommandFactory, Parser, Subcommand};

use crate::options::{Globals, message};
use crate::runtime::{block_on, interruptible};
use crate::terminal::exit::Failure;
use crate::terminal::front_page::FRONT_PAGE;

/// The command line.
#[derive(Debug, Parser)]
#[command(
    name = "remex",
    version = crate::version::describe_own(),
    help_template = FRONT_PAGE,
    disable_help_subcommand = true,
    subcommand_required = true,
    arg_required_else_help = true,
    mut_subcommands = message::add_option,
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
    Cp(data::copy::Cp),
    Mv(data::copy::Mv),
    #[command(alias = "list")]
    Ls(data::ls::Ls),
    Tree(data::tree::Tree),
    Search(data::search::Search),
    Edit(data::edit::Edit),
    Patch(data::patch::Patch),
    Incr(data::incr::Incr),
    Watch(data::watch::Watch),
    Run(data::run::Run),
    Txn(data::txn::Txn),
    Lock(data::lock::Lock),
    Elect(data::elect::Elect),
    Touch(data::touch::Touch),
    Lease(data::lease::Lease),
    Export(data::export::Export),
    Import(cluster::import::Import),
    History(history::log::History),
    Diff(history::diff::Diff),
    Revert(history::revert::Revert),
    Forget(history::forget::Forget),
    Kube(kube::Kube),
    Status(cluster::status::Status),
    Top(cluster::top::Top),
    Console(cluster::console::Console),
    Doctor(cluster::doctor::Doctor),
    Health(cluster::health::Health),
    Cluster(cluster::membership::Cluster),
    Settings(cluster::settings::Settings),
    Snapshot(cluster::snapshot::Snapshot),
    Backup(cluster::backup::Backup),
    Auth(security::auth::Auth),
    Quota(security::quota::Quota),
    Audit(security::audit::Audit),
    Cert(security::cert::Cert),
    Context(tool::context::Context),
    Config(tool::config::Config),
    Bench(bench::Bench),
    Version(version::Version),
    Completions(tool::completions::Completions),
    Man(tool::man::Man),
}

/// Runs the command of a command line.
pub(crate) fn run(cli: Cli) -> Result<(), Failure> {
    let globals = &cli.globals;
    globals.detect_default_context();
    message::check(globals.message.as_deref().unwrap_or_default())?;
    match cli.command {
        Command::Serve(serve) => serve.run(globals),
        Command::Dev(dev) => dev.run(globals),
        Command::As(imitate) => imitate.run(globals),
        Command::Get(get) => interruptible(get.run(globals)),
        Command::Put(put) => interruptible(put.run(globals)),
        Command::Patch(patch) => interruptible(patch.run(globals)),
        Command::Incr(incr) => interruptible(incr.run(globals)),
        Command::Del(del) => interruptible(del.run(globals)),
        Command::Cp(cp) => interruptible(cp.run(globals)),
        Command::Mv(mv) => interruptible(mv.run(globals)),
        Command::Edit(edit) => block_on(edit.run(globals)),
        Command::Ls(ls) => interruptible(ls.run(globals)),
        Command::Tree(tree) => interruptible(tree.run(globals)),
        Command::Search(search) => interruptible(search.run(globals)),
        Command::Watch(watch) => interruptible(watch.run(globals)),
        Command::Run(run) => run.run(globals),
        Command::Txn(txn) => interruptible(txn.run(globals)),
        Command::Lock(lock) => block_on(lock.run(globals)),
        Command::Elect(elect) => block_on(elect.run(globals)),
        Command::Touch(touch) => interruptible(touch.run(globals)),
        Command::Lease(lease) => interruptible(lease.run(globals)),
        Command::History(history) => interruptible(history.run(globals)),
        Command::Diff(diff) => interruptible(diff.run(globals)),
        Command::Revert(revert) => interruptible(revert.run(globals)),
        Command::Forget(forget) => interruptible(forget.run(globals)),
        Command::Kube(kube) => interruptible(kube.run(globals)),
        Command::Status(status) => interruptible(status.run(globals)),
        Command::Top(top) => interruptible(top.run(globals)),
        Command::Console(console) => interruptible(console.run(globals)),
        Command::Health(health) => interruptible(health.run(globals)),
        Command::Doctor(doctor) => interruptible(doctor.run(globals)),
        Command::Cluster(cluster) => interruptible(cluster.run(globals)),
        Command::Settings(settings) => interruptible(settings.run(globals)),
        Command::Snapshot(snapshot) => interruptible(snapshot.run(globals)),
        Command::Backup(backup) => interruptible(backup.run(globals)),
        Command::Export(export) => export.run(globals),
        Command::Import(import) => block_on(import.run(globals)),
        Command::Auth(auth) => interruptible(auth.run(globals)),
        Command::Cert(cert) => cert.run(globals),
        Command::Audit(audit) => interruptible(audit.run(globals)),
        Command::Quota(quota) => interruptible(quota.run(globals)),
        Command::Context(context) => context.run(globals),
        Command::Config(config) => config.run(globals),
        Command::Bench(bench) => interruptible(bench.run(globals)),
        Command::Completions(completions) => completions.run(Cli::command()),
        Command::Man(man) => man.run(Cli::command(), globals),
        Command::Version(version) => version.run(globals),
    }
}

#[cfg(test)]
mod tests {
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
    fn list_works_wherever_ls_does() {
        fn check(command: &clap::Command) {
            let find = |name| command.find_subcommand(name).map(clap::Command::get_name);
            assert_eq!(find("ls"), find("list"), "{}", command.get_name());
            command.get_subcommands().for_each(check);
        }
        check(&Cli::command());
    }

    #[test]
    fn help_of_every_command_fits_into_80_columns_with_all_its_words() {
        fn check(command: &mut clap::Command) {
            let help = command.render_long_help().to_string();
            let fitted = crate::terminal::help::fit(&help, 80);
            assert!(fitted.lines().all(|line| line.chars().count() <= 80), "{fitted}");
            let letters = |text: &str| text.replace([' ', '\n', '\\'], "");
            assert_eq!(letters(&fitted), letters(&help));
            command.get_subcommands_mut().for_each(check);
        }
        check(&mut Cli::command().term_width(0));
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
