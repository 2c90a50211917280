//! The options of `remex serve`, derived from the definitions of the settings.

use clap::{Arg, ArgAction, ArgMatches, Command};

use super::definitions::{ALL, KEY};
use super::setting::{Group, Setting};

/// The settings that the user has given as command line options, with their values as text.
#[derive(Clone, Debug, Default)]
pub struct Flags(pub Vec<(&'static str, String)>);

/// Returns the id of an option. A global option of the same name must have the same id, so that this option
/// replaces it.
fn id(setting: &Setting) -> &'static str {
    if setting.name == KEY.name { "key_file" } else { setting.name }
}

fn option(setting: &Setting) -> Arg {
    let default = setting.shown_default().map(|text| format!(" [default: {text}]"));
    let option = Arg::new(id(setting))
        .long(setting.name)
        .help_heading(setting.group.heading())
        .help(setting.help() + &default.unwrap_or_default())
        .hide(setting.group == Group::Hidden);
    match setting.parser.placeholder() {
        None => option.action(ArgAction::SetTrue),
        Some(value) if setting.is_list() => option.value_name(value).action(ArgAction::Append),
        Some(value) => option.value_name(value),
    }
}

impl clap::Args for Flags {
    fn augment_args(command: Command) -> Command {
        ALL.iter().fold(command, |command, setting| {
            let is_global = command.get_arguments().any(|global| global.get_id() == id(setting));
            if is_global { command } else { command.arg(option(setting)) }
        })
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl clap::FromArgMatches for Flags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let given = |setting: &Setting| {
            if setting.is_switch() {
                return matches.get_flag(setting.name).then(|| (setting.name, "true".to_owned()));
            }
            let texts: Vec<&str> =
                matches.get_many::<String>(id(setting))?.map(String::as_str).collect();
            Some((setting.name, texts.join(",")))
        };
        Ok(Self(ALL.iter().copied().filter_map(given).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}
