//! `--dry-run` of every destructive command: what it prints, what it refuses, and that it changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use remex_testkit::cluster::{Cluster, Node, new_command};
use remex_testkit::wait;

use crate::cluster::users::User;
use crate::cluster::{binary, expect_success, run, start, wait_for_settings};

/// The commands that destroy nothing. The last two change a part of one value, and `remex revert` undoes that.
const WITHOUT_DRY_RUN: &str = "serve as get ls tree search watch run lock elect history diff status top \
    console doctor health audit completions man version lease-grant lease-renew lease-ls cluster-members cluster-add \
    cluster-join-token cluster-compare snapshot-verify auth-status auth-login auth-whoami auth-check \
    auth-recover auth-user-add auth-user-ls auth-user-grant auth-role-add auth-role-ls auth-role-grant \
    auth-token-create auth-token-ls quota-ls cert-show context-use context-ls config-check config-show \
    backup-create backup-ls backup-verify kube-get kube-log kube-diff edit incr";

/// The commands whose dry run is tested with their other options.
const TESTED_ELSEWHERE: [&str; 8] =
    ["kube undo", "cp", "mv", "dev", "export", "import", "revert", "forget"];

/// A command of root, the exit code of its dry run, and a part of the output.
const OF_ROOT: &[(&str, i32, &str)] = &[
    ("put app/a 22", 0, "would replace 'app/a' (1 B of revision"),
    ("put app/new 1", 0, "would create 'app/new'"),
    ("put app/a 1 --if-absent", 4, "the key exists"),
    ("put app/a {\"a\"", 1, "is not JSON"),
    ("put app/a 1 --lease 99", 3, "lease"),
    (r#"patch app/a {"b":2}"#, 0, "would patch 'app/a'"),
    (r#"patch app/a {"op":"remove","path":"/b"}"#, 0, "for a JSON patch, put it in [ ]"),
    (r#"patch app/a [{"op":"test","path":"","value":7}]"#, 4, "the test failed"),
    ("patch app/a {} --if-rev 999", 4, "not 999"),
    ("patch app/new {}", 3, "does not exist"),
    ("del app/a", 0, "would delete 1 key: 'app/a'"),
    ("del app/a --if-rev 999", 4, "not 999"),
    ("del --prefix app/ --yes", 0, "would delete 2 keys under 'app/'"),
    ("touch app/a --ttl 2s", 0, "would delete 'app/a' after 2s"),
    ("touch app/new --ttl 2s", 3, "does not exist"),
    ("txn delete.txn", 0, "would delete 2 keys under 'app/'\nwould write 'b'"),
    ("txn inner.txn", 4, "does not hold\nwould delete 'inner'\n"),
    ("txn twice.txn", 1, "once"),
    ("lease revoke 2a", 0, "and delete 1 key"),
    ("lease revoke 99", 3, "lease"),
    ("bench put --prefix app/", 0, "would create or replace up to"),
    ("settings history-age 1s", 0, "would delete the history beyond 1s permanently"),
    ("settings history-age --unset", 0, "from 1d to 1d"),
    ("settings max-key-chars 0", 2, "out of range"),
    ("cluster remove n2", 0, "would leave 2 voters, and the next failure"),
    ("cluster remove n9", 3, "no member n9"),
    ("cluster demote n2", 0, "would make n2 a learner"),
    ("cluster promote n2", 0, "would keep n2 a voter"),
    ("cluster transfer", 0, "would transfer leadership to"),
    ("snapshot save backup", 0, "would replace backup"),
    ("snapshot convert backup --to etcd new.db", 0, "would create new.db with the data"),
    ("snapshot convert backup --to etcd backup", 2, "is the snapshot itself"),
    ("snapshot convert delete.txn --to etcd new.db", 8, "not a valid snapshot"),
    ("snapshot restore backup --data-dir new", 0, "would create a new cluster in new"),
    ("snapshot restore backup --data-dir tls", 9, "is not empty"),
    ("snapshot restore delete.txn --data-dir new", 8, "not a valid snapshot"),
    ("backup schedule --to new --keep 2", 0, "delete all but the newest 2 backups"),
    ("backup schedule --to delete.txn", 8, "cannot use"),
    ("backup restore backup --at 2 --data-dir new", 0, "with the keys of revision 2"),
    ("backup restore backup --data-dir tls", 9, "is not empty"),
    ("auth enable", 0, "would refuse all requests without credentials"),
    ("auth disable", 0, "would allow all requests without credentials"),
    ("auth user remove ada", 0, "1 token"),
    ("auth user remove bob", 3, "bob"),
    ("auth user remove root", 1, "no user with the role root"),
    ("auth user passwd ada", 0, "would change the password of ada"),
    ("auth user revoke ada ada", 0, "would take from the user ada: read"),
    ("auth role remove ada", 0, "would take from the user ada: read"),
    ("auth role revoke ada read --prefix app/", 0, "would take from the user ada: read"),
    ("auth role revoke ada read --prefix other/", 3, "does not have the permission"),
    ("auth token revoke TOKEN", 0, "would take from the user ada: 1 token"),
    ("quota set q --prefix app/ --keys 1", 0, "(keys 9) with one for prefix \"app/\" (keys 1)"),
    ("quota remove q", 0, "would remove the quota q"),
    ("quota remove other", 3, "does not exist"),
    ("cert init new", 0, "would create new/ca.crt"),
    ("cert issue tls --node n1", 0, "would replace tls/n1.crt and tls/n1.key"),
    ("cert rotate add-ca tls", 0, "would add a new CA"),
    ("cert rotate renew tls", 0, "would replace tls/n1.crt"),
    ("cert rotate drop-ca tls", 9, "the step add-ca is missing"),
    ("cert rotate drop-ca rotated", 0, "would remove the old CA"),
    ("context add c -e 127.0.0.1:2 --replace", 0, "would replace the context c"),
    ("context remove c", 0, "would remove the context c"),
];

/// The commands that a user with only the permission to read must not pass.
const DENIED: [&str; 15] = [
    "patch app/a {}",
    "bench put --prefix app/",
    "put app/a 1",
    "del app/a",
    "del --prefix app/",
    "touch app/a --no-ttl",
    "txn delete.txn",
    "lease revoke 2a",
    "settings history-age 1s",
    "cluster remove n2",
    "cluster transfer",
    "snapshot save backup",
    "backup schedule --to new",
    "auth user remove ada",
    "quota remove q",
];

/// Runs a command in a folder. Returns its exit code, and both outputs.
fn run_in(folder: &Path, User(node, token): &User<'_>, line: &str) -> (i32, String) {
    let mut command = new_command(binary());
    command.args(line.split(' ')).stdin(Stdio::null()).current_dir(folder);
    command.env("REMEX_TOKEN", token).env("REMEX_ENDPOINTS", node.address().to_string());
    let output = command.env("XDG_CONFIG_HOME", folder).output().unwrap();
    (
        output.status.code().unwrap(),
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
    )
}

fn files(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path));
        }
        found.insert(path.clone(), fs::read(path).unwrap_or_default());
    }
    found
}

