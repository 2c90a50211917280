//! Users, roles and tokens in clusters of real processes.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use remex_client::{Client, Endpoint, Options, Put};
use remex_testkit::cluster::{Node, TEST_TIMEOUT, new_command};
use remex_testkit::http::Reply;
use remex_testkit::wait;

use crate::cluster::{CommandOutput, binary, expect_success, put, start, text_at};

/// A client of one node with a token, which may be empty.
pub(crate) struct User<'a>(pub(crate) &'a Node, pub(crate) &'a str);

impl User<'_> {
    pub(crate) fn run(&self, line: &str, input: &str) -> CommandOutput {
        let mut command = new_command(binary());
        command
            .args(line.split(' '))
            .arg(format!("--timeout={}s", TEST_TIMEOUT.as_secs()))
            .env("REMEX_TOKEN", self.1)
            .env("REMEX_ENDPOINTS", self.0.address().to_string());
        CommandOutput::with_input(&mut command, input.as_bytes())
    }

    pub(crate) fn auth(&self, line: &str) -> String {
        expect_success(self.run(&format!("auth {line}"), "")).trim().to_owned()
    }

    /// Adds a user with a role of the same name for the prefix `app/`. Returns a token.
    pub(crate) fn add_user(&self, name: &str, verbs: &str) -> String {
        self.auth(&format!("role add {name}"));
        self.auth(&format!("role grant {name} {verbs} --prefix app/"));
        self.auth(&format!("user add {name} --role {name} --no-password"));
        self.auth(&format!("token create {name}"))
    }

    /// Sends a request of the form `METHOD TARGET [BODY]`.
    pub(crate) fn send(&self, request: &str) -> Reply {
        let mut parts = request.splitn(3, ' ');
        let [method, target, body] = [(); 3].map(|()| parts.next().unwrap_or_default());
        let header = format!("Bearer {}", self.1);
        let headers = [("authorization", header.as_str())];
        self.0
            .client()
            .request(method, target, &headers[..self.1.len().min(1)], body.as_bytes())
            .unwrap()
    }

    /// Opens a watch, and reads it up to the event `sync` or its end.
    pub(crate) fn watch(&self) -> (BufReader<TcpStream>, String) {
        let mut stream = TcpStream::connect(self.0.address()).unwrap();
        stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        let target = "/v1/watch?prefix=app/&initial&prev&heartbeat=5m";
        write!(stream, "GET {target} HTTP/1.0\r\nauthorization: Bearer {}\r\n\r\n", self.1)
            .unwrap();
        let (mut reader, mut text) = (BufReader::new(stream), String::new());
        while !text.contains("sync") && reader.read_line(&mut text).unwrap() > 0 {}
        (reader, text)
    }
}

#[test]
fn cluster_under_light_load_moves_to_users_without_a_failed_request() {
    move_to_users(2, Duration::from_millis(100));
}

#[test]
#[ignore = "slow"]
fn running_cluster_moves_to_users_without_a_failed_request() {
    move_to_users(10, Duration::ZERO);
}

