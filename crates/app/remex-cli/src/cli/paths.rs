//! Expands `~` in every argument that is a path. A shell does not expand `--option=~/x`.

use std::any::TypeId;
use std::path::{Path, PathBuf};

use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::{Arg, Command};
use remex_input::path::expand_home;

/// Returns the command with a parser that expands `~` for all its paths, and those of its subcommands.
pub(super) fn with_home(command: Command) -> Command {
    command.mut_args(argument_with_home).mut_subcommands(with_home)
}

fn argument_with_home(argument: Arg) -> Arg {
    let value_type = argument.get_value_parser().type_id();
    let names = argument.get_value_names().unwrap_or_default();
    if value_type == TypeId::of::<PathBuf>() {
        argument.value_parser(PathBufValueParser::new().try_map(|path| expand_home(&path)))
    } else if value_type == TypeId::of::<String>()
        && names.iter().any(|name| name == "FILE" || name == "DIR")
    {
        argument.value_parser(|text: &str| {
            expand_home(Path::new(text)).map(|path| path.display().to_string())
        })
    } else {
        argument
    }
}
