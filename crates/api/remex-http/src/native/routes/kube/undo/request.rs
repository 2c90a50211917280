//! The body of a request for an undo.

use base64::engine::general_purpose::STANDARD;
use base64::{DecodeError, Engine};
use bytes::Bytes;
use remex_input::hint::for_http;
use remex_kube::undo::{Extract, Options, Target, Undo};
use remex_kube::{Registry, Selector};
use remex_model::{Error, ErrorCode, Limits, Moment, Revision};
use serde::{Deserialize, Deserializer};

use crate::native::history::wire::MomentField;
use crate::native::routes::body;
use crate::parse::text_body;

const BODY_HINT: &str = r#"the body is {"namespace":"shop","to":"10m","dry_run":true}"#;
/// Each reference in an object gets a copy of its namespace, so a long key would multiply.
const OBJECT_KEY_BYTES_MAX: usize = 1024;
/// Each object of a backup is an item with three fields, and the request has fewer than 32 other fields.
const JSON_ITEMS_MAX: usize = 4 * Extract::OBJECTS_MAX + 32;

/// The objects to undo. It has either `entry`, or `to` with a kind, a namespace, labels or a release.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeUndo))]
#[cfg_attr(test, schema(examples(json!({"namespace": "shop", "to": "10m", "dry_run": true}))))]
#[serde(deny_unknown_fields, expecting = "a JSON object with `kind` or `namespace`, and `to`")]
pub(crate) struct UndoRequestBody {
    /// A kind, or a list with commas of `KIND`, `KIND/NAME` and `all`.
    kind: Option<String>,
    name: Option<String>,
    /// With a kind, labels or a release, the default is `default`.
    namespace: Option<String>,
    /// Undo the objects in all namespaces.
    #[serde(default)]
    all_namespaces: bool,
    /// A label selector, such as `app=web`.
    labels: Option<String>,
    /// The name of a Helm release in the namespace.
    release: Option<String>,
    /// The kinds and objects that stay as they are, as a list like `kind`.
    except: Option<String>,
    etcd_prefix: Option<String>,
    to: Option<MomentField>,
    /// The revision of an entry of the log. The undo takes back only this change, with its consequences. The fields that
    /// select objects restrict it.
    entry: Option<u64>,
    /// Only return the changes.
    #[serde(default)]
    dry_run: bool,
    /// The `revision` of a dry run. Together with its `to`, the request writes only the changes of that dry run.
    if_revision: Option<u64>,
    /// The `digest` of that dry run. The request fails unless it has the same list of objects.
    if_digest: Option<u32>,
    /// Write nothing, and report in `missing` whether the list of `if_revision` is in place now.
    #[serde(default)]
    check: bool,
    /// Restore a `deletionTimestamp`, instead of the state before it.
    #[serde(default)]
    keep_deleting: bool,
    /// Only bring back deleted objects.
    #[serde(default)]
    only_deleted: bool,
    /// Leave out an object whose name or address has been taken, instead of refusing the undo.
    #[serde(default)]
    skip_conflicts: bool,
    /// Also write an object whose key of encryption or API version no current object of its kind has.
    #[serde(default)]
    assume_readable: bool,
    /// Include Secrets in the manifests. The differences of a preview are always masked.
    #[serde(default)]
    show_secrets: bool,
    /// The earlier objects and those that they need, in place of the history. `to` is their revision.
    backup: Option<Vec<BackupObjectBody>>,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeBackupObject))]
#[serde(deny_unknown_fields)]
struct BackupObjectBody {
    key: String,
    /// The stored value.
    #[serde(deserialize_with = "decode_base64")]
    #[cfg_attr(test, schema(value_type = String))]
    base64: Decoded,
    create_revision: u64,
}

type Decoded = Result<Vec<u8>, DecodeError>;

/// Decodes each value at once, so that the texts of all values are not in memory a second time.
fn decode_base64<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Decoded, D::Error> {
    Ok(STANDARD.decode(String::deserialize(deserializer)?))
}

/// A valid request.
pub(super) struct UndoRequest {
    pub(super) undo: Undo,
    pub(super) is_dry_run: bool,
    pub(super) is_check: bool,
    pub(super) if_digest: Option<u32>,
    pub(super) shows_secrets: bool,
    /// Whether the namespace is the client's choice, and not the default.
    pub(super) names_namespace: bool,
}

