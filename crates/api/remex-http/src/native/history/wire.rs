//! The bodies of `/v1/history` and `/v1/diff`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use remex_input::hint::for_http;
use remex_model::{Error, ErrorCode, HistoryEnd, Key, Message, Moment, PastChange, Revision};
use remex_ops::diff::{Detail, Digest, KeyDifference, PathChange};
use remex_ops::history::Advice;
use remex_ops::json::ShownBytes;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::readable::Readable;
use crate::native::lease;
use crate::native::objects::ObjectDifferenceBody;
use crate::native::value::ValueFields;
use crate::native::wire::{HunkBody, KeyBody, time_text};

/// A page of the history, newest change first.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = HistoryPage))]
pub(crate) struct HistoryBody<'a> {
    /// Revision of the store.
    pub(crate) revision: u64,
    pub(crate) items: Vec<ChangeBody<'a>>,
    /// The cursor of the next page.
    pub(crate) next: Option<&'a str>,
    /// Set on the last page if earlier changes are no longer stored.
    pub(crate) end: Option<EndBody<'a>>,
}

/// One change of one key.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ChangeBody<'a> {
    /// `put`, `delete` or `expire`.
    #[serde(rename = "type")]
    kind: &'static str,
    key: KeyBody<'a>,
    revision: u64,
    time: Option<String>,
    user: Option<&'a str>,
    /// The reason that the client has given for the change.
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<&'a str>,
    #[serde(flatten)]
    value: Option<ValueFields<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    create_revision: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lease: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    diff: Option<DifferenceBody<'a>>,
}

impl<'a> ChangeBody<'a> {
    pub(crate) fn new(
        change: &'a PastChange,
        difference: Option<&'a Readable>,
        keys_only: bool,
    ) -> Self {
        let record = change.record.as_ref();
        Self {
            kind: match (record, change.is_expired) {
                (Some(_), _) => "put",
                (None, false) => "delete",
                (None, true) => "expire",
            },
            key: KeyBody(&change.key),
            revision: change.revision.get(),
            time: change.time_ms.and_then(time_text),
            user: change.user.as_deref(),
            message: change.message.as_ref().map(Message::as_str),
            value: record.filter(|_| !keys_only).map(|record| (&record.value).into()),
            create_revision: record.map(|record| record.create_revision.get()),
            version: record.map(|record| record.version),
            lease: record.filter(|it| it.lease != 0).map(|record| lease::text(record.lease)),
            diff: difference.map(DifferenceBody::from),
        }
    }
}

/// Where the history ends, and which setting extends it.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = HistoryEnd))]
pub(crate) struct EndBody<'a> {
    oldest_revision: u64,
    time: Option<String>,
    setting: Option<&'static str>,
    prefix: Option<KeyBody<'a>>,
    forgotten: bool,
    detail: String,
    hint: Option<String>,
    /// The setting that has ended the history, in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    cause: Option<String>,
    /// The command that keeps more history.
    #[serde(skip_serializing_if = "Option::is_none")]
    fix: Option<String>,
}

impl<'a> EndBody<'a> {
    pub(crate) fn new(end: &'a HistoryEnd, advice: Advice) -> Self {
        Self {
            oldest_revision: end.revision.get(),
            time: end.time_ms.and_then(time_text),
            setting: end.setting,
            prefix: end.prefix.as_ref().map(KeyBody),
            forgotten: end.is_forgotten,
            detail: advice.detail,
            hint: advice.hint,
            cause: advice.cause,
            fix: advice.fix,
        }
    }
}

/// A page of the differences between two revisions.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = DiffPage))]
pub(crate) struct DiffBody<'a> {
    pub(crate) from: u64,
    /// Null if the new side is the value of the request.
    pub(crate) to: Option<u64>,
    pub(crate) items: Vec<DifferenceBody<'a>>,
    /// The cursor of the next page.
    pub(crate) next: Option<&'a str>,
    /// Set if the request is for the last change, and the stored history has no change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) end: Option<EndBody<'a>>,
}

/// How one key differs.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct DifferenceBody<'a> {
    key: KeyBody<'a>,
    /// With the parameter `with`: the name of the key on the new side.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) with: Option<KeyBody<'a>>,
    /// `added`, `changed` or `removed`.
    change: &'static str,
    from_revision: Option<u64>,
    to_revision: Option<u64>,
    summary: &'a str,
    /// The changes that are not visible in the detail, such as another lease or a final line break.
    #[serde(skip_serializing_if = "Option::is_none")]
    notes: Option<&'a [String]>,
    truncated: bool,
    #[serde(flatten)]
    detail: DetailBody<'a>,
    /// Set if the values are objects of Kubernetes.
    #[serde(skip_serializing_if = "Option::is_none")]
    object: Option<ObjectDifferenceBody<'a>>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(tag = "kind", rename_all = "lowercase")]
pub(crate) enum DetailBody<'a> {
    Json {
        paths: Vec<PathBody<'a>>,
        #[serde(skip_serializing_if = "Option::is_none")]
        hunks: Option<Vec<HunkBody<'a>>>,
    },
    Text {
        hunks: Vec<HunkBody<'a>>,
    },
    Bytes {
        old: Option<DigestBody<'a>>,
        new: Option<DigestBody<'a>>,
    },
}

