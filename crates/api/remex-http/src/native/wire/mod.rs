//! The types of request and response bodies. They are converted by hand, never stored, and not shared with other
//! protocols. Ids are strings. Terms, indexes and revisions are numbers.

use std::borrow::Cow;

use remex_model::{
    Admin, ClusterProblem, ClusterView, DiskUsage, EngineUsage, HealthCheck, Key, LogUsage,
    NodeInfo, NodeStatus, QuorumView, Record,
};
use remex_ops::diff::Hunk;
use serde::de::Deserializer;
use serde::ser::Serializer;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

pub(crate) use self::member::MemberBody;
use super::lease;
use super::value::{BytesBody, ValueFields};
use crate::conventions::CheckBody;

/// A key as JSON, like [`BytesBody`].
#[derive(Debug)]
pub(crate) struct KeyBody<'a>(pub(crate) &'a Key);

impl Serialize for KeyBody<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        BytesBody(self.0.as_bytes()).serialize(serializer)
    }
}

/// A key with its value and metadata: an item of a listing, and the response to `?meta` and `?prev`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct RecordBody<'a> {
    key: KeyBody<'a>,
    #[serde(flatten)]
    value: Option<ValueFields<'a>>,
    /// Revision of the last write to the key.
    revision: u64,
    create_revision: u64,
    /// Number of writes to the key since its creation.
    version: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    lease: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    time: Option<String>,
}

impl<'a> RecordBody<'a> {
    pub(crate) fn new(key: &'a Key, record: &'a Record) -> Self {
        Self { value: Some((&record.value).into()), ..Self::without_value(key, record) }
    }

    pub(crate) fn without_value(key: &'a Key, record: &'a Record) -> Self {
        Self {
            key: KeyBody(key),
            value: None,
            revision: record.mod_revision.get(),
            create_revision: record.create_revision.get(),
            version: record.version,
            lease: (record.lease != 0).then(|| lease::text(record.lease)),
            // The time of a write that was adopted from etcd is unknown.
            time: if record.time_ms == 0 { None } else { time_text(record.time_ms) },
        }
    }
}

/// Formats milliseconds since 1970 with a fixed number of digits, so that times are sorted correctly as text.
pub(crate) fn time_text(time_ms: u64) -> Option<String> {
    let time = jiff::Timestamp::from_millisecond(i64::try_from(time_ms).ok()?).ok()?;
    Some(format!("{time:.3}"))
}

/// Response to a put.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = PutResult))]
pub(crate) struct PutBody<'a> {
    pub(crate) key: KeyBody<'a>,
    pub(crate) revision: u64,
    pub(crate) create_revision: u64,
    pub(crate) version: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) lease: Option<String>,
    /// Time to live of the lease that the put has granted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ttl_ms: Option<u64>,
    /// The replaced record, or `null` if the key did not exist. Absent if the request has no `?prev`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) prev: Option<Option<RecordBody<'a>>>,
}

/// Response to a delete of a key or of a range.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = DeleteResult))]
pub(crate) struct DeleteBody<'a> {
    pub(crate) deleted: u64,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) dry_run: bool,
    pub(crate) revision: u64,
    /// The deleted record, or `null` if the key did not exist. Absent if the request has no `?prev`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) prev: Option<Option<RecordBody<'a>>>,
    /// The locks, the keys with leases and the sibling folders under a prefix.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) warnings: Vec<String>,
}

/// Request body of `POST /v1/leases`.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = NewLease))]
#[serde(deny_unknown_fields, expecting = "a JSON object with `ttl`")]
pub(crate) struct GrantBody {
    #[cfg_attr(test, schema(examples("30s")))]
    pub(crate) ttl: String,
    pub(crate) id: Option<String>,
}

/// A lease.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct LeaseBody<'a> {
    pub(crate) id: String,
    pub(crate) ttl_ms: u64,
    pub(crate) remaining_ms: u64,
    /// Only in the response for a single lease.
    #[serde(flatten)]
    pub(crate) keys: Option<LeaseKeysBody<'a>>,
}

/// A page of the keys that are attached to a lease.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct LeaseKeysBody<'a> {
    pub(crate) keys: Vec<KeyBody<'a>>,
    pub(crate) next: Option<String>,
}

/// Response to `GET /v1/leases`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = LeasePage))]
pub(crate) struct LeasesBody<'a> {
    pub(crate) revision: u64,
    pub(crate) items: Vec<LeaseBody<'a>>,
    pub(crate) next: Option<String>,
}

/// Response to a batch.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = BatchResults))]
pub(crate) struct BatchBody<'a> {
    pub(crate) revision: u64,
    pub(crate) results: Vec<BatchResult<'a>>,
}

