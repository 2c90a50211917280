//! [`KeptAccounts`]: the accounts of etcd as rules of Remex, and what gets lost on the way.
//!
//! The rules accept or refuse each part with the code of the state machine. A check reads the losses, and an import writes
//! the same rules, so they cannot disagree.

use std::collections::BTreeSet;

use remex_etcd::permission;
use remex_etcd::proto::Permission;
use remex_model::auth::{Name, PasswordHash, RuleChange, Rules};
use remex_model::{ClusterVersion, SupportedVersions};

use super::EtcdSnapshot;
use super::accounts::{Accounts, ROOT, Role, User};

/// A message shows this much of a name or a key.
const SHOWN_BYTES_MAX: usize = 100;

/// The users, roles and permissions of etcd that a new cluster can keep.
#[derive(Debug, Default)]
pub struct KeptAccounts {
    pub(crate) rules: Rules,
    /// One sentence for each part that it cannot keep.
    pub losses: Vec<String>,
}

impl KeptAccounts {
    /// Converts the accounts of a snapshot.
    pub fn of(snapshot: &EtcdSnapshot) -> Self {
        Self::convert(&snapshot.accounts)
    }

    /// Returns the rules for the accounts of a snapshot, enabled as in etcd. `None` if they are enabled, but no user has the
    /// role root.
    pub(crate) fn rules_of(snapshot: &EtcdSnapshot) -> Option<Rules> {
        let mut rules = Self::of(snapshot).rules;
        if snapshot.accounts.is_enabled {
            rules.users.values().find(|user| user.is_root())?;
            // `RuleChange::SetEnabled` demands a password or a token of root, but in etcd a certificate is enough.
            rules.is_enabled = true;
            // The members compare their rules, and those of earlier releases count this as a change.
            rules.revision += 1;
        }
        Some(rules)
    }

    /// Returns the cluster version that an import with these accounts needs.
    pub fn cluster_version(&self) -> ClusterVersion {
        match self.rules.needs_wide_accounts() {
            true => ClusterVersion::WIDE_ACCOUNTS,
            false => ClusterVersion::MAINTENANCE,
        }
    }

    pub(super) fn convert(accounts: &Accounts) -> Self {
        let mut kept = Self::default();
        for role in accounts.roles.iter().filter(|role| role.name != ROOT.as_bytes()) {
            let subject = format!("the role {}", show(&role.name));
            let added = kept.add_role(role, &subject);
            kept.note(&subject, added);
        }
        // Root comes first, so that no limit locks it out.
        let mut users: Vec<_> = accounts.users.iter().collect();
        users.sort_by_key(|user| user.name != ROOT.as_bytes());
        for user in users {
            let subject = format!("the user {}", show(&user.name));
            let added = kept.add_user(user, &subject);
            kept.note(&subject, added);
        }
        kept
    }

    fn add_role(&mut self, role: &Role, subject: &str) -> Result<(), String> {
        let name = parse_name(&role.name)?;
        self.change(&RuleChange::AddRole(name))?;
        for permission in &role.permissions {
            let granted = self.grant_permission(name, permission);
            self.note(
                &format!("the permission of {subject} for {}", show(&permission.key)),
                granted,
            );
        }
        Ok(())
    }

    /// Adds to the earlier permissions. etcd can list a range twice, and then allows both types of access.
    fn grant_permission(&mut self, role: Name, granted: &Permission) -> Result<(), String> {
        let permissions =
            permission::parse(granted).or(Err("its range is empty or its type is unknown"))?;
        self.change(&RuleChange::SetPermissions { role, permissions, is_granted: true })
    }

    fn add_user(&mut self, user: &User, subject: &str) -> Result<(), String> {
        let name = parse_name(&user.name)?;
        self.change(&RuleChange::AddUser { user: name, password: None, roles: BTreeSet::new() })?;
        let forbids_password = user.options.as_ref().is_some_and(|it| it.no_password);
        if !forbids_password && !user.password.is_empty() {
            let set = self.set_password(name, &user.password);
            self.note(&format!("the password of {subject}"), set);
        }
        let mut roles: Vec<_> = user.roles.iter().collect();
        roles.sort_by_key(|role| **role != ROOT.as_bytes());
        for role in roles {
            let granted = self.grant_role(name, role);
            self.note(&format!("the role {} of {subject}", show(role)), granted);
        }
        Ok(())
    }

