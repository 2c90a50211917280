//! The users, roles and tokens that the log contains.

use std::collections::{BTreeMap, BTreeSet};

use remex_command::auth::{Name, Permission, RuleChange, Rules, TokenHash};
use remex_command::{Caller, Proposal};

/// Simulated tokens never expire, so the rules do not depend on a clock.
#[derive(Clone, Debug, Default)]
pub(crate) struct ExpectedRules {
    /// Number of changes so far.
    pub(crate) revision: u64,
    pub(crate) is_enabled: bool,
    /// The id and the roles of each user.
    pub(crate) users: BTreeMap<Name, (u64, BTreeSet<Name>)>,
    pub(crate) roles: BTreeMap<Name, Vec<Permission>>,
    pub(crate) tokens: BTreeMap<TokenHash, Name>,
}

impl ExpectedRules {
    /// Returns the user whose valid credentials a proposal has.
    pub(crate) fn sender(&self, proposal: &Proposal) -> Option<Name> {
        match proposal.origin.as_ref()?.caller {
            Caller::Token(hash) => self.tokens.get(&hash).copied(),
            Caller::Certificate(name) => self.users.contains_key(&name).then_some(name),
            _ => None,
        }
    }

    pub(super) fn id(&self, user: Name) -> u64 {
        self.users[&user].0
    }

    pub(super) fn apply(&mut self, change: RuleChange) {
        self.revision += 1;
        match change {
            RuleChange::SetEnabled(is_enabled) => self.is_enabled = is_enabled,
            RuleChange::AddRootToken { hash, .. } => {
                self.users.entry(Name::ROOT).or_insert((self.revision, [Name::ROOT].into()));
                self.tokens.insert(hash, Name::ROOT);
            }
            RuleChange::AddUser { user, roles, .. } => {
                self.users.entry(user).or_insert((self.revision, roles));
            }
            RuleChange::RemoveUser(user) => {
                self.users.remove(&user);
                self.tokens.retain(|_, owner| *owner != user);
            }
            RuleChange::SetRole { user, role, is_granted } => {
                let (_, roles) = self.users.entry(user).or_default();
                roles.remove(&role);
                roles.extend(is_granted.then_some(role));
            }
            RuleChange::AddRole(role) => {
                self.roles.entry(role).or_default();
            }
            RuleChange::RemoveRole(role) => {
                self.roles.remove(&role);
                self.users.values_mut().for_each(|(_, roles)| roles.retain(|it| *it != role));
            }
            RuleChange::SetPermissions { role, mut permissions, is_granted: true } => {
                let granted = self.roles.entry(role).or_default();
                permissions.retain(|it| !granted.contains(it));
                granted.extend(permissions);
            }
            RuleChange::SetPermissions { role, permissions, is_granted: false } => {
                // An empty list is accepted even if the role does not exist.
                self.roles.entry(role).and_modify(|all| all.retain(|it| !permissions.contains(it)));
            }
            RuleChange::AddToken { user, hash, .. } => {
                self.tokens.insert(hash, user);
            }
            RuleChange::RevokeToken(id) => self.tokens.retain(|hash, _| hash.id() != id),
            RuleChange::SetPassword { .. } => unreachable!("simulated users have no passwords"),
        }
    }

    pub(super) fn matches(&self, rules: &Rules) -> bool {
        let users = self.users.iter().map(|(name, (id, roles))| (name, *id, roles));
        (rules.revision, rules.is_enabled) == (self.revision, self.is_enabled)
            && rules.users.iter().map(|(name, user)| (name, user.id, &user.roles)).eq(users)
            && rules.roles.iter().map(|(name, permissions)| (name, &**permissions)).eq(&self.roles)
            && rules.tokens.iter().map(|(hash, token)| (hash, &token.user)).eq(&self.tokens)
    }
}
