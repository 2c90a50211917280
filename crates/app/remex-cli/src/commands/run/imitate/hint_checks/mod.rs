//! Checks that every hint works as printed, and that no message bypasses the values of [`remex_input::hint`].

mod parsers;
mod source;

use remex_input::hint::{FrontEnd, Hint, NodeOption, Reader};

use self::parsers::{Parsers, commands_in, options_in};
use self::source::SourceFile;
use crate::terminal::hints::TerminalHint;

/// The code whose messages a user of `remex as` reads.
const NODE_FOLDERS: [&str; 5] = [
    "api/remex-migrate/",
    "core/remex-command/",
    "node/",
    "app/remex-daemon/",
    "app/remex-cli/src/process/",
];

/// Parts of that code that name options of one known command line.
const ONE_FRONT_END: [&str; 3] = [
    "app/remex-daemon/src/settings/definitions.rs",
    "api/remex-migrate/src/adopt/mod.rs",
    "node/remex/src/monitor/checks.rs",
];

/// Returns every value as the operator of a node with this command line reads it.
fn render_for_operator(front_end: FrontEnd) -> Vec<String> {
    let _entered = Reader::Operator(front_end).enter();
    let mut texts = vec![NodeOption::render_dialect(front_end.name(), "=ADDR")];
    texts.extend(NodeOption::ALL.iter().map(ToString::to_string));
    texts.extend(Hint::ALL.iter().map(ToString::to_string));
    texts
}

#[test]
fn every_hint_parses_in_every_front_end() {
    let parsers = Parsers::new();
    let mut mistakes = Vec::new();
    for &front_end in FrontEnd::ALL {
        for text in render_for_operator(front_end) {
            mistakes.extend(parsers::check_options(front_end, &text));
            mistakes.extend(parsers.check(&text));
        }
    }
    for reader in [Reader::Program, Reader::Http, Reader::Terminal] {
        let _entered = reader.enter();
        mistakes.extend(Hint::ALL.iter().flat_map(|hint| parsers.check(&hint.to_string())));
    }
    for hint in TerminalHint::ALL {
        mistakes.extend(parsers.check(&hint.render("http://10.0.0.1:7480")));
    }
    // Plain hints are no values that a list could name, so they are taken from the code.
    let mut commands = 0;
    for file in SourceFile::all() {
        // The help of a setting describes commands in prose.
        for literal in file.literals.iter().filter(|literal| !literal.follows("help:")) {
            let text = match literal.follows("suggest(") {
                true => format!("remex {}", literal.text),
                false => literal.text.clone(),
            };
            commands += commands_in(&text).len();
            let mut found = parsers.check(&text);
            if file.is_in(&["api/remex-http/", "node/", "core/"]) {
                found.extend(parsers.check_requests(&text));
            }
            mistakes.extend(found.into_iter().map(|mistake| format!("{}: {mistake}", file.path)));
        }
    }
    assert!(commands > 200, "the search has found only {commands} commands");
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
}

#[test]
fn parsers_refuse_wrong_hints() {
    let parsers = Parsers::new();
    for text in [
        "run: remex clusters members",
        "run `remex cluster member-list`",
        "run: remex get KEY --revision-at 3; or wait",
        "run: remex settings {name} {value} --prefixes {prefix}",
        "run: remex get",
        "start it with `remex as etcd --adopt-all`",
    ] {
        assert_eq!(parsers.check(text).len(), 1, "{text}");
    }
    assert_eq!(parsers.check_requests("send POST /v1/status, or GET /v1/kv/a/b").len(), 1);
    assert_eq!(parsers::check_options(FrontEnd::Hraftd, "use -id or --wal-dir").len(), 1);
}

#[test]
fn every_store_is_a_front_end() {
    for store in &remex_dialects::IMITATED_STORES {
        assert_eq!(FrontEnd::from_name(store.protocol.name).name(), store.protocol.name);
    }
}

#[test]
fn messages_of_a_node_name_renamed_options_as_values() {
    let mut mistakes = Vec::new();
    for file in SourceFile::all() {
        if !file.is_in(&NODE_FOLDERS) || file.is_in(&ONE_FRONT_END) {
            continue;
        }
        for option in file.literals.iter().flat_map(|literal| options_in(&literal.text)) {
            let name = option.strip_prefix("--");
            if let Some(value) = NodeOption::ALL.iter().find(|it| Some(it.setting()) == name) {
                mistakes.push(format!("{}: write {{{value:?}}} instead of {option}", file.path));
            }
        }
    }
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
}

#[test]
fn hints_of_a_server_that_name_http_are_marked() {
    const HTTP: [&str; 6] = ["GET /", "/v1/", "the header", "the body", "parameter", "=true"];
    let mut mistakes = Vec::new();
    for file in SourceFile::all() {
        if !file.is_in(&["core/", "node/", "api/remex-http/", "api/remex-kube/"]) {
            continue;
        }
        for literal in file.literals.iter().filter(|literal| literal.follows(".hint(")) {
            if HTTP.iter().any(|word| literal.text.contains(word)) {
                mistakes.push(format!("{}: pass `{}` to for_http", file.path, literal.text));
            }
        }
    }
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
}

#[test]
fn only_checks_for_older_servers_read_messages() {
    const TEXTS: [&str; 6] = ["detail", "hint", ".message", "reason", "summary", "to_string()"];
    const READS: [&str; 6] =
        [".contains(", ".starts_with(", ".ends_with(", ".strip_prefix(", ".find(", ".replacen("];
    let mut mistakes = Vec::new();
    for file in SourceFile::all() {
        if file.is_in(&["core/remex-input/src/older_servers.rs"]) {
            continue;
        }
        for read in TEXTS.iter().flat_map(|text| READS.map(|read| format!("{text}{read}\""))) {
            if file.code.contains(&read) {
                mistakes.push(format!("{}: {read}…\") reads a message", file.path));
            }
        }
    }
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
}
