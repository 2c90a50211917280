//! [`Api`] collects the operations, and [`Operation`] describes one of them.

use axum::response::IntoResponse;
use http::StatusCode;
use remex_model::ErrorCode::{
    self, BadRequest, Compacted, Conflict, Denied, Draining, FutureRevision, Internal, InvalidJson,
    InvalidKey, KeyTooLong, NoLeader, NoSpace, NotFound, NotReady, Overloaded, QuotaExceeded,
    RateLimited, Refused, RequestTooLarge, RequestTooOld, Timeout, Unauthenticated,
    UnknownParameter, UnsupportedMediaType,
};
use remex_model::{Error, Reason};
use serde_json::{Map, Value, json};
use utoipa::ToSchema;

use super::parameters::{self, IDEMPOTENCY_KEY, MESSAGE, PRETTY, Parameter};
use super::schemas::Schemas;
use crate::conventions::Problem;
use crate::native::routes::table::ROUTES;
use crate::native::wire::DryRunBody;

pub(super) const JSON: &str = "application/json";
pub(super) const NDJSON: &str = "application/x-ndjson";
pub(super) const TEXT: &str = "text/plain";
pub(super) const BYTES: &str = "application/octet-stream";

/// The errors of every request.
const ERRORS: &[ErrorCode] = &[BadRequest, UnknownParameter, Denied, Overloaded, Internal];
/// The errors of a request that contacts the cluster, if only to check its credentials.
const CLUSTER_ERRORS: &[ErrorCode] =
    &[Unauthenticated, RateLimited, NoLeader, NotReady, Draining, Timeout];
const WRITE_ERRORS: &[ErrorCode] = &[Conflict, Refused, RequestTooLarge, NoSpace, QuotaExceeded];
const BODY_ERRORS: &[ErrorCode] = &[InvalidJson, RequestTooLarge, UnsupportedMediaType];
pub(super) const KEY_ERRORS: &[ErrorCode] = &[InvalidKey, KeyTooLong];
pub(super) const REVISION_ERRORS: &[ErrorCode] = &[Compacted, FutureRevision];

/// All operations, and the schemas that they use.
#[derive(Debug, Default)]
pub(super) struct Api {
    pub(super) operations: Vec<Described>,
    pub(super) schemas: Schemas,
    pub(super) tags: Vec<Value>,
}

/// An operation whose errors are not yet responses.
#[derive(Debug)]
pub(super) struct Described {
    pub(super) method: &'static str,
    pub(super) path: &'static str,
    pub(super) fields: Value,
    /// The status and the code of each error.
    pub(super) errors: Vec<(StatusCode, &'static str)>,
}

impl Api {
    /// Begins a group of operations. Generators create a module or a class for each group.
    pub(super) fn group(&mut self, name: &str, description: &str) {
        self.tags.push(json!({ "name": name, "description": description }));
    }

    /// Describes the operation that has this id in the table of routes.
    pub(super) fn add(&mut self, id: &str, summary: &str) -> Operation<'_> {
        let (row, method) = ROUTES
            .iter()
            .find_map(|row| {
                Some((row, row.operations.iter().find(|it| it.id == id)?.method.as_str()))
            })
            .unwrap_or_else(|| panic!("the table of routes has no operation {id}"));
        let path = row.path.0;
        let placeholders =
            path.split(['{', '}']).skip(1).step_by(2).map(|it| it.trim_start_matches('*'));
        let fields = json!({
            "operationId": id,
            "summary": summary,
            "tags": [self.tags.last().expect("a group has begun")["name"]],
            "parameters": placeholders.map(parameters::in_path).collect::<Value>(),
        });
        self.operations.push(Described { method, path, fields, errors: Vec::new() });
        let described = self.operations.last_mut().expect("an operation was added");
        let mut operation =
            Operation { described, schemas: &mut self.schemas, statuses: Vec::new() };
        let (is_public, is_write) = (row.is_public, method != "GET");
        operation.errors(ERRORS);
        if is_public {
            operation.described.fields["security"] = json!([]);
        }
        if is_write || !is_public {
            operation.errors(CLUSTER_ERRORS);
        }
        if is_write {
            operation.errors(WRITE_ERRORS);
        }
        if path.contains('{') {
            operation.errors(&[NotFound]);
        }
        operation
    }
}

/// Describes one operation.
#[derive(Debug)]
pub(super) struct Operation<'a> {
    described: &'a mut Described,
    schemas: &'a mut Schemas,
    /// The responses that were added, without the usual errors.
    statuses: Vec<String>,
}

