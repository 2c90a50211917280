//! Lets a released program adopt the directory of a real etcd, and records what it then responds.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use serde_json::json;

use super::{Client, Node, PASSWORD, dump, find_free_addresses, request};
use crate::commands::run;

/// A hundred years.
const LEASE_SECONDS: u64 = 3_153_600_000;

pub(super) struct Fixture {
    /// The files of both etcd and Remex.
    pub(super) directory: String,
    pub(super) responses: String,
}

pub(super) fn record(program: &Path) -> anyhow::Result<Fixture> {
    let [listen, peer] = find_free_addresses()?;
    let folder = tempfile::tempdir()?;
    let data = folder.path().join("data");
    let options = list_options(&data, listen, peer);
    let mut client = Client { address: listen, token: None, checks: Vec::new() };

    let mut etcd = Node::launch(Command::new("etcd").args(&options), listen, "/health")?;
    fill_etcd(&client)?;
    // Only a graceful stop writes the last accounts to etcd's database.
    run("kill", &[&etcd.0.id().to_string()], &[])?;
    etcd.0.wait()?;

    let mut adopt = Command::new(program);
    adopt.args(["as", "etcd", "--adopt"]).args(&options);
    let node = Node::launch(&mut adopt, listen, "/readyz")?;
    // A later release that adopted etcd's files again would lack these writes.
    client.write("PUT", "/v1/kv/replaced", "by Remex")?;
    client.write("DELETE", "/v1/kv/deleted", "")?;

    for path in ["kv", "leases", "auth/users", "auth/roles"] {
        client.check(&format!("/v1/{path}"));
    }
    let range = request("POST", "/v3/kv/range", r#"{"key":"AA==","range_end":"AA=="}"#);
    let all = client.send(&range)?;
    // The term in the header rises with each start.
    let header = &all["header"];
    let ids = json!({"cluster_id": header["cluster_id"], "member_id": header["member_id"]});
    client.expect(range, json!({"header": ids, "kvs": all["kvs"]}));
    let responses = client.send_checks()?;
    drop(node);
    Ok(Fixture { directory: dump(&data, |_| true)?, responses })
}

fn list_options(data: &Path, listen: SocketAddr, peer: SocketAddr) -> [String; 7] {
    [
        "--name=n1".to_owned(),
        format!("--data-dir={}", data.display()),
        format!("--listen-client-urls=http://{listen}"),
        format!("--advertise-client-urls=http://{listen}"),
        format!("--listen-peer-urls=http://{peer}"),
        format!("--initial-advertise-peer-urls=http://{peer}"),
        format!("--initial-cluster=n1=http://{peer}"),
    ]
}

fn fill_etcd(client: &Client) -> anyhow::Result<()> {
    let endpoint = format!("--endpoints={}", client.address);
    let etcdctl = |words: &[&str]| run("etcdctl", &[&[endpoint.as_str()], words].concat(), &[]);
    for key in ["kept", "replaced", "deleted"] {
        etcdctl(&["put", key, "by etcd"])?;
    }
    etcdctl(&["put", "large", &"by etcd ".repeat(300)])?;
    client.post("/v3/lease/grant", &json!({"ID": 7, "TTL": LEASE_SECONDS}))?;
    etcdctl(&["put", "leased", "by etcd", "--lease=7"])?;
    etcdctl(&["role", "add", "reader"])?;
    etcdctl(&["role", "grant-permission", "reader", "read", "kept"])?;
    etcdctl(&["user", "add", &format!("app:{PASSWORD}")])?;
    etcdctl(&["user", "grant-role", "app", "reader"])
}
