//! Serves the API of the store TailFeather: reads and writes below `/tailfeather/key-val/`, and the members of the
//! cluster below `/tailfeather/admin/`.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use axum::routing::any;
use axum::{Extension, Router};
use http::StatusCode;
use http::request::Parts;
use remex_client::dns;
use remex_http::mount::{Availability, Call, Protocol, Route, ServerState};
use remex_model::auth::Need;
use remex_model::{
    Command, Error, ErrorCode, Key, MemberAction, NodeRole, Outcome, Predicate, Value, Write,
};

use super::convert::{self, ReadMode, json_response};
use super::equal::equal;
use super::parameter::{optional, required};
use super::wire::KeyBody;
use super::{default_name, error, redirect};
use crate::api;

pub(crate) static PROTOCOL: Protocol = Protocol {
    name: "tailfeather",
    availability: Availability::OnRequest,
    routes: || {
        Router::new()
            .route("/tailfeather/", any(respond))
            .route("/tailfeather/{*rest}", any(respond))
    },
    route_of,
    unescaped: Some(b"GET /tailfeather/"),
    example: |url| format!("curl '{url}/tailfeather/key-val/set?key=a&val=1'"),
};

/// Longest wait for a node to return its peer address.
const PEER_LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

fn route_of(path: &str) -> Option<Route> {
    let rest = path.strip_prefix("/tailfeather/")?;
    Some(match rest.split_once('/') {
        Some(("key-val", "batch")) => Route::Batch,
        Some(("key-val", _)) => Route::Key,
        Some(("admin", _)) => Route::Cluster,
        _ => Route::Other,
    })
}

async fn respond(
    State(server): State<Arc<ServerState>>,
    Extension(call): Extension<Call>,
    request: Request,
) -> Response {
    let (parts, body) = request.into_parts();
    let path = parts.uri.path().strip_prefix("/tailfeather/").unwrap_or_default();
    let allowed = match path {
        "key-val/read" | "admin/flock" => "GET, HEAD",
        "key-val/set" | "key-val/del" | "key-val/cas" => "GET",
        "admin/fly-with-us" | "admin/fly-away" => "GET",
        "key-val/batch" => "POST",
        _ => {
            let detail = format!("the path {} is not served", parts.uri.path());
            let hint = "the supported paths are /tailfeather/key-val/ with read, set, del, cas or \
                        batch, and /tailfeather/admin/ with flock, fly-with-us or fly-away";
            return error::respond(Error::new(ErrorCode::NotFound, detail).hint(hint));
        }
    };
    if allowed.split(", ").all(|method| parts.method != method) {
        return api::method_not_allowed(allowed, error::respond);
    }
    let operation = Operation { server: &server, call: &call, parts: &parts };
    let result = match path {
        "key-val/read" => operation.read().await,
        "key-val/set" => operation.set().await,
        "key-val/del" => operation.delete().await,
        "key-val/cas" => operation.compare_and_set().await,
        "key-val/batch" => operation.batch(body).await,
        "admin/fly-with-us" => operation.add_member().await,
        "admin/fly-away" => operation.remove_member().await,
        _ => {
            let flock = convert::flock(&server.admin.status(), server.admin.cluster());
            Ok(json_response(StatusCode::OK, &flock))
        }
    };
    result.unwrap_or_else(error::respond)
}

/// A request without its body.
struct Operation<'a> {
    server: &'a ServerState,
    call: &'a Call,
    parts: &'a Parts,
}