impl Operation<'_> {
    pub(super) fn details(&mut self, text: &str) -> &mut Self {
        self.described.fields["description"] = text.into();
        self
    }

    pub(super) fn query(&mut self, parameters: &[Parameter]) -> &mut Self {
        self.parameters("query", parameters)
    }

    /// Adds headers of the request.
    pub(super) fn headers(&mut self, parameters: &[Parameter]) -> &mut Self {
        self.parameters("header", parameters)
    }

    /// Adds the header `Idempotency-Key`.
    pub(super) fn idempotent(&mut self) -> &mut Self {
        self.headers(&[IDEMPOTENCY_KEY]).errors(&[RequestTooOld])
    }

    /// Adds the parameter `message`.
    pub(super) fn with_message(&mut self) -> &mut Self {
        self.query(&[MESSAGE])
    }

    /// Adds the parameter `dry_run` and its response.
    pub(super) fn dry_run(&mut self) -> &mut Self {
        let meaning =
            "Only check the request. It needs the same permissions, and has the same errors.";
        self.query(&[Parameter("dry_run", parameters::Kind::Switch, meaning)])
            .json::<DryRunBody>(202, "The request would succeed. Nothing was changed.")
    }

    /// Adds errors to those that all operations of this kind have.
    pub(super) fn errors(&mut self, codes: &[ErrorCode]) -> &mut Self {
        for &code in codes {
            let status = Problem::from(Error::new(code, "")).into_response().status();
            self.described.errors.push((status, code.as_str()));
        }
        self
    }

    /// Adds an error whose code is a reason.
    pub(super) fn reason(&mut self, reason: Reason) -> &mut Self {
        let status = Problem::from(reason.error("")).into_response().status();
        self.described.errors.push((status, reason.as_str()));
        self
    }

    /// Sets a JSON body of the request.
    pub(super) fn body<T: ToSchema>(&mut self) -> &mut Self {
        let schema = self.schemas.of::<T>();
        self.bodies(&[(JSON, schema)])
    }

    /// Sets the media types of the request body with their schemas.
    pub(super) fn bodies(&mut self, media: &[(&str, Value)]) -> &mut Self {
        self.described.fields["requestBody"] =
            json!({ "required": true, "content": content(media) });
        self.errors(BODY_ERRORS)
    }

    /// Allows a request without a body.
    pub(super) fn or_no_body(&mut self) -> &mut Self {
        self.described.fields["requestBody"]["required"] = false.into();
        self
    }

    /// Adds a JSON response.
    pub(super) fn json<T: ToSchema>(&mut self, status: u16, description: &str) -> &mut Self {
        let schema = self.schemas.of::<T>();
        self.response(status, description, &[(JSON, schema)])
    }

    /// Adds a response with its media types and their schemas. JSON comes with the parameter `pretty`.
    pub(super) fn response(
        &mut self,
        status: u16,
        description: &str,
        media: &[(&str, Value)],
    ) -> &mut Self {
        let mut response = json!({ "description": description });
        if !media.is_empty() {
            response["content"] = content(media);
        }
        if media.iter().any(|(media_type, _)| *media_type == JSON) {
            self.query(&[PRETTY]);
        }
        self.described.fields["responses"][status.to_string()] = response;
        self.statuses.push(status.to_string());
        self
    }

    /// Adds headers to the responses that were added so far.
    pub(super) fn response_headers(&mut self, headers: &[Parameter]) -> &mut Self {
        for status in &self.statuses {
            for header in headers {
                self.described.fields["responses"][status]["headers"][header.0] =
                    json!({ "description": header.2, "schema": header.schema() });
            }
        }
        self
    }

    fn parameters(&mut self, place: &str, parameters: &[Parameter]) -> &mut Self {
        let list = self.described.fields["parameters"].as_array_mut().expect("a list");
        for parameter in parameters.iter().map(|it| it.at(place)) {
            if !list.contains(&parameter) {
                list.push(parameter);
            }
        }
        self
    }
}

fn content(media: &[(&str, Value)]) -> Value {
    let entries =
        media.iter().map(|(name, schema)| ((*name).to_owned(), json!({ "schema": schema })));
    entries.collect::<Map<_, _>>().into()
}

/// Returns the media types of a stream of events.
pub(super) fn stream_of(event: Value) -> [(&'static str, Value); 2] {
    let data = json!({ "type": "string", "contentMediaType": JSON, "contentSchema": event });
    let fields = json!({ "event": text(), "id": text(), "data": data });
    [("text/event-stream", json!({ "type": "object", "properties": fields })), (NDJSON, event)]
}

pub(super) fn text() -> Value {
    json!({ "type": "string" })
}

pub(super) fn bytes() -> Value {
    json!({ "type": "string", "format": "binary" })
}
