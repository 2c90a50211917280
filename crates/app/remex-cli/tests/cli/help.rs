//! Tests of the help texts, the version and the usage errors of `remex`.

use crate::cli::run;

const COMMANDS: [&str; 23] = [
    "serve", "dev", "as", "get", "put", "del", "ls", "watch", "txn", "lock", "elect", "lease",
    "touch", "status", "health", "cluster", "settings", "snapshot", "auth", "audit", "quota",
    "bench", "version",
];

#[test]
fn help_is_printed_to_stdout_with_examples() {
    let front = run(&["--help"]);
    assert_eq!((front.code, front.stderr.as_str()), (Some(0), ""));
    for command in COMMANDS {
        let names = front.stdout.lines().filter_map(|line| line.split("  ").nth(1));
        assert!(names.flat_map(|it| it.split(", ")).any(|it| it == command), "{command}");
        let help = run(&[command, "--help"]);
        assert_eq!((help.code, help.stderr.as_str()), (Some(0), ""), "{command}");
        let (_, examples) = help.stdout.rsplit_once("\nExamples:\n").unwrap();
        let examples = examples.replace("\\\n", "");
        let good = |line: &str| line.starts_with("  ") && line.contains("remex");
        assert!(examples.trim_end().lines().all(good), "{examples}");
    }
}

#[test]
fn missing_command_is_a_usage_error_with_help() {
    let output = run(&[]);
    output.expect(2, "");
    assert!(output.stderr.contains("Usage: remex"), "{}", output.stderr);
}

#[test]
fn usage_errors_have_one_line_and_one_hint() {
    for (arguments, error, hint) in [
        (&["statsu"][..], "'statsu'", "'status'"),
        (&["set", "a", "b"], "'set'", "'put'"),
        (&["banana"], "'banana'", "remex --help"),
        (&["watch"], "<KEY", "remex watch --help"),
        (&["watch", "a", "--from", "3", "--initial"], "--initial", "remex watch --help"),
        (&["put", "a"], "<VALUE>", "remex put --help"),
        (&["get", "a", "--revv", "3"], "'--revv'", "'--rev'"),
        (&["put", "a", "b", "--if-rev", "3", "--if-absent"], "--if-absent", "remex put --help"),
        (&["del"], "<KEY>", "remex del --help"),
        (&["get", "a", "--timeout", "5"], "a time needs a unit", "remex get --help"),
        (&["get", "a", "-e", "ftp://x"], "https://", "REMEX_ENDPOINTS"),
        (&["get", ""], "the key is empty", "at least one character"),
        (&["get", "a", "-o", "table"], "no output format 'table'", "value, json"),
        (&["bench", "put", "--prefix", "a b"], "can only contain", "remex bench --help"),
        (&["bench", "put", "--value-bytes", "1GiB"], "at most 64 MiB", "lower --value-bytes"),
        (&["bench", "erase"], "'erase'", "remex bench --help"),
        (&["cluster", "remove"], "<NAME>", "remex cluster remove --help"),
        (&["cluster", "ad", "h:1"], "'ad'", "'add'"),
        (&["cluster", "add", "ftp://h:1"], "https://", "port for other nodes"),
        (&["snapshot", "verify", "/nonexistent"], "/nonexistent", "remex snapshot verify --help"),
    ] {
        let output = run(arguments);
        output.expect(2, "");
        let lines: Vec<&str> = output.stderr.lines().collect();
        assert_eq!(lines.len(), 2, "{arguments:?}: {}", output.stderr);
        assert!(lines[0].starts_with("error: ") && lines[0].contains(error), "{}", lines[0]);
        assert!(lines[1].starts_with("hint: ") && lines[1].contains(hint), "{}", lines[1]);
    }
}

#[test]
fn version_is_printed_by_command_and_option() {
    let version = env!("CARGO_PKG_VERSION");
    let commit = crate::COMMIT.map(|commit| format!(" ({commit})")).unwrap_or_default();
    run(&["version"]).expect(0, &format!("remex {version}{commit}\n"));
    run(&["--version"]).expect(0, &format!("remex {version}{commit}\n"));
    let json = serde_json::json!({"version": version, "commit": crate::COMMIT});
    run(&["version", "-o", "json"]).expect(0, &format!("{json}\n"));
}

#[test]
fn color_is_used_only_when_requested() {
    let plain = run(&["get", ""]);
    assert!(!plain.stderr.contains('\u{1b}'));
    let colored = run(&["get", "", "--color", "always"]);
    assert!(colored.stderr.starts_with("\u{1b}[31merror:\u{1b}[0m "), "{}", colored.stderr);
}

#[test]
fn cli_reference_lists_all_commands_and_settings() {
    let manual = include_str!("../../../../../docs/reference/cli.md");
    for command in COMMANDS {
        assert!(manual.contains(&format!("\n| `{command}")), "{command}");
    }
    let help = run(&["serve", "--help"]);
    // In the output of `remex serve --help`, lines with options have exactly six leading spaces. Lines with more spaces
    // continue a description.
    let flags = help.stdout.lines().filter_map(|line| line.strip_prefix("      --"));
    let names: Vec<&str> = flags.filter_map(|flag| flag.split(' ').next()).collect();
    assert!(names.len() > 15, "{names:?}");
    for name in names.into_iter().filter(|name| *name != "config") {
        assert!(manual.contains(&format!("\n| `{name}` |")), "{name}");
    }
}