/// Returns all that a command could change in the cluster. The list of keys has the revision of the store.
fn state(root: &User<'_>) -> Vec<String> {
    let paths = ["kv?prefix=", "settings", "quotas", "backups", "auth/status", "auth/tokens"];
    let mut state = paths.map(|path| root.send(&format!("GET /v1/{path}")).text()).to_vec();
    let cluster = root.send("GET /v1/cluster").json().unwrap();
    state.extend(
        cluster["members"]
            .as_array()
            .unwrap()
            .iter()
            .map(|it| format!("{} {}", it["id"], it["role"])),
    );
    state.push(expect_success(root.run("lease ls -o value", "")).contains("2a").to_string());
    state
}

fn prepare(folder: &Path, root: &User<'_>) {
    for line in [
        "put app/a 1",
        "lease grant 1h --id 2a",
        "put app/b 1 --lease 2a",
        "quota set q --prefix app/ --keys 9",
        "snapshot save backup",
        "cert init tls --node n1",
        "cert init rotated --node n1",
        "cert rotate add-ca rotated",
        "cert rotate renew rotated",
        "context add c -e 127.0.0.1:1",
    ] {
        let (code, output) = run_in(folder, root, line);
        assert_eq!(code, 0, "{line}: {output}");
    }
    let inner = r#"{"if":[{"key":"x","exists":true}],"else":[{"txn":{"if":[{"key":"app/a","value":1}],
        "then":[{"delete":{"key":"inner"}}],"else":[{"delete":{"key":"app/a"}}]}}]}"#;
    fs::write(folder.join("inner.txn"), inner).unwrap();
    fs::write(folder.join("delete.txn"), "if app/a = 1\nthen\ndel --prefix app/\nput b 1").unwrap();
    fs::write(folder.join("twice.txn"), "then\nput b 1\nput b 2").unwrap();
    wait::until("counted quota", || {
        root.send("GET /v1/quotas/q").json().unwrap()["counting"] == false
    });
}

