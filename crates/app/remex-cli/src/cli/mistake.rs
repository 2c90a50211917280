//! Usage errors on the command line: one error line and one hint.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, Error, ErrorKind};
use clap::{Command, CommandFactory};
use remex_input::suggest::closest;

use super::etcdctl;
use crate::commands::Cli;

/// Words of other programs, and the equivalent commands of Remex. The first column is the command before the word:
/// `remex cluster nodes` means `remex cluster members`.
const VERBS: &[(&str, &[&str], &str)] = &[
    ("", &["set", "write", "store", "insert", "update", "create"], "put"),
    ("", &["read", "show", "cat", "fetch"], "get"),
    ("", &["delete", "rm", "remove", "erase", "unset"], "del"),
    ("", &["keys", "scan"], "ls"),
    ("", &["copy", "duplicate"], "cp"),
    ("", &["move", "rename"], "mv"),
    ("", &["start", "server", "up"], "serve"),
    ("", &["member", "members", "nodes", "peers"], "cluster members"),
    ("", &["join", "invite"], "cluster add"),
    ("", &["promote"], "cluster promote"),
    ("", &["demote"], "cluster demote"),
    ("", &["transfer"], "cluster transfer"),
    ("", &["recover"], "cluster recover"),
    ("", &["stat", "info", "leader"], "status"),
    ("", &["ping", "ready"], "health"),
    ("", &["save", "dump"], "snapshot save"),
    ("", &["verify"], "snapshot verify"),
    ("", &["restore"], "snapshot restore"),
    ("", &["benchmark"], "bench"),
    ("kube", &["history", "changes"], "log"),
    ("kube", &["revert", "rollback", "restore"], "undo"),
    ("cluster", &["member", "nodes"], "members"),
    ("cluster", &["join", "invite"], "add"),
    ("cluster", &["delete", "del", "rm"], "remove"),
    ("cluster", &["leader"], "transfer"),
    ("snapshot", &["create", "take", "backup", "dump"], "save"),
    ("snapshot", &["check"], "verify"),
    ("snapshot", &["load"], "restore"),
    ("backup", &["save", "now", "run", "take"], "create"),
    ("backup", &["status", "show", "enable", "disable"], "schedule"),
    ("backup", &["check", "test"], "verify"),
];

/// Words that mean one command for keys and another for Kubernetes, and the hint that names both.
const VERBS_OF_BOTH: &[(&[&str], &str)] = &[
    (
        &["undo", "rollback"],
        "for keys, run: remex revert KEY --to REVISION; for Kubernetes, run: remex kube undo --help; \
         to find the revision, run: remex history KEY",
    ),
    (
        &["log", "logs", "changes"],
        "for the changes of keys, run: remex history KEY; for Kubernetes, run: remex kube log; to undo \
         a change, run: remex revert --help",
    ),
];

/// Options of other programs, and the equivalent options of Remex. An option is suggested only if the
/// command has it.
const OPTIONS: &[(&[&str], &str)] = &[
    (&["port", "bind", "host", "address", "http"], "listen"),
    (&["listen-client-urls"], "listen"),
    (&["listen-peer-urls"], "peer-listen"),
    (&["advertise-client-urls"], "advertise"),
    (&["initial-advertise-peer-urls"], "peer-advertise"),
    (&["heartbeat-interval"], "heartbeat"),
    (&["config-file"], "config"),
    (&["cert-file"], "cert"),
    (&["key-file"], "key"),
    (&["trusted-ca-file", "ca-file"], "cacert"),
    (&["data", "dir"], "data-dir"),
    (&["peers", "seeds", "initial-cluster"], "join"),
    (&["json", "format"], "output"),
    (&["host", "server", "url", "address"], "endpoint"),
    (&["revision"], "rev"),
    (&["if-revision"], "if-rev"),
    (&["if-not-exists", "create"], "if-absent"),
    (&["recursive"], "prefix"),
    (&["force"], "yes"),
    (&["count", "max"], "limit"),
];

