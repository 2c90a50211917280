//! The objects that a Kubernetes API server has stored.

mod changes;
mod get;
mod undo;

pub use self::changes::{
    KubeChange, KubeChanges, KubeDiffPage, KubeFolded, KubeLogEntry, KubeLogPage,
};
pub use self::get::{KubeGet, KubeObject, KubeObjectPage};

/// Selects objects with the names of `kubectl`. The default selects all objects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct KubeObjects {
    /// A kind, such as `deployment` or `deploy`. A list with commas can contain `KIND`, `KIND/NAME` and `all`.
    pub kind: Option<String>,
    /// One object of the kind.
    pub name: Option<String>,
    /// `None` stands for all namespaces, but with a name for `default`.
    pub namespace: Option<String>,
    /// A label selector, such as `app=web`.
    pub labels: Option<String>,
    /// The name of a Helm release in the namespace.
    pub release: Option<String>,
    /// The option `--etcd-prefix` of the API server. The default is `/registry`.
    pub etcd_prefix: Option<String>,
}

impl KubeObjects {
    pub(crate) fn parameters(&self) -> Vec<(&'static str, String)> {
        let Self { kind, name, namespace, labels, release, etcd_prefix } = self.clone();
        let all = [
            ("kind", kind),
            ("name", name),
            ("namespace", namespace),
            ("labels", labels),
            ("release", release),
            ("etcd_prefix", etcd_prefix),
        ];
        all.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
    }
}