fn is_reported_down(node: &User<'_>) -> bool {
    node.send("GET /v1/cluster").json().unwrap()["problems"][0]["code"] == "unreachable"
}

#[test]
fn dry_runs_check_and_change_nothing() {
    let (mut cluster, folder) = (start(3), tempfile::tempdir().unwrap());
    let (node, folder) = (&cluster.nodes()[0], folder.path());
    wait_for_settings(node);
    let token = User(node, "").auth("enable");
    let root = User(node, &token);
    let reader = root.add_user("ada", "read");
    let id = User(node, &reader).send("GET /v1/auth/whoami").json().unwrap()["token"]["id"].clone();
    prepare(folder, &root);
    let before = (state(&root), files(folder));
    for (line, code, part) in OF_ROOT {
        let line = format!("{} --dry-run", line.replace("TOKEN", id.as_str().unwrap()));
        let (found, output) = run_in(folder, &root, &line);
        assert!(found == *code && output.contains(part), "{line}: {found} {output}");
    }
    for line in DENIED {
        let (code, output) = run_in(folder, &User(node, &reader), &format!("{line} --dry-run"));
        assert_eq!(code, 5, "{line}: {output}");
    }
    assert!(before == (state(&root), files(folder)), "{:?}\n{:?}", before.0, state(&root));
    check_lost_members(&mut cluster, &token, folder);
}

fn check_lost_members(cluster: &mut Cluster, token: &str, folder: &Path) {
    let expect = |node: &Node, line: &str, code: i32, part: &str| {
        let (found, output) = run_in(folder, &User(node, token), &format!("{line} --dry-run"));
        assert!(found == code && output.contains(part), "{line}: {found} {output}");
    };
    cluster.node(2).kill().unwrap();
    let node = &cluster.nodes()[0];
    wait::until("unreachable member", || is_reported_down(&User(node, token)));
    expect(node, "cluster remove n2", 9, "needs 2 voters that can take writes, but only 1 can");
    expect_agreement(folder, &User(node, token), "cluster remove n2", 9);
    expect_agreement(folder, &User(node, token), "cluster transfer n3", 1);
    expect(node, "cluster demote n2 --force", 0, "would stop all writes");
    expect(node, "cluster remove n3", 0, "would leave 2 voters");

    cluster.node(1).kill().unwrap();
    expect(&cluster.nodes()[0], "cluster remove n3 --retries 0 --timeout 1s", 6, "error:");

    cluster.node(0).kill().unwrap();
    let node = &cluster.nodes()[0];
    let (before, directory) = (files(node.data_directory()), node.data_directory().display());
    expect(
        node,
        &format!("cluster recover --data-dir {directory} --yes"),
        0,
        "would create a new cluster",
    );
    assert!(before == files(node.data_directory()));
}

/// Runs a command as a dry run, and then really. Both must have this exit code, and the same error.
fn expect_agreement(folder: &Path, user: &User<'_>, line: &str, code: i32) {
    let [dry, real] = [&format!("{line} --dry-run"), line].map(|line| {
        let (found, output) = run_in(folder, user, line);
        assert_eq!(found, code, "{line}: {output}");
        output.lines().find(|it| it.starts_with("error:")).map(str::to_owned)
    });
    assert_eq!(dry, real, "{line}");
}

