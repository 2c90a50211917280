//! Objects of Kubernetes in requests and responses.

use remex_kube::{FieldChange, ObjectDifference, ObjectId, Registry, Selector};
use serde::Serialize;

use crate::native::query::Query;
use crate::native::wire::HunkBody;

/// The parameters that [`selector`] reads.
pub(crate) const SELECTOR_PARAMETERS: &[&str] =
    &["kind", "name", "namespace", "labels", "release", "etcd_prefix"];

pub(crate) fn selector(query: &Query<'_>) -> Selector {
    let text = |name| query.text(name).map(str::to_owned);
    Selector {
        registry: query.text("etcd_prefix").map(Registry::new).unwrap_or_default(),
        kind: text("kind"),
        name: text("name"),
        namespace: text("namespace"),
        labels: text("labels"),
        release: text("release"),
        except: None,
    }
}

/// Identifies an object.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ObjectIdBody<'a> {
    /// A name such as `deployments.apps`, which requests accept as `kind`.
    resource: String,
    namespace: Option<&'a str>,
    name: &'a str,
}

impl<'a> From<&'a ObjectId> for ObjectIdBody<'a> {
    fn from(ObjectId { resource, namespace, name }: &'a ObjectId) -> Self {
        Self { resource: resource.to_string(), namespace: namespace.as_deref(), name }
    }
}

/// How two versions of an object of Kubernetes differ.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ObjectDifferenceBody<'a> {
    kind: Option<&'a str>,
    summary: &'a str,
    /// Empty if the object is created, deleted, encrypted or damaged.
    fields: Vec<FieldChangeBody<'a>>,
    /// The changed lines of its YAML.
    hunks: Vec<HunkBody<'a>>,
    /// Whether the values of a Secret are replaced.
    masked: bool,
    truncated: bool,
}

/// A changed field. The values are JSON as text.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct FieldChangeBody<'a> {
    /// A path such as `spec.containers[web].image`.
    path: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    old: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    new: Option<&'a str>,
}

impl<'a> From<&'a ObjectDifference> for ObjectDifferenceBody<'a> {
    fn from(difference: &'a ObjectDifference) -> Self {
        let field = |it: &'a FieldChange| FieldChangeBody {
            path: &it.path,
            old: it.old.as_deref(),
            new: it.new.as_deref(),
        };
        Self {
            kind: difference.kind.as_deref(),
            summary: &difference.summary,
            fields: difference.fields.iter().map(field).collect(),
            hunks: difference.hunks.iter().map(HunkBody::from).collect(),
            masked: difference.is_masked,
            truncated: difference.is_truncated,
        }
    }
}
