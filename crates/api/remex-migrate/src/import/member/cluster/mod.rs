//! Finds the members of etcd at the end of a log, as etcd 3.4 and 3.5 do at a restart: from the newest valid file `*.snap`,
//! and the later entries.
//!
//! A file `*.snap` is a snapshot of Raft with the members at one entry. The peer URLs of a member come from the entry that adds it,
//! and the member *publishes* its name and its client URLs in a further entry at each start.
//!
//! The bucket (table) `members` of etcd's database is not reliable. etcd 3.5.1 to 3.5.19 never update an existing row, and other
//! releases leave removed members in it. So it only fills in what the other files cannot show. From etcd 3.7 on, which
//! starts without a file `*.snap`, it can replace that file.
//!
//! The roles are those of Raft, although `etcdctl member list` can show others: some releases list a learner as a voter
//! after `member update`, and etcd 3.6 takes an outdated role from the bucket.

mod snap_file;
mod stored;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::Path;

use prost::Message;
use remex_model::{Member, MemberRole};
use serde_json::Value;

use self::snap_file::SnapFile;
pub(super) use self::stored::StoredMembers;
use super::description::Description;
use super::in_file;
use super::log::{Entry, Log, MEMBERSHIP_CHANGE};
use super::publication::Publication;
use crate::import::bolt::{damaged, decode};

// The kinds of a `Change`.
const ADD_VOTER: i32 = 0;
const REMOVE: i32 = 1;
const UPDATE: i32 = 2;
const ADD_LEARNER: i32 = 3;

/// The data of a log entry that changes the membership. etcd calls it `ConfChange`.
#[derive(Clone, Message)]
struct Change {
    #[prost(int32, tag = 2)]
    kind: i32,
    #[prost(uint64, tag = 3)]
    id: u64,
    /// The member in JSON, as in the bucket `members`.
    #[prost(bytes = "vec", tag = 4)]
    member: Vec<u8>,
}

/// The membership at the end of a log.
pub(super) struct FoundMembers {
    pub(super) members: Vec<(Member, MemberRole)>,
    /// Whether the first peer URL of the log's owner has TLS.
    pub(super) has_peer_tls: bool,
}

/// Returns the members. `folder` has the files `*.snap`.
pub(super) fn find_members(
    log: &Log,
    stored: &StoredMembers,
    folder: &Path,
) -> io::Result<FoundMembers> {
    let cluster = replay(log, stored, folder)?;
    let own = cluster.described.get(&log.owner.member);
    let url = own.and_then(|own| own.peer_urls.first());
    let has_peer_tls = url.is_some_and(|url| url.starts_with("https:"));
    Ok(FoundMembers { members: cluster.list()?, has_peer_tls })
}

/// Returns the cluster at the end of the log.
fn replay(log: &Log, stored: &StoredMembers, folder: &Path) -> io::Result<Cluster> {
    let snapshot = find_start(log, stored, folder)?;
    let snapshot_index = snapshot.index;
    let mut cluster = Cluster::new(snapshot, list_admitted(log, &stored.rows));
    for entry in &log.entries {
        if entry.index > snapshot_index {
            cluster.apply(entry)?;
        } else {
            cluster.recall_name(entry)?;
        }
    }
    // The bucket comes last, because its names may be outdated.
    for (&id, row) in &stored.rows {
        cluster.fill_in_name(id, Description::of(row));
    }
    Ok(cluster)
}

/// Returns the ids that were certainly members at some time: they have a row in the bucket, or have published at a start.
fn list_admitted(log: &Log, bucket: &BTreeMap<u64, Value>) -> BTreeSet<u64> {
    let mut admitted: BTreeSet<u64> = bucket.keys().copied().collect();
    for entry in &log.entries {
        if let Some(publication) = Publication::of(&entry.data) {
            admitted.insert(publication.id);
        }
    }
    admitted
}

/// Returns whether users have written keys through etcd's old API v2, which an adoption leaves out. They may be deleted again.
pub(super) fn has_old_keys(log: &Log, stored: &StoredMembers, folder: &Path) -> io::Result<bool> {
    let snapshot = find_start(log, stored, folder)?;
    Ok(snapshot.has_old_keys || log.last_old_write > snapshot.index)
}

/// Returns the members at some entry from which the log continues.
fn find_start(log: &Log, stored: &StoredMembers, folder: &Path) -> io::Result<SnapFile> {
    match read_newest_snapshot(log, folder) {
        Err(_) if stored.is_reliable => Ok(stored.to_snapshot(log.applied)),
        result => result,
    }
}

/// Returns the snapshot from which the log continues. Like etcd, it ignores files that the log does not mention, and uses
/// an earlier snapshot in place of a damaged one.
fn read_newest_snapshot(log: &Log, folder: &Path) -> io::Result<SnapFile> {
    let mut first_failure = None;
    for mark in log.list_usable_snapshots() {
        // This marks the start of a new log, and has no file.
        if mark.index == 0 {
            return Ok(SnapFile::default());
        }
        let path = folder.join(format!("{:016x}-{:016x}.snap", mark.term, mark.index));
        let failure = match SnapFile::read(&path) {
            Ok(file) if file.index == mark.index => return Ok(file),
            Ok(_) => damaged("it has another snapshot than its name says"),
            Err(error) => error,
        };
        let failure = in_file(&path)(failure);
        // Any other error, such as a missing permission, says nothing about the file, so the operator must fix it.
        if !matches!(failure.kind(), ErrorKind::NotFound | ErrorKind::InvalidData) {
            return Err(failure);
        }
        // If no snapshot is usable, the error names the newest one.
        first_failure.get_or_insert(failure);
    }
    Err(first_failure.unwrap_or_else(|| damaged("the log lacks entries after its last snapshot")))
}

