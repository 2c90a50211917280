//! Reads the members from a file `*.snap`, which has the same format from etcd 3.4 to 3.6.
//!
//! The file has the ids and roles that Raft uses, and the tree of etcd's old API v2 in JSON:
//!
//! ```text
//! /0/members/ID/raftAttributes  {"peerURLs": […]}
//! /0/members/ID/attributes      {"name": …, "clientURLs": […]}, after the first start of the member
//! /0/removed_members/ID
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::path::Path;

use bytes::Bytes;
use prost::Message;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::import::bolt::damaged;
use crate::import::member::description::{Description, parse_id};
use crate::import::member::open_file;

/// The file also has all keys of the API v2.
const FILE_BYTES_MAX: u64 = 1 << 30;

#[derive(Clone, Message)]
pub(super) struct Envelope {
    #[prost(uint32, tag = 1)]
    pub(super) checksum: u32,
    #[prost(bytes = "bytes", tag = 2)]
    pub(super) snapshot: Bytes,
}

#[derive(Clone, Message)]
pub(super) struct Snapshot {
    #[prost(bytes = "bytes", tag = 1)]
    pub(super) tree: Bytes,
    #[prost(message, required, tag = 2)]
    pub(super) metadata: Metadata,
}

#[derive(Clone, Message)]
pub(super) struct Metadata {
    #[prost(message, required, tag = 1)]
    pub(super) roles: Roles,
    #[prost(uint64, tag = 2)]
    pub(super) index: u64,
}

#[derive(Clone, Message)]
pub(super) struct Roles {
    #[prost(uint64, repeated, tag = 1)]
    pub(super) voters: Vec<u64>,
    #[prost(uint64, repeated, tag = 2)]
    pub(super) learners: Vec<u64>,
}

/// The members after one entry of the log. The default describes the start of a log.
#[derive(Debug, Default)]
pub(super) struct SnapFile {
    pub(super) index: u64,
    pub(super) roles: Roles,
    pub(super) described: BTreeMap<u64, Description>,
    pub(super) removed: BTreeSet<u64>,
    /// Whether users have keys in the tree.
    pub(super) has_old_keys: bool,
}

impl SnapFile {
    pub(super) fn read(path: &Path) -> io::Result<Self> {
        let mut bytes = Vec::new();
        open_file(path)?.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
        let envelope = Envelope::decode(Bytes::from(bytes)).ok().ok_or_else(invalid)?;
        if crc32c::crc32c(&envelope.snapshot) != envelope.checksum {
            return Err(invalid());
        }
        let Snapshot { tree, metadata } =
            Snapshot::decode(envelope.snapshot).ok().ok_or_else(invalid)?;
        let mut file = Self { index: metadata.index, roles: metadata.roles, ..Self::default() };
        file.read_tree(&tree).ok_or_else(invalid)?;
        Ok(file)
    }

    fn read_tree(&mut self, tree: &[u8]) -> Option<()> {
        let root = read_field(serde_json::from_slice(tree).ok()?, "Root")?;
        let folders = list_children(root)?;
        let old_keys = folders.get("1").and_then(|folder| list_children(folder));
        self.has_old_keys = old_keys.is_some_and(|keys| !keys.is_empty());
        let cluster = list_children(folders.get("0")?)?;
        for (id, member) in list_children(cluster.get("members")?)? {
            let files = list_children(member)?;
            let mut description = Description::of(&read_value(files.get("raftAttributes")?)?);
            if let Some(file) = files.get("attributes") {
                description.published = Description::of(&read_value(file)?).published;
            }
            self.described.insert(parse_id(&id)?, description);
        }
        if let Some(folder) = cluster.get("removed_members") {
            let ids = list_children(folder)?.into_keys().map(|id| parse_id(&id));
            self.removed = ids.collect::<Option<_>>()?;
        }
        Some(())
    }
}

/// Leaves the fields unparsed, because the keys of users can be many, and their folders can have any depth.
fn list_fields(object: &RawValue) -> Option<BTreeMap<String, &RawValue>> {
    serde_json::from_str(object.get()).ok()
}

fn read_field<'a>(object: &'a RawValue, name: &str) -> Option<&'a RawValue> {
    list_fields(object)?.remove(name)
}

fn list_children(folder: &RawValue) -> Option<BTreeMap<String, &RawValue>> {
    list_fields(read_field(folder, "Children")?)
}

/// The value of a file in the tree is a string, which contains JSON again.
fn read_value(file: &RawValue) -> Option<Value> {
    let text: String = serde_json::from_str(read_field(file, "Value")?.get()).ok()?;
    serde_json::from_str(&text).ok()
}

fn invalid() -> io::Error {
    damaged("it is damaged")
}
