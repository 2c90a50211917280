//! The buckets with users and roles.

use std::io;

use prost::Message;
use remex_etcd::permission;
use remex_etcd::proto::UserAddOptions;
use remex_model::auth::{self, Name, Rules};

use super::bolt::Pages;
use crate::import::accounts::{Role, User};

pub(super) fn write(pages: &mut Pages<'_>, rules: &Rules) -> io::Result<()> {
    // etcd counts from 1.
    let revision = rules.revision.saturating_add(1).to_be_bytes().to_vec();
    let status = vec![("authEnabled", vec![rules.is_enabled.into()]), ("authRevision", revision)];
    pages.add_small_bucket("auth", status)?;
    let users = rules.users.iter().map(|(name, user)| (name.as_str(), encode_user(name, user)));
    pages.add_small_bucket("authUsers", users.collect())?;
    let root = rules.users.values().any(|user| user.is_root()).then_some((&Name::ROOT, &[][..]));
    let roles = rules.roles.iter().map(|(name, granted)| (name, &granted[..])).chain(root);
    let roles = roles.map(|(name, granted)| {
        let role = Role { name: name.as_str().into(), permissions: permission::describe(granted) };
        (name.as_str(), role.encode_to_vec())
    });
    pages.add_small_bucket("authRoles", roles.collect())
}

/// A hash that etcd cannot check becomes empty. It matches no password, but unlike `no_password` it allows setting a new one.
fn encode_user(name: &Name, user: &auth::User) -> Vec<u8> {
    let hash = user.password.and_then(|(_, hash)| hash.to_bcrypt());
    let mut roles: Vec<Vec<u8>> = user.roles.iter().map(|role| role.as_str().into()).collect();
    // etcd finds the role root by binary search.
    roles.sort_unstable();
    let options = Some(UserAddOptions { no_password: user.password.is_none() });
    User { name: name.as_str().into(), password: hash.unwrap_or_default().into(), roles, options }
        .encode_to_vec()
}