/// Returns the error line and the hint for a usage error found by clap.
pub(crate) fn lines(error: &Error, args: &[OsString]) -> [String; 2] {
    let rendered = error.render().to_string();
    // clap prints the error in the first paragraph, and the usage in the next one.
    let message: Vec<&str> =
        rendered.lines().map(str::trim).take_while(|line| !line.is_empty()).collect();
    let cli = Cli::command();
    let (words, command) = typed_command(&cli, args);
    let habit = match error.kind() {
        ErrorKind::InvalidSubcommand => text(error, ContextKind::InvalidSubcommand)
            .and_then(|word| command_hint(word, words.len() == 1, args)),
        ErrorKind::UnknownArgument => text(error, ContextKind::InvalidArg)
            .and_then(|option| etcdctl::option_hint(command.get_name(), option)),
        _ => None,
    };
    let meant = match error.kind() {
        ErrorKind::InvalidSubcommand => text(error, ContextKind::InvalidSubcommand)
            .and_then(|word| verb(words.get(1).copied().unwrap_or_default(), command, word)),
        ErrorKind::UnknownArgument => text(error, ContextKind::InvalidArg)
            .and_then(|typed| typed.strip_prefix("--"))
            .and_then(|name| option(command, name).or_else(|| option(&cli, name))),
        _ => None,
    };
    let hint = match (habit, meant) {
        (Some(hint), _) => hint.to_owned(),
        (None, Some(meant)) if text(error, ContextKind::InvalidArg) == Some(&*meant) => {
            format!("write the option after the command: {} {meant}", words.join(" "))
        }
        (None, Some(meant)) => format!("did you mean '{meant}'?"),
        (None, None) => format!("run: {} --help", words.join(" ")),
    };
    [message.join(" "), format!("hint: {hint}")]
}

/// Returns the hint for a word that is not a command. `is_first` says that no command precedes it.
fn command_hint(word: &str, is_first: bool, args: &[OsString]) -> Option<&'static str> {
    match VERBS_OF_BOTH.iter().find(|(verbs, _)| verbs.contains(&word)) {
        Some((_, hint)) if is_first => Some(hint),
        _ => etcdctl::command_hint(word, args),
    }
}

fn text(error: &Error, kind: ContextKind) -> Option<&str> {
    match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text),
        _ => None,
    }
}

/// Returns the command that is similar to `word`. `parent` is the name of the preceding `command`.
fn verb(parent: &str, command: &Command, word: &str) -> Option<String> {
    let own = command.get_subcommands().map(|command| (command.get_name(), command.get_name()));
    let others = VERBS
        .iter()
        .filter(|(after, ..)| *after == parent)
        .flat_map(|(_, words, command)| words.iter().map(move |word| (*word, *command)));
    closest(word, own.chain(others)).map(str::to_owned)
}

/// Returns the option of `command` that is similar to `name`.
fn option(command: &Command, name: &str) -> Option<String> {
    let own: Vec<&str> = command.get_arguments().filter_map(clap::Arg::get_long).collect();
    let others = OPTIONS
        .iter()
        .filter(|(_, option)| own.contains(option))
        .flat_map(|(names, option)| names.iter().map(move |name| (*name, *option)));
    let names = own.iter().map(|option| (*option, *option)).chain(others);
    closest(name, names).map(|option| format!("--{option}"))
}