/// The result of one operation of a batch.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub(crate) enum BatchResult<'a> {
    /// Result of a put.
    Put {
        /// The key.
        key: KeyBody<'a>,
        /// Revision of the write that created the key.
        create_revision: u64,
        /// Number of writes to the key since its creation.
        version: u64,
    },
    /// Result of a delete.
    Delete {
        /// The key.
        key: KeyBody<'a>,
        /// 1 if the key existed, otherwise 0.
        deleted: u64,
    },
}

/// An operation of a batch. Exactly one field must be set.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, expecting = "a JSON object with `put` or `delete`")]
pub(crate) struct BatchOperation<'a> {
    #[serde(borrow)]
    pub(crate) put: Option<BatchPut<'a>>,
    #[serde(borrow)]
    pub(crate) delete: Option<BatchDelete<'a>>,
}

/// A put in a batch. Exactly one of `value`, `text` and `base64` must be set.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, expecting = "a JSON object with `key` and `value`")]
pub(crate) struct BatchPut<'a> {
    #[serde(borrow)]
    pub(crate) key: Cow<'a, str>,
    /// Any JSON, including `null`. It is stored unchanged.
    #[serde(borrow, default, deserialize_with = "present")]
    #[cfg_attr(test, schema(value_type = Option<Value>))]
    pub(crate) value: Option<&'a RawValue>,
    /// Text. Without `json`, it is stored as text even if it is valid JSON.
    #[serde(borrow)]
    pub(crate) text: Option<Cow<'a, str>>,
    /// Any bytes in base64.
    #[serde(borrow)]
    pub(crate) base64: Option<Cow<'a, str>>,
    /// Whether the value is stored as JSON.
    pub(crate) json: Option<bool>,
}

/// A delete in a batch.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, expecting = "a JSON object with `key`")]
pub(crate) struct BatchDelete<'a> {
    #[serde(borrow)]
    pub(crate) key: Cow<'a, str>,
}

/// Deserializes `null` as a value. Without this function it would be the same as a missing field.
fn present<'de: 'a, 'a, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<&'a RawValue>, D::Error> {
    <&RawValue>::deserialize(deserializer).map(Some)
}

