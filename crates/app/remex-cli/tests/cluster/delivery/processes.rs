//! `remex run` with `--strict`, `--cache` and `--follow`.

use std::fs;

use remex_testkit::cluster::{Signal, TEST_TIMEOUT};

use super::{Site, wait_for_exit, wait_for_message};
use crate::cluster::restart_all;

const SERVER: &str = r#"
trap 'printf "stop " >> log; exit 7' TERM
trap 'printf "reopen " >> log' USR1
echo $$ > pid
printf "$HOST " >> log
while :; do sleep 0.1; done
"#;

fn with_server() -> Site {
    let site = Site::new(r#"remex put app/host '"a"'"#);
    fs::write(site.path("server"), SERVER).unwrap();
    site
}

#[test]
fn command_restarts_only_for_usable_variables() {
    let site = with_server();
    let mut follower = site.spawn("remex run --prefix app/ --follow --report status/ -- sh server");
    site.wait_for_file("log", "a ");
    site.run("remex put app/path /tmp");
    site.wait_for_report("would set PATH");
    site.run("remex del --prefix app/ --yes");
    site.wait_for_report("no key starts with");
    site.run("remex put app/host a");
    site.wait_for_report("\"error\":null");
    site.run("remex put app/host b");
    site.wait_for_file("log", "a stop b ");
    follower.signal(Signal::USR1).unwrap();
    site.wait_for_file("log", "a stop b reopen ");
    follower.signal(Signal::TERM).unwrap();
    assert_eq!(follower.wait_exit(TEST_TIMEOUT).unwrap().code(), Some(7));
}

#[test]
fn command_that_ignores_the_stop_is_killed_and_never_outlives_its_parent() {
    let site = with_server();
    let server = r#"trap "" TERM; echo $$ > pid; printf $HOST >> log; exec sleep 600"#;
    let mut follower = site.spawn(&format!(
        "remex run --prefix app/ --follow --stop-timeout 100ms -- sh -c '{server}'"
    ));
    site.wait_for_file("log", "a");
    site.run("remex put app/host b");
    site.wait_for_file("log", "ab");
    wait_for_message(&follower, "killed the command");
    follower.kill().unwrap();
    wait_for_exit(&site, "pid");
}

#[test]
fn cache_serves_an_outage_but_no_refusal() {
    let mut site = with_server();
    let print = "remex run --prefix app/ --cache cache/app --retries 0 -- printenv HOST";
    assert_eq!(site.run(&format!("umask 0; {print}; stat -c %a cache/app")), "a\n600\n");
    site.run("remex put app/host b");
    site.cluster.node(0).kill().unwrap();
    assert_eq!(site.run(print), "a\n");
    site.expect_failure(&print.replace("app/ ", "other/ "), 6, "another --prefix");

    let mut follower =
        site.spawn("remex run --prefix app/ --cache cache/app --retries 0 --follow -- sh server");
    site.wait_for_file("log", "a ");
    wait_for_message(&follower, " ago, because the cluster is unavailable");
    restart_all(&mut site.cluster);
    site.wait_for_file("log", "a stop b ");
    follower.kill().unwrap();

    assert_eq!(site.run("remex run --prefix app/ --cache server -- cat server"), SERVER);
    site.expect_failure(
        "remex lock free/l -- remex run --strict --prefix free/ -- true",
        3,
        "no key starts with",
    );
    site.expect_failure(
        "remex put apple 1; remex run --strict --prefix app -- true",
        2,
        "--prefix app/",
    );
    site.expect_failure(&format!("remex del app/host; {print}"), 3, "no key starts with");
    site.expect_failure(&format!("remex auth enable; {print}"), 5, "error: ");
    site.expect_failure("remex run --strict --prefix '' -- true", 2, "the prefix is empty");
}

#[test]
fn cache_drops_variables_with_which_the_command_fails() {
    let mut site = with_server();
    let run = "remex run --prefix app/ --cache cache --retries 0";
    site.run(&format!("{run} -- true; remex put app/host b"));
    // The exit code after a requested stop says nothing about the variables.
    let mut stopped = site.spawn(&format!("{run} --follow -- sh server"));
    site.wait_for_file("log", "b ");
    stopped.signal(Signal::TERM).unwrap();
    assert_eq!(stopped.wait_exit(TEST_TIMEOUT).unwrap().code(), Some(7));

    site.run("remex put app/host typo");
    site.expect_failure(&format!("{run} --follow -- false"), 1, "soon after it got new variables");
    site.cluster.node(0).kill().unwrap();
    assert_eq!(site.run(&format!("{run} -- printenv HOST")), "b\n");
}

#[test]
#[ignore = "needs root"]
fn first_process_collects_orphans_and_passes_on_signals() {
    let site = with_server();
    let server = r#"trap "exit 42" TERM; (true & echo $! > orphan); while [ -e /proc/$(cat orphan) ]; do sleep 0.1; done
        echo parent $PPID >&2; kill 1; while :; do sleep 0.1; done"#;
    let container = "timeout -s KILL 120 unshare --pid --fork --kill-child --mount-proc";
    site.expect_failure(
        &format!("{container} remex run --prefix app/ --follow -- sh -c '{server}'"),
        42,
        "parent 1",
    );
}
