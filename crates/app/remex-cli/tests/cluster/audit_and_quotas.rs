//! The audit log and quotas in clusters of real processes.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;

use remex_testkit::cluster::{Logs, Process, TEST_TIMEOUT, new_command};
use remex_testkit::wait;
use serde_json::Value;

use crate::cluster::users::User;
use crate::cluster::{binary, expect_success, prepare, restart_all, start, text_at};

fn run(user: &User<'_>, line: &str) -> String {
    expect_success(user.run(line, ""))
}

#[test]
fn audit_file_and_follower_miss_no_record_when_a_node_dies() {
    let mut cluster = prepare(3);
    let [file, followed] =
        ["audit.jsonl", "follow.stdout"].map(|name| cluster.directory().join(name));
    cluster
        .node(0)
        .set_variables(vec![("REMEX_AUDIT_FILE".to_owned(), file.display().to_string())]);
    restart_all(&mut cluster);
    let endpoints: Vec<_> = cluster.nodes().iter().map(|node| node.address().to_string()).collect();
    let mut follow = new_command(binary());
    follow.args([
        "audit",
        "--follow",
        "-o",
        "json",
        "--timeout",
        "10m",
        "-e",
        &endpoints.join(","),
    ]);
    let _follow = Process::launch(follow, &Logs::new(cluster.directory(), "follow")).unwrap();
    let wait_for_text = |text: &str| {
        wait::until(text, || {
            [&file, &followed].iter().all(|it| fs::read_to_string(it).unwrap().contains(text))
        })
    };
    run(&User(&cluster.nodes()[1], ""), "settings audit-keys on --prefix app/");
    wait_for_text("setting.set");
    cluster.node(0).kill().unwrap();
    run(&User(&cluster.nodes()[1], ""), "put app/a hidden");
    // Without a quorum, the action works and its record is stored later.
    cluster.node(2).kill().unwrap();
    assert_eq!(User(&cluster.nodes()[1], "").send("PUT /v1/log-level info").status, 200);
    cluster.node(0).start().unwrap();
    wait_for_text("log-level.set");
    run(&User(&cluster.nodes()[0], ""), "cluster remove n3 --yes");
    wait_for_text("cluster.members");

    let all = run(&User(&cluster.nodes()[1], ""), "audit -o json");
    wait_for_text(&all);
    let records: Vec<Value> = all.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    for (record, action) in
        records.iter().zip(["setting.set", "key.put", "log-level.set", "member.remove"])
    {
        assert!(record["action"] == action && record["address"].is_string(), "{all}");
    }
    assert!(fs::read_to_string(&file).unwrap().starts_with(&all) && !all.contains("hidden"));
    assert_eq!(fs::metadata(file).unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
fn audit_names_the_user_and_only_root_reads_it() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let root = User(node, "").auth("enable");
    let root = User(node, &root);
    let ada = root.add_user("ada", "admin");
    let ada = User(node, &ada);
    for request in [
        "GET /v1/audit",
        "GET /v1/quotas",
        "DELETE /v1/quotas/q",
        "PUT /v1/settings/audit-keys?prefix=app/ off",
    ] {
        assert_eq!(
            [ada.send(request).status, User(node, "").send(request).status],
            [403, 401],
            "{request}"
        );
    }
    assert_eq!(root.send("GET /v1/snapshot").status, 200);
    wait::until("record of the snapshot", || {
        run(&root, "audit -o table").contains("snapshot.save")
    });
    root.send(r#"PUT /v1/settings {"audit-keys":true,"audit-values":"on"}"#);
    let put = ada.send("PUT /v1/kv/app/a [\n{\"sequence\":1}\n]");
    let all = run(&root, "audit -o json");
    let last: Value = serde_json::from_str(all.lines().last().unwrap()).unwrap();
    assert_eq!(
        [&last["user"], &last["key"], &last["request_id"]],
        ["ada", "app/a", put.header("request-id").unwrap()]
    );
    assert!(last["value"].is_array() && !all.contains(ada.1) && !all.contains(root.1), "{all}");

    root.auth("user grant ada root");
    let open = |query: &str| {
        let mut stream = TcpStream::connect(node.address()).unwrap();
        stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        write!(stream, "GET /v1/audit{query} HTTP/1.0\r\nauthorization: Bearer {}\r\n\r\n", ada.1)
            .unwrap();
        BufReader::new(stream)
    };
    assert!(std::io::read_to_string(open("")).unwrap().contains(&all));
    let (mut reader, mut text) = (open("?follow"), String::new());
    reader.read_line(&mut text).unwrap();
    ada.send("DELETE /v1/kv/app/a");
    while !text.contains("key.delete") {
        assert!(reader.read_line(&mut text).unwrap() > 0, "{text}");
    }
    root.auth("user revoke ada root");
    reader.read_to_string(&mut text).unwrap();
    assert!(text.contains(r#""error":"denied""#), "{text}");
}

#[test]
fn each_limit_refuses_with_the_name_of_its_quota() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let root = User(node, "").auth("enable");
    let root = User(node, &root);
    let ada = root.add_user("ada", "read,write");
    let ada = User(node, &ada);
    run(&ada, "put app/a 12345");
    for scope in ["--user ada", "--prefix app/"] {
        for (limit, request, status) in [
            ("--bytes 10", "PUT /v1/kv/app/a 123456", 507),
            ("--keys 1", "PUT /v1/kv/app/b v", 507),
            ("--keys 1", r#"POST /v1/data {"k":"app/b","v":"v"}"#, 507),
            ("--leases 0", "PUT /v1/kv/app/a?ttl=1h v", 507),
            ("--rate 0", "GET /v1/kv/app/a", 429),
            ("--rate 0", "POST /v1/locks/app/job", 429),
            ("--rate 0", "GET /v1/locks/app/job", 429),
        ] {
            run(&root, &format!("quota set team {scope} {limit}"));
            let reply = ada.send(request);
            assert!(
                reply.status == status && reply.text().contains("`team`"),
                "{scope} {request}: {}",
                reply.text()
            );
            assert_eq!(reply.header("retry-after").is_some(), status == 429, "{request}");
            run(&root, "put other v");
        }
        run(&root, &format!("quota set team {scope} --watches 1 --rate 1"));
        let watch = ada.watch();
        assert!(watch.1.contains("sync"), "reading the existing keys must not count: {}", watch.1);
        run(&root, &format!("quota set team {scope} --watches 1 --keys 1"));
        assert_eq!(text_at(&ada.send("GET /v1/watch?key=app/a"), "/code"), "rate_limited");
        assert_eq!(ada.run("put app/b v", "").code, Some(1));
        assert!(run(&root, "quota ls -o table").contains("1 of 1"));
        drop(watch);
        wait::until("closed watch", || {
            ada.send("PUT /v1/kv/app/a 12345");
            root.send("GET /v1/quotas/team").json().unwrap()["usage"]["watches"] == 0
        });
    }
    run(&root, "quota remove team");
    run(&ada, "put app/b v");
}

#[test]
fn first_record_of_a_revision_has_its_reason() {
    let cluster = crate::cluster::start(1);
    let script = "remex settings audit-keys on; remex put a 1; remex mv a b -m 'new name'; remex audit -o table";
    let output = crate::cluster::edit_and_run::shell(&cluster, script);
    let log = String::from_utf8_lossy(&output.stdout);
    assert_eq!(log.matches("(new name)").count(), 1, "{output:?}");
}
