//! `remex export` and `remex import` of files and directories, and their routes.

use std::fs;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use remex_client::{Export, Import};
use remex_testkit::cluster::ports::free_address;
use remex_testkit::cluster::{Logs, Node, Process, new_command};
use remex_testkit::wait;
use serde_json::{Value, json};

use crate::cluster::browsing::etcd_put;
use crate::cluster::{
    CommandOutput, expect_success, get, put, run_on, rust_client, start, start_small,
    wait_for_settings,
};

fn import(node: &Node, folder: &Path, lines: &str, options: &[&str]) -> CommandOutput {
    let file = folder.join("input");
    fs::write(&file, lines).unwrap();
    run_on(node, &[&["import", file.to_str().unwrap()], options].concat())
}

/// Returns the lines of an export without the fields that an import does not keep.
fn portable(export: &str) -> Vec<Value> {
    let parse = |line| {
        let mut line: serde_json::Map<String, Value> = serde_json::from_str(line).unwrap();
        line.retain(|name, _| {
            !["revision", "create_revision", "version", "time"].contains(&&**name)
        });
        line.into()
    };
    export.lines().map(parse).collect()
}

#[test]
fn export_moves_values_and_leases_to_another_cluster() {
    export_to_another_cluster(1 << 10);
}

#[test]
#[ignore = "slow"]
fn export_moves_largest_values_and_leases_to_another_cluster() {
    export_to_another_cluster(3 << 19);
}

fn export_to_another_cluster(bytes: usize) {
    let first = start(1);
    let second = start(1);
    let (folder, from, to) = (first.directory(), &first.nodes()[0], &second.nodes()[0]);
    let lines = [
        json!({"key": {"base64": "/wA="}, "base64": STANDARD.encode(vec![1; bytes])}),
        json!({"key": "json", "json": true, "text": format!(" \"{}\" ", r"\\".repeat(bytes / 2 - 2))}),
        json!({"key": "leased", "text": "", "lease": "7b", "ttl_ms": 600_000}),
    ];
    expect_success(import(from, folder, &lines.map(|line| format!("{line}\n")).concat(), &[]));
    let export = expect_success(run_on(from, &["export"]));
    expect_success(import(to, folder, &export, &[]));
    let copy = portable(&expect_success(run_on(to, &["export"])));
    assert!(copy == portable(&export) && copy.len() == 3);
    assert_eq!(
        (&copy[1]["lease"], &copy[1]["ttl_ms"]),
        (&json!("000000000000007b"), &json!(600_000))
    );

    // Each line is valid in a request of its own, even if it is longer than max-request-bytes.
    let mut client = to.client();
    for line in export.lines() {
        let reply = client.request("POST", "/v1/import", &[], line.as_bytes()).unwrap();
        assert_eq!(reply.json().unwrap()["unchanged"], 1, "{}", reply.text());
    }
}

/// `remex-ops` writes the lines of an export, and `remex-http` writes the items of a listing.
#[test]
fn lines_of_an_export_are_the_items_of_a_listing() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    for (key, value) in [("a", "{ \"n\": 1.50 }"), ("b", "\"b\""), ("c?ttl=1h", "text"), ("d", "")]
    {
        put(node, key, value);
    }
    etcd_put(node, b"e", b"[1]");
    etcd_put(node, b"\xff", b"\0\xfe");
    let item = |line| {
        let mut line: serde_json::Map<String, Value> = serde_json::from_str(line).unwrap();
        line.retain(|name, _| !["more", "count", "ttl_ms"].contains(&&**name));
        line
    };
    let export = expect_success(run_on(node, &["export"]));
    let items: Value = export.lines().map(item).collect();
    assert_eq!(items, node.get("/v1/kv").unwrap().json().unwrap()["items"]);
}

