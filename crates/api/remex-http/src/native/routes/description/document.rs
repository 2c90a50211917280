//! Assembles the document from the operations.

use std::collections::{BTreeMap, BTreeSet};

use http::StatusCode;
use serde_json::{Map, Value, json};

use super::operation::{Api, Described};
use super::{backups, cluster, coordination, history, keys, kube, security};
use crate::conventions::ProblemBody;

const INTRODUCTION: &str = "\
The native API of Remex, a replicated key/value store. Every node accepts every request.

- Every path also supports OPTIONS, and HEAD if it supports GET. Other methods get the status 405.
- An unknown query parameter is an error. A request whose head is too long gets the status 414 or 431, without a body.
- Every request can have the header `Remex-Timeout-Ms` with a shorter time limit, and `Request-Id` with its id.
- Every request that changes keys can have the query parameter `message`, which the history shows with the change.
- A duration is text with a unit, such as `500ms`, `30s` or `2h`.
- A moment is a revision, an age such as `10m`, or a time in the format of RFC 3339.
- The schema of a stream describes one event or line.
- Every response has the headers `Request-Id` and `Remex-Served-By`, and `Remex-Leader` if the cluster has a leader.
- Later versions can add fields to responses.";

/// Objects at this depth have one line: a field of an operation, or of a schema.
const LINE_DEPTH: usize = 4;

pub(super) fn api() -> Api {
    let mut api = Api::default();
    keys::describe(&mut api);
    history::describe(&mut api);
    kube::describe(&mut api);
    coordination::describe(&mut api);
    cluster::describe(&mut api);
    backups::describe(&mut api);
    security::describe(&mut api);
    api
}

/// Returns the text of the document.
pub(super) fn text() -> String {
    let Api { operations, mut schemas, tags } = api();
    let problem = schemas.of::<ProblemBody<'_>>();
    let all_errors = by_status(operations.iter().flat_map(|it| &it.errors));
    let error_responses: Map<String, Value> = all_errors
        .iter()
        .map(|(&status, codes)| (response_name(status), error_response(status, codes, &problem)))
        .collect();
    let mut paths = json!({});
    for Described { method, path, mut fields, errors } in operations {
        for (status, codes) in by_status(errors.iter()) {
            let reference = format!("#/components/responses/{}", response_name(status));
            let response = &mut fields["responses"][status.as_str()];
            if response.is_null() {
                *response = json!({ "$ref": reference, "description": list(&codes) });
            }
        }
        paths[path.replace('*', "")][method.to_lowercase()] = fields;
    }
    let mut document = json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Remex",
            "version": remex_model::VERSION,
            "description": INTRODUCTION,
            "license": { "name": env!("CARGO_PKG_LICENSE"), "identifier": env!("CARGO_PKG_LICENSE") },
        },
        "servers": [{ "url": "/", "description": "The node that has sent this document." }],
        "security": [{ "bearer": [] }, {}],
        "tags": tags,
        "paths": paths,
        "components": {
            "responses": error_responses,
            "securitySchemes": { "bearer": {
                "type": "http",
                "scheme": "bearer",
                "description": "Needed if users are enabled. `POST /v1/auth/login` returns a token.",
            } },
        },
    });
    document["components"]["schemas"] = schemas.used_by(&document).into();
    format!("{}\n", layout(&document, 0))
}

/// Returns the names of the error codes for each status.
fn by_status<'a>(
    errors: impl Iterator<Item = &'a (StatusCode, &'static str)>,
) -> BTreeMap<StatusCode, BTreeSet<&'static str>> {
    let mut statuses = BTreeMap::<_, BTreeSet<_>>::new();
    for &(status, code) in errors {
        statuses.entry(status).or_default().insert(code);
    }
    statuses
}

fn response_name(status: StatusCode) -> String {
    status.canonical_reason().expect("a standard status").replace(' ', "")
}

fn list(codes: &BTreeSet<&str>) -> String {
    codes.iter().map(|code| format!("`{code}`")).collect::<Vec<_>>().join(", ")
}

fn error_response(status: StatusCode, codes: &BTreeSet<&str>, problem: &Value) -> Value {
    let mut response = json!({
        "description": format!("An error with one of these codes: {}.", list(codes)),
        "content": { "application/problem+json": { "schema": problem } },
    });
    if matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE) {
        response["headers"]["Retry-After"] = json!({ "description": "Seconds until the next attempt.", "schema": { "type": "integer" } });
    }
    response
}

/// Returns JSON with enough line breaks for a readable diff.
fn layout(value: &Value, depth: usize) -> String {
    let Some(object) = value.as_object().filter(|_| depth < LINE_DEPTH) else {
        return value.to_string();
    };
    let mut fields: Vec<_> = object.iter().collect();
    fields.sort_by_key(|(name, _)| (*name != "openapi", *name == "components"));
    let indent = " ".repeat(depth);
    let line = |(name, value): (&String, &Value)| {
        format!("{indent} {}: {}", json!(name), layout(value, depth + 1))
    };
    format!("{{\n{}\n{indent}}}", fields.into_iter().map(line).collect::<Vec<_>>().join(",\n"))
}
