//! `remex export` with layers, checks, templates and `--follow`.

use std::fs;

use remex_testkit::cluster::{Signal, TEST_TIMEOUT};
use rustix::fs::{XattrFlags, getxattr, setxattr};

use super::{Site, wait_for_exit, wait_for_message};
use crate::cluster::restart_all;

fn rotate(certificate: &str, key: &str) -> String {
    format!("printf 'then\\nput web/crt {certificate}\\nput web/key {key}\\n' | remex txn")
}

#[test]
fn refused_change_keeps_the_files_and_its_revert_arrives() {
    let site = Site::new(&rotate("a", "a"));
    let mut follower = site.spawn(
        r#"remex export web/ --dir web --follow --report status/ --check 'cd "$REMEX_NEW_DIR"; cmp crt key' --exec 'cat web/* >> loaded'"#,
    );
    site.wait_for_file("loaded", "aa");
    site.run(&rotate("b", "b"));
    let good = site.cluster.nodes()[0].get("/v1/kv/web/crt?meta").unwrap();
    let good = serde_json::from_str::<serde_json::Value>(&good.text()).unwrap()["revision"].take();
    site.wait_for_report(&format!("\"revision\":{good},"));

    site.run(&rotate("typo", "c"));
    assert_eq!(site.wait_for_report("crt key differ")["revision"], good);
    assert_eq!(site.run("cat web/*"), "bb");
    site.run(&format!("remex revert --prefix web/ --to {good} --yes"));
    site.wait_for_report("\"error\":null");
    site.run(&rotate("d", "d"));
    site.wait_for_file("loaded", "aabbdd");

    site.run("remex del --prefix status/ --yes");
    site.wait_for_report("\"error\":null");
    site.expect_failure("remex export web/ --dir web --follow", 9, "another process");
    follower.stop().unwrap();
}

#[test]
fn deleted_key_takes_its_file_but_deleted_prefix_takes_nothing() {
    let site = Site::new(
        "mkdir conf; printf x > conf/own; remex put base/a 1; remex put base/b 2; remex put prod/a 3",
    );
    let command = "remex export --prefix base/ --prefix prod/ --dir conf --follow --exec 'cat conf/* > loaded'";
    let mut follower = site.spawn(command);
    site.wait_for_file("loaded", "32x");
    follower.kill().unwrap();
    site.run("remex del base/b");
    let follower = site.spawn(command);
    site.wait_for_file("loaded", "3x");
    site.run("remex del prod/a");
    site.wait_for_file("loaded", "1x");
    site.run("remex put prod/a 4; remex put prod/c 5");
    site.wait_for_file("loaded", "45x");

    site.run("remex put prod/own stray");
    wait_for_message(&follower, "a file that --follow has not written");
    site.run("remex del --prefix prod/ --yes");
    wait_for_message(&follower, "no key starts with `prod/`");
    assert_eq!(site.run("cat conf/*"), "45x");
    site.run("remex put prod/ ''");
    site.wait_for_file("loaded", "1x");
    site.run("remex del base/a");
    wait_for_message(&follower, "no key starts with `base/` or `prod/`");
    assert_eq!(site.run("cat conf/*"), "1x");
}

#[test]
fn reload_is_repeated_after_a_kill_and_without_a_cluster() {
    let mut site = Site::new("remex put web/a old");
    let mut killed = site.spawn("remex export web/ --dir web --follow --exec 'kill -9 $PPID'");
    assert_eq!(killed.wait_exit(TEST_TIMEOUT).unwrap().code(), None);
    site.cluster.node(0).kill().unwrap();
    let _follower = site.spawn("remex export web/ --dir web --follow --retries 0 --exec 'mkdir tried && exit 1; cp web/a loaded'");
    site.wait_for_file("loaded", "old");

    // A new cluster at the same address has the same revisions with other keys.
    fs::remove_dir_all(site.cluster.nodes()[0].data_directory()).unwrap();
    restart_all(&mut site.cluster);
    site.run("remex put web/a new");
    site.wait_for_file("loaded", "new");
}

#[test]
fn check_that_hangs_or_gets_a_signal_leaves_nothing() {
    let site = Site::new("remex put web/a secret");
    site.expect_failure(
        "remex export web/ --dir web --check 'sleep 600' --command-timeout 100ms",
        8,
        "was ended",
    );
    for (signal, option) in
        [(Signal::TERM, "--follow"), (Signal::ALARM, "--follow"), (Signal::USR1, "")]
    {
        site.run("rm -f ready");
        let check = "sleep 600 & echo $! > child; echo > ready; wait";
        let mut export =
            site.spawn(&format!("remex export web/ --dir web {option} --check '{check}'"));
        site.wait_for_file("ready", "\n");
        export.signal(signal).unwrap();
        export.wait_exit(TEST_TIMEOUT).unwrap();
        assert_eq!(site.run("ls -A web"), "");
        wait_for_exit(&site, "child");
    }
}