#[test]
fn import_checks_the_limits_of_the_cluster_before_it_writes() {
    let cluster = start_small(1);
    let (folder, node) = (cluster.directory(), &cluster.nodes()[0]);
    let line =
        |number: u32| format!("{}\n", json!({"key": format!("k/{number:03}"), "value": number}));
    let lines: String = (0..200).map(line).collect();
    let large = json!({"key": "k/large", "text": "x".repeat(70_000)});
    let refused = import(node, folder, &format!("{large}\n{lines}"), &[]);
    assert!(
        refused.stderr.contains("line 1, key `k/large`: the value has 70000 bytes"),
        "{refused:?}"
    );
    let reply = node.client().request("POST", "/v1/import", &[], lines.as_bytes()).unwrap();
    assert_eq!((reply.status, expect_success(run_on(node, &["export"]))), (413, String::new()));

    assert!(
        expect_success(import(node, folder, &lines, &[]))
            .starts_with("4 revisions up to 5: 200 added")
    );
    assert_eq!(expect_success(run_on(node, &["export", "k/", "--at", "2"])).lines().count(), 64);
    let export = expect_success(run_on(node, &["export", "k/"]));
    let cut: String = export.split_inclusive('\n').take(100).collect();
    for lines in [&cut, ""] {
        assert_eq!(
            import(node, folder, lines, &["--prefix", "k/", "--prune", "--yes"]).code,
            Some(9)
        );
    }
    assert_eq!(import(node, folder, &line(1), &["--prune", "--yes"]).code, Some(2));
    assert_eq!(expect_success(run_on(node, &["export", "k/"])), export);
}

#[test]
fn directory_shows_its_differences_and_is_imported_as_one_revision() {
    let cluster = start(1);
    let (node, root) = (&cluster.nodes()[0], cluster.directory().join("conf"));
    for (key, value) in [("app/config", r#"{"replicas": 3}"#), ("app/old", "x"), ("apple", "1")] {
        put(node, key, value);
    }
    let name = root.to_str().unwrap();
    expect_success(run_on(node, &["export", "app/", "--dir", name]));
    fs::write(root.join("config"), "{\"replicas\": 30}\n").unwrap();
    fs::rename(root.join("old"), root.join("new")).unwrap();
    let import = |option| run_on(node, &["import", name, "--prefix", "app/", "--prune", option]);
    let shown = expect_success(import("--dry-run"));
    for text in ["/replicas: 3 → 30", "app/new (added)", "app/old (removed)"] {
        assert!(shown.contains(text), "{shown}");
    }
    assert_eq!(import("--quiet").code, Some(9));
    let imported = import("--yes");
    assert!(imported.stderr.contains(" revert --prefix app/ --to 4"), "{imported:?}");
    assert_eq!(imported.stdout, "revision 5: 1 added, 1 changed, 1 removed, 0 unchanged\n");
    assert_eq!([get(node, "app/new"), get(node, "apple")], ["x", "1"]);
    assert!(expect_success(import("--quiet")).starts_with("nothing to change"));

    fs::write(root.join("new"), "y\n").unwrap();
    assert!(import("--yes").stderr.contains("`app/new`: a final line break"));
    assert_eq!(get(node, "app/new"), "y");
}

#[test]
fn refused_import_leaves_no_lease_behind() {
    let cluster = start(1);
    let (folder, node) = (cluster.directory(), &cluster.nodes()[0]);
    wait_for_settings(node);
    let line = |id: &str| {
        format!("{}\n", json!({"key": format!("app/key-{id}"), "value": 1, "lease": id}))
    };
    expect_success(import(node, folder, &line("a"), &[]));
    expect_success(run_on(node, &["touch", "app/key-a", "--no-ttl"]));
    let shown = expect_success(import(node, folder, &line("a"), &["--dry-run"]));
    assert!(shown.contains("now expires with the lease 000000000000000a"), "{shown}");

    expect_success(run_on(node, &["quota", "set", "small", "--prefix", "app/", "--keys", "1"]));
    let lines = ["a", "b", "c"].map(line).concat();
    let reply = node.client().request("POST", "/v1/import", &[], lines.as_bytes()).unwrap();
    assert!(reply.text().contains("not_applied"), "{}", reply.text());
    let leases = node.get("/v1/leases").unwrap().json().unwrap();
    let ids = Vec::from_iter(leases["items"].as_array().unwrap().iter().map(|it| &it["id"]));
    assert_eq!(ids, ["000000000000000a"]);
}

#[test]
fn dry_run_reports_a_missing_permission() {
    let cluster = start(1);
    let (folder, node) = (cluster.directory(), &cluster.nodes()[0]);
    wait_for_settings(node);
    put(node, "secret", "1");
    let token = folder.join("token");
    for command in
        ["role add r", "role grant r read --prefix app/", "user add u --role r --no-password"]
    {
        expect_success(run_on(
            node,
            &Vec::from_iter(["auth"].into_iter().chain(command.split(' '))),
        ));
    }
    fs::write(&token, expect_success(run_on(node, &["auth", "token", "create", "u"]))).unwrap();
    expect_success(run_on(node, &["auth", "enable"]));
    let login = ["--token-file", token.to_str().unwrap()];
    assert_eq!(run_on(node, &[&["export"], &login[..]].concat()).code, Some(5));
    for key in ["app/a", "secret"] {
        let line = json!({"key": key, "value": 1}).to_string();
        let refused = import(node, folder, &line, &[&["--dry-run"], &login[..]].concat());
        assert_eq!((refused.code, &*refused.stdout), (Some(5), ""), "{refused:?}");
    }
}

#[tokio::test]
async fn client_exports_one_revision_and_imports_it_with_pruning() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let client = rust_client(&[node]);
    let line = |number| {
        format!("{}\n", json!({"key": format!("app/{number:03}"), "text": "v".repeat(8_000)}))
    };
    client.import((0..100).map(line).collect::<String>(), &Import::default()).await.unwrap();
    let (export, mut lines) =
        (client.export("app/", &Export::default()).await.unwrap(), Vec::new());
    put(node, "app/099", "later");
    put(node, "app/new", "later");
    assert_eq!(export.write_to(&mut lines).await.unwrap(), 100);

    let mut options = Import::default();
    (options.prefix, options.prune) = (Some("app/".to_owned()), true);
    let imported = client.import(lines, &options).await.unwrap();
    assert_eq!((imported.lines, imported.removed, imported.unchanged), (vec![100], 1, 99));
}