/// The members after some entry of the log.
#[derive(Debug)]
struct Cluster {
    roles: BTreeMap<u64, MemberRole>,
    /// The name and the URLs for each id. Can also have ids without a role, because etcd 3.6 may write the members of a
    /// later entry into a snapshot.
    described: BTreeMap<u64, Description>,
    /// etcd never accepts these ids again.
    removed: BTreeSet<u64>,
    /// See [`list_admitted`].
    admitted: BTreeSet<u64>,
}

impl Cluster {
    fn new(snapshot: SnapFile, admitted: BTreeSet<u64>) -> Self {
        let mut roles = BTreeMap::new();
        for id in snapshot.roles.voters {
            roles.insert(id, MemberRole::Voter);
        }
        for id in snapshot.roles.learners {
            roles.insert(id, MemberRole::Learner);
        }
        Self { roles, described: snapshot.described, removed: snapshot.removed, admitted }
    }

    /// Applies an entry after the snapshot. etcd checks a change only when it applies the entry, so the log also has the
    /// changes that it has refused. The methods below repeat these checks.
    fn apply(&mut self, entry: &Entry) -> io::Result<()> {
        if entry.kind != MEMBERSHIP_CHANGE {
            self.publish(entry);
            return Ok(());
        }
        let Change { kind, id, member } = decode(&entry.data)?;
        // A removal has no JSON.
        let member: Value = serde_json::from_slice(&member).unwrap_or_default();
        match kind {
            // For Raft, a promotion adds a voter, so only the JSON tells the two apart.
            ADD_VOTER if member["isPromote"] == true => self.promote(id),
            ADD_VOTER => self.add(id, MemberRole::Voter, Description::of(&member)),
            ADD_LEARNER => self.add(id, MemberRole::Learner, Description::of(&member)),
            UPDATE => self.update(id, Description::of(&member).peer_urls),
            REMOVE => self.remove(id),
            _ => return Err(damaged(format!("a change of members has the unknown kind {kind}"))),
        }
        Ok(())
    }

    /// Takes the name and the client URLs from an entry that publishes them, and ignores any other entry.
    fn publish(&mut self, entry: &Entry) {
        if let Some(Publication { id, published }) = Publication::of(&entry.data)
            && let Some(description) = self.described.get_mut(&id)
        {
            description.published = published;
        }
    }

    fn add(&mut self, id: u64, role: MemberRole, description: Description) {
        // etcd derives the id from the peer URLs and the time in seconds, so two requests in one second can get the same id.
        let is_id_used = self.roles.contains_key(&id) || self.removed.contains(&id);
        // etcd allows one learner, unless an option of etcd 3.6 raises it. The files do not have that option, so a
        // further learner counts only if it is known to have become a member.
        let has_learner = self.roles.values().any(|other| *other == MemberRole::Learner);
        let exceeds_limit =
            role == MemberRole::Learner && has_learner && !self.admitted.contains(&id);
        if is_id_used || exceeds_limit || self.has_other_member(id, &description.peer_urls) {
            return;
        }
        self.roles.insert(id, role);
        self.described.insert(id, description);
    }

    fn promote(&mut self, id: u64) {
        if let Some(role) = self.roles.get_mut(&id) {
            *role = MemberRole::Voter;
        }
    }

    fn update(&mut self, id: u64, peer_urls: Vec<String>) {
        if !self.has_other_member(id, &peer_urls)
            && let Some(description) = self.described.get_mut(&id)
        {
            description.peer_urls = peer_urls;
        }
    }

    fn remove(&mut self, id: u64) {
        if self.roles.remove(&id).is_some() {
            self.removed.insert(id);
        }
    }

    /// Returns whether a member with another id has one of these peer URLs.
    fn has_other_member(&self, id: u64, peer_urls: &[String]) -> bool {
        // `described` also has removed members, whose URLs are free again.
        for other_id in self.roles.keys() {
            let Some(other) = self.described.get(other_id) else { continue };
            if *other_id != id && other.peer_urls.iter().any(|url| peer_urls.contains(url)) {
                return true;
            }
        }
        false
    }

    /// Reads an entry that the snapshot covers. After a restore of etcd, the snapshot has no names, but the entries that
    /// add the voters have them.
    fn recall_name(&mut self, entry: &Entry) -> io::Result<()> {
        if entry.kind != MEMBERSHIP_CHANGE {
            return Ok(());
        }
        let Change { kind, id, member } = decode(&entry.data)?;
        if kind == ADD_VOTER {
            let member = serde_json::from_slice(&member).unwrap_or_default();
            self.fill_in_name(id, Description::of(&member));
        }
        Ok(())
    }

    /// Takes the name from an earlier description if the member has not published one.
    fn fill_in_name(&mut self, id: u64, earlier: Description) {
        if let Some(description) = self.described.get_mut(&id)
            && description.published.name.is_empty()
        {
            description.published.name = earlier.published.name;
        }
    }

    fn list(&self) -> io::Result<Vec<(Member, MemberRole)>> {
        let mut members = Vec::new();
        for (&id, &role) in &self.roles {
            let Some(member) =
                self.described.get(&id).and_then(|description| description.convert(id))
            else {
                return Err(damaged(format!("the member {id:x} has no usable peer URL")));
            };
            members.push((member, role));
        }
        Ok(members)
    }
}

#[cfg(test)]
mod tests;
