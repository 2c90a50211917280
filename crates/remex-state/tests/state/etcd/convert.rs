//! Converts requests of etcd's JSON gateway into commands, and their outcomes into responses of etcd.
//!
//! These parts of etcd's API have no equivalent in Remex:
//! - sorting by other fields than the key, and filters for the revisions of keys
//! - reads of earlier revisions in a transaction
//! - `ignore_lease` of a put

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use remex_model::{
    Command, Comparison, Error, ErrorCode, Failure, Field, Item, Key, KeyRange, Limits, List,
    ListResponse, Operation, OperationResult, Order, Outcome, ReadOptions, Record, Relation,
    Revision, Transaction, Value, Write, WriteResult, Written,
};
use serde_json::{Value as Json, json};

/// A failed request: the error text of etcd without its prefix `etcdserver: `.
pub(crate) type Refused = &'static str;

const LEASE_TTL_MAX: u64 = 9_000_000_000;

/// Converts a request that changes keys or leases.
pub(crate) fn command(path: &str, body: &Json) -> Result<Command, Refused> {
    let lease = number(body, "ID");
    let write = match path {
        "lease/grant" if number(body, "TTL") > LEASE_TTL_MAX => {
            return Err("too large lease TTL");
        }
        "lease/grant" => Write::GrantLease { lease, ttl_ms: number(body, "TTL") * 1000 },
        "lease/keepalive" => Write::RenewLease { lease },
        "lease/revoke" => Write::RevokeLease { lease },
        _ => {
            let mut operations = operations(&as_operation(path, body))?;
            match operations.pop() {
                // Only a transaction deletes a whole range at one revision.
                Some(Operation::Write(write)) if !matches!(write, Write::DeleteRange { .. }) => {
                    write
                }
                last => {
                    let then = operations.into_iter().chain(last).collect();
                    Write::Transaction(Box::new(Transaction { then, ..Transaction::default() }))
                }
            }
        }
    };
    Ok(Command { writes: vec![write], ..Command::default() })
}

/// Converts the outcome of a command from [`command`].
pub(crate) fn response(path: &str, body: &Json, outcome: Outcome) -> Result<Json, Refused> {
    let Written { revision, mut results, .. } = match outcome {
        Outcome::Written(written) => written,
        // etcd reports a missing lease with a time to live of 0.
        Outcome::Failed { revision, .. } if path == "lease/keepalive" => {
            let response = message([header(revision), ("ID", text(number(body, "ID")))]);
            return Ok(json!({ "result": response }));
        }
        Outcome::Failed { failure, .. } => return Err(text_of_failure(&failure)),
        Outcome::Refused(_) | Outcome::KeyReused { .. } => {
            unreachable!("the command has no conditions and no idempotency key")
        }
    };
    let result = results.pop().expect("the command has one write");
    Ok(match result {
        WriteResult::Lease { lease, ttl_ms } => {
            let response =
                message([header(revision), ("ID", text(lease)), ("TTL", text(ttl_ms / 1000))]);
            if path == "lease/keepalive" { json!({ "result": response }) } else { response }
        }
        _ if path == "lease/revoke" => message([header(revision)]),
        result => {
            let results = match result {
                WriteResult::Transaction(inner) if path != "kv/txn" => inner.results,
                result => vec![OperationResult::Write(result)],
            };
            let mut revisions = Revisions::of(revision, &results);
            let operation = as_operation(path, body);
            let (_, mut response) = respond(&operation, &mut results.into_iter(), &mut revisions);
            let (name, value) = header(revision);
            response[name] = value;
            response
        }
    })
}

/// Converts the body of a `request_range`.
pub(crate) fn list(body: &Json) -> Result<List, Refused> {
    let max = Limits::default().list_keys_max;
    let limit = match usize::try_from(number(body, "limit")) {
        _ if is_set(body, "count_only") => 1,
        Ok(0) | Err(_) => max,
        Ok(limit) => limit.min(max),
    };
    let at = Some(Revision(number(body, "revision"))).filter(|at| at.get() > 0);
    Ok(List {
        range: range(body)?,
        limit,
        order: if body["sort_order"] == "DESCEND" { Order::Descending } else { Order::Ascending },
        keys_only: is_set(body, "keys_only"),
        count_max: u64::MAX,
        options: ReadOptions { at, ..ReadOptions::default() },
        ..List::default()
    })
}

/// Converts a page. `revision` is the current revision of the store.
pub(crate) fn page(body: &Json, page: ListResponse, revision: Revision) -> Json {
    let count = ("count", text(page.count.unwrap_or_default()));
    if is_set(body, "count_only") {
        return message([header(revision), count]);
    }
    let items = page.items.into_iter().map(|Item { key, record }| key_value(&key, &record));
    message([header(revision), ("kvs", items.collect()), ("more", page.more.into()), count])
}

