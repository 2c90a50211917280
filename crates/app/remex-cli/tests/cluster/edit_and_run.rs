//! `remex edit` and `remex run` against a real node.

use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::process::Output;

use remex_testkit::cluster::{Cluster, new_command};

use crate::cluster::{binary, get, put, restart_all, start, text_at};

/// Runs a shell script in which `remex` is the tested program, and contacts the first node.
pub(super) fn shell(cluster: &Cluster, script: &str) -> Output {
    let path = format!("{}:{}", binary().parent().unwrap().display(), env!("PATH"));
    let mut command = new_command("sh");
    command.args(["-c", script]).current_dir(cluster.directory()).env_remove("VISUAL");
    command.env("PATH", path).env("TMPDIR", cluster.directory());
    command.env("REMEX_ENDPOINTS", cluster.nodes()[0].address().to_string()).output().unwrap()
}

/// Edits the key `a` with a script as the editor. Returns the exit code and all output.
fn edit(cluster: &Cluster, editor: &str, replies: &str) -> (Option<i32>, String) {
    fs::write(cluster.directory().join("editor"), editor).unwrap();
    fs::write(cluster.directory().join("replies"), replies).unwrap();
    let script = "export EDITOR='sh editor' REMEX=$$; exec remex edit a <replies >output 2>&1";
    let code = shell(cluster, script).status.code();
    (code, fs::read_to_string(cluster.directory().join("output")).unwrap())
}

fn count_drafts(cluster: &Cluster) -> usize {
    let names = fs::read_dir(cluster.directory()).unwrap().map(|it| it.unwrap().file_name());
    names.filter(|name| name.to_string_lossy().starts_with("remex-edit-")).count()
}

/// Runs the command with which a failure of `remex edit` ends.
fn store_kept_text(cluster: &Cluster, output: &str) {
    let stored = shell(cluster, output.split_once("to store it: ").expect(output).1);
    assert!(stored.status.success(), "{output}: {stored:?}");
}

