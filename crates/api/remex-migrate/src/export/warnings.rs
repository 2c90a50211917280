//! What would stop working after a restore in etcd, in one sentence each.

use std::collections::BTreeSet;

use remex_etcd::ETCD_QUOTA_BYTES;
use remex_model::auth::{Name, Rules, User, Verb};

/// The default of `--max-request-bytes`.
const ETCD_REQUEST_BYTES: usize = 1536 * 1024;

/// Maximum number of names in a warning.
const NAMES_MAX: usize = 20;

pub(super) const DELETING: &str =
    "a large delete was running, and etcd will not finish it; save again";

pub(super) fn of_accounts(rules: &Rules) -> Vec<String> {
    let can_log_in = |user: &User| user.password.is_some_and(|(_, it)| it.as_bcrypt().is_some());
    let native = rules.users.iter().filter(|(_, it)| it.password.is_some() && !can_log_in(it));
    let passwords = list(native.map(|(name, _)| name)).map(|users| {
        format!("etcd cannot check the passwords of these users, because they are not bcrypt hashes: {users}; \
            set each again in Remex with `etcdctl user passwd USER`, and save again")
    });
    let has_root = rules.users.values().any(|user| user.is_root() && can_log_in(user));
    let root = (rules.is_enabled && !has_root).then(|| {
        "no user with the role root has a password for etcd; unless root has a client certificate, \
         run `etcdctl user passwd root` in Remex, and save again"
            .to_owned()
    });
    let owners = rules.tokens.values().filter(|token| !token.is_login).map(|token| &token.user);
    let tokens = list(owners).map(|users| {
        format!("etcd does not accept the tokens of these users: {users}; give their programs a password or a certificate")
    });
    let admins = rules.roles.iter().filter(|(_, all)| all.iter().any(|it| it.verb == Verb::Admin));
    let admins = list(admins.map(|(name, _)| name)).map(|roles| {
        format!("etcd has no permission admin, so these roles can only read and write: {roles}")
    });
    [passwords, root, tokens, admins].into_iter().flatten().collect()
}

pub(super) fn of_largest_entry(bytes: usize) -> Option<String> {
    (bytes > ETCD_REQUEST_BYTES).then(|| {
        format!("a key has {bytes} bytes with its value; etcd needs a higher --max-request-bytes to write it again")
    })
}

/// Warns if the database leaves less than a quarter of the quota for the history that etcd will write.
pub(super) fn of_size(bytes: u64, rest_bytes: u64, quota_bytes: Option<u64>) -> Option<String> {
    let quota_bytes = quota_bytes.unwrap_or(ETCD_QUOTA_BYTES);
    let [size, rest, quota] = [bytes, rest_bytes, quota_bytes].map(|it| it.div_ceil(1 << 20));
    let alternative = match rest {
        0 => String::new(),
        _ => format!(
            ", or remove {rest} MiB with `remex snapshot convert FILE --to etcd OUT --etcd-only`"
        ),
    };
    (bytes > quota_bytes / 4 * 3).then(|| {
        format!("the database takes {size} MiB of a quota of {quota} MiB; give etcd a higher --quota-backend-bytes{alternative}")
    })
}

fn list<'a>(names: impl Iterator<Item = &'a Name>) -> Option<String> {
    let names: BTreeSet<_> = names.map(Name::as_str).collect();
    let shown = names.iter().copied().take(NAMES_MAX).collect::<Vec<_>>().join(", ");
    match names.len() {
        0 => None,
        1..=NAMES_MAX => Some(shown),
        count => Some(format!("{shown} and {} more", count - NAMES_MAX)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_near_the_limits_of_etcd_get_a_remedy_that_applies() {
        assert_eq!(of_size(1 << 30, 0, None).or(of_largest_entry(1 << 20)), None);
        assert!(of_size(2 << 30, 0, None).unwrap().ends_with("--quota-backend-bytes"));
        assert!(of_size(7 << 20, 3 << 20, Some(8 << 20)).unwrap().contains("remove 3 MiB"));
        assert!(of_largest_entry(2 << 20).unwrap().contains("--max-request-bytes"));
    }
}
