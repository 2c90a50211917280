//! The names and numbers of users, roles and permissions that clusters of etcd have.

use std::net::SocketAddr;

use remex_testkit::cluster::{CommandOutput, TEST_TIMEOUT, new_command};
use remex_testkit::wait;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::dialects::adopt::Members;
use crate::dialects::as_commands::addresses;
use crate::dialects::as_etcd::{authority, plain_urls, start, wait_until_healthy};
use crate::dialects::{Sandbox, send};

const NAMES: [&str; 6] = ["system:node:a", "Jane Doe", "svc/../app", "..", "-", "ü?a=1&b+%2F#"];

#[track_caller]
fn succeed(output: CommandOutput) -> String {
    assert_eq!(output.code, Some(0), "{output:?}");
    output.stdout
}

#[track_caller]
fn post(address: SocketAddr, path: &str, body: &Value) {
    let reply = send(address, "POST", path, &body.to_string());
    assert!(reply.status < 300, "{path} {body}: {}", reply.text());
}

#[test]
fn names_stay_text_in_commands_certificates_and_the_audit_log() {
    let mut sandbox = Sandbox::new();
    let [client, peer] = addresses().map(|it| it.to_string());
    succeed(sandbox.run(&["cert", "init", "tls", "--node=n=127.0.0.1", "--client=svc/../app"]));
    sandbox.start(
        "n",
        &["serve", "--name=n", "--tls=tls", "--listen", &client, "--peer-listen", &peer],
    );
    let run = |words: &[&str]| {
        let options = [
            "-e",
            &client,
            "--cacert=tls/ca.crt",
            "--cert=tls/client-svc%2F..%2Fapp.crt",
            "--key=tls/client-svc%2F..%2Fapp.key",
        ];
        sandbox.run(&[words, &options].concat())
    };
    wait::until("the node serves", || run(&["put", "a", "1"]).code == Some(0));

    // Neither the name in a certificate nor a mistyped name ends the way back to release 0.4.
    succeed(run(&["auth", "role", "add", "plain"]));
    assert!(run(&["auth", "user", "remove", "no body"]).stderr.contains("does not exist"));
    assert!(run(&["quota", "set", "a b", "--prefix=a"]).stderr.contains("name of a quota"));
    let cluster_version = || {
        let status: Value = serde_json::from_str(&run(&["status", "-o", "json"]).stdout).unwrap();
        status["cluster_version"].as_u64().unwrap()
    };
    assert!(cluster_version() < 8);
    succeed(run(&["auth", "role", "add", "a, root"]));
    assert_eq!(cluster_version(), 8);

    for name in NAMES {
        succeed(run(&["auth", "role", "add", name]));
        succeed(run(&["auth", "role", "grant", name, "write", "a"]));
        succeed(run(&["auth", "user", "add", name, "--no-password"]));
        succeed(run(&["auth", "user", "grant", name, name]));
        succeed(run(&["auth", "check", name, "write", "a"]));
    }
    succeed(run(&["quota", "set", "jane", "--user=Jane Doe", "--keys=1"]));
    succeed(run(&["auth", "user", "grant", "Jane Doe", "a, root"]));
    succeed(run(&["auth", "user", "remove", ".."]));
    let users = succeed(run(&["auth", "user", "ls"]));
    assert!(users.contains(r#"Jane Doe, "a, root""#) && !users.contains("\n.."), "{users}");
    let audit = succeed(run(&["audit", "-o", "json"]));
    assert!(audit.contains("grant the role `a, root` to the user `Jane Doe`"), "{audit}");
    assert!(audit.contains(r#""user":"svc/../app""#), "{audit}");
    succeed(run(&["auth", "enable"]));
    succeed(run(&["put", "a", "2"]));
    assert_eq!(run(&["put", "b", "2"]).code, Some(5));
}

#[test]
fn only_the_permission_beyond_the_earlier_limit_raises_the_cluster_version() {
    let sandbox = &mut Sandbox::new();
    let [client, peer] = addresses();
    let node = start(sandbox, "one", &plain_urls([client, peer]));
    wait_until_healthy(sandbox, node, client);
    post(client, "/v1/auth/roles", &json!({"name": "many"}));
    for number in 1..=65 {
        let access = json!({"verb": "read,write", "key": number.to_string()});
        post(client, "/v1/auth/roles/many/grant", &access);
        let cluster: Value = send(client, "GET", "/v1/cluster", "").json().unwrap();
        assert_eq!(cluster["cluster_version"] == 8, number == 65);
    }
    post(client, "/v1/auth/roles", &json!({"name": "a/\u{fffd}"}));
    let targets = [
        ("a%2F%EF%BF%BD", 200),
        ("a%2F%FF", 400),
        ("-?role_name=many", 200),
        ("a?role_name=many", 400),
    ];
    for (end, status) in targets {
        assert_eq!(
            send(client, "GET", &format!("/v1/auth/roles/{end}"), "").status,
            status,
            "{end}"
        );
    }
}

/// Runs a program of etcd in the directory.
pub(super) fn run_tool(sandbox: &Sandbox, program: &str, words: &[&str]) -> String {
    succeed(new_command(program).args(words).current_dir(sandbox.path()).output().unwrap().into())
}

fn start_etcd(sandbox: &mut Sandbox, data_dir: &str, urls: &str, client: SocketAddr) -> usize {
    let mut command = new_command("etcd");
    command.args(["--bcrypt-cost=4", "--data-dir", data_dir]).args(urls.split(' '));
    command.current_dir(sandbox.path());
    let etcd = sandbox.launch(data_dir, command);
    wait_until_healthy(sandbox, etcd, client);
    etcd
}

fn stop(sandbox: &mut Sandbox, process: usize) {
    sandbox.process(process).signal(Signal::TERM).unwrap();
    sandbox.process(process).wait_exit(TEST_TIMEOUT).unwrap();
}

#[test]
#[ignore = "needs etcd and etcdctl"]
fn accounts_survive_the_move_and_the_way_back_and_a_loss_needs_consent() {
    let sandbox = &mut Sandbox::new();
    let [client, peer] = addresses();
    let own = format!(
        "--initial-advertise-peer-urls=http://{peer} --initial-cluster=default=http://{peer}"
    );
    let urls =
        format!("{} --advertise-client-urls=http://{client} {own}", plain_urls([client, peer]));
    let endpoint = format!("--endpoints={client}");
    let etcdctl = |sandbox: &Sandbox, user: &str, line: &str| {
        let timeout = format!("--command-timeout={}s", TEST_TIMEOUT.as_secs());
        let mut words = vec![&*endpoint, &timeout, "--user", user, "--password=pw"];
        words.extend(line.split(' '));
        run_tool(sandbox, "etcdctl", &words)
    };
    let etcd = start_etcd(sandbox, "old", &urls, client);
    for name in NAMES.into_iter().chain(["root", "line\nbreak"]) {
        post(client, "/v3/auth/role/add", &json!({"name": name}));
        let perm = json!({"permType": "READWRITE", "key": "YQ=="});
        post(client, "/v3/auth/role/grant", &json!({"name": name, "perm": perm}));
        post(client, "/v3/auth/user/add", &json!({"name": name, "password": "pw"}));
        post(client, "/v3/auth/user/grant", &json!({"user": name, "role": name}));
    }
    post(client, "/v3/auth/enable", &json!({}));
    etcdctl(sandbox, "root", "put a 1");
    stop(sandbox, etcd);

    let adopt = format!("--data-dir=old --adopt {urls}");
    let check = format!("as etcd --check {adopt}");
    let import = "import old --data-dir=new";
    let dry_run = format!("{import} --dry-run");
    let expect_loss = |line: &str, code| {
        let ended = sandbox.run(&line.split(' ').collect::<Vec<_>>());
        assert_eq!(ended.code, Some(code), "{line}: {ended:?}");
        assert!((ended.stdout + &ended.stderr).contains(r"the user `line\nbreak`"), "{line}");
    };
    expect_loss(&format!("as etcd {adopt}"), 9);
    for (line, code) in [(&*check, 8), (&*dry_run, 9), (import, 9)] {
        expect_loss(line, code);
        expect_loss(&format!("{line} --accept-account-loss"), 0);
    }

    let node = start(sandbox, "default", &format!("{adopt} --accept-account-loss"));
    wait_until_healthy(sandbox, node, client);
    for name in NAMES {
        etcdctl(sandbox, name, "put a 2");
    }
    etcdctl(sandbox, "root", "snapshot save back.db");
    stop(sandbox, node);
    let restore = format!("snapshot restore back.db --data-dir=back {own}");
    run_tool(sandbox, "etcdutl", &restore.split(' ').collect::<Vec<_>>());
    start_etcd(sandbox, "back", &urls, client);
    for name in NAMES {
        assert_eq!(etcdctl(sandbox, name, "get a"), "a\n2\n");
    }
}

#[test]
#[ignore = "needs etcd and etcdctl"]
fn root_with_only_a_certificate_survives_the_move_and_a_restore() {
    let sandbox = &mut Sandbox::new();
    let issue = authority(sandbox.path(), "ca");
    issue("server", "server");
    issue("root", "root");
    issue("probe", "probe");
    issue("nameless", "");
    let [client, peer, probes] = addresses();
    let own = format!(
        "--initial-advertise-peer-urls=http://{peer} --initial-cluster=default=http://{peer}"
    );
    let options = format!(
        "--listen-client-urls=https://{client} --advertise-client-urls=https://{client} {own} \
         --listen-peer-urls=http://{peer} --listen-metrics-urls=http://{probes} --client-cert-auth \
         --cert-file=server.crt --key-file=server.key --trusted-ca-file=ca.crt"
    );
    let etcdctl = |sandbox: &Sandbox, line: &str| {
        let line = format!(
            "--endpoints=https://{client} --cacert=ca.crt --cert=root.crt --key=root.key \
             --command-timeout={}s {line}",
            TEST_TIMEOUT.as_secs()
        );
        run_tool(sandbox, "etcdctl", &Vec::from_iter(line.split(' ')))
    };
    let etcd = start_etcd(sandbox, "old", &options, probes);
    for line in ["user add root --no-password", "user grant-role root root", "auth enable"] {
        etcdctl(sandbox, line);
    }
    etcdctl(sandbox, "put a 1");
    stop(sandbox, etcd);

    for data_dir in ["old", "restored"] {
        let node = start(sandbox, "default", &format!("--adopt --data-dir={data_dir} {options}"));
        wait_until_healthy(sandbox, node, probes);
        assert!(etcdctl(sandbox, "auth status").contains("Status: true"));
        assert_eq!(etcdctl(sandbox, "get a"), "a\n1\n");
        // These certificates name no user.
        for file in ["probe", "nameless"] {
            for line in ["endpoint health --cluster", "endpoint status", "auth status"] {
                etcdctl(sandbox, &format!("{line} --cert={file}.crt --key={file}.key"));
            }
        }
        // As in etcd, the last administrator with a password can go.
        for line in ["user add admin:pw", "user grant-role admin root", "user delete admin"] {
            etcdctl(sandbox, line);
        }
        etcdctl(sandbox, "snapshot save own.db");
        stop(sandbox, node);
        if data_dir == "old" {
            let restore = format!("snapshot restore own.db --data-dir=restored {own}");
            run_tool(sandbox, "etcdutl", &Vec::from_iter(restore.split(' ')));
        }
    }
}

#[test]
#[ignore = "needs etcd and etcdctl"]
fn move_stops_if_clients_must_have_their_own_jwt() {
    let mut members = Members::start(1, "");
    let verifies = "--auth-token=jwt,pub-key=public,sign-method=RS256";
    let issues = "--auth-token=jwt,priv-key=private,sign-method=RS256";
    let is_refused = |members: &Members, options: &str| {
        let ended = members.rehearse(0, &format!("--check {options}"));
        let is_refused = ended.code != Some(0);
        assert_eq!(is_refused, ended.stdout.contains("lose their access"), "{ended:?}");
        is_refused
    };
    members.write(0, &["user add root:r", "user grant-role root root"]);
    members.commit(0);
    assert!(!is_refused(&members, verifies), "without users, no client needs a token");

    let save = format!("snapshot save {} --user=root:r", members.path("saved").display());
    members.write(0, &["auth enable", &save]);
    assert!(is_refused(&members, verifies));
    assert!(!is_refused(&members, issues));

    members.write(0, &["user add robot --no-password --user=root:r", &save]);
    assert!(is_refused(&members, issues));
    assert!(!is_refused(&members, ""), "the robot cannot log in to etcd either");

    members.kill(0);
    members.assert_refused(0, &format!("--adopt {verifies}"), "their own JWT");
    members.start_remex(0, &format!("--adopt {verifies} --accept-account-loss"));
    members.etcdctl(0, "put /a 1 --user=root:r");
}
