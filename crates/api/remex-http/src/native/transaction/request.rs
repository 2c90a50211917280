//! Converts the request body of a transaction.
#![warn(clippy::wildcard_enum_match_arm, clippy::indexing_slicing)]

use std::fmt::Display;

use bytes::Bytes;
use remex_input::hint::for_http;
use remex_model::{
    Comparison, Error, ErrorCode, Field, Key, KeyRange, Limits, List, Operation, Relation,
    Transaction, Write,
};
use remex_ops::json::Plain;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::wire::{ConditionBody, DeleteBody, GetBody, OperationBody, PutBody, TransactionBody};
use crate::native::value;
use crate::parse::key_text;

const TRANSACTION_HINT: &str = r#"a transaction is {"if":[{"key":"a","revision":5}],"then":[{"put":{"key":"a","value":1}}],"else":[{"get":{"key":"a"}}]}"#;
const KEYS_HINT: &str =
    r#"select keys with {"key":"a"}, {"prefix":"app/"}, or {"start":"a","end":"b"}"#;
const CONDITION_HINT: &str = r#"examples of conditions: {"key":"a","exists":false}, {"key":"a","revision":5}, {"key":"a","value":"on"}, {"key":"a","path":"/size","op":">","to":3}"#;

/// Converts a request body to a transaction.
///
/// # Errors
/// The error has the position of the invalid part, such as `then[2].put`.
pub(crate) fn transaction(body: &[u8], limits: &Limits) -> Result<Transaction, Error> {
    let parsed: &RawValue = serde_json::from_slice(body).map_err(|error| {
        Error::new(ErrorCode::InvalidJson, format!("the request body is not JSON: {error}"))
            .hint(TRANSACTION_HINT)
    })?;
    convert(parsed, limits, 1).map_err(|Invalid { position, mut error }| {
        if !position.is_empty() {
            error.detail = format!("{position}: {}", error.detail);
        }
        error
    })
}

/// The error of an invalid part of the request.
#[derive(Debug)]
struct Invalid {
    /// Position of the part in the request, such as `then[2].put`.
    position: String,
    error: Error,
}

impl From<Error> for Invalid {
    fn from(error: Error) -> Self {
        Self { position: String::new(), error }
    }
}

impl Invalid {
    /// Adds the position of the part that contains the invalid part.
    fn within(mut self, outer: impl Display) -> Self {
        let dot = if self.position.is_empty() { "" } else { "." };
        self.position = format!("{outer}{dot}{}", self.position);
        self
    }
}

fn invalid(detail: impl Into<String>, hint: &str) -> Error {
    Error::new(ErrorCode::BadRequest, detail).hint(hint)
}

/// Parses a part of the request. `hint` has an example of it.
fn parse<'a, T: Deserialize<'a>>(json: &'a RawValue, hint: &str) -> Result<T, Error> {
    serde_json::from_str(json.get()).map_err(|error| {
        let detail = error.to_string();
        // The text ends with a line and a column within this part, which would be misleading.
        let detail = detail.rsplit_once(" at line ").map_or(&*detail, |(detail, _)| detail);
        invalid(detail, hint)
    })
}

/// Parses a part of the request that must be a JSON object.
fn object<'a, T: Deserialize<'a>>(json: &'a RawValue, hint: &str) -> Result<T, Error> {
    // `serde` would accept a list with the fields in their order.
    if json.get().starts_with('[') {
        return Err(invalid("expected a JSON object instead of a list", hint));
    }
    parse(json, hint)
}

/// Converts a transaction. The outermost transaction has the depth 1.
fn convert(json: &RawValue, limits: &Limits, depth: u32) -> Result<Transaction, Invalid> {
    if depth > Transaction::DEPTH_MAX {
        return Err(Transaction::too_deep().into());
    }
    let body: TransactionBody<'_> = object(json, TRANSACTION_HINT)?;
    let comparisons = body.conditions.into_iter().enumerate().map(|(position, json)| {
        comparison(json).map_err(|error| Invalid::from(error).within(format!("if[{position}]")))
    });
    let branch = |name: &str, operations: Vec<&RawValue>| {
        let operations = operations.into_iter().enumerate().map(|(position, json)| {
            operation(json, limits, depth)
                .map_err(|error| error.within(format!("{name}[{position}]")))
        });
        operations.collect::<Result<_, _>>()
    };
    Ok(Transaction {
        comparisons: comparisons.collect::<Result<_, _>>()?,
        then: branch("then", body.then)?,
        otherwise: branch("else", body.otherwise)?,
    })
}

