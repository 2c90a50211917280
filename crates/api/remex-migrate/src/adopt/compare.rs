//! Reads the result of a conversion back, and compares it with etcd.
//!
//! A *conversion* is the engine that an adoption fills with the data of etcd, before a node opens it.
//!
//! The swap, which is the first start after etcd has stopped, only compares a checksum of the keys that is computed while they are
//! written. A rehearsal (`--check` or `--prepare`) has the time to prove that the engine also returns every key as etcd has it.

use std::io;

use remex::offline::adoption::{Conversion, Origin, SmallTables};
use remex_model::{Key, MemberRole, VotingRole};

use super::progress::Progress;
use crate::import::EtcdSnapshot;

/// Compares all keys with their values, revisions and leases.
pub(super) fn keys(
    conversion: &Conversion,
    etcd: &EtcdSnapshot,
    progress: &Progress,
) -> io::Result<()> {
    // Both sides are ordered by key, so one pass finds changed, surplus and missing keys.
    let mut etcd_keys = etcd.current();
    let mut after = None;
    loop {
        progress.check_canceled()?;
        // `false` reads the values too, not only the keys.
        let page = conversion.keys_after(after, false)?;
        let Some(last) = page.last() else { break };
        after = Some(last.key.clone());
        for item in page {
            let Some(expected) = etcd_keys.next() else { return Err(other_key(&item.key)) };
            let expected = expected?;
            if expected.key != item.key || expected.record != Some(item.record) {
                return Err(other_key(&item.key));
            }
        }
    }
    if let Some(missing) = etcd_keys.next() {
        return Err(other_key(&missing?.key));
    }
    // The keys do not show the revision of the store if the last writes were deletes.
    if conversion.revision() != etcd.newest() {
        return Err(differs("the revision"));
    }
    Ok(())
}

/// Compares the leases, the users and roles, the compacted revision and the members. `expected` and `origin` come from the files
/// of etcd: `origin` has the members, and `expected` the rest.
pub(super) fn tables(
    conversion: &Conversion,
    expected: &SmallTables,
    origin: &Origin,
) -> io::Result<()> {
    let (found, membership) = conversion.read_tables();
    if found.leases != expected.leases {
        return Err(differs("the leases"));
    }
    if found.rules != expected.rules {
        return Err(differs("the users and roles"));
    }
    if found.compacted != expected.compacted {
        return Err(differs("the compacted revision"));
    }
    if membership.len() != origin.members.len() {
        return Err(differs("the number of members"));
    }
    // Names are not compared, because the options of a node can give it another one.
    for (member, role) in &origin.members {
        let other_member = || differs(&format!("the member {}", member.id));
        let (adopted, adopted_role) = membership.get(member.id).ok_or_else(other_member)?;
        let was_voter = *role == MemberRole::Voter;
        let is_voter = adopted_role == VotingRole::Voter;
        if adopted.peer_address != member.peer_address || is_voter != was_voter {
            return Err(other_member());
        }
    }
    Ok(())
}

fn other_key(key: &Key) -> io::Error {
    differs(&format!("the key `{}`", key.as_bytes().escape_ascii()))
}

fn differs(part: &str) -> io::Error {
    io::Error::other(format!("the result differs from etcd in {part}"))
}
