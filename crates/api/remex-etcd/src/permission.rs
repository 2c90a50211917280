//! Converts permissions. etcd has one for each range, with a type, and Remex has one for each verb.

use std::collections::HashMap;

use bytes::Bytes;
use remex_model::KeyRange;
use remex_model::auth::{Permission, Verb};

use crate::convert;
use crate::proto::{self, permission_type};
use crate::status::{Code, Status};

/// As a key, the first possible key. As the end of a range, no end.
pub(crate) const ZERO: Bytes = Bytes::from_static(&[0]);

/// Returns the permissions of Remex for one of etcd.
pub fn parse(perm: &proto::Permission) -> Result<Vec<Permission>, Status> {
    let range = range(&perm.key, &perm.range_end);
    if range.is_empty() || (perm.key.is_empty() && perm.range_end.is_empty()) {
        return Err(Status::INVALID_AUTH_MANAGEMENT);
    }
    let verbs: &[Verb] = match perm.perm_type {
        permission_type::READ => &[Verb::Read],
        permission_type::WRITE => &[Verb::Write],
        permission_type::READWRITE => &[Verb::Read, Verb::Write],
        other => {
            let message =
                format!("the permission type {other} does not exist; use READ, WRITE or READWRITE");
            return Err(Status::new(Code::InvalidArgument, message));
        }
    };
    Ok(verbs.iter().map(|&verb| Permission { verb, range: range.clone() }).collect())
}

/// Returns the permissions that [`describe`] shows with these bounds.
pub(crate) fn with_range(
    permissions: &[Permission],
    key: &Bytes,
    range_end: &Bytes,
) -> Vec<Permission> {
    let wanted = bounds(&range(key, range_end));
    permissions.iter().filter(|it| bounds(&it.range) == wanted).cloned().collect()
}

/// Returns one permission for each range, sorted by key.
pub fn describe(permissions: &[Permission]) -> Vec<proto::Permission> {
    let mut described = Vec::<proto::Permission>::new();
    let mut positions = HashMap::new();
    for Permission { verb, range } in permissions {
        let (key, range_end) = bounds(range);
        let perm_type = match verb {
            Verb::Read => permission_type::READ,
            Verb::Write => permission_type::WRITE,
            Verb::Admin => permission_type::READWRITE,
        };
        let position = positions.entry((key.clone(), range_end.clone())).or_insert(described.len());
        match described.get_mut(*position) {
            Some(known) if known.perm_type != perm_type => {
                known.perm_type = permission_type::READWRITE
            }
            Some(_) => {}
            None => described.push(proto::Permission { perm_type, key, range_end }),
        }
    }
    described.sort_by(|a, b| a.key.cmp(&b.key));
    described
}

/// No key is empty, so a range from the first key also allows native requests for the empty prefix.
fn range(key: &Bytes, range_end: &Bytes) -> KeyRange {
    let is_from_first = *key == ZERO && !range_end.is_empty();
    convert::range(&if is_from_first { Bytes::new() } else { key.clone() }, range_end)
}

/// The inverse of [`range`].
fn bounds(range: &KeyRange) -> (Bytes, Bytes) {
    if range.as_key().is_some() {
        return (range.start.clone(), Bytes::new());
    }
    let key = if range.start.is_empty() { ZERO } else { range.start.clone() };
    (key, range.end.clone().unwrap_or(ZERO))
}