impl Operation<'_> {
    async fn redirect(&self) -> Result<Option<Response>, Error> {
        let is_on_client_port = self.server.serves(&PROTOCOL);
        redirect::to_leader(self.server, self.call, self.parts, is_on_client_port).await
    }

    fn required(&self, name: &str) -> Result<String, Error> {
        required(self.parts.uri.query(), name)
    }

    fn optional(&self, name: &str) -> Result<Option<String>, Error> {
        optional(self.parts.uri.query(), name)
    }

    async fn read(&self) -> Result<Response, Error> {
        let name = self.required("key")?;
        let (mode, consistency) = (self.optional("mode")?, self.optional("consistency")?);
        let mode = ReadMode::of(mode.as_deref(), consistency.as_deref())?;
        let key = api::key(name.as_bytes())?;
        self.call.service().limits().admit_key(&key)?;
        if mode == ReadMode::Leader
            && let Some(redirect) = self.redirect().await?
        {
            return Ok(redirect);
        }
        let role = self.server.admin.status().role;
        // A node that is not yet a member of a cluster has no keys.
        let record = if mode == ReadMode::Any && role == NodeRole::Waiting {
            None
        } else {
            api::get(self.call, key, mode.consistency()).await?.record
        };
        let body = KeyBody { state: convert::state(role), key: &name, ..KeyBody::default() };
        let Some(record) = record else {
            let body = KeyBody { missing: Some(true), ..body };
            return Ok(json_response(StatusCode::NOT_FOUND, &body));
        };
        let value = convert::value_json(&record.value);
        Ok(json_response(StatusCode::OK, &KeyBody { value: Some(&value), ..body }))
    }

    async fn set(&self) -> Result<Response, Error> {
        let key = api::key(self.required("key")?.as_bytes())?;
        let value = convert::value(&self.required("val")?);
        self.write(vec![Write::Put { key, value, lease: 0 }]).await
    }

    async fn delete(&self) -> Result<Response, Error> {
        let key = api::key(self.required("key")?.as_bytes())?;
        self.write(vec![Write::Delete { key }]).await
    }

    async fn batch(&self, body: Body) -> Result<Response, Error> {
        let bytes_max = self.call.service().limits().request_bytes_max;
        let body = api::read_body(self.call, &self.parts.headers, body, bytes_max).await?;
        self.write(convert::batch(&body)?).await
    }

    /// Applies the writes atomically.
    async fn write(&self, writes: Vec<Write>) -> Result<Response, Error> {
        if let Some(redirect) = self.redirect().await? {
            return Ok(redirect);
        }
        if !writes.is_empty() {
            self.call.write_all(writes).await?;
        }
        Ok(api::plain_status(StatusCode::ACCEPTED))
    }

    async fn compare_and_set(&self) -> Result<Response, Error> {
        let name = self.required("key")?;
        let key = api::key(name.as_bytes())?;
        let value = convert::value(&self.required("val")?);
        let previous = convert::value(&self.required("prevValue")?);
        if let Some(redirect) = self.redirect().await? {
            return Ok(redirect);
        }
        let is_set = self.swap(key, convert::value_json(&previous).get(), value).await?;
        let state = convert::state(self.server.admin.status().role);
        let body = KeyBody { state, key: &name, value_changed: Some(is_set), ..KeyBody::default() };
        Ok(json_response(StatusCode::OK, &body))
    }

    /// Sets a key if its value equals `previous`. A key that does not exist has the value `null`. Starts
    /// again if another client writes the key between the read and the write.
    async fn swap(&self, key: Key, previous: &str, value: Value) -> Result<bool, Error> {
        let linearizable = ReadMode::Quorum.consistency();
        loop {
            let read = api::get(self.call, key.clone(), linearizable).await?;
            let (current, test) = match read.record {
                Some(record) => {
                    (convert::value_json(&record.value), Predicate::Revision(record.mod_revision))
                }
                None => (convert::value_json(&Value::json("null")), Predicate::Absent),
            };
            if !equal(current.get(), previous) {
                return Ok(false);
            }
            let command = Command::put(key.clone(), value.clone()).only_if(key.clone(), test);
            match self.call.write(command).await? {
                Outcome::Written(_) => return Ok(true),
                Outcome::Failed { failure, .. } => return Err(failure.into()),
                Outcome::Refused(_) if Instant::now() < self.call.deadline() => {}
                Outcome::Refused(_) | Outcome::KeyReused { .. } => {
                    let detail = "other clients wrote the key after every read of this request";
                    return Err(Error::new(ErrorCode::Timeout, detail).retry_after(1_000));
                }
            }
        }
    }

    async fn add_member(&self) -> Result<Response, Error> {
        // The node connects to the URL before it changes the membership.
        self.server.authorize(self.call, Need::Root).await?;
        let url = self.required("url")?;
        let address = api::peer_address("url", &convert::with_port(&url)).map_err(|error| {
            error.hint("send the URL for clients of the node: http://HOST:PORT")
        })?;
        let name = self.optional("name")?.filter(|name| !name.is_empty());
        if let Some(redirect) = self.redirect().await? {
            return Ok(redirect);
        }
        let (address, name) = match self.peer_address(&address).await? {
            Some(peer_address) => (peer_address, name),
            // A member that is added before its node starts needs a name.
            None => (address.clone(), Some(name.unwrap_or(address))),
        };
        api::add_member(self.server, self.call, address, name).await?;
        Ok(api::plain_status(StatusCode::ACCEPTED))
    }

    /// Returns the peer address of the node with this client address. Returns `None` if no node answers yet.
    async fn peer_address(&self, address: &str) -> Result<Option<String>, Error> {
        let Some(peer_lookup) = self.server.peer_lookup else { return Ok(None) };
        // With a slow name server, a running node would otherwise seem not to answer.
        dns::resolve(address).await.map_err(|error| {
            let detail = format!("the host of {address} cannot be found: {error}");
            Error::new(ErrorCode::BadRequest, detail)
                .hint("check the URL; if the URL is correct, start the node first")
        })?;
        let until = self.call.deadline().min(Instant::now() + PEER_LOOKUP_TIMEOUT);
        let lookup = peer_lookup(format!("http://{address}"), self.server.client_tls(), until);
        match api::within(until, lookup).await {
            Ok(peer_address) => Ok(Some(peer_address)),
            Err(error) if matches!(error.code, ErrorCode::NotReady | ErrorCode::Timeout) => {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Replaces the default name of a member with its id.
    async fn member_called(&self, name: String) -> Result<String, Error> {
        let members = self.server.admin.cluster().members;
        if members.iter().any(|member| member.name == name) {
            return Ok(name);
        }
        // The search looks up a host that the caller has chosen.
        self.server.authorize(self.call, Need::Root).await?;
        let search = async { Ok(default_name::find(&members, &name).await) };
        let found = api::within(self.call.deadline(), search).await?;
        Ok(found.map_or(name, |member| member.id.to_string()))
    }

    async fn remove_member(&self) -> Result<Response, Error> {
        let name = self.required("name")?;
        if let Some(redirect) = self.redirect().await? {
            return Ok(redirect);
        }
        let action = MemberAction::Remove(self.member_called(name).await?);
        let deadline = self.call.deadline_in(self.server.change_timeout());
        self.server.change_members(self.call, action, deadline).await?;
        Ok(api::plain_status(StatusCode::ACCEPTED))
    }
}