pub(crate) fn text_of_error(error: &Error) -> Refused {
    match error.code {
        ErrorCode::BadRequest if error.detail.contains("more than once") => {
            "duplicate key given in txn request"
        }
        ErrorCode::RequestTooLarge => "too many operations in txn request",
        _ => panic!("etcd has no error for {error:?}"),
    }
}

fn text_of_failure(failure: &Failure) -> Refused {
    match failure {
        Failure::LeaseNotFound(_) => "requested lease not found",
        Failure::LeaseExists(_) => "lease already exists",
        Failure::KeyNotFound(_) => "key not found",
        Failure::TooManyKeys
        | Failure::TooManySessions
        | Failure::Rejected(_)
        | Failure::TooManyLeases
        | Failure::TooMuchJson => panic!("etcd does not have this limit"),
        Failure::SessionEnded(_) | Failure::RequestTooOld(_) => {
            unreachable!("the command has no idempotency key")
        }
    }
}

/// Returns a request as an operation of a transaction.
fn as_operation(path: &str, body: &Json) -> Json {
    match path {
        "kv/put" => json!({ "request_put": body }),
        "kv/deleterange" => json!({ "request_delete_range": body }),
        "kv/txn" => json!({ "request_txn": body }),
        other => panic!("unknown path {other}"),
    }
}

fn parts(operation: &Json) -> Option<(&str, &Json)> {
    operation.as_object()?.iter().next().map(|(kind, body)| (kind.as_str(), body))
}

/// Converts one operation of a transaction. A delete that returns all deleted keys needs two operations.
fn operations(operation: &Json) -> Result<Vec<Operation>, Refused> {
    let (kind, body) = parts(operation).ok_or("key not found")?;
    if kind == "request_txn" {
        let inner = Write::Transaction(Box::new(transaction(body)?));
        return Ok(vec![Operation::Write(inner)]);
    }
    let (range, key) = (range(body)?, Key::new(bytes(body, "key")));
    let (value, lease) = (bytes(body, "value"), number(body, "lease"));
    let write = match kind {
        "request_range" => return Ok(vec![Operation::Read(list(body)?)]),
        "request_put" if !is_set(body, "ignore_value") => {
            Write::Put { key, value: Value::raw(value), lease }
        }
        "request_put" if value.is_empty() => Write::SetLease { key, lease },
        "request_put" => return Err("value is provided"),
        "request_delete_range" if body.get("range_end").is_none() => Write::Delete { key },
        "request_delete_range" => {
            let limit = Limits::default().list_keys_max;
            let read = List { limit, range: range.clone(), ..List::default() };
            let read = is_set(body, "prev_kv").then_some(Operation::Read(read));
            let delete = Operation::Write(Write::DeleteRange { range });
            return Ok(read.into_iter().chain([delete]).collect());
        }
        other => panic!("unknown operation {other}"),
    };
    Ok(vec![Operation::Write(write)])
}

fn transaction(body: &Json) -> Result<Transaction, Refused> {
    let branch = |name: &str| -> Result<Vec<Operation>, Refused> {
        let operations = array(body, name).iter().map(operations);
        Ok(operations.collect::<Result<Vec<_>, _>>()?.concat())
    };
    Ok(Transaction {
        comparisons: array(body, "compare").iter().map(comparison).collect::<Result<_, _>>()?,
        then: branch("success")?,
        otherwise: branch("failure")?,
    })
}

fn comparison(body: &Json) -> Result<Comparison, Refused> {
    let field = match body["target"].as_str() {
        None | Some("VERSION") => Field::Version(number(body, "version")),
        Some("CREATE") => Field::CreateRevision(number(body, "create_revision")),
        Some("MOD") => Field::ModRevision(number(body, "mod_revision")),
        Some("LEASE") => Field::Lease(number(body, "lease")),
        Some("VALUE") => Field::Value(bytes(body, "value")),
        Some(other) => panic!("unknown target {other}"),
    };
    let relation = match body["result"].as_str() {
        None | Some("EQUAL") => Relation::Equal,
        Some("NOT_EQUAL") => Relation::NotEqual,
        Some("LESS") => Relation::Less,
        Some("GREATER") => Relation::Greater,
        Some(other) => panic!("unknown relation {other}"),
    };
    Ok(Comparison { range: range(body)?, relation, field })
}

fn range(body: &Json) -> Result<KeyRange, Refused> {
    let (start, end) = (bytes(body, "key"), bytes(body, "range_end"));
    match &end[..] {
        _ if start.is_empty() => Err("key is not provided"),
        b"" => Ok(KeyRange::single(&Key::new(start))),
        b"\0" => Ok(KeyRange { start, end: None }),
        _ => Ok(KeyRange { start, end: Some(end) }),
    }
}

/// The revisions before and after a transaction. The response to a delete has the revision after the
/// transaction if it or an earlier operation has changed a key.
struct Revisions {
    current: Revision,
    after: Revision,
}

