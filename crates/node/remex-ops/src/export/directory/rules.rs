//! [`FileRules`]: the files that an export may write and delete.

use std::collections::BTreeSet;

use remex_model::Key;

use crate::import::files;

/// The files that an export may write and delete. All names are paths below its directory.
#[derive(Clone, Debug, Default)]
pub struct FileRules {
    /// Files and folders whose names may begin with a dot.
    pub hidden: Vec<Key>,
    /// Templates in the directory, which are never written or deleted.
    pub templates: Vec<Key>,
    /// Files that an earlier export has delivered.
    pub delivered: BTreeSet<Key>,
    /// What happens to files without a key.
    pub pruning: Pruning,
}

/// Which files without a key an export deletes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Pruning {
    /// The export only lists them.
    #[default]
    None,
    /// Those in [`FileRules::delivered`]. The export does not look for others.
    Delivered,
    /// All, except for hidden files that the rules do not name.
    All,
}

impl FileRules {
    /// Checks a name that the user has chosen, which may begin with a dot.
    ///
    /// # Errors
    /// Returns why no file can have the name.
    pub fn check_chosen(name: &[u8]) -> Result<(), &'static str> {
        if name.is_empty() {
            return Err("it is empty");
        }
        files::check_path(name)?;
        let is_reserved = |segment: &[u8]| {
            segment.eq_ignore_ascii_case(b".git") || segment.starts_with(b".remex-")
        };
        match name.split(|byte| *byte == b'/').any(is_reserved) {
            true => Err("the name is reserved for Git or Remex"),
            false => Ok(()),
        }
    }

    /// Returns whether a name has a hidden segment that the user has not allowed.
    pub(super) fn hides(&self, name: &[u8]) -> bool {
        let allows = |allowed: &Key| match name.strip_prefix(allowed.as_bytes()) {
            Some([]) => true,
            Some([b'/', rest @ ..]) => !files::is_hidden(rest),
            _ => false,
        };
        files::is_hidden(name) && !self.hidden.iter().any(allows)
    }

    /// Returns whether a key must not replace this existing file. The user watches only the first delivery, and a later key
    /// could have the name of any file in the directory.
    pub(super) fn protects(&self, name: &Key) -> bool {
        self.pruning == Pruning::Delivered
            && !self.delivered.is_empty()
            && !self.delivered.contains(name)
    }

    /// Returns whether the export deletes this file if it has no key.
    pub(super) fn prunes(&self, name: &Key) -> bool {
        let is_selected = match self.pruning {
            Pruning::None => false,
            Pruning::Delivered => self.delivered.contains(name),
            Pruning::All => true,
        };
        is_selected && !self.templates.contains(name)
    }
}
