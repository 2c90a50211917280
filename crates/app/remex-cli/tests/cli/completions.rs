//! Completion: the responses of the program, and the scripts in real shells on a terminal.

use std::fs;

use remex_testkit::script::{Script, Step, reply};

use crate::cli::node::Node;
use crate::cli::{run, run_with_input};
use crate::terminal::Terminal;

/// Returns the candidates for a line in which `|` is the cursor.
fn complete(line: &str) -> Vec<String> {
    let (typed, rest) = line.split_once('|').unwrap();
    let request = format!("{typed}\0{typed}{rest}");
    let output = run_with_input(&["completions", "fish", "--complete="], request.as_bytes());
    assert_eq!((output.code, output.stderr.as_str()), (Some(0), ""));
    let values = output.stdout.lines().filter_map(|line| line.split('\t').next());
    values.filter(|line| *line != "words").map(str::to_owned).collect()
}

#[test]
fn commands_options_and_values_are_completed() {
    for (line, candidate) in [
        ("remex clu|", "cluster"),
        ("remex --endpoints h cluster tr|", "transfer"),
        ("remex del --dry|", "--dry-run"),
        ("remex auth user ls --cont|", "--context"),
        ("remex ls -o nd|", "ndjson"),
        ("remex settings history-a|", "history-age"),
        ("remex snapshot verify |", "files"),
        ("remex status --cacert=a|", "files"),
    ] {
        assert_eq!(complete(line), [candidate], "{line}");
    }
}

#[test]
fn keys_come_from_the_cluster_of_the_line_and_add_no_lines() {
    let folder = tempfile::tempdir().unwrap();
    let token = folder.path().join("token");
    fs::write(&token, "typed").unwrap();
    let page = r#"{"prefixes":["a/b/"],"items":[{"key":"a/c d"},{"key":"a/\nx"},{"key":"a/\u001b[2J"},{"key":{"base64":"YS//"}}],"next":null}"#;
    let server = Script::without_sessions(vec![reply("200 OK", page)]);
    let line = format!(
        "remex del --prefix 'a/| ' -e {} --token-file={} --timeout 1m",
        server.url,
        token.display()
    );
    assert_eq!(complete(&line), ["a/b/", "a/c d"]);
    let request = server.finish().remove(0);
    assert!(request.contains("delimiter=") && request.contains("Bearer typed"), "{request}");
}

#[test]
fn silent_node_results_in_no_candidates() {
    let server = Script::without_sessions(vec![Step::Silence]);
    assert!(complete(&format!("remex -e {} get |", server.url)).is_empty());
}

/// Types the start of each key and the Tab key. The completed command must print the value of exactly this key.
fn check_shell(shell: &str, load: &str) {
    let folder = tempfile::tempdir().unwrap();
    let (path, node) = (folder.path(), Node::start(folder.path(), &["--name", "first"], &[]));
    let terminal = Terminal::start(path, shell, (200, 100));
    terminal.type_line(&format!("{load}; remex context add local -e {}", node.url));
    terminal.wait_for("stored the context");
    let keys = [
        ("a\t\t\t", "app/my folder/ü"),
        ("b\t", "b $(touch marker) `touch marker` *;&!x"),
        ("c:d\t", "c:d:e=f"),
        ("'d\t", "d it's \"so\" \\z"),
        ("\"e\t", "e $HOME \"!x\\z"),
    ];
    for (number, (typed, key)) in keys.into_iter().enumerate() {
        run(&["put", key, &format!("value-{number}"), "-e", &node.url]).expect(0, "");
        terminal.type_line(&format!("remex --timeout 1m --cont\tl\tge\t{typed}"));
        terminal.wait_for(&format!("value-{number}"));
    }
    terminal.type_line("remex --timeout 1m --context local cluster transfer --dry-run \t");
    terminal.wait_for("would keep first the leader");
    fs::write(path.join("the file"), "then get c:d:e=f").unwrap();
    terminal.type_line("remex --context local txn --dry-run th\t");
    terminal.wait_for("would read 'c:d:e=f'");
    assert!(!path.join("marker").exists());
}

#[test]
#[ignore = "needs tmux"]
fn bash_completes_keys_as_text() {
    check_shell("bash --norc", "source <(remex completions bash)");
}

#[test]
#[ignore = "needs tmux and zsh"]
fn zsh_completes_keys_as_text() {
    check_shell("zsh -f", "autoload -Uz compinit; compinit -u; source <(remex completions zsh)");
}

#[test]
#[ignore = "needs tmux and fish"]
fn fish_completes_keys_as_text() {
    check_shell("fish --no-config", "remex completions fish | source");
}
