//! `remex completions`: prints the script for a shell, and responds to the requests of that script.
//!
//! `clap_complete` finds the candidates. The scripts are our own, because those of the library do not quote a candidate,
//! and any writer of the cluster can choose the text of a key.
//!
//! A script sends the line up to the cursor, a zero byte and the whole line to standard input. The first line of the
//! response is `files` if the shell should complete a path, and otherwise `words`. Each further line is a candidate.

mod line;
mod live;

use std::ffi::{OsStr, OsString};
use std::sync::Arc;

use clap::{Arg, Args, Command, ValueEnum, ValueHint};
use clap_complete::engine::{self, ArgValueCandidates, ArgValueCompleter, CompletionCandidate};
use remex_input::text;
use remex_model::SettingId;

use self::line::Line;
use self::live::Cluster;
use crate::options::contexts::Contexts;
use crate::terminal::exit::Failure;
use crate::terminal::output;

/// Maximum size of a request.
const REQUEST_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// The candidate that stands for all paths. No argument of a process can contain this character.
const FILES: &str = "\0";

/// Print the completion script for bash, zsh or fish
#[derive(Debug, Args)]
#[command(after_help = "\
The Tab key then completes commands, options, contexts, and the keys and members of the cluster that
the typed line names. Keys are completed up to the next /. If the cluster does not respond within a
second, nothing is offered. Keys with control characters or invalid UTF-8 are never offered.

To load the script in each new shell, add its example to ~/.bashrc, ~/.zshrc or
~/.config/fish/config.fish.

Examples:
  source <(remex completions bash)
  source <(remex completions zsh)
  remex completions fish | source")]
pub(crate) struct Completions {
    /// The shell
    shell: Shell,
    /// Respond to a request of the script. The value is the text that bash replaces
    #[arg(long, hide = true, require_equals = true)]
    complete: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Shell {
    Bash,
    Zsh,
    Fish,
}

impl Completions {
    pub(crate) fn run(self, cli: Command) -> Result<(), Failure> {
        let Some(replaced) = &self.complete else {
            return output::write(match self.shell {
                Shell::Bash => include_bytes!("remex.bash"),
                Shell::Zsh => include_bytes!("remex.zsh"),
                Shell::Fish => include_bytes!("remex.fish"),
            });
        };
        let request = text::take_bytes(std::io::stdin().lock(), REQUEST_BYTES_MAX);
        let request = request.map_err(|cause| cause.of("standard input"))?;
        let request = String::from_utf8_lossy(&request);
        let (typed, whole) = request.split_once('\0').unwrap_or((&request, &request));
        let [typed, whole] =
            [typed, whole].map(|text| Line::parse(text, self.shell == Shell::Fish));
        let candidates = candidates(cli, &typed, &whole);
        if candidates.iter().any(|it| it.get_value().to_string_lossy().ends_with(FILES)) {
            return output::line("files");
        }
        let lines = candidates.iter().filter_map(|candidate| {
            let value = candidate.get_value().to_str()?;
            // Such a text could add lines to the response, or control the terminal.
            if output::on_a_line(value, usize::MAX) != value {
                return None;
            }
            match (self.shell, candidate.get_help()) {
                (Shell::Bash, _) => typed.replacement(replaced, value),
                (_, Some(help)) => {
                    Some(format!("{value}\t{}", output::on_a_line(&help.to_string(), 200)))
                }
                (_, None) => Some(value.to_owned()),
            }
        });
        output::line(&["words".to_owned()].into_iter().chain(lines).collect::<Vec<_>>().join("\n"))
    }
}

fn candidates(cli: Command, typed: &Line, whole: &Line) -> Vec<CompletionCandidate> {
    let mut cli = with_completers(cli, &Arc::new(Cluster::of(&whole.words)));
    let words: Vec<OsString> = typed.words.iter().map(OsString::from).collect();
    let position = words.len() - 1;
    let mut found = engine::complete(&mut cli, words, position, None).unwrap_or_default();
    // Options would hide the few keys or commands, so they need a typed dash.
    let (is_option, mut seen) = (typed.last().starts_with('-'), std::collections::BTreeSet::new());
    found.retain(|it| {
        (is_option || !it.get_value().to_string_lossy().starts_with('-'))
            && seen.insert(it.get_value().to_owned())
    });
    found
}

fn with_completers(command: Command, cluster: &Arc<Cluster>) -> Command {
    let command = command.mut_args(|argument| with_completer(argument, cluster));
    command.mut_subcommands(|subcommand| with_completers(subcommand, cluster))
}

/// Selects the completer of an argument by the name of its value, or by its id.
fn with_completer(mut argument: Arg, cluster: &Arc<Cluster>) -> Arg {
    if argument.is_global_set() {
        // The library does not know that a hidden alias has a value.
        let aliases: Vec<String> =
            argument.get_aliases().into_iter().flatten().map(str::to_owned).collect();
        argument = argument.hide(false).alias(None).visible_aliases(aliases);
    }
    let value = argument.get_value_names().and_then(<[_]>::first).map_or("", |name| name.as_str());
    let is_path = argument.get_value_hint() == ValueHint::AnyPath;
    let cluster = Arc::clone(cluster);
    match (value, argument.get_id().as_str()) {
        _ if !argument.get_action().takes_values() => argument,
        ("KEY" | "PREFIX", _) | (_, "prefix" | "prefix_option") => {
            argument.add(ArgValueCompleter::new(move |typed: &OsStr| {
                cluster.keys(&typed.to_string_lossy())
            }))
        }
        ("MEMBER", _) | (_, "member") => {
            argument.add(ArgValueCandidates::new(move || cluster.members()))
        }
        ("CONTEXT", _) => argument.add(ArgValueCandidates::new(contexts)),
        (_, "setting") => argument.add(ArgValueCandidates::new(settings)),
        (name, _) if is_path || ["FILE", "DIR", "SOURCE"].contains(&name) => {
            argument.add(ArgValueCompleter::new(|typed: &OsStr| {
                let is_option = typed.to_string_lossy().starts_with('-');
                Vec::from_iter((!is_option).then(|| CompletionCandidate::new(FILES)))
            }))
        }
        _ => argument,
    }
}

fn contexts() -> Vec<CompletionCandidate> {
    let all = Contexts::read().unwrap_or_default().all;
    all.iter()
        .map(|(name, it)| CompletionCandidate::new(name).help(Some(it.urls().join(",").into())))
        .collect()
}

fn settings() -> Vec<CompletionCandidate> {
    SettingId::ALL
        .iter()
        .map(|it| CompletionCandidate::new(it.name()).help(Some(it.help().into())))
        .collect()
}
