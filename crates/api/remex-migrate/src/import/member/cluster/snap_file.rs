//! Reads the members from a file `*.snap`, which has the same format from etcd 3.4 to 3.6.
//!
//! Such a file is a snapshot of Raft. Unlike the result of `etcdctl snapshot save`, it has no keys of the API v3, but only
//! the ids and roles that Raft uses, and the tree of etcd's old API v2:
//!
//! ```text
//! /0/members/ID/raftAttributes  {"peerURLs": […]}
//! /0/members/ID/attributes      {"name": …, "clientURLs": […]}, after the first start of the member
//! /0/removed_members/ID
//! /1/…                          the keys that users have written through the API v2
//! ```
//!
//! The tree is JSON. It has its root in the field `Root`, a folder has the field `Children`, and a file the field `Value`.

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

/// The limit is this high because the file also has all keys of the API v2. A longer file is cut, and counts as damaged.
const FILE_BYTES_MAX: u64 = 1 << 30;

/// The whole file: an encoded [`Snapshot`], and its CRC-32C.
#[derive(Clone, Message)]
pub(super) struct Envelope {
    #[prost(uint32, tag = 1)]
    pub(super) checksum: u32,
    #[prost(bytes = "bytes", tag = 2)]
    pub(super) snapshot: Bytes,
}

#[derive(Clone, Message)]
pub(super) struct Snapshot {
    /// The tree of the API v2, as JSON.
    #[prost(bytes = "bytes", tag = 1)]
    pub(super) tree: Bytes,
    #[prost(message, required, tag = 2)]
    pub(super) metadata: Metadata,
}

#[derive(Clone, Message)]
pub(super) struct Metadata {
    #[prost(message, required, tag = 1)]
    pub(super) roles: Roles,
    /// The last log entry that the snapshot covers.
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

/// The members after one entry of etcd's log. The default, without members, describes the start of a log.
#[derive(Debug, Default)]
pub(super) struct SnapFile {
    /// The index of that entry.
    pub(super) index: u64,
    pub(super) roles: Roles,
    /// The name and the URLs for each id.
    pub(super) described: BTreeMap<u64, Description>,
    /// The ids of removed members, which etcd never accepts again.
    pub(super) removed: BTreeSet<u64>,
    /// Whether users have keys of the API v2, in `/1`. An adoption leaves them out.
    pub(super) has_old_keys: bool,
}

impl SnapFile {
    pub(super) fn read(path: &Path) -> io::Result<Self> {
        let mut bytes = Vec::new();
        open_file(path)?.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
        let Ok(envelope) = Envelope::decode(Bytes::from(bytes)) else { return Err(invalid()) };
        if crc32c::crc32c(&envelope.snapshot) != envelope.checksum {
            return Err(invalid());
        }
        let Ok(Snapshot { tree, metadata }) = Snapshot::decode(envelope.snapshot) else {
            return Err(invalid());
        };
        let mut file = Self { index: metadata.index, roles: metadata.roles, ..Self::default() };
        file.read_tree(&tree).ok_or_else(invalid)?;
        Ok(file)
    }

    /// Adds what the tree contains. Returns `None` if it does not have the expected form.
    fn read_tree(&mut self, tree: &[u8]) -> Option<()> {
        let tree: &RawValue = serde_json::from_slice(tree).ok()?;
        let top_folders = list_children(read_field(tree, "Root")?)?;
        if let Some(user_folder) = top_folders.get("1")
            && let Some(keys) = list_children(user_folder)
        {
            self.has_old_keys = !keys.is_empty();
        }
        let cluster = list_children(top_folders.get("0")?)?;
        let members = list_children(cluster.get("members")?)?;
        for (id, folder) in members {
            self.described.insert(parse_id(&id)?, read_member(folder)?);
        }
        // This folder exists only after the first removal.
        if let Some(folder) = cluster.get("removed_members") {
            for id in list_children(folder)?.keys() {
                self.removed.insert(parse_id(id)?);
            }
        }
        Some(())
    }
}

/// Reads the folder `/0/members/ID`.
fn read_member(folder: &RawValue) -> Option<Description> {
    let files = list_children(folder)?;
    let raft_attributes = read_value(files.get("raftAttributes")?)?;
    let mut description = Description::of(&raft_attributes);
    if let Some(file) = files.get("attributes") {
        let attributes = read_value(file)?;
        description.published = Description::of(&attributes).published;
    }
    Some(description)
}

/// Returns the fields of an object. They stay unparsed, because the keys of users can be many, and their folders can be
/// deeper than the parser allows.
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
    let field = read_field(file, "Value")?;
    let text: String = serde_json::from_str(field.get()).ok()?;
    serde_json::from_str(&text).ok()
}

fn invalid() -> io::Error {
    damaged("it is damaged")
}