#[test]
#[ignore = "needs consul"]
fn import_reads_the_export_of_consul() {
    let cluster = start(1);
    let (folder, node) = (cluster.directory(), &cluster.nodes()[0]);
    let [http, serf, server] = [(); 3].map(|()| free_address().unwrap());
    let settings = format!(
        "disable_update_check=true connect{{enabled=false}} \
         ports{{http={},serf_lan={},server={},dns=-1,grpc=-1,serf_wan=-1}}",
        http.port(),
        serf.port(),
        server.port()
    );
    let (mut agent, host) = (new_command("consul"), http.ip().to_string());
    agent.args(["agent", "-dev", "-bind", &host, "-client", &host, "-hcl", &settings]);
    let _agent = Process::launch(agent, &Logs::new(folder, "consul")).unwrap();
    let consul = |arguments: &[&str]| {
        let mut command = new_command("consul");
        command.arg("kv").args(arguments).env("CONSUL_HTTP_ADDR", http.to_string());
        let output = command.output().unwrap();
        output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
    };
    wait::until("Consul", || consul(&["put", "app/"]).is_some());
    for arguments in [
        &["-flags=42", "app/db", r#"{"a": 1}"#][..],
        &["app/empty", ""],
        &["-base64", "app/ü<", "/wA="],
    ] {
        consul(&[&["put"], arguments].concat()).unwrap();
    }
    let imported = import(node, folder, &consul(&["export"]).unwrap(), &[]);
    assert!(
        imported.stderr.contains("folders") && imported.stderr.contains("flags"),
        "{imported:?}"
    );
    let expected = [
        json!({"key": "app/db", "value": {"a": 1}, "json": true, "text": r#"{"a": 1}"#, "more": true}),
        json!({"key": "app/empty", "value": "", "json": false, "more": true}),
        json!({"key": "app/ü<", "value": {"base64": "/wA="}, "json": false, "count": 3}),
    ];
    assert_eq!(portable(&expect_success(run_on(node, &["export"]))), expected);
}
