//! Reads the result of a conversion back, and compares it with etcd.

use std::io;

use remex::offline::adoption::{Conversion, Origin, SmallTables};
use remex_etcd::import::EtcdSnapshot;
use remex_model::{Key, MemberRole, VotingRole};

use super::progress::Progress;

/// Compares all keys with their values, revisions and leases.
pub(super) fn keys(
    conversion: &Conversion,
    etcd: &EtcdSnapshot,
    progress: &Progress,
) -> io::Result<()> {
    let mut expected = etcd.current();
    let mut after = None;
    loop {
        progress.check_canceled()?;
        let page = conversion.keys_after(after.take(), false)?;
        for item in page {
            let wanted = expected.next().transpose()?;
            if wanted.is_none_or(|it| it.key != item.key || it.record != Some(item.record)) {
                return Err(other_key(&item.key));
            }
            after = Some(item.key);
        }
        if after.is_none() {
            break;
        }
    }
    match expected.next().transpose()? {
        Some(missing) => Err(other_key(&missing.key)),
        None if conversion.revision() != etcd.newest() => Err(differs("the revision")),
        None => Ok(()),
    }
}

/// Compares the leases, the accounts and the members.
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
    for (member, role) in &origin.members {
        let is_voter = *role == MemberRole::Voter;
        let is_equal = membership.get(member.id).is_some_and(|(found, role)| {
            found.peer_address == member.peer_address && (role == VotingRole::Voter) == is_voter
        });
        if !is_equal {
            return Err(differs(&format!("the member {}", member.id)));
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
