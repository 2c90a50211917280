//! Information about the node and its cluster: `/v1/node`, `/v1/status`, `/v1/cluster`, `/version`, and the start page `/`.

use axum::extract::State;
use http::Uri;
use http::header::HOST;
use http::request::Parts;
use http::uri::Authority;

use super::certificates::with_extras;
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::state::{NativeState, Shared};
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

pub(super) fn start_page(shared: &NativeState, parts: &Parts, paths: &str) -> HandlerResult {
    Query::parse(parts.uri.query(), &[])?;
    let node = shared.admin().node();
    let name = if node.name.is_empty() { node.id.to_string() } else { node.name };
    let address = address(parts, &node.client_url);
    let text = format!(
        "Remex {}, node {name}\n\n{paths}\n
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