/// Commands in their order, with the exit code for a user who may only write under `app/`, and then for root.
const AGREEING: &[(&str, i32, i32)] = &[
    ("put app/a 1", 0, 0),
    ("put other 1", 5, 0),
    ("put app/a 1 --if-absent", 5, 4),
    ("put app/a {\"a\"", 1, 1),
    ("put app/b 1 --lease 2a", 5, 0),
    ("put app/b 1 --lease 99", 3, 3),
    ("touch app/new --ttl 1h", 3, 3),
    ("touch app/a --ttl 1h", 0, 0),
    (r#"patch app/a [{"op":"test","path":"","value":7}]"#, 5, 4),
    ("patch app/new {}", 5, 3),
    ("quota set q --prefix app/ --keys 2", 5, 0),
    ("put app/third 1", 1, 1),
    ("quota set rival --prefix app/ --keys 2", 5, 1),
    ("quota set u --user nobody --keys 2", 5, 3),
    ("quota remove q", 5, 0),
    ("put app/a-key-that-is-long 1", 0, 0),
    ("settings max-key-chars 16", 5, 0),
    ("settings max-key-chars 0", 5, 2),
    ("put app/a-key-that-is-long 2", 1, 1),
    ("del app/a-key-that-is-long", 0, 1),
    ("lease revoke 2a", 5, 0),
    ("txn twice.txn", 5, 1),
    ("txn inner.txn", 5, 4),
    ("txn delete.txn", 5, 0),
    ("cluster remove n1", 5, 9),
    ("cluster demote n1 --force", 5, 9),
    ("cluster remove n9", 5, 3),
    ("cluster promote n1", 5, 0),
    ("cluster transfer", 5, 1),
    ("cluster transfer n1", 5, 0),
    ("snapshot save backup", 5, 0),
    ("auth user remove root", 5, 1),
    ("auth role revoke ada read --prefix other/", 5, 3),
    ("auth user remove ada", 5, 0),
];

#[test]
#[ignore = "slow"]
fn dry_run_and_real_run_agree() {
    let (cluster, folder) = (start(1), tempfile::tempdir().unwrap());
    let (node, folder) = (&cluster.nodes()[0], folder.path());
    wait_for_settings(node);
    let token = User(node, "").auth("enable");
    let root = User(node, &token);
    let writer = root.add_user("ada", "write");
    prepare(folder, &root);
    for &(line, of_writer, of_root) in AGREEING {
        expect_agreement(folder, &User(node, &writer), line, of_writer);
        expect_agreement(folder, &root, line, of_root);
    }
}

#[test]
fn dry_run_hides_what_the_user_may_not_read() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let writer = User(node, &User(node, "").auth("enable")).add_user("ada", "write");
    let writer = User(node, &writer);
    expect_success(writer.run("put app/a 1", ""));
    let output = expect_success(writer.run("del app/a --dry-run -o json", ""));
    let want = serde_json::json!({"deleted": null, "dry_run": true, "would": ["delete 'app/a' if it exists"]});
    assert_eq!(serde_json::from_str::<serde_json::Value>(&output).unwrap(), want);
}

/// A new command fails this test until it has a tested dry run, or is listed as harmless.
#[test]
fn every_command_has_a_tested_dry_run_or_needs_none() {
    let folder = tempfile::tempdir().unwrap();
    expect_success(run(&["man", "--dir", folder.path().to_str().unwrap()]));
    let harmless: BTreeSet<&str> = WITHOUT_DRY_RUN.split_whitespace().collect();
    let tested =
        OF_ROOT.iter().map(|(line, ..)| *line).chain(TESTED_ELSEWHERE).chain(["cluster recover"]);
    let tested: Vec<String> = tested.map(|line| line.replace(' ', "-") + "-").collect();
    let mut wrong = Vec::new();
    for (file, page) in files(folder.path()) {
        let (page, name) =
            (String::from_utf8(page).unwrap(), file.file_stem().unwrap().to_str().unwrap());
        let Some(name) = name.strip_prefix("remex-").filter(|_| !page.contains(".SH COMMANDS"))
        else {
            continue;
        };
        let is_right = match page.contains(r"\fB\-\-dry\-run\fR") {
            true => tested.iter().any(|line| line.starts_with(&format!("{name}-"))),
            false => harmless.contains(name),
        };
        wrong.extend((!is_right).then(|| name.to_owned()));
    }
    assert!(wrong.is_empty(), "{wrong:?}");
}