/// After each step of the move, every client completes more than `step_rounds`, with a pause after each round.
fn move_to_users(step_rounds: u64, pause: Duration) {
    let mut cluster = start(3);
    let (stop, rounds) =
        (Arc::new(AtomicBool::new(false)), Arc::new([(); 3].map(|()| AtomicU64::new(0))));
    let token = Arc::new(std::sync::OnceLock::<String>::new());
    let load = |index: usize| {
        let (stop, rounds, token) = (Arc::clone(&stop), Arc::clone(&rounds), Arc::clone(&token));
        let endpoints =
            Endpoint::parse_list(&cluster.nodes()[index].address().to_string()).unwrap();
        let work = async move {
            let options = Options { timeout: TEST_TIMEOUT, ..Options::default() };
            let (anonymous, mut user) = (Client::new(endpoints, options).unwrap(), None);
            while !stop.load(Ordering::SeqCst) {
                user =
                    user.or_else(|| token.get().map(|token| anonymous.with_token(token).unwrap()));
                let (client, key) = (user.as_ref().unwrap_or(&anonymous), format!("app/{index}"));
                let version = client.put(&key, "v", &Put::default()).await.unwrap().version;
                assert!(client.get(&key).await.unwrap().is_some());
                assert_eq!(version, rounds[index].fetch_add(1, Ordering::SeqCst) + 1);
                thread::sleep(pause);
            }
        };
        thread::spawn(|| {
            tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .unwrap()
                .block_on(work)
        })
    };
    let clients = [0, 1, 2].map(load);
    let wait_for_requests = || {
        for count in rounds.iter() {
            let before = count.load(Ordering::SeqCst);
            wait::until("further requests", || count.load(Ordering::SeqCst) > before + step_rounds);
        }
    };
    let operator = User(&cluster.nodes()[0], "");
    wait_for_requests();
    token.set(operator.add_user("shop", "read,write")).unwrap();
    wait_for_requests();
    let root = operator.auth("enable");
    wait_for_requests();
    stop.store(true, Ordering::SeqCst);
    clients.into_iter().for_each(|client| client.join().unwrap());
    for node in cluster.nodes() {
        assert_eq!(
            ["GET /v1/kv/app/0", "PUT /v1/kv/app/0 v"].map(|it| User(node, "").send(it).status),
            [401; 2]
        );
    }

    // Without a quorum, the operator still sees the status, and a stranger sees nothing.
    cluster.nodes_mut()[1..].iter_mut().for_each(|node| node.kill().unwrap());
    let node = &cluster.nodes()[0];
    wait::until("status without a quorum", || User(node, &root).run("status", "").code == Some(8));
    assert_eq!(User(node, "").send("GET /v1/kv/app/0?consistency=stale").status, 401);
}

#[test]
fn lagging_follower_accepts_new_token_and_refuses_stranger() {
    let mut cluster = crate::cluster::prepare(3);
    let network = remex_testkit::cluster::PeerNetwork::attach(&mut cluster).unwrap();
    crate::cluster::restart_all(&mut cluster);
    cluster.nodes().iter().for_each(crate::cluster::wait_for_settings);
    let leader = cluster.wait_leader().unwrap();
    let (lagging, mut token) = ((leader + 1) % 3, String::new());
    let follower = &cluster.nodes()[lagging];
    // The follower first knows no users at all, and then misses only the newest token.
    for line in ["enable", "token create root"] {
        network.cut(leader, lagging);
        token = User(&cluster.nodes()[leader], &token).auth(line);
        thread::scope(|scope| {
            let user = scope.spawn(|| User(follower, &token).run("put a 1", ""));
            let stranger =
                follower.client().request("GET", "/v1/kv/a", &[("remex-timeout-ms", "300")], b"");
            assert!(matches!(stranger.unwrap().status, 401 | 503 | 504));
            network.heal();
            expect_success(user.join().unwrap());
        });
    }
}