#[test]
fn check_sees_the_whole_new_folder() {
    let site = Site::new(
        r#"mkdir -p web/enabled; printf own > web/types; ln -s ../sites/shop web/enabled/shop
        printf "{{ key('port') + 1 }}" > web/main.j2
        remex put web/sites/shop new; remex put web/port 80; remex put web/.env A=1"#,
    );
    let export = "remex export web/ --dir web --template web/main.j2";
    site.expect_failure(export, 2, "--hidden .env");
    let export = format!(
        r#"{export} --hidden .env --check '(cd "$REMEX_NEW_DIR"; cat types enabled/shop main .env) > seen'"#
    );
    site.run(&format!("{export} --dry-run; test ! -e web/port"));
    assert_eq!(site.read("seen"), "ownnew81A=1");
    site.run(&export);
    assert_eq!(site.run("cat seen web/main"), "ownnew81A=181");
    site.expect_failure(&format!("{export} --prune --yes"), 8, "types");
    site.expect_failure(&format!("remex put web/main x; {export}"), 2, "name of a generated file");
    site.expect_failure(
        &format!("remex put web/main.j2 x; {export}"),
        2,
        "would replace the template",
    );
}

#[test]
fn layers_join_into_one_document() {
    let site =
        Site::new("remex put base/db/host a; remex put base/db/port 1; remex put prod/db/host b");
    let export = "remex export --prefix base/ --prefix prod/";
    assert_eq!(site.run(&format!("{export} --join env")), "DB_HOST=b\nDB_PORT=1\n");
    site.run(&format!("{export} --join app.yaml --dir conf"));
    assert_eq!(site.run("ls -A conf; cat conf/*"), "app.yaml\ndb:\n  host: b\n  port: 1\n");
    site.expect_failure(&format!("{export} --prefix prdo/ --join env"), 3, "`prdo/`");
    site.expect_failure(
        &format!("{export} --dir conf --follow --report prod/status/"),
        2,
        "inside the prefix",
    );
}

#[test]
#[ignore = "needs root"]
fn replaced_file_changes_only_its_content() {
    let site = Site::new(
        "mkdir web; echo longer > web/a; chown 12:34 web/a; chmod 640 web/a; remex put web/a one",
    );
    setxattr(site.path("web/a"), "trusted.label", b"x", XattrFlags::empty()).unwrap();
    for (value, start) in [("two", ""), ("3", "setpriv --bounding-set=-chown")] {
        site.run(&format!("remex put web/a {value}; {start} remex export web/ --dir web"));
        assert_eq!(site.run("stat -c '%u %g %a' web/a; cat web/a"), format!("12 34 640\n{value}"));
        assert_eq!(getxattr(site.path("web/a"), "trusted.label", &mut [0; 8]), Ok(1));
    }
}

#[test]
fn recreated_folder_gets_all_files_and_admits_no_second_follower() {
    let site = Site::new("remex put web/a 1; remex put web/b 2");
    let _follower = site.spawn(
        "remex export web/ --dir web --follow --report status/ --check 'if rm wipe; then rm -r web; fi' --exec 'cat web/* >> loaded'",
    );
    site.wait_for_report("\"error\":null");
    site.run("rm -r web; remex put web/a 3");
    site.wait_for_file("loaded", "1232");
    site.expect_failure("remex export web/ --dir web --follow --timeout 30s", 9, "another process");
    site.run("touch wipe; remex put web/a 4");
    site.wait_for_file("loaded", "123242");
}

#[test]
#[ignore = "needs root"]
fn state_of_a_follower_belongs_to_the_owner_of_the_folder() {
    let site = Site::new("mkdir web; chown 12:34 web; remex put web/a secret");
    let follower = site.spawn("remex export web/ --dir web --follow --exec false");
    wait_for_message(&follower, "--exec failed");
    let owners = site.run("cd web; stat -c %u:%g .remex-files .remex-reload a");
    assert_eq!(owners, "12:34\n12:34\n0:0\n");
}

#[test]
fn reference_in_an_env_file_stays_text_with_a_warning() {
    let site = Site::new("printf 'A=pa$s\\nB=${A}/b\\n' > .env");
    site.expect_failure("remex import .env --split --prefix app/", 0, "in 1 value, such as B;");
    assert_eq!(site.run("remex get app/B"), "${A}/b");
}
