//! The keys of objects.

use std::fmt;

use remex_model::{Key, KeyRange};

use super::resource::{BUILT_IN, Resource};

/// Folders with records of the API server that `kubectl` does not show.
pub(super) const INTERNAL_FOLDERS: [&str; 3] = ["masterleases", "peerserverleases", "ranges"];

/// The keys of one cluster of Kubernetes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registry {
    prefix: String,
}

impl Default for Registry {
    fn default() -> Self {
        Self::new("/registry")
    }
}

impl Registry {
    /// `prefix` is the API server's option `--etcd-prefix`. As there, missing and repeated slashes do not matter.
    pub fn new(prefix: &str) -> Self {
        let parts = prefix.split('/').filter(|part| !matches!(*part, "" | "."));
        Self { prefix: parts.fold("/".to_owned(), |path, part| path + part + "/") }
    }

    /// Returns the start of all keys, which ends with a slash.
    pub fn prefix(&self) -> &str {
        &self.prefix
    }

    /// Returns the range of all keys.
    pub fn range(&self) -> KeyRange {
        KeyRange::prefix(self.prefix.clone())
    }

    /// Returns the range of a resource, or of its objects in a namespace.
    pub fn range_of(&self, resource: &Resource, namespace: Option<&str>) -> KeyRange {
        KeyRange::prefix(self.path(resource, namespace))
    }

    /// Returns the key of an object.
    pub fn key(&self, id: &ObjectId) -> Key {
        Key::new(self.path(&id.resource, id.namespace.as_deref()) + &id.name)
    }

    /// Returns the key that an undo writes together with each object, so that the log can recognize its revisions.
    /// It is no object, and it exists only while an undo runs.
    pub fn undo_mark(&self) -> Key {
        Key::new(format!("{}remex-undo", self.prefix))
    }

    /// Returns the object that a key stands for. `None` for internal records and foreign keys.
    pub fn parse(&self, key: &Key) -> Option<ObjectId> {
        let path = str::from_utf8(key.as_bytes()).ok()?.strip_prefix(&self.prefix)?;
        let (resource, rest) = split_resource(path)?;
        let (namespace, name) =
            rest.split_once('/').map_or((None, rest), |(it, name)| (Some(it), name));
        let is_valid = namespace.is_none_or(is_name) && is_name(name);
        is_valid.then(|| ObjectId {
            resource,
            namespace: namespace.map(str::to_owned),
            name: name.to_owned(),
        })
    }

    /// Returns the resource of a range that is one object or one folder.
    pub(crate) fn resource_of(&self, range: &KeyRange) -> Option<Resource> {
        let any_object = Key::new([&range.start[..], b"x"].concat());
        Some(self.parse(&any_object)?.resource)
    }

    fn path(&self, resource: &Resource, namespace: Option<&str>) -> String {
        let namespace = namespace.map(|name| format!("{name}/")).unwrap_or_default();
        format!("{}{}/{namespace}", self.prefix, resource.folder())
    }
}

pub(super) fn is_name(text: &str) -> bool {
    !text.is_empty() && !text.contains('/')
}

/// Returns the resource of a path below the prefix, and the rest after its folder.
fn split_resource(path: &str) -> Option<(Resource, &str)> {
    for row in BUILT_IN {
        if let Some(rest) = path.strip_prefix(row.folder).and_then(|it| it.strip_prefix('/')) {
            return Some((row.resource(), rest));
        }
    }
    let (resource, rest) = match path.split_once('/')? {
        (folder, _) if INTERNAL_FOLDERS.contains(&folder) => return None,
        (group, rest) if group.contains('.') => {
            rest.split_once('/').map(|(plural, rest)| (Resource::new(group, plural), rest))?
        }
        (plural, rest) => (Resource::new("", plural), rest),
    };
    // A folder such as `nodes` has the name of a resource that is stored elsewhere.
    (is_name(resource.plural()) && resource.kind().is_none()).then_some((resource, rest))
}

/// Identifies an object. It is displayed without its namespace, as an argument for `kubectl`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ObjectId {
    /// The kind of the object.
    pub resource: Resource,
    /// `None` if the object belongs to the whole cluster.
    pub namespace: Option<String>,
    /// Unique for the resource and the namespace.
    pub name: String,
}

impl ObjectId {
    /// Returns the object that represents a namespace.
    pub fn namespace(name: impl Into<String>) -> Self {
        Self { resource: Resource::new("", "namespaces"), namespace: None, name: name.into() }
    }

    /// Names the object in a message, together with its namespace.
    pub fn describe(&self) -> String {
        match &self.namespace {
            Some(namespace) => format!("{self} in {namespace}"),
            None => self.to_string(),
        }
    }

    /// Returns the CustomResourceDefinition of a resource.
    pub fn definition(resource: &Resource) -> Self {
        Self { resource: definitions(), namespace: None, name: resource.to_string() }
    }
}

pub(crate) fn definitions() -> Resource {
    Resource::new("apiextensions.k8s.io", "customresourcedefinitions")
}

impl fmt::Display for ObjectId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.resource.kind() {
            Some(kind) => write!(formatter, "{}/{}", kind.to_ascii_lowercase(), self.name),
            None => write!(formatter, "{}/{}", self.resource, self.name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_and_object_convert_in_both_directions() {
        let registry = Registry::new("clusters//one/");
        for (path, namespace, name) in [
            ("minions/n1", None, "node/n1"),
            ("services/specs/shop/web", Some("shop"), "service/web"),
            ("ingressclasses/nginx", None, "ingressclass/nginx"),
            ("example.com/widgets/shop/a", Some("shop"), "widgets.example.com/a"),
            ("novelties/a", None, "novelties/a"),
        ] {
            let key = Key::new(format!("/clusters/one/{path}"));
            let id = registry.parse(&key).unwrap();
            assert_eq!((id.namespace.as_deref(), &*id.to_string()), (namespace, name));
            assert_eq!(registry.key(&id), key);
        }
    }

    #[test]
    fn other_keys_are_no_objects() {
        for path in ["health", "ranges/serviceips", "nodes/a", "pods/a/b/c", "pods//a", "a.b/c"] {
            assert_eq!(Registry::default().parse(&Key::new(format!("/registry/{path}"))), None);
        }
    }
}
