//! Finds out whose data a directory has. Every way to start a node asks here, so that none creates a new store beside
//! data that the user expects it to serve.

use std::path::{Path, PathBuf};

use remex_input::lookup::{self, Inaccessible, Need};
use remex_input::shell::quoted;

use crate::OpenError;
use crate::disk::access::holds_anything;

/// Name of the file that marks the data directory of a node which has adopted the data of etcd.
pub const ADOPTED: &str = "adopted";

/// The usual names of a data directory. Other names do not count, because operators keep old copies in their volumes.
const USUAL_NAMES: [&str; 3] = ["remex", "remex-data", "data"];

/// Where a restore of etcd lands one level too deep: after `cp -r` into an existing `member`, or without `--data-dir`.
const RESTORE_NAMES: [&str; 2] = ["member", "default.etcd"];

/// The data in a directory.
// Exhaustive: only the program uses it, and must decide for each new variant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Contents {
    /// The directory is missing, or has no identity of a node and no data of etcd. It may have other files.
    Nothing,
    /// The data of a node.
    Node,
    /// The folder `member` of etcd.
    Etcd,
    /// Both, usually because an operator has moved a restore into the directory of a node.
    NodeAndEtcd,
    /// The directory was that of etcd, and its folder `remex` has the data now.
    Adopted,
    /// The directory is the folder `member` itself.
    MemberFolder,
    /// The directory is the parent of this data directory.
    ParentOf(PathBuf),
    /// The nodes of `remex dev`.
    DevCluster,
}

impl Contents {
    /// Examines a directory without changing it.
    pub fn of(directory: &Path) -> Result<Self, Inaccessible> {
        lookup::check_access(directory, Need::Read)?;
        let has = |folder: &str, name: &str| {
            let folder = directory.join(folder);
            lookup::exists(&folder.join(name)).map_err(|error| error.within(&folder))
        };
        let is_node = lookup::exists(&directory.join("identity"))?;
        let has_database = has("member", "snap/db")?;
        let has_etcd = has_database || has("member", "wal")?;
        if has("remex", ADOPTED)? {
            return Ok(Self::Adopted);
        }
        match (is_node, has_etcd) {
            // The empty folder is no restore. It may be a mount point, which cannot be moved away.
            (true, true) if !has_database && !holds_anything(&directory.join("member/wal"))? => {
                return Ok(Self::Node);
            }
            (true, true) => return Ok(Self::NodeAndEtcd),
            // `remex as etcd` creates an empty folder `member`, into which a restore can be moved by mistake.
            (true, false) if has("member", "member/snap/db")? => return Ok(Self::NodeAndEtcd),
            (true, false) => return Ok(Self::Node),
            (false, true) => return Ok(Self::Etcd),
            (false, false) => {}
        }
        if has("snap", "db")? {
            return Ok(Self::MemberFolder);
        }
        for name in USUAL_NAMES {
            if has(name, "identity")? {
                return Ok(Self::ParentOf(directory.join(name)));
            }
        }
        for name in RESTORE_NAMES {
            if has(name, "member/snap/db")? {
                return Ok(Self::ParentOf(directory.join(name)));
            }
        }
        let has_cluster_file = lookup::exists(&directory.join("cluster.json"))?;
        if has_cluster_file && !list_dev_nodes(directory)?.is_empty() {
            return Ok(Self::DevCluster);
        }
        Ok(Self::Nothing)
    }

    /// Returns an error if a node with this data directory would ignore the data in it.
    pub fn check(&self, directory: &Path) -> Result<(), OpenError> {
        let quote = |path: &Path| quoted(&path.to_string_lossy());
        let inner = directory.join("member/member");
        let (found, remedy) = match self {
            Self::Nothing | Self::Node => return Ok(()),
            Self::Etcd => (
                "contains the data of etcd",
                format!(
                    "to continue with this data, start all members with `remex as etcd --adopt` or \
                     REMEX_ADOPT=true; to copy it instead, run: remex import --from etcd-snapshot {} \
                     --data-dir NEW",
                    quote(&directory.join("member/snap/db"))
                ),
            ),
            Self::NodeAndEtcd if lookup::exists(&inner.join("snap/db")).unwrap_or(false) => (
                "has a restore of etcd that is one level too deep",
                format!(
                    "to use it, put {} in the place of its parent; to continue with the data of \
                     Remex, move it away",
                    quote(&inner)
                ),
            ),
            Self::NodeAndEtcd => (
                "contains the data of both Remex and etcd, as after a restore",
                format!(
                    "to continue with the data of etcd, move everything except {member} away on \
                     all members, and start them with `remex as etcd --adopt`; to continue with \
                     the data of Remex, move {member} away",
                    member = quote(&directory.join("member"))
                ),
            ),
            Self::Adopted => (
                "contains the data of etcd, which Remex has adopted",
                format!(
                    "start it with `remex as etcd`, which uses {} as the data directory",
                    quote(&directory.join("remex"))
                ),
            ),
            Self::MemberFolder => (
                "is the folder `member` of etcd",
                "give its parent to `remex as etcd --adopt`".to_owned(),
            ),
            Self::ParentOf(inner) => (
                "has the data of a node in one of its folders",
                format!("use {} as the data directory", quote(inner)),
            ),
            Self::DevCluster => (
                "contains a cluster of `remex dev`",
                format!("to start it, run: remex dev --keep {}", quote(directory)),
            ),
        };
        let path = directory.display();
        Err(OpenError::Identity(format!(
            "the directory {path} {found}; nothing was changed; {remedy}"
        )))
    }
}

/// Returns the names of the nodes that have data in a directory of `remex dev`.
pub fn list_dev_nodes(directory: &Path) -> Result<Vec<String>, Inaccessible> {
    let mut nodes = Vec::new();
    for name in lookup::list_contents(directory)? {
        let has = |file| lookup::exists(&directory.join(&name).join(file));
        // The second path is that of `remex dev --as raft`.
        if has("data/identity")? || has("state/identity")? {
            nodes.push(name.to_string_lossy().into_owned());
        }
    }
    Ok(nodes)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn restore_one_level_too_deep_is_found() {
        for name in ["member", "default.etcd"] {
            let root = tempfile::tempdir().unwrap();
            let inner = root.path().join(name);
            fs::create_dir_all(inner.join("member/snap")).unwrap();
            fs::write(inner.join("member/snap/db"), "").unwrap();
            assert_eq!(Contents::of(&inner).unwrap(), Contents::Etcd);
            assert_eq!(Contents::of(root.path()).unwrap(), Contents::ParentOf(inner));
        }
    }

    #[test]
    fn empty_log_folder_of_etcd_does_not_stop_a_node() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path();
        fs::create_dir_all(path.join("member/wal/lost+found")).unwrap();
        assert_eq!(Contents::of(path).unwrap(), Contents::Etcd);
        fs::write(path.join("identity"), "").unwrap();
        assert_eq!(Contents::of(path).unwrap(), Contents::Node);
        fs::write(path.join("member/wal/0.wal"), "").unwrap();
        assert_eq!(Contents::of(path).unwrap(), Contents::NodeAndEtcd);
    }
}