fn operation(json: &RawValue, limits: &Limits, depth: u32) -> Result<Operation, Invalid> {
    let OperationBody { put, delete, get, txn } = object(json, TRANSACTION_HINT)?;
    let within = |name: &'static str| move |error: Error| Invalid::from(error).within(name);
    match (put, delete, get, txn) {
        (Some(json), None, None, None) => {
            self::put(json).map(Operation::Write).map_err(within("put"))
        }
        (None, Some(json), None, None) => {
            self::delete(json).map(Operation::Write).map_err(within("delete"))
        }
        (None, None, Some(json), None) => {
            self::get(json, limits).map(Operation::Read).map_err(within("get"))
        }
        (None, None, None, Some(json)) => match convert(json, limits, depth + 1) {
            Ok(inner) => Ok(Operation::Write(Write::Transaction(Box::new(inner)))),
            Err(error) => Err(error.within("txn")),
        },
        _ => {
            let detail = "an operation must have exactly one of `put`, `delete`, `get` and `txn`";
            Err(invalid(detail, TRANSACTION_HINT).into())
        }
    }
}

fn put(json: &RawValue) -> Result<Write, Error> {
    let body: PutBody<'_> = object(json, TRANSACTION_HINT)?;
    Ok(Write::Put {
        key: key_text(body.key.as_bytes()).map(Key::from)?,
        value: value::of_put(body.value, body.text.as_deref(), body.base64.as_deref(), body.json)?,
        lease: body.lease.as_deref().map_or(Ok(0), lease)?,
    })
}

fn delete(json: &RawValue) -> Result<Write, Error> {
    let DeleteBody { key, prefix, start, end } = object(json, KEYS_HINT)?;
    let range = range([key.as_deref(), prefix.as_deref(), start.as_deref(), end.as_deref()])?;
    if range == KeyRange::all() {
        let detail = "a transaction cannot delete every key";
        return Err(invalid(detail, &for_http("to delete every key, send DELETE /v1/kv?all=true")));
    }
    Ok(match range.as_key() {
        Some(key) => Write::Delete { key },
        None => Write::DeleteRange { range },
    })
}

fn get(json: &RawValue, limits: &Limits) -> Result<List, Error> {
    let GetBody { key, prefix, start, end, limit } = object(json, KEYS_HINT)?;
    let range = range([key.as_deref(), prefix.as_deref(), start.as_deref(), end.as_deref()])?;
    let max = limits.list_keys_max;
    let limit = limit.unwrap_or(max);
    if !(1..=max).contains(&limit) {
        let detail = format!("`limit` is {limit}; it must be from 1 to {max}");
        return Err(invalid(detail, "correct or omit `limit`"));
    }
    Ok(List { range, limit, ..List::default() })
}

/// Returns the range of the fields `key`, `prefix`, `start` and `end`.
fn range(fields: [Option<&str>; 4]) -> Result<KeyRange, Error> {
    let bytes = |text: &str| Bytes::copy_from_slice(text.as_bytes());
    match fields {
        [Some(key), None, None, None] => {
            key_text(key.as_bytes()).map(|key| KeyRange::single(&Key::from(key)))
        }
        [None, Some(prefix), None, None] => Ok(KeyRange::prefix(bytes(prefix))),
        [None, None, Some(start), end] => Ok(KeyRange { start: bytes(start), end: end.map(bytes) }),
        _ => Err(invalid(
            "exactly one of `key`, `prefix` and `start` must select the keys",
            KEYS_HINT,
        )),
    }
}

fn comparison(json: &RawValue) -> Result<Comparison, Error> {
    let body: ConditionBody<'_> = object(json, CONDITION_HINT)?;
    let range = range([
        body.key.as_deref(),
        body.prefix.as_deref(),
        body.start.as_deref(),
        body.end.as_deref(),
    ])?;
    let relation = match (body.exists, body.op.as_deref()) {
        (Some(_), Some(_)) => {
            return Err(invalid("`exists` cannot be combined with `op`", CONDITION_HINT));
        }
        // Keys that do not exist have the version 0.
        (Some(true), None) | (None, Some("!=")) => Relation::NotEqual,
        (Some(false), None) | (None, None | Some("=")) => Relation::Equal,
        (None, Some("<")) => Relation::Less,
        (None, Some(">")) => Relation::Greater,
        (None, Some(other)) => {
            let detail = format!("`op` is `{other}`; it must be `=`, `!=`, `<` or `>`");
            return Err(invalid(detail, CONDITION_HINT));
        }
    };
    let mut fields = fields(&body, relation)?;
    match (fields.pop(), fields.pop()) {
        (Some(field), None) => Ok(Comparison { range, relation, field }),
        _ => {
            let detail = "a condition must have exactly one of `exists`, `revision`, \
                          `create_revision`, `version`, `lease`, `value`, `text`, `base64` and `path`";
            Err(invalid(detail, CONDITION_HINT))
        }
    }
}