#[test]
fn edit_stores_only_changed_and_valid_text() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    assert_eq!(edit(&cluster, r#"echo '{"n":1}' > "$1""#, "").0, Some(0));
    assert_eq!(get(node, "a"), r#"{"n":1}"#);
    assert!(shell(&cluster, "remex touch a --ttl 1h").status.success());
    let before = node.get("/v1/kv/a?meta").unwrap();
    let (code, output) = edit(&cluster, r#"ls -l "$1"; echo >> "$1""#, "");
    assert!(
        code == Some(0) && output.starts_with("-rw-------") && output.contains("/a.json\n"),
        "{output}"
    );
    assert_eq!(node.get("/v1/kv/a?meta").unwrap().text(), before.text());
    let breaks_once =
        r#"if grep -q x "$1"; then echo '{"n":2}'; else echo x; fi > new; mv new "$1""#;
    let (code, output) = edit(&cluster, breaks_once, "e\n");
    assert!(code == Some(0) && output.contains("the text is not JSON"), "{output}");
    assert_eq!(get(node, "a"), r#"{"n":2}"#);
    assert_eq!(text_at(&node.get("/v1/kv/a?meta").unwrap(), "/lease"), text_at(&before, "/lease"));
    assert_eq!(edit(&cluster, "exit 1", "").0, Some(1));
    put(node, "a", "\0");
    let (code, output) = edit(&cluster, "true", "");
    assert!(code == Some(1) && output.contains("remex get a > FILE"), "{output}");
    assert_eq!(count_drafts(&cluster), 0);
}

#[test]
fn edit_shows_difference_and_violation_and_keeps_text() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    put(node, "a", r#"{"n":1}"#);
    let setting = r#"remex settings value-schema '{"properties":{"n":{"maximum":5}}}'"#;
    assert!(shell(&cluster, setting).status.success());
    let editor = r#"sed 's/9/2/; s/1/9/' "$1" > new; mv new "$1""#;
    let (code, output) = edit(&cluster, editor, "");
    assert!(
        code == Some(1) && output.contains("/n: 1 → 9") && output.contains("at /n: must be <=5"),
        "{output}"
    );
    assert_eq!(count_drafts(&cluster), 1);
    assert_eq!(edit(&cluster, editor, "e\n").0, Some(0));
    assert_eq!(get(node, "a"), r#"{"n":2}"#);
}

#[test]
fn edit_shows_conflict_and_offers_ways_on() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let editor = r#"echo '{"mine":2,"theirs":1}' > "$1"; remex patch a '{"theirs":3}'"#;
    for (replies, code, value) in [
        ("m\n", 0, r#"{"mine":2,"theirs":3}"#),
        ("o\n", 0, r#"{"mine":2,"theirs":1}"#),
        ("e\n", 4, r#"{"mine":1,"theirs":3}"#),
        ("", 4, r#"{"mine":1,"theirs":3}"#),
    ] {
        put(node, "a", r#"{"mine":1,"theirs":1}"#);
        let (exit, output) = edit(&cluster, editor, replies);
        assert_eq!((exit, &*get(node, "a")), (Some(code), value), "{output}");
        assert!(output.contains("/theirs: 1 → 3") && output.contains("/mine: 1 → 2"), "{output}");
        if code != 0 {
            store_kept_text(&cluster, &output);
            assert_eq!(get(node, "a"), r#"{"mine":2,"theirs":1}"#);
        }
    }
}

#[test]
fn signal_leaves_no_draft() {
    let cluster = start(1);
    for signal in ["TERM", "HUP", "USR1", "ALRM", "XCPU"] {
        let wait = "while kill -0 $REMEX 2>/dev/null; do sleep 1; done";
        let (exit, output) =
            edit(&cluster, &format!(r#"echo x > "$1"; kill -{signal} $REMEX; {wait}"#), "");
        assert!(exit > Some(128) && count_drafts(&cluster) == 0, "{signal}: {output}");
    }
}

#[test]
fn edit_keeps_text_after_every_failure() {
    let mut cluster = start(1);
    put(&cluster.nodes()[0], "a", "old");
    let (exit, output) = edit(&cluster, r#"printf three > "$1"; exit 3"#, "");
    assert_eq!(exit, Some(1), "{output}");
    store_kept_text(&cluster, &output);
    assert_eq!(get(&cluster.nodes()[0], "a"), "three");
    let kills =
        format!(r#"echo four > "$1"; kill -9 {}"#, cluster.nodes()[0].process_id().unwrap());
    let (exit, output) = edit(&cluster, &kills, "");
    assert!(matches!(exit, Some(6 | 7)), "{output}");
    restart_all(&mut cluster);
    store_kept_text(&cluster, &output);
    assert_eq!(get(&cluster.nodes()[0], "a"), "four");
}

#[test]
fn run_passes_values_exit_code_and_signals() {
    let cluster = start(1);
    for (key, value) in
        [("a/db/max-size", "1.50"), ("a/9", "x\ny"), ("a/db/", ""), ("a/n", "1"), ("b/n", "2")]
    {
        put(&cluster.nodes()[0], key, value);
    }
    let script =
        r#"remex run --prefix a --prefix b/ -- sh -c 'echo "$DB_MAX_SIZE $_9 $N"; exit 42'"#;
    let output = shell(&cluster, script);
    assert_eq!((output.status.code(), &output.stdout[..]), (Some(42), &b"1.50 x\ny 2\n"[..]));
    let killed = shell(&cluster, "exec remex run --prefix a/ -- sh -c 'kill $$'");
    assert_eq!(killed.status.signal(), Some(15));
    assert_eq!(shell(&cluster, "remex run --prefix a/ -- ./missing").status.code(), Some(127));
}

#[test]
fn run_refuses_keys_that_cannot_be_variables() {
    let cluster = start(1);
    let large = "x".repeat(128 * 1024);
    put(&cluster.nodes()[0], "e/host", "db1\n");
    for (key, value) in
        [("a/b-c", "1"), ("a/b.c", "2"), ("b/b", "\0"), ("c/b", &large), ("d/ld/preload", "")]
    {
        put(&cluster.nodes()[0], key, value);
    }
    for (options, code, message) in [
        ("a/", 1, "`a/b-c` and `a/b.c` both set B_C"),
        ("b/", 1, "zero byte"),
        ("c/", 1, "131072 bytes"),
        ("d/", 9, "would set LD_PRELOAD"),
        ("e/", 0, "HOST ends with a line break"),
        ("d/ --allow LD_PRELOAD", 0, ""),
        ("d/ --name-prefix APP_", 0, ""),
    ] {
        let output = shell(&cluster, &format!("remex run --prefix {options} -- true"));
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(message), "{output:?}");
    }
}