impl Revisions {
    fn of(after: Revision, results: &[OperationResult]) -> Self {
        let before = Revision(after.get() - u64::from(results.iter().any(has_changed)));
        Self { current: before, after }
    }
}

fn has_changed(result: &OperationResult) -> bool {
    match result {
        OperationResult::Read(_)
        | OperationResult::Write(WriteResult::Lease { .. } | WriteResult::Set) => false,
        OperationResult::Write(WriteResult::Put { .. }) => true,
        OperationResult::Write(WriteResult::Deleted { count, .. }) => *count > 0,
        OperationResult::Write(WriteResult::Transaction(inner)) => {
            inner.results.iter().any(has_changed)
        }
    }
}

/// Returns the name and the value of the response to an operation.
fn respond(
    operation: &Json,
    results: &mut std::vec::IntoIter<OperationResult>,
    revisions: &mut Revisions,
) -> (&'static str, Json) {
    let (kind, body) = parts(operation).expect("the operation was converted before");
    let result = results.next().expect("each operation has a result");
    if has_changed(&result)
        && !matches!(result, OperationResult::Write(WriteResult::Transaction(_)))
    {
        revisions.current = revisions.after;
    }
    let previous = |record: Option<Record>| {
        let record = record.filter(|_| is_set(body, "prev_kv"));
        record.map_or(Json::Null, |record| key_value(&Key::new(bytes(body, "key")), &record))
    };
    match result {
        OperationResult::Read(found) if kind == "request_delete_range" => {
            let found = found.expect("the request was not repeated");
            let (name, mut response) = respond(&json!({ kind: {} }), results, revisions);
            let records = found.items.iter().map(|item| key_value(&item.key, &item.record));
            if !found.items.is_empty() {
                response["prev_kvs"] = records.collect();
            }
            (name, response)
        }
        OperationResult::Read(found) => {
            let found = found.expect("the request was not repeated");
            let revision = found.revision;
            ("response_range", page(body, found, revision))
        }
        OperationResult::Write(WriteResult::Put { previous: record, .. }) => {
            ("response_put", message([header(revisions.current), ("prev_kv", previous(record))]))
        }
        OperationResult::Write(WriteResult::Deleted { count, previous: record }) => {
            let records = Some(previous(record)).filter(|record| !record.is_null());
            let records = ("prev_kvs", records.into_iter().collect());
            let response = message([header(revisions.current), ("deleted", text(count)), records]);
            ("response_delete_range", response)
        }
        OperationResult::Write(WriteResult::Transaction(inner)) => {
            let branch = array(body, if inner.succeeded { "success" } else { "failure" });
            let mut results = inner.results.into_iter();
            let responses = branch.iter().map(|operation| {
                let (name, response) = respond(operation, &mut results, revisions);
                json!({ name: response })
            });
            let responses = ("responses", responses.collect());
            let header = ("header", json!({}));
            ("response_txn", message([header, ("succeeded", inner.succeeded.into()), responses]))
        }
        OperationResult::Write(WriteResult::Lease { .. } | WriteResult::Set) => {
            unreachable!("a transaction changes neither leases nor settings")
        }
    }
}

fn key_value(key: &Key, record: &Record) -> Json {
    message([
        ("key", BASE64.encode(key.as_bytes()).into()),
        ("create_revision", text(record.create_revision.get())),
        ("mod_revision", text(record.mod_revision.get())),
        ("version", text(record.version)),
        ("value", BASE64.encode(&record.value.bytes).into()),
        ("lease", text(record.lease)),
    ])
}

pub(crate) fn header(revision: Revision) -> (&'static str, Json) {
    ("header", json!({ "revision": text(revision.get()) }))
}

/// Returns a message without the fields that have their default value. The gateway omits them too.
pub(crate) fn message<const N: usize>(fields: [(&str, Json); N]) -> Json {
    let defaults = [json!(null), json!(false), json!("0"), json!(""), json!([])];
    let fields = fields.into_iter().filter(|(_, value)| !defaults.contains(value));
    fields.map(|(name, value)| (name.to_owned(), value)).collect()
}

pub(crate) fn text(number: u64) -> Json {
    number.to_string().into()
}

pub(crate) fn number(body: &Json, name: &str) -> u64 {
    body[name].as_u64().unwrap_or_default()
}

fn is_set(body: &Json, name: &str) -> bool {
    body[name] == true
}

fn array<'a>(body: &'a Json, name: &str) -> &'a [Json] {
    body[name].as_array().map_or(&[], Vec::as_slice)
}

fn bytes(body: &Json, name: &str) -> Bytes {
    let text = body[name].as_str().unwrap_or_default();
    BASE64.decode(text).expect("the request has valid base64").into()
}

pub(crate) fn encode(bytes: &[u8]) -> String {
    BASE64.encode(bytes)
}