/// Returns the compared fields of a condition. A valid condition has exactly one.
fn fields(body: &ConditionBody<'_>, relation: Relation) -> Result<Vec<Field>, Error> {
    let mut fields = Vec::new();
    fields.extend(body.exists.map(|_| Field::Version(0)));
    fields.extend(body.revision.map(Field::ModRevision));
    fields.extend(body.create_revision.map(Field::CreateRevision));
    fields.extend(body.version.map(Field::Version));
    if let Some(id) = &body.lease {
        // Other numbers are ambiguous, because ids are hexadecimal.
        fields.push(Field::Lease(match serde_json::from_str::<String>(id.get()) {
            Ok(id) => lease(&id)?,
            Err(_) if id.get() == "0" => 0,
            Err(_) => {
                let detail = format!("`lease` is `{id}`, which is neither a string nor 0");
                return Err(invalid(detail, "write the id of the lease in quotes"));
            }
        }));
    }
    if let Some(value) = body.value {
        fields.push(json_field("value", "", value, relation)?);
    }
    for (text, base64) in [(body.text.as_deref(), None), (None, body.base64.as_deref())] {
        if text.is_some() || base64.is_some() {
            fields.push(Field::Value(value::of_put(None, text, base64, None)?.bytes));
        }
    }
    match (&body.path, body.to) {
        (Some(path), Some(to)) => fields.push(json_field("to", path, to, relation)?),
        (None, None) => {}
        _ => return Err(invalid("`path` and `to` must be used together", CONDITION_HINT)),
    }
    Ok(fields)
}

/// Returns the comparison with a JSON value. `name` is the field of the request that has this value.
fn json_field(
    name: &str,
    pointer: &str,
    operand: &RawValue,
    relation: Relation,
) -> Result<Field, Error> {
    if !(pointer.is_empty() || pointer.starts_with('/')) {
        let detail = format!("`path` is `{pointer}`; it must start with `/`");
        return Err(invalid(
            detail,
            "a path is a JSON Pointer (RFC 6901), such as /servers/0/port",
        ));
    }
    // Some JSON can be stored, but not compared: numbers outside of the range of `f64`, and deeply nested values.
    parse::<Plain>(operand, CONDITION_HINT).map_err(|error| {
        invalid(format!("`{name}`: {}", error.detail), "compare smaller values")
    })?;
    let has_order = operand.get().starts_with(|first| matches!(first, '"' | '-' | '0'..='9'));
    if matches!(relation, Relation::Less | Relation::Greater) && !has_order {
        let detail = format!("`<` and `>` need a number or a text in `{name}`");
        return Err(invalid(detail, CONDITION_HINT));
    }
    let operand = Bytes::copy_from_slice(operand.get().as_bytes());
    Ok(Field::Json { pointer: pointer.to_owned(), operand })
}