/// A changed part of JSON. The parts are JSON as text, so that numbers keep their digits.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = PathChange))]
pub(crate) struct PathBody<'a> {
    path: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    old: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    new: Option<&'a str>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct DigestBody<'a> {
    bytes: usize,
    sha256: &'a str,
}

impl<'a> From<&'a KeyDifference> for DifferenceBody<'a> {
    fn from(key: &'a KeyDifference) -> Self {
        let path = |it: &'a PathChange| PathBody {
            path: &it.path,
            old: it.old.as_deref(),
            new: it.new.as_deref(),
        };
        let digest = |it: &'a Digest| DigestBody { bytes: it.bytes, sha256: &it.sha256 };
        Self {
            key: KeyBody(&key.key),
            with: None,
            change: key.change.as_str(),
            from_revision: key.from_revision.map(Revision::get),
            to_revision: key.to_revision.map(Revision::get),
            summary: &key.difference.summary,
            notes: Some(&key.difference.notes[..]).filter(|notes| !notes.is_empty()),
            truncated: key.difference.is_truncated,
            object: None,
            detail: match &key.difference.detail {
                Detail::Json(paths) => {
                    DetailBody::Json { paths: paths.iter().map(path).collect(), hunks: None }
                }
                Detail::Text(hunks) => {
                    DetailBody::Text { hunks: hunks.iter().map(HunkBody::from).collect() }
                }
                Detail::Bytes { old, new } => DetailBody::Bytes {
                    old: old.as_ref().map(digest),
                    new: new.as_ref().map(digest),
                },
            },
        }
    }
}

impl<'a> From<&'a Readable> for DifferenceBody<'a> {
    fn from(Readable { stored, object, lines }: &'a Readable) -> Self {
        let mut body = Self { object: object.as_ref().map(Into::into), ..stored.into() };
        if let DetailBody::Json { hunks, .. } = &mut body.detail {
            *hunks = lines.as_ref().map(|lines| lines.iter().map(HunkBody::from).collect());
        }
        body
    }
}

/// Request body of `POST /v1/diff`. Exactly one of `text` and `base64` must be set.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = ValueToCompare))]
#[cfg_attr(test, schema(examples(json!({"key": "app/config", "text": "{}"}))))]
#[serde(deny_unknown_fields, expecting = "a JSON object with `key` and `text`")]
pub(crate) struct CompareBody {
    pub(crate) key: KeyField,
    pub(crate) from: Option<MomentField>,
    pub(crate) text: Option<String>,
    pub(crate) base64: Option<String>,
}

/// A key or a prefix: a string, or `{"base64": …}` if it is not UTF-8.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = Key))]
// `untagged` only describes the schema. Its decoder would build a tree of any JSON before refusing it.
#[serde(untagged, deny_unknown_fields, try_from = "Box<RawValue>")]
pub(crate) enum KeyField {
    Text(String),
    Bytes { base64: String },
}

impl TryFrom<Box<RawValue>> for KeyField {
    type Error = &'static str;

    fn try_from(json: Box<RawValue>) -> Result<Self, Self::Error> {
        match ShownBytes::parse(&json) {
            Some(ShownBytes::Text(text)) => Ok(Self::Text(text)),
            Some(ShownBytes::Base64(base64)) => Ok(Self::Bytes { base64 }),
            None => Err("a key must be a string, or an object with `base64`"),
        }
    }
}

impl KeyField {
    pub(crate) fn into_key(self) -> Result<Key, Error> {
        match self {
            Self::Text(text) => Ok(Key::new(text)),
            Self::Bytes { base64 } => STANDARD.decode(base64).map(Key::new).map_err(|error| {
                Error::new(
                    ErrorCode::InvalidKey,
                    format!("`base64` of the key is invalid: {error}"),
                )
                .hint("encode the key as standard Base64 with padding")
            }),
        }
    }
}

/// A revision, an age or a time in a request body.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = Moment))]
#[serde(untagged, try_from = "Box<RawValue>")]
pub(crate) enum MomentField {
    Revision(u64),
    Text(String),
}

impl TryFrom<Box<RawValue>> for MomentField {
    type Error = &'static str;

    fn try_from(json: Box<RawValue>) -> Result<Self, Self::Error> {
        if let Ok(revision) = json.get().parse() {
            return Ok(Self::Revision(revision));
        }
        let text = serde_json::from_str(json.get()).map(Self::Text);
        text.or(Err("a moment must be a revision, or a string with an age or a time"))
    }
}

impl MomentField {
    /// `name` is the name of the field.
    pub(crate) fn into_moment(self, name: &str) -> Result<Moment, Error> {
        let text = match self {
            Self::Revision(revision) => revision.to_string(),
            Self::Text(text) => text,
        };
        Moment::parse(&text).map_err(|reason| {
            Error::new(ErrorCode::BadRequest, format!("`{name}` is invalid: {reason}"))
                .hint(for_http("correct this field of the body"))
        })
    }
}
