//! Information about the node and its cluster: `/v1/node`, `/v1/status`, `/v1/cluster`, `/version`, and the start page `/`.

use axum::extract::State;
use http::Uri;
use http::header::HOST;
use http::request::Parts;
use http::uri::Authority;

use super::certificates::with_extras;
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::state::Shared;
use crate::native::wire::{ClusterBody, NodeBody, StatusBody, VersionBody};

pub(crate) async fn node(State(shared): Shared, uri: Uri) -> HandlerResult {
    response::info(&uri, &NodeBody::from(shared.admin().node()))
}

pub(crate) async fn status(State(shared): Shared, uri: Uri) -> HandlerResult {
    response::info(&uri, &StatusBody::from((shared.admin().node(), shared.admin().status())))
}

pub(crate) async fn cluster(State(shared): Shared, uri: Uri) -> HandlerResult {
    let admin = shared.admin();
    let body = ClusterBody::new(admin.cluster(), admin.problems(), admin);
    let mut body = with_extras(&shared, body);
    body.refusals.extend(admin.refusals().into_iter().map(Into::into));
    response::info(&uri, &body)
}

pub(crate) async fn version(State(shared): Shared, uri: Uri) -> HandlerResult {
    let node = shared.admin().node();
    let (version, commit) = (node.version, shared.admin().program_commit(node.id));
    response::info(&uri, &VersionBody { version, commit, api: ["v1"], others: &shared.versions })
}

pub(crate) async fn front(State(shared): Shared, parts: Parts) -> HandlerResult {
    Query::parse(parts.uri.query(), &[])?;
    let node = shared.admin().node();
    let (name, address) = (shared.server.node_name(), address(&parts, &node.client_url));
    let text = format!(
        "Remex {}, node {name}\n{PATHS}
  curl -X PUT {address}/v1/kv/app/config -d '{{\"replicas\": 3}}'
  curl {address}/v1/kv/app/config\n",
        node.version
    );
    Ok(response::text(response::TEXT, text))
}

/// Returns the node's address for the example commands in a response, which users copy to a shell. This is the host of
/// the request. The node's own URL replaces a missing host, or a host with characters that have a special meaning in a
/// shell.
fn address<'a>(parts: &'a Parts, own_url: &'a str) -> &'a str {
    let header = parts.headers.get(HOST).and_then(|host| host.to_str().ok());
    let host = parts.uri.authority().map(Authority::as_str).or(header);
    let is_plain = |host: &&str| {
        host.starts_with(|first: char| first.is_ascii_alphanumeric())
            && host.chars().all(|it| it.is_ascii_alphanumeric() || ".-_:".contains(it))
    };
    host.filter(is_plain).unwrap_or(own_url)
}

const PATHS: &str = "
GET PUT DELETE  /v1/kv/{key}        one key, which may have slashes; PATCH changes its JSON or its lease
GET DELETE      /v1/kv?prefix=      all keys with a prefix; GET with delimiter=/ lists folders, q= searches
GET             /v1/history/{key}   earlier changes of a key, or with ?prefix= of many
GET POST        /v1/diff?key=       how a key or a prefix differs between from= and to=
POST            /v1/revert          give a key or a prefix its earlier state
POST            /v1/batch           atomic batch of puts and deletes
POST            /v1/import          write the lines of an export, which is a listing as NDJSON
GET             /v1/watch?prefix=   stream of changes, for curl -N
POST            /v1/forget          erase the earlier values of a key
POST            /v1/txn             transaction with conditions
GET POST        /v1/leases          leases: list, grant
GET DELETE      /v1/leases/{id}     show a lease and its keys, revoke
POST            /v1/leases/{id}/keepalive      renew a lease
GET POST DELETE /v1/locks/{name}    show, take or release a lock
POST            /v1/sessions        open a session, in which a retry is applied once
DELETE          /v1/sessions/{id}   close a session
GET             /v1/node            identity and addresses of this node
GET             /v1/status          state of this node
GET             /v1/cluster         leader, quorum and members
GET             /v1/cluster/events  stream of members, load and findings
GET             /v1/doctor          problems, and the commands that fix them
GET POST        /v1/cluster/members           list the members, add one
GET DELETE      /v1/cluster/members/{name}    show or remove a member
POST            /v1/cluster/members/{name}/promote   also /demote
POST            /v1/cluster/leader/transfer   transfer leadership
POST            /v1/cluster/join-tokens       create a token for a new node
GET PUT         /v1/settings        limits and retention, equal on all nodes
GET PUT DELETE  /v1/settings/{name}           show, change or remove a setting
GET             /v1/audit           who changed what, and when
GET             /v1/quotas          limits of users and prefixes, with their usage
GET PUT DELETE  /v1/quotas/{name}   show, set or remove a quota
POST            /v1/auth/login      get a token for a password
GET             /v1/auth/whoami     user and permissions of a token
GET POST        /v1/auth/users      list users, add one; also /roles and /tokens
GET             /v1/snapshot        download a snapshot
GET POST        /v1/backups         show the schedule and the jobs, or back up now; also /files and /jobs/{id}
PUT DELETE      /v1/backups/schedule          set or end the backup schedule
GET PUT         /v1/log-level       log level of this node
GET             /console/           the console, for a browser
GET             /metrics            metrics for Prometheus
GET             /livez /readyz      health checks; ?verbose shows all of them
GET             /docs/errors/{code} cause and fix of an error
GET             /version
GET             /openapi.json       this API in OpenAPI 3.1, to generate a client
";

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    #[test]
    fn address_is_host_of_request_unless_a_shell_would_interpret_it() {
        for (host, want) in [
            ("localhost:26700", "localhost:26700"),
            ("n1.example.com", "n1.example.com"),
            ("[::1]:7480", "http://own:1"),
            ("a;reboot", "http://own:1"),
            ("$(reboot)", "http://own:1"),
            ("-o:1", "http://own:1"),
            ("", "http://own:1"),
        ] {
            let request = Request::builder().uri("/").header(HOST, host).body(()).unwrap();
            let (parts, ()) = request.into_parts();
            assert_eq!(address(&parts, "http://own:1"), want, "{host}");
        }
    }
}