/// Parses the id of a lease: up to 16 hexadecimal digits.
fn lease(text: &str) -> Result<u64, Error> {
    crate::native::lease::parse(text).map_err(|_without_field_name| {
        let detail = format!("`lease` is `{text}`, which is not the id of a lease");
        invalid(detail, "an id is a hexadecimal number up to 7fffffffffffffff")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn convert(body: &str) -> Result<Transaction, Error> {
        transaction(body.as_bytes(), &Limits::default())
    }

    #[test]
    fn error_has_position_and_field() {
        for (body, detail) in [
            ("[]", "expected a JSON object instead of a list"),
            (r#"{"els":[]}"#, "unknown field `els`"),
            (
                r#"{"then":[{"put":{"key":"a","value":1}},{"pt":{}}]}"#,
                "then[1]: unknown field `pt`",
            ),
            (r#"{"then":[{"put":{"key":"a","valu":1}}]}"#, "then[0].put: unknown field `valu`"),
            (r#"{"then":[{"put":{"value":1}}]}"#, "then[0].put: missing field `key`"),
            (r#"{"then":[{"put":{"key":"a","value":1,"text":"1"}}]}"#, "then[0].put: a put must"),
            (r#"{"then":[{"put":{"key":"\n","value":1}}]}"#, "then[0].put: character 1 of the key"),
            (r#"{"then":[{"put":{},"get":{}}]}"#, "then[0]: an operation must have exactly one"),
            (r#"{"then":[{"delete":["a"]}]}"#, "then[0].delete: expected a JSON object instead"),
            (r#"{"then":[{}]}"#, "then[0]: an operation must have exactly one"),
            (r#"{"else":[{"get":{"key":"a","prefix":"b"}}]}"#, "else[0].get: exactly one of `key`"),
            (r#"{"else":[{"get":{"key":"a","limit":0}}]}"#, "else[0].get: `limit` is 0"),
            (r#"{"else":[{"delete":{"prefix":""}}]}"#, "else[0].delete: a transaction cannot"),
            (
                r#"{"then":[{"txn":{"else":[{"delete":{}}]}}]}"#,
                "then[0].txn.else[0].delete: exactly",
            ),
            (r#"{"then":[{"txn":{"thn":[]}}]}"#, "then[0].txn: unknown field `thn`"),
            (r#"{"if":[{"key":"a"}]}"#, "if[0]: a condition must have exactly one of `exists`"),
            (r#"{"if":[{"key":"a","revision":1,"exists":true}]}"#, "if[0]: a condition must have"),
            (r#"{"if":[{"key":"a","exists":true,"op":"="}]}"#, "if[0]: `exists` cannot"),
            (r#"{"if":[{"key":"a","revision":1,"to":2}]}"#, "if[0]: `path` and `to` must"),
            (r#"{"if":[{"key":"a","path":"b","to":2}]}"#, "if[0]: `path` is `b`"),
            (r#"{"if":[{"key":"a","revision":1,"op":">="}]}"#, "if[0]: `op` is `>=`"),
            (r#"{"if":[{"key":"a","value":[1],"op":">"}]}"#, "if[0]: `<` and `>` need a number"),
            (r#"{"if":[{"key":"a","value":1e999}]}"#, "if[0]: `value`: number out of range"),
            (r#"{"if":[{"key":"a","lease":"x"}]}"#, "if[0]: `lease` is `x`"),
            (r#"{"if":[{"key":"a","revision":-1}]}"#, "if[0]: invalid value: integer `-1`"),
        ] {
            let error = convert(body).unwrap_err();
            assert_eq!(error.code == ErrorCode::BadRequest, !body.contains("\\n"), "{error}");
            assert!(error.detail.starts_with(detail), "{body}: {}", error.detail);
        }
        assert_eq!(convert(r#"{"then":["#).unwrap_err().code, ErrorCode::InvalidJson);
    }

    #[test]
    fn conditions_become_comparisons() {
        let comparison = |condition: &str| {
            let transaction = convert(&format!(r#"{{"if":[{condition}]}}"#)).unwrap();
            let [comparison] = &transaction.comparisons[..] else { panic!("{transaction:?}") };
            assert_eq!(comparison.range, KeyRange::single(&"a".into()));
            (comparison.relation, comparison.field.clone())
        };
        let json = |pointer: &str, operand: &'static str| Field::Json {
            pointer: pointer.to_owned(),
            operand: operand.into(),
        };
        for (condition, relation, field) in [
            (r#"{"key":"a","exists":false}"#, Relation::Equal, Field::Version(0)),
            (r#"{"key":"a","exists":true}"#, Relation::NotEqual, Field::Version(0)),
            (r#"{"key":"a","revision":5,"op":"<"}"#, Relation::Less, Field::ModRevision(5)),
            (r#"{"key":"a","create_revision":5}"#, Relation::Equal, Field::CreateRevision(5)),
            (r#"{"key":"a","version":5,"op":">"}"#, Relation::Greater, Field::Version(5)),
            (r#"{"key":"a","lease":"2A"}"#, Relation::Equal, Field::Lease(42)),
            (r#"{"key":"a","value":null}"#, Relation::Equal, json("", "null")),
            (r#"{"key":"a","text":"1","op":"!="}"#, Relation::NotEqual, Field::Value("1".into())),
            (r#"{"key":"a","base64":"AP8="}"#, Relation::Equal, Field::Value(vec![0, 255].into())),
            (r#"{"key":"a","path":"/b","to": [1 ]}"#, Relation::Equal, json("/b", "[1 ]")),
        ] {
            assert_eq!(comparison(condition), (relation, field), "{condition}");
        }
    }

    fn check_nesting(rejected_depth: usize) {
        let nested = |depth: usize| {
            let open = r#"{"then":[{"txn":"#.repeat(depth - 1);
            format!("{open}{{}}{}", "}]}".repeat(depth - 1))
        };
        assert!(convert(&nested(8)).is_ok());
        let detail = convert(&nested(rejected_depth)).unwrap_err().detail;
        assert!(detail.ends_with("more than 8 levels of nested transactions"), "{detail}");
    }

    #[test]
    fn transaction_with_too_many_levels_is_rejected() {
        check_nesting(5_000);
    }

    #[test]
    #[ignore = "slow"]
    fn deeply_nested_transaction_is_rejected() {
        check_nesting(100_000);
    }
}