    fn set_password(&mut self, user: Name, hash: &[u8]) -> Result<(), String> {
        let hash = PasswordHash::from_bcrypt(hash).map_err(|error| error.detail)?;
        self.change(&RuleChange::SetPassword { user, password: Some(hash) })
    }

    fn grant_role(&mut self, user: Name, role: &[u8]) -> Result<(), String> {
        self.change(&RuleChange::SetRole { user, role: parse_name(role)?, is_granted: true })
    }

    fn change(&mut self, change: &RuleChange) -> Result<(), String> {
        self.rules.change(change, 0, SupportedVersions::OWN.newest).map_err(|error| error.detail)
    }

    fn note(&mut self, subject: &str, result: Result<(), String>) {
        if let Err(reason) = result {
            self.losses.push(format!("{subject} cannot be kept: {reason}"));
        }
    }
}

fn parse_name(bytes: &[u8]) -> Result<Name, String> {
    let text = str::from_utf8(bytes).or(Err("the name is not UTF-8"))?;
    Name::new(text).map_err(|error| error.detail)
}

/// Quotes the start of a name or a key, and escapes what is not printable.
fn show(bytes: &[u8]) -> String {
    let (start, rest) = bytes.split_at(bytes.len().min(SHOWN_BYTES_MAX));
    let mut text = String::new();
    for chunk in start.utf8_chunks() {
        text.extend(chunk.valid().escape_debug());
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    if rest.is_empty() { format!("`{text}`") } else { format!("`{text}…`") }
}

#[cfg(test)]
mod tests {
    use remex_etcd::proto::permission_type::{READ, READWRITE, WRITE};

    use super::*;

    fn user(name: &[u8]) -> User {
        User { name: name.into(), ..User::default() }
    }

    fn on_key(perm_type: i32, key: &str) -> Permission {
        Permission { perm_type, key: key.to_owned().into(), ..Permission::default() }
    }

    #[test]
    fn each_loss_is_named_and_the_rest_is_kept() {
        let permissions =
            vec![on_key(READ, "a"), on_key(READ, &"k".repeat(600)), on_key(WRITE, "a")];
        let roles = vec![
            Role { name: "team:a".into(), permissions },
            Role { name: "a\n".into(), ..Role::default() },
        ];
        let jane = User {
            password: "$2a$15$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW".into(),
            roles: vec!["a\n".into(), "team:a".into()],
            ..user(b"Jane Doe")
        };
        let users = vec![jane, user(b"J\xfcrgen"), user(&[b'u'; 256])];
        let kept = KeptAccounts::convert(&Accounts { users, roles, ..Accounts::default() });
        let starts = [
            "the permission of the role `team:a` for `kkk",
            r"the role `a\n` cannot be kept: the name has the control character \n",
            "the password of the user `Jane Doe`",
            r"the role `a\n` of the user `Jane Doe`",
            r"the user `J\xfcrgen` cannot be kept: the name is not UTF-8",
            "the user `uuu",
        ];
        assert_eq!(kept.losses.len(), starts.len(), "{:?}", kept.losses);
        for (loss, start) in kept.losses.iter().zip(starts) {
            assert!(loss.starts_with(start), "{loss}");
        }
        let team = Name::new("team:a").unwrap();
        assert_eq!(kept.rules.users[&Name::new("Jane Doe").unwrap()].roles, BTreeSet::from([team]));
        assert_eq!(permission::describe(&kept.rules.roles[&team]), [on_key(READWRITE, "a")]);
    }

    #[test]
    fn full_table_loses_another_user_than_root() {
        let mut users: Vec<_> = (0..10_000).map(|it| user(it.to_string().as_bytes())).collect();
        users.push(user(b"root"));
        let kept = KeptAccounts::convert(&Accounts { users, ..Accounts::default() });
        assert_eq!(
            kept.losses,
            ["the user `9999` cannot be kept: the limit of 10000 users is reached"]
        );
    }
}