/// Returns the words up to the last command on the command line, and this command.
fn typed_command<'c>(cli: &'c Command, args: &[OsString]) -> (Vec<&'c str>, &'c Command) {
    let (mut words, mut command) = (vec!["remex"], cli);
    for arg in args.iter().skip(1).filter_map(|arg| arg.to_str()) {
        if let Some(found) = command.find_subcommand(arg) {
            words.push(found.get_name());
            command = found;
        }
    }
    (words, command)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    fn mistake(line: &str) -> [String; 2] {
        let args: Vec<OsString> = line.split(' ').map(OsString::from).collect();
        lines(&Cli::try_parse_from(&args).unwrap_err(), &args)
    }

    #[test]
    fn usage_error_is_one_line_and_a_hint() {
        for (line, message, hint) in [
            ("remex stats", "error: unrecognized subcommand 'stats'", "did you mean 'status'?"),
            (
                "remex --dry-run del a",
                "'--dry-run'",
                "write the option after the command: remex del --dry-run",
            ),
            (
                "remex export a/ conf",
                "'conf'",
                "name the directory with an option: remex export PREFIX --dir DIR",
            ),
            ("remex put a", "<VALUE>", "run: remex put --help"),
            ("remex cluster remove", "<NAME>", "run: remex cluster remove --help"),
            (
                "remex -q get a --rev 0",
                "a revision must be a number of at least 1",
                "run: remex \
                get --help",
            ),
        ] {
            let [error, help] = mistake(line);
            assert!(error.contains(message), "{error}");
            assert_eq!(help, format!("hint: {hint}"));
        }
    }

    #[test]
    fn words_of_other_programs_suggest_the_equivalent() {
        for (line, meant) in [
            ("set a b", "put"),
            ("delete a", "del"),
            ("rm a", "del"),
            ("rename a b", "mv"),
            ("lst", "ls"),
            ("start", "serve"),
            ("members", "cluster members"),
            ("cluster nodes", "members"),
            ("cluster rm n1", "remove"),
            ("snapshot create f", "save"),
            ("get a --revision 3", "--rev"),
            ("get a --json", "--output"),
            ("put a b --if-revision 3", "--if-rev"),
            ("del --recursive a", "--prefix"),
            ("del a --force", "--yes"),
            ("serve --port 80", "--listen"),
            ("serve --host h", "--listen"),
            ("cluster remove n1 --forec", "--force"),
            ("get a --host h", "--endpoint"),
            ("health --timout 3s", "--timeout"),
        ] {
            let [_, hint] = mistake(&format!("remex {line}"));
            assert_eq!(hint, format!("hint: did you mean '{meant}'?"), "{line}");
        }
    }

    #[test]
    fn habits_from_etcdctl_name_the_command_of_remex() {
        for (line, command) in [
            ("member list", "remex cluster members"),
            ("--endpoints=a,b member add n4", "remex cluster add"),
            ("endpoint health", "remex health"),
            ("endpoint status --cluster", "remex status"),
            ("user grant-role ada root", "remex auth user grant"),
            ("snapshot status f", "remex snapshot verify"),
            ("lease keep-alive 2a", "remex lease renew"),
            ("--user=root:secret get a", "remex auth login"),
            ("lock l ./job", "remex lock NAME -- COMMAND"),
            ("get a -w json", "--output"),
            ("watch a --rev 3", "--from"),
            ("watch a --prev-kv", "'--prev'"),
            ("serve --listen-client-urls http://a:1", "'--listen'"),
        ] {
            let [error, hint] = mistake(&format!("remex {line}"));
            assert!(hint.contains(command) && !error.contains("secret"), "{line}: {error} {hint}");
        }
    }

    #[test]
    fn unrelated_words_suggest_only_the_help() {
        for line in ["banana", "edit", "lease", "foo", "pet", "status --watch", "ls --all"] {
            let [_, hint] = mistake(&format!("remex {line}"));
            assert!(hint.starts_with("hint: run: remex"), "{line}: {hint}");
        }
    }

    #[test]
    fn suggested_commands_and_options_exist() {
        let known = Cli::command();
        for (place, _, target) in VERBS {
            let mut command = &known;
            for word in format!("{place} {target}").split_whitespace() {
                command = command.find_subcommand(word).unwrap_or_else(|| panic!("{target}"));
            }
        }
        let has = |command: &Command, option: &str| {
            command.get_arguments().any(|argument| argument.get_long() == Some(option))
        };
        for (_, option) in OPTIONS {
            assert!(has(&known, option) || known.get_subcommands().any(|one| has(one, option)));
        }
    }
}
