//! Describes the folders that share the history of a node. This is not a promised API.

/// The keys of an application whose resources each have a history of their own. A resource is a folder below a *root*: a
/// prefix that begins and ends with a slash.
// Exhaustive: only Remex uses it, and `remex-kube` creates it in a constant.
#[derive(Debug, PartialEq, Eq)]
pub struct ExpendableKeys {
    /// The usual root.
    pub default_root: &'static str,
    /// Any other prefix becomes a root when a key is written directly in one of these folders below it.
    pub markers: &'static [&'static str],
    /// The folders whose subfolders are the resources. A folder with a dot in its name is one too.
    pub groups: &'static [&'static str],
    /// The resources with heartbeats and similar data, for which a short history is normal.
    pub folders: &'static [ExpendableFolder],
}

/// A folder of [`ExpendableKeys`].
// Exhaustive: only Remex uses it, and `remex-kube` creates it in a constant.
#[derive(Debug, PartialEq, Eq)]
pub struct ExpendableFolder {
    /// The name, with a final slash.
    pub name: &'static str,
    /// Whether some of its changes matter to people. Otherwise it gets less space than other folders.
    pub is_mixed: bool,
}
