//! Messages of changes, and the revisions of values that are older than the history.

use remex_testkit::cluster::Cluster;

use crate::cluster::edit_and_run::shell;
use crate::cluster::start;

/// Runs a script that must end with this exit code, and returns all its output.
fn run(cluster: &Cluster, script: &str, code: i32) -> String {
    let output = shell(cluster, &format!("set -e; exec 2>&1; {script}"));
    let text = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(code), "{script}: {text}");
    text
}

#[test]
fn every_command_stores_its_message() {
    let cluster = start(1);
    let commands = [
        "remex put a '{}'",
        r#"remex patch a '{"n":1}'"#,
        "remex incr n",
        "remex cp a b",
        "remex mv b c",
        "remex touch c --ttl 1h",
        "remex del c",
        "EDITOR='echo 5 >' remex edit n",
        "remex revert a --to 2 --yes",
        r#"echo '{"key":"d/1","value":1}' | remex import - --yes"#,
        "remex del --prefix d/ --yes",
        "echo 'then put t 1' | remex txn",
        "remex put l 1 --lease $(remex lease grant 1h | tee lease)",
        "remex lease revoke $(cat lease) --yes",
    ];
    for (number, command) in commands.iter().enumerate() {
        run(&cluster, &format!("{command} -m 'für {number}% & a+b'"), 0);
        let last = run(&cluster, "remex history --prefix '' -n 1", 0);
        assert!(last.contains(&format!(r#""message":"für {number}% & a+b""#)), "{command}: {last}");
    }
}

#[test]
fn message_is_bounded_plain_text() {
    let cluster = start(1);
    assert!(!run(&cluster, "remex put a 1; remex history a -o table", 0).contains("MESSAGE"));
    run(&cluster, "remex put a 2 -m 'one\ntwo\x1b[2J'", 0);
    for format in ["-o table", "-p"] {
        let text = run(&cluster, &format!("remex history a {format}"), 0);
        assert!(text.contains(r"one\ntwo") && !text.contains('\x1b'), "{text}");
    }
    run(&cluster, &format!("remex put a 3 -m {}", "x".repeat(1025)), 2);
}

#[test]
fn revision_of_an_old_value_is_accepted_unless_its_state_is_lost() {
    let cluster = start(1);
    let writes = "for key in p/a p/b p/a p/c x x; do remex put $key good; done";
    let expiry = "remex settings history-revisions 1 --yes; remex settings history-revisions 99";
    run(&cluster, &format!("{writes}; {expiry}; remex put p/a bad"), 0);
    assert_eq!(run(&cluster, "remex get p/a --at 4", 0), "good");
    assert!(run(&cluster, "remex diff p/a 4", 0).contains("good"));
    run(&cluster, "remex get p/a --at 2", 3);
    run(&cluster, "remex revert p/c --to 4 --yes", 3);
    assert!(run(&cluster, "remex revert --prefix p/ --to 3 --yes", 3).contains("p/a"));
    run(&cluster, "remex revert p/a --to 4 --yes; test $(remex get p/a) = good", 0);
    assert!(run(&cluster, "remex revert --prefix p/ --to 4 --yes", 0).contains("do not return"));
    run(&cluster, "remex get p/c", 3);
}
