//! Hints for commands and options of `etcdctl` that Remex does not have under the same name.

use std::ffi::OsString;

/// The first words of a command of `etcdctl`, and what to do in Remex. The first match applies.
const COMMANDS: &[(&[&str], &str)] = &[
    (&["member list"], "list the members: remex cluster members"),
    (&["member add"], "add a member: remex cluster add ADDR"),
    (&["member remove"], "remove a member: remex cluster remove NAME"),
    (&["member promote"], "make a learner a voter: remex cluster promote NAME"),
    (
        &["member update"],
        "restart the node with its new address: remex serve --peer-advertise ADDR",
    ),
    (&["move-leader"], "transfer the leadership: remex cluster transfer NAME"),
    (&["endpoint health"], "check the endpoints: remex health"),
    (&["endpoint", "alarm"], "show the members and their problems: remex status"),
    (&["snapshot status"], "check a snapshot: remex snapshot verify FILE"),
    (&["lease list"], "list the leases: remex lease ls"),
    (&["lease timetolive"], "show the time left and the keys: remex lease ls ID -o json"),
    (&["lease keep-alive"], "renew a lease once: remex lease renew ID"),
    (&["user add"], "add a user: remex auth user add USER"),
    (&["user list", "user get"], "list the users: remex auth user ls"),
    (&["user delete"], "remove a user: remex auth user remove USER"),
    (&["user passwd"], "change a password: remex auth user passwd USER"),
    (&["user grant-role"], "give a role to a user: remex auth user grant USER ROLE"),
    (&["user revoke-role"], "take a role from a user: remex auth user revoke USER ROLE"),
    (&["user"], "run: remex auth user --help"),
    (&["role add"], "add a role: remex auth role add ROLE"),
    (&["role list", "role get"], "list the roles: remex auth role ls"),
    (&["role delete"], "remove a role: remex auth role remove ROLE"),
    (&["role grant-permission"], "add a permission: remex auth role grant ROLE VERBS KEY"),
    (&["role revoke-permission"], "remove a permission: remex auth role revoke ROLE VERBS KEY"),
    (&["role"], "run: remex auth role --help"),
    (
        &["compact", "compaction", "defrag"],
        "nodes delete old history and free its space by themselves; for the limits: remex settings",
    ),
    (&["check perf"], "measure the cluster: remex bench mixed"),
];

/// The command of Remex (empty for all), options of `etcdctl` that this command lacks, and what to do.
const OPTIONS: &[(&str, &[&str], &str)] = &[
    (
        "",
        &["--user", "--password"],
        "log in once, then add --token-file token to each command: remex auth login USER > token",
    ),
    ("", &["-w", "--write-out"], "did you mean '--output'?"),
    ("", &["--dial-timeout", "--command-timeout"], "did you mean '--timeout'?"),
    (
        "",
        &["--insecure-skip-tls-verify", "--insecure-transport"],
        "certificates are always verified; name the CA of the cluster with --cacert FILE",
    ),
    ("", &["--debug"], "did you mean '--verbose'?"),
    ("watch", &["--rev"], "did you mean '--from'?"),
    ("watch", &["--prev-kv"], "did you mean '--prev'?"),
    ("elect", &["-l", "--listen"], "did you mean '--observe'?"),
    ("txn", &["-i", "--interactive"], "for the lines of a transaction, run: remex txn --help"),
    ("get", &["--count-only"], "count the keys: remex ls PREFIX --keys | wc -l"),
    (
        "get",
        &["--from-key", "--order", "--sort-by"],
        "list keys in ascending order: remex ls PREFIX",
    ),
    ("del", &["--from-key"], "delete all keys with a prefix: remex del --prefix P"),
    ("", &["--prev-kv"], "read an earlier value: remex get KEY --rev R"),
    ("put", &["--ignore-value"], "change only the lease of a key: remex touch --help"),
];

/// Commands that have one more argument in `etcdctl` or a similar program, and what to do in Remex.
const ARGUMENTS: &[(&str, &str)] = &[
    ("lock", "write -- before the command: remex lock NAME -- COMMAND"),
    ("run", "write -- before the command: remex run --prefix P -- COMMAND"),
    ("export", "name the directory with an option: remex export PREFIX --dir DIR"),
    (
        "search",
        "quote a text with spaces, and name a prefix with an option: remex search TEXT --prefix P",
    ),
    ("elect", "name the value of the leader: remex elect NAME --value VALUE"),
    ("get", "name one key, or read all keys with a prefix: remex get --prefix P"),
    ("del", "name one key, or delete all keys with a prefix: remex del --prefix P"),
];

/// Returns the hint for a command line whose word `unknown` is not a command.
pub(super) fn command_hint(unknown: &str, args: &[OsString]) -> Option<&'static str> {
    let args: Vec<&str> = args.iter().filter_map(|arg| arg.to_str()).collect();
    let pairs = args.windows(2).filter(|pair| pair.contains(&unknown)).map(|pair| pair.join(" "));
    let typed: Vec<String> = pairs.chain([unknown.to_owned()]).collect();
    let is_typed = |words: &&str| typed.iter().any(|typed| typed == words);
    COMMANDS.iter().find(|(words, _)| words.iter().any(is_typed)).map(|(_, hint)| *hint)
}

/// Returns the hint for an option or an argument that the command does not have.
pub(super) fn option_hint(command: &str, option: &str) -> Option<&'static str> {
    if !option.starts_with('-') {
        return ARGUMENTS.iter().find(|(of, _)| *of == command).map(|(_, hint)| *hint);
    }
    let mut rows = OPTIONS.iter().filter(|(of, ..)| of.is_empty() || *of == command);
    rows.find(|(_, options, _)| options.contains(&option)).map(|(.., hint)| *hint)
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use clap::error::ErrorKind;

    use super::*;
    use crate::commands::Cli;

    #[test]
    fn commands_in_hints_work_as_printed() {
        let hints = COMMANDS.iter().map(|row| row.1).chain(OPTIONS.iter().map(|row| row.2));
        let hints = hints.chain(ARGUMENTS.iter().map(|row| row.1));
        for command in hints.filter_map(|hint| hint.split_once(": remex ")).map(|(_, rest)| rest) {
            let words = command.split(' ').take_while(|word| !["|", ">"].contains(word));
            let words = words.map(|word| if word == "R" { "1" } else { word });
            if let Err(error) = Cli::try_parse_from(["remex"].into_iter().chain(words)) {
                assert_eq!(error.kind(), ErrorKind::DisplayHelp, "{command}: {error}");
            }
        }
    }
}
