//! Reads objects of Kubernetes.

use serde::Deserialize;
use serde_json::Value;

use super::KubeObjects;
use crate::{Call, Client, Consistency, Error, Key, Moment};

/// Options for reading one object, or the objects of a kind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct KubeGet {
    /// Must have a kind.
    pub objects: KubeObjects,
    /// Read the objects as they were at this moment.
    pub at: Option<Moment>,
    /// Do not mask the values of Secrets.
    pub show_secrets: bool,
    /// Keep `metadata.managedFields`.
    pub managed_fields: bool,
    /// Continue after an earlier page. The cursor is [`KubeObjectPage::next`] of that page.
    pub cursor: Option<String>,
    /// Consistency of the read.
    pub consistency: Consistency,
}

impl KubeGet {
    /// Creates the call.
    pub fn call(&self) -> Call {
        let parameters = self.objects.parameters().into_iter();
        (parameters.fold(Call::read("/v1/kube/objects"), |call, (name, it)| call.query(name, &it)))
            .query_option("at", self.at)
            .query_option("show_secrets", self.show_secrets.then_some(""))
            .query_option("managed_fields", self.managed_fields.then_some(""))
            .query_option("cursor", self.cursor.as_deref())
            .query_option("consistency", self.consistency.parameter())
    }
}

/// Objects in the order of their keys.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct KubeObjectPage {
    /// Revision at which all pages are read.
    pub revision: u64,
    /// The objects.
    pub items: Vec<KubeObject>,
    /// Cursor of the next page. `None` on the last page.
    pub next: Option<String>,
    /// Names the kinds that are left out, because only the others still have the revision.
    #[serde(default)]
    pub notes: Vec<String>,
}

/// A stored object.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct KubeObject {
    /// Where the object is stored.
    pub key: Key,
    /// `decoded`, `encrypted` or `damaged`.
    pub state: String,
    /// Whether the values of a Secret are replaced.
    pub masked: bool,
    /// What `kubectl get` shows, or a description of a value that is not decoded.
    pub object: Value,
}

impl Client {
    /// Reads one page of objects of Kubernetes.
    ///
    /// # Errors
    /// See [`Client::send`]. The code is `key_not_found` if the request names an object that does not exist.
    pub async fn kube_get(&self, get: &KubeGet) -> Result<KubeObjectPage, Error> {
        self.send(&get.call()).await?.json()
    }
}
