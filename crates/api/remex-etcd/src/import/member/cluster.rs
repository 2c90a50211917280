//! Finds the members of etcd at the end of a log.
//!
//! The bucket `members` provides only names and URLs, because some releases of etcd leave removed members in it, or do not
//! record a promotion. The ids and the roles are those of Raft: its last snapshot, and the later membership changes.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::Path;

use prost::Message;
use remex_input::address::Address;
use remex_model::{Member, MemberRole, NodeId};
use serde_json::Value;

use super::log::{Log, MEMBERSHIP_CHANGE, Roles, SnapshotMark};
use super::open_file;
use crate::import::bolt::{damaged, decode};

pub(super) const ADD_VOTER: i32 = 0;
pub(super) const REMOVE: i32 = 1;
const UPDATE: i32 = 2;
pub(super) const ADD_LEARNER: i32 = 3;

/// A file `*.snap` also has all keys of etcd's old API v2.
const SNAPSHOT_BYTES_MAX: u64 = 1 << 30;

#[derive(Clone, Message)]
pub(super) struct Change {
    #[prost(int32, tag = 2)]
    pub(super) kind: i32,
    #[prost(uint64, tag = 3)]
    pub(super) id: u64,
    /// The member in JSON, as in the bucket `members`.
    #[prost(bytes = "vec", tag = 4)]
    pub(super) member: Vec<u8>,
}

#[derive(Clone, Message)]
struct SnapshotFile {
    #[prost(uint32, tag = 1)]
    checksum: u32,
    #[prost(bytes = "vec", tag = 2)]
    snapshot: Vec<u8>,
}

#[derive(Clone, Message)]
struct Snapshot {
    #[prost(message, optional, tag = 2)]
    metadata: Option<Metadata>,
}

#[derive(Clone, Message)]
struct Metadata {
    #[prost(message, optional, tag = 1)]
    roles: Option<Roles>,
}

/// Returns the members. `described` is the bucket `members`, and `folder` has the files `*.snap`.
pub(super) fn find_members(
    log: &Log,
    mut described: BTreeMap<u64, Value>,
    folder: &Path,
) -> io::Result<Vec<(Member, MemberRole)>> {
    let base = log.snapshots.iter().rev().find_map(|it| Some((it.index, read_roles(it, folder)?)));
    let (start, Roles { voters, learners }) =
        base.ok_or_else(|| damaged(format!("{} has no valid file *.snap", folder.display())))?;
    let voters = voters.into_iter().map(|id| (id, MemberRole::Voter));
    let learners = learners.into_iter().map(|id| (id, MemberRole::Learner));
    let mut roles: BTreeMap<_, _> = voters.chain(learners).collect();
    for entry in log.entries.iter().filter(|it| it.kind == MEMBERSHIP_CHANGE) {
        let Change { kind, id, member } = decode(&entry.data)?;
        let member: Value = serde_json::from_slice(&member).unwrap_or_default();
        // etcd refuses a URL that is in use only when it applies the entry, so the log has such changes too.
        let has_url = |id| described.get(id).is_some_and(|it| it["peerURLs"] == member["peerURLs"]);
        let is_news = entry.index > log.applied && !roles.keys().any(has_url);
        match kind {
            // A restore of etcd 3.4 describes its members only in the log.
            ADD_VOTER if entry.index <= start => {
                described.entry(id).or_insert(member);
            }
            _ if entry.index <= start => {}
            ADD_VOTER if member["isPromote"] == true => {
                roles.entry(id).and_modify(|role| *role = MemberRole::Voter);
            }
            ADD_VOTER | ADD_LEARNER if is_news || described.contains_key(&id) => {
                let role = if kind == ADD_VOTER { MemberRole::Voter } else { MemberRole::Learner };
                roles.entry(id).or_insert(role);
                described.entry(id).or_insert(member);
            }
            UPDATE if is_news => {
                if let Some(Value::Object(stored)) = described.get_mut(&id) {
                    stored.insert("peerURLs".to_owned(), member["peerURLs"].clone());
                }
            }
            REMOVE => drop(roles.remove(&id)),
            _ => {}
        }
    }
    let complete = |(id, role)| match described.get(&id).and_then(|it| convert(id, it)) {
        Some(member) => Ok((member, role)),
        None => Err(damaged(format!("the database has no usable peer URL of the member {id:x}"))),
    };
    roles.into_iter().map(complete).collect()
}

fn read_roles(mark: &SnapshotMark, folder: &Path) -> Option<Roles> {
    if mark.index == 0 || mark.roles.is_some() {
        return Some(mark.roles.clone().unwrap_or_default());
    }
    let path = folder.join(format!("{:016x}-{:016x}.snap", mark.term, mark.index));
    let mut bytes = Vec::new();
    open_file(&path).ok()?.take(SNAPSHOT_BYTES_MAX).read_to_end(&mut bytes).ok()?;
    let file = decode::<SnapshotFile>(&bytes).ok();
    let file = file.filter(|file| crc32c::crc32c(&file.snapshot) == file.checksum)?;
    decode::<Snapshot>(&file.snapshot).ok()?.metadata?.roles
}

fn convert(id: u64, member: &Value) -> Option<Member> {
    let Address { host, port, .. } = Address::parse(member["peerURLs"][0].as_str()?).ok()?;
    Some(Member {
        id: NodeId(id),
        name: member["name"].as_str().unwrap_or_default().to_owned(),
        peer_address: format!("{host}:{}", port?),
        client_url: member["clientURLs"][0].as_str().unwrap_or_default().to_owned(),
        ..Member::default()
    })
}
