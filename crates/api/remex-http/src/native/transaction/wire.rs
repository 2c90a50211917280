//! The types of the request and response body of a transaction.
//!
//! A request contains its parts as JSON text. Each part is parsed separately, so that an error has its position.

use std::borrow::Cow;

use serde::de::Deserializer;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::native::wire::RecordBody;

/// A transaction.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = Transaction))]
#[serde(
    default,
    deny_unknown_fields,
    expecting = "a JSON object with the lists `if`, `then` and `else`"
)]
pub(crate) struct TransactionBody<'a> {
    #[serde(borrow, rename = "if")]
    #[cfg_attr(test, schema(value_type = Vec<ConditionBody<'a>>))]
    pub(super) conditions: Vec<&'a RawValue>,
    #[serde(borrow)]
    #[cfg_attr(test, schema(value_type = Vec<OperationBody<'a>>))]
    pub(super) then: Vec<&'a RawValue>,
    #[serde(borrow, rename = "else")]
    #[cfg_attr(test, schema(value_type = Vec<OperationBody<'a>>))]
    pub(super) otherwise: Vec<&'a RawValue>,
}

/// A condition. It selects its keys like a delete, and has exactly one field with their expected state.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, expecting = "a JSON object with `key` and, for example, `revision`")]
pub(super) struct ConditionBody<'a> {
    #[serde(borrow)]
    pub(super) key: Option<Cow<'a, str>>,
    #[serde(borrow)]
    pub(super) prefix: Option<Cow<'a, str>>,
    #[serde(borrow)]
    pub(super) start: Option<Cow<'a, str>>,
    #[serde(borrow)]
    pub(super) end: Option<Cow<'a, str>>,
    pub(super) exists: Option<bool>,
    pub(super) revision: Option<u64>,
    pub(super) create_revision: Option<u64>,
    pub(super) version: Option<u64>,
    #[serde(borrow)]
    #[cfg_attr(test, schema(value_type = Option<Value>))]
    pub(super) lease: Option<&'a RawValue>,
    #[serde(borrow, default, deserialize_with = "present")]
    #[cfg_attr(test, schema(value_type = Option<Value>))]
    pub(super) value: Option<&'a RawValue>,
    #[serde(borrow)]
    pub(super) text: Option<Cow<'a, str>>,
    #[serde(borrow)]
    pub(super) base64: Option<Cow<'a, str>>,
    /// A part of a JSON value. It is compared with `to`.
    #[serde(borrow)]
    pub(super) path: Option<Cow<'a, str>>,
    #[serde(borrow, default, deserialize_with = "present")]
    #[cfg_attr(test, schema(value_type = Option<Value>))]
    pub(super) to: Option<&'a RawValue>,
    /// The relation: `=` (default), `!=`, `<` or `>`.
    #[serde(borrow)]
    pub(super) op: Option<Cow<'a, str>>,
}

/// An operation. Exactly one field must be set.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, expecting = "a JSON object with `put`, `delete`, `get` or `txn`")]
pub(super) struct OperationBody<'a> {
    #[serde(borrow)]
    #[cfg_attr(test, schema(value_type = Option<PutBody<'a>>))]
    pub(super) put: Option<&'a RawValue>,
    #[serde(borrow)]
    #[cfg_attr(test, schema(value_type = Option<DeleteBody<'a>>))]
    pub(super) delete: Option<&'a RawValue>,
    #[serde(borrow)]
    #[cfg_attr(test, schema(value_type = Option<GetBody<'a>>))]
    pub(super) get: Option<&'a RawValue>,
    #[serde(borrow)]
    #[cfg_attr(test, schema(value_type = Option<TransactionBody<'a>>, no_recursion))]
    pub(super) txn: Option<&'a RawValue>,
}

/// A put. Exactly one of `value`, `text` and `base64` must be set, as in a batch.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = PutOperation))]
#[serde(deny_unknown_fields, expecting = "a JSON object with `key` and `value`")]
pub(super) struct PutBody<'a> {
    #[serde(borrow)]
    pub(super) key: Cow<'a, str>,
    #[serde(borrow, default, deserialize_with = "present")]
    #[cfg_attr(test, schema(value_type = Option<Value>))]
    pub(super) value: Option<&'a RawValue>,
    #[serde(borrow)]
    pub(super) text: Option<Cow<'a, str>>,
    #[serde(borrow)]
    pub(super) base64: Option<Cow<'a, str>>,
    pub(super) json: Option<bool>,
    #[serde(borrow)]
    pub(super) lease: Option<Cow<'a, str>>,
}

/// A delete of one key (`key`), of the keys with a prefix (`prefix`), or of a range (`start`, `end`).
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = DeleteOperation))]
#[serde(deny_unknown_fields, expecting = "a JSON object with `key` or `prefix`")]
pub(super) struct DeleteBody<'a> {
    #[serde(borrow)]
    pub(super) key: Option<Cow<'a, str>>,
    #[serde(borrow)]
    pub(super) prefix: Option<Cow<'a, str>>,
    #[serde(borrow)]
    pub(super) start: Option<Cow<'a, str>>,
    #[serde(borrow)]
    pub(super) end: Option<Cow<'a, str>>,
}

/// A read. It selects its keys like a delete.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = GetOperation))]
#[serde(deny_unknown_fields, expecting = "a JSON object with `key` or `prefix`")]
pub(super) struct GetBody<'a> {
    #[serde(borrow)]
    pub(super) key: Option<Cow<'a, str>>,
    #[serde(borrow)]
    pub(super) prefix: Option<Cow<'a, str>>,
    #[serde(borrow)]
    pub(super) start: Option<Cow<'a, str>>,
    #[serde(borrow)]
    pub(super) end: Option<Cow<'a, str>>,
    /// Maximum number of keys.
    pub(super) limit: Option<usize>,
}

/// Deserializes `null` as a value. Without this function it would be the same as a missing field.
fn present<'de: 'a, 'a, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<&'a RawValue>, D::Error> {
    <&RawValue>::deserialize(deserializer).map(Some)
}

/// Response to a transaction.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = TransactionResult))]
pub(crate) struct ResponseBody<'a> {
    /// Whether all conditions held.
    pub(super) succeeded: bool,
    pub(super) revision: u64,
    /// The results of the operations in `then` or `else`.
    pub(super) results: Vec<OperationResultBody<'a>>,
}

/// The result of one operation.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub(super) enum OperationResultBody<'a> {
    Put {
        create_revision: u64,
        version: u64,
    },
    Delete {
        deleted: u64,
    },
    Get(KeysBody<'a>),
    Txn {
        succeeded: bool,
        #[cfg_attr(test, schema(no_recursion))]
        results: Vec<OperationResultBody<'a>>,
    },
}

/// The keys that a read has returned.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = GetResult))]
pub(super) struct KeysBody<'a> {
    pub(super) items: Vec<RecordBody<'a>>,
    /// Whether keys are missing in `items`.
    pub(super) more: bool,
}
