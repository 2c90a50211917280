//! What the commands for a prefix do with locks, leases and sibling folders.

use crate::cluster::users::User;
use crate::cluster::{expect_success, put, start};
use crate::terminal::Terminal;

/// Runs a command that succeeds and prints a warning once.
#[track_caller]
fn expect_warning(user: &User<'_>, line: &str, input: &str, warning: &str) {
    let output = user.run(line, input);
    assert_eq!(output.code, Some(0), "{line}: {output:?}");
    let found =
        output.stderr.lines().filter(|it| it.starts_with("warning: ") && it.contains(warning));
    assert_eq!(found.count(), 1, "{line}: {output:?}");
}

#[test]
fn only_a_delete_changes_a_lock() {
    let cluster = start(1);
    let user = &User(&cluster.nodes()[0], "");
    expect_success(user.run("import -", r#"{"key":"leased","value":1,"lease":"7b"}"#));
    assert!(user.send("PUT /v1/kv/a/job/7b?lease=7b 1").status < 300);
    put(user.0, "a/config", "1");
    let lock = expect_success(user.run("export a/job/", ""));
    let files = cluster.directory().join("files");
    for (line, input) in [
        ("cp --prefix a/ b/", ""),
        (&*format!("export a/ --dir {}", files.display()), ""),
        ("mv --prefix a/ c/ --yes", ""),
        ("import - --prefix d/", &lock),
        ("import - --prefix a/ --prune", r#"{"key":"new","value":1}"#),
        ("import -", r#"{"key":"a/job/7b","value":2}"#),
    ] {
        expect_warning(user, line, input, "a/job/7b`: skipped");
    }
    for line in ["mv a/job/7b e", "cp --prefix a/job/ e/", "cp a/new a/job/7b", "cp leased e/7b"] {
        let output = user.run(&format!("{line} --yes"), "");
        assert!(
            output.code == Some(9) && output.stderr.contains("of a lock"),
            "{line}: {output:?}"
        );
    }
    assert!(files.join("config").exists() && !files.join("job").exists());
    user.run("export a/job/", "").expect(0, &lock);
    let all = "a/job/7b\n1\na/new\n1\nb/config\n1\nc/config\n1\nleased\n1\n";
    user.run("get --prefix=", "").expect(0, all);
    for line in ["del --prefix a/ --dry-run", "del --prefix a/ --yes"] {
        expect_warning(user, line, "", "`a/job/7b`: belongs to a lock");
    }
}

#[test]
fn change_of_a_lifetime_has_a_warning() {
    let cluster = start(1);
    let user = &User(&cluster.nodes()[0], "");
    expect_success(user.run("put a/flag 1 --ttl 1h", ""));
    put(user.0, "b/flag", "2");
    put(user.0, "permanent", "3");
    let export = format!("export a/ --dir {}", cluster.directory().join("files").display());
    for (line, input, warning) in [
        ("cp a/flag c/flag", "", "`c/flag`: expires"),
        ("cp --prefix a/ b/ --dry-run", "", "`b/flag`: permanent so far"),
        ("mv c/flag b/flag --yes --quiet", "", "`b/flag`: permanent so far"),
        ("cp permanent b/flag --yes", "", "no longer expires"),
        ("import -", r#"{"key":"b/flag","value":1,"lease":"7b"}"#, "permanent so far"),
        ("import -", r#"{"key":"b/flag","value":1}"#, "no longer expires"),
        ("import - --prefix a/ --prune --dry-run", r#"{"key":"x","value":1}"#, "has a lease"),
        (&*export, "", "a file cannot store"),
        ("del --prefix a/ --yes", "", "has a lease"),
    ] {
        expect_warning(user, line, input, warning);
    }
}

#[test]
fn script_is_warned_of_sibling_folders() {
    let cluster = start(1);
    let user = &User(&cluster.nodes()[0], "");
    put(user.0, "dev/config", "1");
    put(user.0, "devices/1", "1");
    for (line, input) in [
        ("cp --prefix dev copy", ""),
        ("export dev", ""),
        ("run --prefix dev -- true", ""),
        ("revert --prefix dev --to 1 --dry-run", ""),
        ("del --prefix dev --dry-run", ""),
        ("txn --dry-run", "then del --prefix dev"),
        ("import - --prefix dev --prune --dry-run", r#"{"key":"dev2","value":1}"#),
        ("mv --prefix dev test --yes", ""),
    ] {
        expect_warning(user, line, input, "`devices/1`: also selected");
    }
    for line in ["cp --prefix test/ other/", "del --prefix other --yes"] {
        assert!(!user.run(line, "").stderr.contains("warning"), "{line}");
    }
    expect_warning(user, "txn", "then del --prefix copy", "`copyices/1`");
    expect_warning(user, "del --prefix test --yes", "", "`testices/1`");
    user.auth("role add team");
    expect_warning(user, "auth role grant team read --prefix dev --quiet", "", "--prefix dev/");
}

#[test]
fn warning_names_no_key_that_the_caller_may_not_read() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    put(node, "app/devices/1", "1");
    let root = User(node, "").auth("enable --yes");
    let token = User(node, &root).add_user("ada", "write");
    let output = User(node, &token).run("del --prefix app/dev --yes", "");
    assert!(!output.expect(0, "deleted 1\n").stderr.contains("devices"));
}

#[test]
#[ignore = "needs tmux"]
fn move_of_sibling_folders_asks_on_a_terminal() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    put(node, "devices/1", "1");
    let terminal = Terminal::start(cluster.directory(), "bash --norc", (200, 50));
    terminal.type_line(&format!("remex mv --prefix dev test -e {}", node.address()));
    terminal.wait_for("move 1 key from outside the folder 'dev/'");
    terminal.type_line("n");
    terminal.wait_for("nothing was moved");

    // This question would be invisible.
    terminal.type_line(&format!("remex mv --prefix dev test -e {} 2>/dev/null", node.address()));
    terminal.wait_for("moved 1 key");
}

#[test]
fn put_of_another_type_warns_on_a_terminal() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    put(node, "port", "5432");
    let terminal = Terminal::start(cluster.directory(), "bash --norc", (200, 50));
    terminal.type_line(&format!("remex put port 54x2 -e {}", node.address()));
    terminal.wait_for("`port` was a number, and is now text");
    terminal.type_line(&format!("remex put port true -e {}", node.address()));
    terminal.wait_for("`port` was text, and is now a boolean; to store text");
}