/// Defines a response body, and its conversion from a type of the model. Each line has a field, its type and its value.
macro_rules! body {
    (
        $(#[$doc:meta])*
        $name:ident from $source:tt: $model:ty {
            $($(#[$attribute:meta])* $field:ident: $type:ty = $value:expr,)*
        }
    ) => {
        $(#[$doc])*
        #[derive(Debug, Serialize)]
        #[cfg_attr(test, derive(utoipa::ToSchema))]
        pub(crate) struct $name {
            $($(#[$attribute])* $field: $type,)*
        }

        impl From<$model> for $name {
            fn from($source: $model) -> Self {
                Self { $($field: $value,)* }
            }
        }
    };
}

body! {
    /// Response to `GET /v1/node`.
    NodeBody from node: NodeInfo {
        id: String = node.id.to_string(),
        name: String = node.name,
        incarnation: String = node.incarnation.to_string(),
        cluster_id: Option<String> = node.cluster_id.map(|id| id.to_string()),
        client_url: String = node.client_url,
        peer_address: String = node.peer_address,
        version: &'static str = node.version,
    }
}

/// Response to `GET /version`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct VersionBody<'a> {
    pub(crate) version: &'static str,
    /// Git commit of the program, if it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) commit: Option<String>,
    /// Supported versions of the native API.
    #[cfg_attr(test, schema(value_type = Vec<String>))]
    pub(crate) api: [&'static str; 1],
    #[serde(flatten)]
    #[cfg_attr(test, schema(ignore))]
    pub(crate) others: &'a std::collections::BTreeMap<&'static str, &'static str>,
}

body! {
    /// Response to `GET /v1/status`.
    StatusBody from (node, status): (NodeInfo, NodeStatus) {
        id: String = node.id.to_string(),
        name: String = node.name,
        role: &'static str = status.role.as_str(),
        term: u64 = status.term.get(),
        leader: Option<String> = status.leader.map(|id| id.to_string()),
        commit_index: u64 = status.commit_index.get(),
        applied_index: u64 = status.applied_index.get(),
        revision: u64 = status.revision.get(),
        oldest_revision: u64 = status.oldest_revision.get(),
        uptime_ms: u64 = status.uptime_ms,
        pending: u64 = status.pending,
        log: LogBody = status.log.into(),
        engine: EngineBody = status.engine.into(),
        disk: DiskBody = status.disk.into(),
    }
}

body! {
    /// Size of the log.
    LogBody from log: LogUsage {
        first_index: u64 = log.first_index.get(),
        last_index: u64 = log.last_index.get(),
        disk_bytes: u64 = log.disk_bytes,
    }
}

body! {
    /// Size of the storage engine.
    EngineBody from engine: EngineUsage {
        durable_index: u64 = engine.durable_index.get(),
        disk_bytes: u64 = engine.disk_bytes,
        buffer_bytes: u64 = engine.buffer_bytes,
    }
}

body! {
    /// Disk space of a node.
    DiskBody from disk: DiskUsage {
        used_bytes: u64 = disk.used_bytes,
        free_bytes: u64 = disk.free_bytes,
        full: bool = disk.full,
    }
}

body! {
    /// Response to `GET /v1/cluster`.
    ClusterBody from (view, admin): (ClusterView, &dyn Admin) {
        id: Option<String> = view.id.map(|id| id.to_string()),
        term: u64 = view.term.get(),
        leader: Option<String> = view.leader.map(|id| id.to_string()),
        cluster_version: u32 = view.version.0,
        changing: bool = view.changing,
        quorum: QuorumBody = view.quorum.into(),
        members: Vec<MemberBody> = view.members.into_iter().map(|it| (it, admin).into()).collect(),
        #[serde(skip_serializing_if = "Vec::is_empty")]
        problems: Vec<ClusterProblemBody> = Vec::new(),
    }
}

/// Response to a request with `dry_run`.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct DryRunBody {
    /// Always true.
    pub(crate) dry_run: bool,
    /// What the request would do, for people. Each item continues the word "would".
    pub(crate) would: Vec<String>,
    /// The revision of the store at the time of the check.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) revision: Option<u64>,
    /// The number of keys that a delete or a revoke would delete, if the caller may read them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) deleted: Option<u64>,
    /// Whether the conditions of a transaction hold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) succeeded: Option<bool>,
    /// The quorum after the change of a member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) quorum: Option<QuorumBody>,
    /// The stored values that would violate a new `value-format` or `value-schema`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) violations: Option<super::violations::ViolationsBody>,
}

impl From<Vec<String>> for DryRunBody {
    fn from(would: Vec<String>) -> Self {
        Self { dry_run: true, would, ..Self::default() }
    }
}

impl From<String> for DryRunBody {
    fn from(action: String) -> Self {
        vec![action].into()
    }
}

impl ClusterBody {
    pub(crate) fn new(view: ClusterView, problems: Vec<ClusterProblem>, admin: &dyn Admin) -> Self {
        Self { problems: problems.into_iter().map(Into::into).collect(), ..(view, admin).into() }
    }
}

body! {
    /// A member that cannot take log entries, or a lost quorum.
    ClusterProblemBody from problem: ClusterProblem {
        member: Option<String> = problem.member.map(|id| id.to_string()),
        code: &'static str = problem.code,
        detail: String = problem.detail,
        hint: String = problem.hint,
    }
}

body! {
    /// Reachable voters compared with the quorum. `margin` is the number of voters that can still fail. It is `null` if the
    /// quorum is lost.
    QuorumBody from quorum: QuorumView {
        voters: usize = quorum.voters,
        reachable: usize = quorum.reachable,
        needed: usize = quorum.needed,
        margin: Option<usize> = quorum.margin(),
    }
}

// This module comes after the macro `body`, which it uses.
mod member;

/// Response to `GET /livez` and `GET /readyz` if all checks pass.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct HealthBody<'a> {
    status: &'static str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    checks: Vec<CheckBody<'a>>,
}

impl<'a> HealthBody<'a> {
    pub(crate) fn new(checks: &'a [HealthCheck]) -> Self {
        Self { status: "ok", checks: checks.iter().map(CheckBody::from).collect() }
    }
}

/// Response to `GET /v1/cluster/members`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct MembersBody {
    pub(crate) changing: bool,
    pub(crate) members: Vec<MemberBody>,
}

/// Request body of `POST /v1/cluster/members`.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = NewMember))]
#[serde(deny_unknown_fields, expecting = "a JSON object with `peer_url`")]
pub(crate) struct AddMemberBody {
    pub(crate) name: Option<String>,
    pub(crate) peer_url: String,
    #[cfg_attr(test, schema(examples("voter", "learner")))]
    pub(crate) role: Option<String>,
}

/// Request body of `POST /v1/cluster/leader/transfer`.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, expecting = "a JSON object with `to`, or an empty body")]
pub(crate) struct TransferBody {
    pub(crate) to: Option<String>,
}

/// Response to `POST /v1/cluster/leader/transfer`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct LeaderBody {
    pub(crate) leader: String,
    pub(crate) name: Option<String>,
    pub(crate) term: u64,
    /// True if the leadership will return to a preferred leader, and otherwise absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) temporary: Option<bool>,
}

/// Response to `/v1/log-level`, and request body of `PUT /v1/log-level`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, expecting = "an object with `level`")]
pub(crate) struct LogLevelBody {
    #[cfg_attr(test, schema(examples("info")))]
    pub(crate) level: String,
}

/// Changed lines, as in a unified diff.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct HunkBody<'a> {
    old_start: usize,
    new_start: usize,
    lines: &'a [String],
}

impl<'a> From<&'a Hunk> for HunkBody<'a> {
    fn from(hunk: &'a Hunk) -> Self {
        Self { old_start: hunk.old_start, new_start: hunk.new_start, lines: &hunk.lines }
    }
}