impl UndoRequest {
    pub(super) fn parse(body: Bytes) -> Result<Self, Error> {
        let body = UndoRequestBody::parse(body)?;
        Ok(Self {
            is_dry_run: body.dry_run,
            is_check: body.check,
            if_digest: body.if_digest,
            shows_secrets: body.show_secrets,
            names_namespace: body.namespace.is_some(),
            undo: body.into_undo()?,
        })
    }
}

impl UndoRequestBody {
    /// Frees the body as early as possible.
    fn parse(body: Bytes) -> Result<Self, Error> {
        let text = text_body(&body)?;
        drop(body);
        // UTF-16 can become longer in UTF-8.
        if text.len() > Extract::ENCODED_BYTES_MAX {
            return Err(Extract::too_large(text.len()));
        }
        body::parse_items(&text, JSON_ITEMS_MAX, BODY_HINT)
    }

    fn into_undo(self) -> Result<Undo, Error> {
        if self.if_revision == Some(0) {
            return Err(invalid("`if_revision` must be at least 1, which is the first revision"));
        }
        if self.check && self.if_revision.is_none() {
            return Err(invalid("`check` needs the `if_revision` of the undo"));
        }
        let selector = self.selector()?;
        let to = self.to.map(|to| to.into_moment("to")).transpose()?;
        let target = match (self.entry, to, self.backup) {
            (None, Some(to), None) => Target::Since { selector, to },
            (None, Some(Moment::Revision(to)), Some(objects)) => {
                Target::Backup { selector, extract: into_extract(objects)?, to: Revision(to) }
            }
            (None, Some(_), Some(_)) => {
                return Err(invalid(
                    "an undo from a backup needs the revision of the backup, not a time",
                ));
            }
            (None, None, _) => return Err(invalid("the request needs `to` or `entry`")),
            (Some(entry), None, None) if entry > 0 => {
                Target::Entry { selector, revision: Revision(entry) }
            }
            (Some(_), _, _) => {
                return Err(invalid(
                    "`entry` must be a revision, and takes neither `to` nor `backup`",
                ));
            }
        };
        let options = Options {
            keeps_deleting: self.keep_deleting,
            restores_only: self.only_deleted,
            skips_conflicts: self.skip_conflicts,
            assumes_readable: self.assume_readable,
            is_for_kubectl: false,
        };
        Ok(Undo { target, if_revision: self.if_revision.map(Revision), options })
    }

    fn selector(&self) -> Result<Selector, Error> {
        let Self { kind, name, namespace, labels, release, except, etcd_prefix, .. } = self;
        // These are copied into the key of each object, or compared with each object.
        for text in
            [kind, name, namespace, labels, release, except, etcd_prefix].into_iter().flatten()
        {
            if text.chars().count() > Limits::KEY_CHARS_CEILING {
                return Err(invalid("a field that selects objects is longer than a key"));
            }
        }
        if self.all_namespaces && (name.is_some() || namespace.is_some()) {
            return Err(invalid("an undo in all namespaces takes neither a name nor a namespace"));
        }
        let selects_objects = kind.is_some() || labels.is_some() || release.is_some();
        // As in kubectl, a forgotten namespace must not mean the whole cluster.
        let mut namespace = namespace.clone();
        if selects_objects && !self.all_namespaces && self.entry.is_none() {
            namespace.get_or_insert_with(|| "default".to_owned());
        }
        Ok(Selector {
            registry: etcd_prefix.as_deref().map(Registry::new).unwrap_or_default(),
            kind: kind.clone(),
            name: name.clone(),
            namespace,
            labels: labels.clone(),
            release: release.clone(),
            except: except.clone(),
        })
    }
}

fn into_extract(objects: Vec<BackupObjectBody>) -> Result<Extract, Error> {
    if objects.is_empty() {
        return Err(invalid("`backup` is empty, so the undo would delete all selected objects"));
    }
    let mut extract = Extract::default();
    for BackupObjectBody { key, base64, create_revision } in objects {
        if key.len() > OBJECT_KEY_BYTES_MAX {
            return Err(invalid("a key in `backup` is longer than Kubernetes allows"));
        }
        let value = base64
            .map_err(|error| invalid(&format!("a value in `backup` is not base64: {error}")))?;
        extract.insert(key.into(), value.into(), Revision(create_revision));
    }
    Ok(extract)
}

fn invalid(detail: &str) -> Error {
    Error::new(ErrorCode::BadRequest, detail).hint(for_http(BODY_HINT))
}