#[test]
fn each_route_needs_its_permission() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    ["app/a", "secret"].iter().for_each(|key| put(node, key, "hidden"));
    let root = User(node, "").auth("enable");
    let tokens = ["read", "write", "admin"].map(|verb| User(node, &root).add_user(verb, verb));
    let lease = text_at(&User(node, &tokens[2]).send(r#"POST /v1/leases {"ttl":"1h"}"#), "/id");
    // The letters name the users that may send the request: read, write and admin.
    for (allowed, request) in [
        ("ra", "GET /v1/kv/app/a?rev=2"),
        ("ra", "GET /v1/kv?prefix=app/"),
        ("ra", "GET /v1/data/app/a"),
        ("ra", "GET /v1/locks/app/job"),
        ("ra", r#"POST /v1/txn {"else":[{"txn":{"then":[{"get":{"key":"app/a"}}]}}]}"#),
        ("wa", "PUT /v1/kv/app/b?ttl=1h v"),
        ("wa", r#"POST /v1/data {"k":"app/b","v":"v"}"#),
        ("wa", "DELETE /v1/kv?prefix=app/b"),
        ("a", "PUT /v1/kv/app/a?prev v"),
        ("a", "DELETE /v1/kv/app/a?prev"),
        ("a", "DELETE /v1/kv?prefix=app/&dry_run"),
        ("a", "POST /v1/locks/app/job"),
        ("a", "PUT /v1/settings/history-age?prefix=app/ 1h"),
        ("a", &format!("GET /v1/leases/{lease}")),
        ("r", r#"POST /v1/auth/check {"user":"read","verb":"read","key":"a"}"#),
        ("rwa", "GET /metrics"),
        ("", "GET /v1/kv/secret?rev=3&consistency=stale"),
        ("", "GET /v1/kv/secret?wait=1s&after=1"),
        ("", "GET /v1/kv?start=app/"),
        ("", "GET /v1/watch?prefix=app/&key=secret&from=2"),
        ("", "GET /v1/snapshot"),
        ("", "GET /v1/auth/users"),
        ("", "PUT /v1/log-level debug"),
        ("", "PUT /v1/settings/history-age 1h"),
        ("", "DELETE /v1/cluster/members/n1"),
        ("", "POST /v1/cluster/leader/transfer"),
        ("", "POST /v1/auth/enable"),
    ] {
        for (letter, token) in "rwa".chars().zip(&tokens) {
            let reply = User(node, token).send(request);
            let expected = if allowed.contains(letter) { 200..300 } else { 403..404 };
            assert!(expected.contains(&reply.status), "{letter} {request}: {}", reply.text());
        }
    }
    let sees = |token: &String| User(node, token).send("GET /v1/leases").text().contains(&lease);
    assert_eq!(tokens.each_ref().map(sees), [false, false, true]);
    User(node, &root).send(&format!("PUT /v1/kv/secret?lease={lease} v"));
    assert_eq!(User(node, &tokens[2]).send(&format!("GET /v1/leases/{lease}")).status, 403);
    for end in ["", "%00"] {
        assert!(
            !User(node, &tokens[0])
                .send(&format!("GET /v1/kv?start=app/&end={end}"))
                .text()
                .contains("secret")
        );
    }
    expect_success(
        User(node, &root).run("bench put --duration 1s --warmup 0 --clients 1 --watchers 1", ""),
    );
}

#[test]
fn watches_and_lock_waiters_end_with_their_access() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    put(node, "app/a", "existing");
    let finish = |(mut reader, mut text): (BufReader<TcpStream>, String), code: &str| {
        reader.read_to_string(&mut text).unwrap();
        assert!(text.contains(&format!(r#""code":"{code}""#)), "{text}");
        text
    };
    let anonymous = User(node, "").watch();
    let root = User(node, "").auth("enable");
    let root = User(node, &root);
    finish(anonymous, "unauthenticated");
    let token = root.add_user("ada", "read,write");
    finish(User(node, &root.auth("token create ada --ttl 1s")).watch(), "unauthenticated");

    let ada = User(node, &token);
    let watch = ada.watch();
    root.auth("user revoke ada ada");
    root.send("PUT /v1/kv/app/a later");
    let text = finish(watch, "denied");
    assert!(text.contains("existing") && !text.contains("later"), "{text}");

    root.auth("user grant ada ada");
    let (watch, lock) = (ada.watch(), r#"POST /v1/locks/app/job {"ttl":"1h","wait":"2m"}"#);
    assert_eq!(root.send(lock).status, 200);
    let queue = || root.send("GET /v1/kv?prefix=app/job/").json().unwrap()["count"].clone();
    thread::scope(|scope| {
        let waiter = scope.spawn(|| ada.send(lock).status);
        wait::until("waiting client", || queue() == 2);
        ada.auth(&format!(
            "token revoke {}",
            text_at(&ada.send("GET /v1/auth/whoami"), "/token/id")
        ));
        assert_eq!(waiter.join().unwrap(), 401);
    });
    assert_eq!(queue(), 1);
    finish(watch, "unauthenticated");
}

#[test]
fn login_and_recovery_work_and_store_no_secret() {
    let mut cluster = start(1);
    let lost = User(&cluster.nodes()[0], "").auth("enable");
    crate::cluster::restart_all(&mut cluster);
    let node = &cluster.nodes()[0];
    let (anonymous, password) = (User(node, ""), "first password");
    assert_eq!(
        anonymous
            .run(&format!("auth recover --data-dir {}", cluster.directory().display()), "")
            .code,
        Some(5)
    );
    let root = anonymous.auth(&format!("recover --data-dir {}", node.data_directory().display()));
    assert_eq!(User(node, &root).send("PUT /v1/log-level trace").status, 200);
    let added = User(node, &root).run("auth user add ada -v", password);
    let [wrong, unknown] =
        ["ada", "eve"].map(|user| anonymous.run(&format!("auth login {user}"), "wrong password"));
    assert_eq!((wrong.code, &wrong.stderr), (Some(5), &unknown.stderr));
    let token = expect_success(anonymous.run("auth login ada", password));
    let ada = User(node, token.trim());
    let check = ada.run("auth check ada read k", "");
    assert_eq!(check.code, Some(5));
    assert_eq!(check.stdout, "denied: the user `ada` has no read permission for the key `k`\n");
    assert!(!ada.auth("token ls").contains("root"));

    let texts = [
        added.stderr,
        node.logs().stderr().unwrap(),
        User(node, &root).auth("token ls -o json"),
        User(node, &root).send("GET /v1/snapshot").text(),
    ];
    for secret in [password, &lost, &root, ada.1] {
        assert!(!texts.concat().contains(secret), "{secret}");
    }
    assert_eq!(ada.run("auth user passwd ada", "second password").code, Some(5));
    expect_success(ada.run("auth user passwd ada --current", "first password\nsecond password"));
    assert_eq!(ada.run("auth whoami", "").code, Some(5));
    User(node, &root).auth("disable");
    put(node, "open", "again");
}

#[test]
#[ignore = "slow"]
fn settings_of_an_admin_are_bounded_and_do_not_block_root() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let token = User(node, "").add_user("ada", "admin");
    let root = User(node, "").auth("enable");
    let (ada, root) = (User(node, &token), User(node, &root));
    let path = "/v1/settings/history-revisions?prefix=app/";
    assert_eq!(ada.send(&format!("PUT {path}{} 0", "x".repeat(1024))).status, 400);
    for number in 0..200 {
        let (request, is_in_share) = (format!("PUT {path}{number} 0"), number < 158);
        assert_eq!(ada.send(&request).status, if is_in_share { 200 } else { 413 }, "{number}");
        if !is_in_share {
            assert_eq!(root.send(&request).status, 200);
        }
        assert!(ada.send("PUT /v1/kv/app/key value").status < 300);
        if number < 100 {
            assert_eq!(ada.send(&format!("DELETE {path}{number}")).status, 204);
        }
    }
    assert_eq!(root.send("PUT /v1/settings/audit-keys?prefix=app/ on").status, 200);
    assert_eq!(ada.send(&format!("DELETE {path}199")).status, 204);
    assert_eq!(ada.send(&format!("PUT {path}200 0")).status, 413);

    assert_eq!(root.send("PUT /v1/settings/audit-bytes 64").status, 400);
    let limits = r#"PUT /v1/settings {"max-value-bytes":1,"max-request-bytes":1}"#;
    assert_eq!(root.send(limits).status, 200);
    root.auth("user remove ada");
}

#[test]
fn protected_node_refuses_administration_until_it_knows_the_users() {
    let mut cluster = crate::cluster::prepare(1);
    let file = cluster.directory().join("secret").display().to_string();
    std::fs::write(&file, "0123456789abcdef").unwrap();
    let index = cluster.add(&["--wait", "--peer-secret-file", &file]).unwrap();
    let node = cluster.node(index);
    node.start().unwrap();
    node.wait_reply("/livez", |reply| reply.status == 200).unwrap();
    assert_eq!(User(node, "").send(r#"PUT /v1/log-level {"level":"debug"}"#).status, 503);
}
