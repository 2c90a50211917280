//! Describes the keys whose history a node drops first. This is not a promised API.

/// The folders in which an application writes heartbeats and similar data. They are below a *root*: a prefix that begins
/// and ends with a slash.
// Exhaustive: only Remex uses it, and `remex-kube` creates it in a constant.
#[derive(Debug, PartialEq, Eq)]
pub struct ExpendableKeys {
    /// The usual root.
    pub default_root: &'static str,
    /// Any other prefix becomes a root when a key is written directly in one of these folders below it.
    pub markers: &'static [&'static str],
    /// The folders below each root.
    pub folders: &'static [ExpendableFolder],
}

/// A folder of [`ExpendableKeys`].
// Exhaustive: only Remex uses it, and `remex-kube` creates it in a constant.
#[derive(Debug, PartialEq, Eq)]
pub struct ExpendableFolder {
    /// The name, with a final slash.
    pub name: &'static str,
    /// Whether some of its changes matter to people. Then it gets more space, and its revisions keep their exact times.
    pub is_mixed: bool,
}
