//! Users, roles, tokens and permissions.

mod leases;
mod matrix;
mod quota;
mod tokens;
mod users;

use std::time::Instant;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use remex_etcd::Status;
use remex_etcd::client::Client;
use remex_etcd::proto::*;
use remex_model::{Command, Context, Outcome, Write};
use remex_testkit::wait::{TEST_TIMEOUT, soon};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::cluster::{Cluster, bytes};

/// A published test vector of bcrypt. Its low cost keeps the tests fast.
const PASSWORD: &str = "U*U";
pub(crate) const PASSWORD_HASH: &str =
    "$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW";

pub(crate) fn named(name: &str) -> NameRequest {
    NameRequest { name: name.into() }
}

pub(crate) fn permission(perm_type: i32, key: &str, range_end: &str) -> Permission {
    Permission { perm_type, key: bytes(key), range_end: bytes(range_end) }
}

fn put(key: &str) -> PutRequest {
    PutRequest { key: bytes(key), ..Default::default() }
}

async fn grant(client: &Client, role: &str, perm: Permission) -> Result<(), Status> {
    let request = RoleGrantPermissionRequest { name: role.into(), perm: Some(perm) };
    client.call(method::ROLE_GRANT_PERMISSION, &request).await.map(drop)
}

async fn grant_role(client: &Client, user: &str, role: &str) -> Result<(), Status> {
    let request = UserGrantRoleRequest { user: user.into(), role: role.into() };
    client.call(method::USER_GRANT_ROLE, &request).await.map(drop)
}

/// Adds a user with [`PASSWORD`], and a role of the same name.
pub(crate) async fn add_user(client: &Client, name: &str, permissions: &[Permission]) {
    let hashed_password = STANDARD.encode(PASSWORD_HASH);
    let user = UserAddRequest { name: name.into(), hashed_password, ..Default::default() };
    client.call(method::USER_ADD, &user).await.unwrap();
    client.call(method::ROLE_ADD, &named(name)).await.unwrap();
    grant_role(client, name, name).await.unwrap();
    for permission in permissions {
        grant(client, name, permission.clone()).await.unwrap();
    }
}

/// Adds root and the user `ada`, who may read and write the prefix `a`, and enables users.
async fn enable(client: &Client) {
    add_user(client, "root", &[]).await;
    add_user(client, "ada", &[permission(permission_type::READWRITE, "a", "b")]).await;
    client.call(method::AUTH_ENABLE, &Empty {}).await.unwrap();
}

async fn authenticate(client: &Client, name: &str, password: &str) -> Result<String, Status> {
    let request = AuthenticateRequest { name: name.into(), password: password.into() };
    Ok(client.call(method::AUTHENTICATE, &request).await?.token)
}

fn with_token(client: &Client, token: &str) -> Client {
    client.with_metadata("token", token).unwrap()
}

pub(crate) async fn login(client: &Client, name: &str) -> Client {
    with_token(client, &authenticate(client, name, PASSWORD).await.unwrap())
}

/// Writes as the first node, to which no permissions apply.
async fn write(cluster: &Cluster, write: Write) -> Outcome {
    let context = Context::of_node(Instant::now() + TEST_TIMEOUT);
    let command = Command { writes: vec![write], ..Command::default() };
    cluster.node(0).service().write(&context, command).await.unwrap()
}

/// Sends a request to the first node, and returns the first JSON value of the response, which may be a stream.
async fn http(cluster: &Cluster, request_line: &str, authorization: &str, body: &str) -> Value {
    let address = cluster.address(0);
    let mut socket = TcpStream::connect(address).await.unwrap();
    // HTTP/1.0 has no chunks.
    let request = format!(
        "{request_line} HTTP/1.0\r\nHost: {address}\r\nAuthorization: {authorization}\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    socket.write_all(request.as_bytes()).await.unwrap();
    let mut response = Vec::new();
    loop {
        let read = soon(socket.read_buf(&mut response)).await.unwrap();
        let text = String::from_utf8_lossy(&response);
        let body = text.split_once("\r\n\r\n").unwrap_or_default().1;
        if let Some(Ok(value)) = serde_json::Deserializer::from_str(body).into_iter().next() {
            return value;
        }
        assert_ne!(read, 0, "{text}");
    }
}
