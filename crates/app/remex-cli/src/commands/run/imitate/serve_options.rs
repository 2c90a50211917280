//! Options of `remex serve` after `remex as`, which runs a node with the command line of another store.
//!
//! `remex as` accepts every option of `remex serve`, so that the advice in messages and documents applies to it too. If
//! both have an option with the same name, the option of the other store applies.

use std::path::PathBuf;

use clap::{CommandFactory, Parser};
use remex_daemon::settings::{self, Flags};

use crate::options::Globals;
use crate::terminal::exit::Failure;

/// The options of `remex serve`.
#[derive(Debug, Parser)]
#[command(no_binary_name = true, disable_help_flag = true, disable_version_flag = true)]
pub(super) struct ServeOptions {
    // `Flags` skips the options that `Globals` has already added.
    #[command(flatten)]
    pub(super) globals: Globals,
    #[command(flatten)]
    pub(super) flags: Flags,
    #[arg(long, env = "REMEX_CONFIG")]
    pub(super) config: Option<PathBuf>,
    /// Stops the node at the end of standard input. `remex dev` uses this option.
    #[arg(long, hide = true)]
    pub(super) exit_with_parent: bool,
}

impl ServeOptions {
    /// Separates the options of `remex serve` from those of the other store. `is_theirs` returns whether the other
    /// store has an option with this name.
    pub(super) fn take(
        words: Vec<String>,
        is_theirs: impl Fn(&str) -> bool,
    ) -> Result<(Vec<String>, Self), Failure> {
        let known = Self::command();
        let option = |word: &str| {
            let name = word.strip_prefix("--")?.split('=').next()?;
            let found = known.get_arguments().find(|option| option.get_long() == Some(name));
            found.filter(|_| !is_theirs(name))
        };
        let (mut theirs, mut options) = (Vec::new(), Vec::new());
        let mut words = words.into_iter();
        while let Some(word) = words.next() {
            if word == "--" {
                theirs.push(word);
                break;
            }
            let Some(option) = option(&word) else {
                theirs.push(word);
                continue;
            };
            let has_value = option.get_action().takes_values() && !word.contains('=');
            options.push(word);
            options.extend(has_value.then(|| words.next()).flatten());
        }
        theirs.extend(words);
        let options = Self::try_parse_from(options).map_err(|error| {
            let text = error.render().to_string();
            let message: Vec<&str> = text.lines().take_while(|line| !line.is_empty()).collect();
            let message = message.join(" ");
            Failure::usage(message.strip_prefix("error: ").unwrap_or(&message))
        })?;
        Ok((theirs, options))
    }
}

/// Returns the last lines of the help for the command line of another store. They explain that the options of `remex
/// serve` work, too.
pub(super) fn help(is_theirs: impl Fn(&str) -> bool) -> String {
    let mut text = "All options of remex serve can follow, for example --max-value-bytes 64KiB or \
                    --log-format json.\nTo list them: remex serve --help\n"
        .to_owned();
    let names = settings::ALL.iter().map(|setting| setting.name).filter(|name| is_theirs(name));
    let names: Vec<String> = names.map(|name| format!("--{name}")).collect();
    if !names.is_empty() {
        let names = names.join(", ");
        text.push_str(&format!("These options have the meaning described above: {names}\n"));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::super::words;
    use super::*;

    fn take(line: &str) -> (String, ServeOptions) {
        let (theirs, options) = ServeOptions::take(words(line), |name| name == "join").unwrap();
        (theirs.join(" "), options)
    }

    #[test]
    fn take_finds_options_at_any_position() {
        let line =
            "-id 1 --max-value-bytes 64KiB path --log-format=json --single-port --join --quiet";
        let (theirs, options) = take(line);
        assert_eq!(theirs, "-id 1 path --join");
        let want = [("single-port", "true"), ("max-value-bytes", "64KiB"), ("log-format", "json")];
        assert!(options.flags.0.iter().map(|(name, text)| (*name, text.as_str())).eq(want));
        assert!(options.globals.quiet && options.config.is_none());
    }

    #[test]
    fn take_ignores_unknown_options_and_words_after_two_dashes() {
        let (theirs, options) = take("--max-value-byte 1 -max-value-bytes 1 -- --log-format json");
        assert_eq!(theirs, "--max-value-byte 1 -max-value-bytes 1 -- --log-format json");
        assert!(options.flags.0.is_empty());
    }

    #[test]
    fn take_names_option_without_value() {
        let failure = ServeOptions::take(words("-id 1 --log-format"), |_| false).unwrap_err();
        assert!(failure.message.contains("--log-format"), "{}", failure.message);
    }

    #[test]
    fn help_names_options_with_another_meaning() {
        let help = help(|name| name == "join");
        assert!(
            help.contains("--max-value-bytes") && help.contains("described above: --join\n"),
            "{help}"
        );
    }
}
