//! The numbers of users, roles and permissions. They influence outcomes, so they depend on the cluster version.

use super::{Name, Rules};
use crate::ClusterVersion;

/// Limit for the permissions of all roles together. [`AccountLimits::NARROW`] cannot reach it.
pub(super) const PERMISSIONS_MAX: usize = 200_000;

#[derive(Clone, Copy, Debug)]
pub(super) struct AccountLimits {
    pub(super) users: usize,
    pub(super) roles: usize,
    pub(super) roles_per_user: usize,
    pub(super) permissions_per_role: usize,
}

impl AccountLimits {
    const NARROW: Self =
        Self { users: 1000, roles: 1000, roles_per_user: 32, permissions_per_role: 128 };

    /// Every login copies the tables of users and roles, and every check scans the permissions of its user.
    pub(super) const WIDE: Self =
        Self { users: 10_000, roles: 10_000, roles_per_user: 1000, permissions_per_role: 20_000 };

    pub(super) fn of(version: ClusterVersion) -> Self {
        if version >= ClusterVersion::WIDE_ACCOUNTS { Self::WIDE } else { Self::NARROW }
    }
}

impl Rules {
    /// Returns whether only a cluster with [`ClusterVersion::WIDE_ACCOUNTS`] can have these rules.
    #[doc(hidden)]
    pub fn needs_wide_accounts(&self) -> bool {
        let limits = AccountLimits::NARROW;
        self.users.len() > limits.users
            || self.roles.len() > limits.roles
            || self.users.values().any(|user| user.roles.len() > limits.roles_per_user)
            || self.roles.values().any(|granted| granted.len() > limits.permissions_per_role)
            || !self.users.keys().chain(self.roles.keys()).all(Name::is_plain)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::KeyRange;
    use crate::auth::{Permission, RuleChange, Verb};

    fn name(number: usize) -> Name {
        Name::new(&number.to_string()).unwrap()
    }

    fn range(start: usize, end: usize) -> KeyRange {
        KeyRange { start: format!("{start:04}").into(), end: Some(format!("{end:04}").into()) }
    }

    #[test]
    fn version_7_keeps_its_limits_and_version_8_allows_more() {
        let add_user =
            |it| RuleChange::AddUser { user: name(it), password: None, roles: [].into() };
        let add_role = |it| RuleChange::AddRole(name(it));
        let give = |it| RuleChange::SetRole { user: name(0), role: name(it), is_granted: true };
        let permit = |it| RuleChange::SetPermissions {
            role: name(0),
            permissions: vec![Permission { verb: Verb::Read, range: range(it, it + 1) }],
            is_granted: true,
        };
        let changes: [fn(usize) -> RuleChange; 4] = [add_user, add_role, give, permit];
        let mut rules = Rules::default();
        for (change, max) in changes.into_iter().zip([1000, 1000, 32, 128]) {
            for number in (0..max).rev() {
                rules.change(&change(number), 0, ClusterVersion(7)).unwrap();
            }
            assert!(!rules.needs_wide_accounts());
            rules.clone().change(&change(max), 0, ClusterVersion(7)).unwrap_err();
            assert!(rules.with_change(&change(max), 0).unwrap().needs_wide_accounts());
        }
        let covers =
            |rules: &Rules, end| rules.explain(&name(0), Verb::Read, &range(0, end)).unwrap().0;
        let rules = rules.with_change(&permit(129), 0).unwrap();
        assert_eq!([1, 128, 129, 130].map(|end| covers(&rules, end)), [true, true, false, false]);
        assert!(covers(&rules.with_change(&permit(128), 0).unwrap(), 130));
    }
}
