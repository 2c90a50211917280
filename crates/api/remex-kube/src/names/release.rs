//! [`Release`]: the objects that Helm has installed together.
//!
//! Helm writes two annotations into each object of a chart, which can be in any namespace or in none. It also keeps one
//! *record* for each version of a release: a Secret or a ConfigMap with the name `sh.helm.release.v1.NAME.vNUMBER`.

use serde_json::Value;

use super::registry::ObjectId;

const NAME_ANNOTATION: &str = "meta.helm.sh/release-name";
/// The start of the name of a record.
pub(crate) const RECORD_PREFIX: &str = "sh.helm.release.v1.";

/// A release of Helm.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release {
    /// The name that `helm list` shows.
    pub name: String,
    /// The namespace of the records. In a selection, `None` stands for all namespaces.
    pub namespace: Option<String>,
}

impl Release {
    /// Returns the release of an object. For an encrypted object, `json` may be anything: only a record is recognized then.
    pub fn of(id: &ObjectId, json: &Value) -> Option<Self> {
        if let Some(release) = Self::of_record(id) {
            return Some(release);
        }
        // A Deployment copies its annotations into its ReplicaSets, which are no part of the chart.
        if id.resource.is("apps", "replicasets") && json["metadata"]["ownerReferences"].is_array() {
            return None;
        }
        let annotations = &json["metadata"]["annotations"];
        let name = annotations[NAME_ANNOTATION].as_str()?;
        let namespace = annotations["meta.helm.sh/release-namespace"].as_str();
        let namespace = namespace.or(id.namespace.as_deref())?;
        Some(Self { name: name.to_owned(), namespace: Some(namespace.to_owned()) })
    }

    /// Returns whether a stored object can have the annotations of a release, without decoding it.
    pub(crate) fn may_be_named_in(stored: &[u8]) -> bool {
        String::from_utf8_lossy(stored).contains(NAME_ANNOTATION)
    }

    /// Returns the release whose record an object is.
    pub(crate) fn of_record(id: &ObjectId) -> Option<Self> {
        if !id.resource.is("", "secrets") && !id.resource.is("", "configmaps") {
            return None;
        }
        let (name, _number) = id.name.strip_prefix(RECORD_PREFIX)?.rsplit_once(".v")?;
        Some(Self { name: name.to_owned(), namespace: id.namespace.clone() })
    }

    /// Returns whether a selection of this release includes the objects of another one.
    pub fn includes(&self, other: &Self) -> bool {
        self.name == other.name && (self.namespace.is_none() || self.namespace == other.namespace)
    }
}
