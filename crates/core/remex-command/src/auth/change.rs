//! Changes of the rules. The limits here influence outcomes, so they are part of the log format.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use super::limits::{AccountLimits, PERMISSIONS_MAX};
use super::rules::not_found;
use super::{Name, PasswordHash, Permission, Rules, Token, TokenHash, User};
use crate::{Caller, ClusterVersion, Error, ErrorCode, SupportedVersions};

const RANGE_BYTES_MAX: usize = 1025;
/// Limit for the tokens that do not come from logins.
const TOKENS_MAX: usize = 10_000;
/// A further login replaces the oldest login of the same user, so logins never affect other users.
const LOGINS_PER_USER_MAX: usize = 64;
/// Limit for the sliding tokens of all users together. They do not count as other logins.
const SLIDING_TOKENS_MAX: usize = 10_000;

/// One change of the [`Rules`]. Its text contains no secrets.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the descriptions of the variants explain the fields")]
pub enum RuleChange {
    /// Turns the checks on or off.
    SetEnabled(bool),
    /// Adds a user.
    AddUser { user: Name, password: Option<PasswordHash>, roles: BTreeSet<Name> },
    /// Removes a user with all tokens.
    RemoveUser(Name),
    /// Sets or removes a password, and revokes the logins of the user.
    SetPassword { user: Name, password: Option<PasswordHash> },
    /// Gives a role to a user, or withdraws the role.
    SetRole { user: Name, role: Name, is_granted: bool },
    /// Adds a role without permissions.
    AddRole(Name),
    /// Removes a role, and withdraws it from all users.
    RemoveRole(Name),
    /// Gives permissions to a role, or withdraws them.
    SetPermissions { role: Name, permissions: Vec<Permission>, is_granted: bool },
    /// Stores a token that is valid for `ttl_ms` from the time of the log entry, or renews a sliding token.
    AddToken { user: Name, hash: TokenHash, ttl_ms: u64, is_login: bool },
    /// Revokes the token with this id.
    RevokeToken(u64),
    /// Stores a token of the user root. Adds this user and gives it the role root if necessary.
    AddRootToken { hash: TokenHash, ttl_ms: u64 },
}

impl RuleChange {
    /// Returns whether the caller only renews the sliding token that it has sent.
    pub fn is_renewal_by(&self, caller: &Caller) -> bool {
        matches!(self, Self::AddToken { hash, is_login: true, .. }
            if hash.is_sliding() && *caller == Caller::Token(*hash))
    }

    /// Returns the first version whose nodes all treat this change and its credentials alike.
    pub(crate) fn cluster_version(&self) -> ClusterVersion {
        let is_new = match self {
            Self::AddToken { hash, .. } => hash.is_sliding(),
            Self::AddUser { password, .. } | Self::SetPassword { password, .. } => {
                password.is_some_and(|hash| hash.as_bcrypt().is_some())
            }
            _ => false,
        };
        let credentials =
            if is_new { ClusterVersion::SLIDING_TOKENS } else { ClusterVersion::LEASES };
        self.names().into_iter().map(Name::since).fold(credentials, Ord::max)
    }

    fn names(&self) -> Vec<&Name> {
        match self {
            Self::AddUser { user, roles, .. } => roles.iter().chain([user]).collect(),
            Self::SetRole { user, role, .. } => vec![user, role],
            Self::RemoveUser(user)
            | Self::SetPassword { user, .. }
            | Self::AddToken { user, .. } => vec![user],
            Self::AddRole(role) | Self::RemoveRole(role) | Self::SetPermissions { role, .. } => {
                vec![role]
            }
            Self::SetEnabled(_) | Self::RevokeToken(_) | Self::AddRootToken { .. } => Vec::new(),
        }
    }
}

impl Rules {
    /// Returns the name of a table that accepts no more entries.
    pub fn full_table(&self) -> Option<&'static str> {
        let tables = [
            ("users", self.users.len(), AccountLimits::WIDE.users),
            ("roles", self.roles.len(), AccountLimits::WIDE.roles),
            ("tokens", self.tokens.values().filter(|it| !it.is_login).count(), TOKENS_MAX),
        ];
        tables.into_iter().find(|(_, count, max)| count >= max).map(|(name, ..)| name)
    }

    /// Returns the rules after a change, with the limits of the newest cluster version. `now_ms` is the time of the log entry.
    ///
    /// # Errors
    /// Fails if a name is unknown or in use, at a limit, or if root could not authenticate afterwards.
    pub fn with_change(&self, change: &RuleChange, now_ms: u64) -> Result<Self, Error> {
        let mut rules = self.clone();
        rules.change(change, now_ms, SupportedVersions::OWN.newest)?;
        Ok(rules)
    }

    /// Like [`Rules::with_change`], but with the limits of `version`, and in place. A failed change can be partly applied.
    #[doc(hidden)]
    pub fn change(
        &mut self,
        change: &RuleChange,
        now_ms: u64,
        version: ClusterVersion,
    ) -> Result<(), Error> {
        self.revision += 1;
        self.tokens.retain(|_, token| now_ms < token.expires_ms);
        // After the last token of root has expired, other users must still be able to log in.
        let was_locked_out = self.is_enabled && !self.has_root_credentials();
        self.apply(change, now_ms, AccountLimits::of(version))?;
        if !self.is_enabled {
            return Ok(());
        }
        let keeps_root = match was_locked_out {
            true => self.users.values().any(|user| user.is_root()),
            false => self.has_root_credentials(),
        };
        if !keeps_root {
            let detail = format!(
                "cannot {change}: no user with the role root would have a password or a token"
            );
            return Err(Error::new(ErrorCode::Conflict, detail)
                .hint("first create another token for a user with the role root: remex auth token create USER"));
        }
        Ok(())
    }

    fn has_root_credentials(&self) -> bool {
        self.users.values().any(|user| user.is_root() && user.password.is_some())
            || self.tokens.values().any(|token| self.user(&token.user).is_ok_and(User::is_root))
    }

    fn apply(
        &mut self,
        change: &RuleChange,
        now_ms: u64,
        limits: AccountLimits,
    ) -> Result<(), Error> {
        let revision = self.revision;
        let token = |user, ttl_ms, is_login| Token {
            user,
            created_ms: now_ms,
            expires_ms: now_ms.saturating_add(ttl_ms),
            is_login,
        };
        match change {
            RuleChange::SetEnabled(is_enabled) => {
                self.is_enabled = *is_enabled;
                self.tokens.retain(|hash, _| *is_enabled || !hash.is_sliding());
            }
            RuleChange::AddUser { user, password, roles } => {
                check_unused("user", user, self.users.contains_key(user))?;
                check_limit("users", self.users.len(), limits.users)?;
                self.add_user(*user).password = password.map(|hash| (revision, hash));
                roles.iter().try_for_each(|role| self.set_role(user, role, true, limits))?;
            }
            RuleChange::RemoveUser(user) => {
                self.users.remove(user).ok_or_else(|| not_found("user", user.as_str()))?;
                self.tokens.retain(|_, token| token.user != *user);
            }
            RuleChange::SetPassword { user, password } => {
                self.user_mut(user)?.password = password.map(|hash| (revision, hash));
                self.tokens.retain(|_, token| !(token.is_login && token.user == *user));
            }
            RuleChange::SetRole { user, role, is_granted } => {
                self.set_role(user, role, *is_granted, limits)?
            }
            RuleChange::AddRole(role) => {
                check_unused("role", role, self.role(role).is_ok())?;
                check_limit("roles", self.roles.len(), limits.roles)?;
                self.roles.insert(*role, Arc::default());
            }
            RuleChange::RemoveRole(role) => {
                self.role_mut(role)?;
                self.roles.remove(role);
                for user in self.users.values_mut().filter(|user| user.roles.contains(role)) {
                    Arc::make_mut(user).roles.remove(role);
                }
            }
            RuleChange::SetPermissions { role, permissions, is_granted } => {
                permissions
                    .iter()
                    .try_for_each(|it| self.set_permission(role, it, *is_granted, limits))?;
            }
            RuleChange::AddToken { user, hash, ttl_ms, is_login } => {
                self.add_token(*hash, token(*user, *ttl_ms, *is_login))?;
            }
            RuleChange::RevokeToken(id) => {
                let found = self.find_token(*id).map(|(hash, _)| *hash);
                self.tokens
                    .remove(&found.ok_or_else(|| not_found("token", &format!("{id:016x}")))?);
            }
            RuleChange::AddRootToken { hash, ttl_ms } => {
                self.add_user(Name::ROOT).roles.insert(Name::ROOT);
                // A recovery must also work with a full table.
                self.remove_oldest_token(TOKENS_MAX, |token| !token.is_login);
                self.add_token(*hash, token(Name::ROOT, *ttl_ms, false))?;
            }
        }
        Ok(())
    }

    /// Adds a user unless the user exists.
    fn add_user(&mut self, name: Name) -> &mut User {
        let user = User { id: self.revision, roles: BTreeSet::new(), password: None };
        Arc::make_mut(self.users.entry(name).or_insert_with(|| Arc::new(user)))
    }

    fn user_mut(&mut self, name: &Name) -> Result<&mut User, Error> {
        self.users.get_mut(name).map(Arc::make_mut).ok_or_else(|| not_found("user", name.as_str()))
    }

    fn role_mut(&mut self, name: &Name) -> Result<&mut Vec<Permission>, Error> {
        if *name == Name::ROOT {
            return Err(Error::new(ErrorCode::Conflict, "the role `root` cannot be changed")
                .hint("add another role: remex auth role add NAME"));
        }
        self.roles.get_mut(name).map(Arc::make_mut).ok_or_else(|| not_found("role", name.as_str()))
    }

    fn set_role(
        &mut self,
        user: &Name,
        role: &Name,
        is_granted: bool,
        limits: AccountLimits,
    ) -> Result<(), Error> {
        self.role(role)?;
        let roles = &mut self.user_mut(user)?.roles;
        roles.remove(role);
        if is_granted {
            check_limit("roles of one user", roles.len(), limits.roles_per_user)?;
            roles.insert(*role);
        }
        Ok(())
    }

    fn set_permission(
        &mut self,
        role: &Name,
        permission: &Permission,
        is_granted: bool,
        limits: AccountLimits,
    ) -> Result<(), Error> {
        if permission.range.is_empty() || permission.range.data_bytes() > RANGE_BYTES_MAX {
            let detail = format!("the range of the permission {permission} is empty or too long");
            return Err(Error::new(ErrorCode::BadRequest, detail).hint(
                "use an end that is greater than the start, and at most 512 bytes for each",
            ));
        }
        let total = self.roles.values().map(|granted| granted.len()).sum();
        let permissions = self.role_mut(role)?;
        match (permissions.contains(permission), is_granted) {
            (true, true) => {}
            (true, false) => permissions.retain(|other| other != permission),
            (false, true) => {
                check_limit(
                    "permissions of one role",
                    permissions.len(),
                    limits.permissions_per_role,
                )?;
                check_limit("permissions of all roles", total, PERMISSIONS_MAX)?;
                permissions.push(permission.clone());
            }
            // Otherwise a mistyped range would look like a withdrawn permission.
            (false, false) => {
                let detail = format!("the role `{role}` does not have the permission {permission}");
                return Err(Error::new(ErrorCode::NotFound, detail)
                    .hint("list the permissions: remex auth role ls"));
            }
        }
        Ok(())
    }

    fn add_token(&mut self, hash: TokenHash, token: Token) -> Result<(), Error> {
        self.user(&token.user)?;
        if hash.is_sliding() {
            return self.add_sliding_token(hash, token);
        }
        if token.is_login {
            self.remove_oldest_token(LOGINS_PER_USER_MAX, |it| {
                it.is_login && it.user == token.user
            });
        } else {
            check_limit(
                "tokens",
                self.tokens.values().filter(|it| !it.is_login).count(),
                TOKENS_MAX,
            )?;
        }
        self.tokens.insert(hash, Arc::new(token));
        Ok(())
    }

    /// Adds or renews a sliding token. Without this check of `is_enabled`, a revoked token could renew itself.
    fn add_sliding_token(&mut self, hash: TokenHash, mut token: Token) -> Result<(), Error> {
        if !self.is_enabled {
            return Err(Error::new(ErrorCode::Conflict, "users are not enabled")
                .hint("send requests without a login"));
        }
        match self.tokens.get(&hash) {
            Some(known) => {
                token = Token {
                    expires_ms: token.expires_ms.max(known.expires_ms),
                    ..Token::clone(known)
                };
            }
            None => self.limit_sliding_tokens(),
        }
        self.tokens.insert(hash, Arc::new(token));
        Ok(())
    }

    /// Frees a place for a sliding token. The user with the most tokens loses its least recently used token.
    fn limit_sliding_tokens(&mut self) {
        let sliding = || self.tokens.iter().filter(|(hash, _)| hash.is_sliding());
        if sliding().count() < SLIDING_TOKENS_MAX {
            return;
        }
        let mut counts = BTreeMap::<&Name, usize>::new();
        sliding().for_each(|(_, token)| *counts.entry(&token.user).or_default() += 1);
        let greediest = counts.into_iter().max_by_key(|(_, count)| *count).map(|(user, _)| user);
        let own = sliding().filter(|(_, token)| Some(&token.user) == greediest);
        if let Some((&idlest, _)) = own.min_by_key(|(_, token)| token.expires_ms) {
            self.tokens.remove(&idlest);
        }
    }

    /// Removes the oldest of the selected tokens if their number has reached `max`. Sliding tokens do not count.
    fn remove_oldest_token(&mut self, max: usize, is_selected: impl Fn(&Token) -> bool) {
        let selected =
            || self.tokens.iter().filter(|(hash, token)| !hash.is_sliding() && is_selected(token));
        if selected().count() >= max
            && let Some((&oldest, _)) = selected().min_by_key(|(_, token)| token.created_ms)
        {
            self.tokens.remove(&oldest);
        }
    }
}

fn check_unused(kind: &str, name: &Name, exists: bool) -> Result<(), Error> {
    if !exists {
        return Ok(());
    }
    Err(Error::new(ErrorCode::Conflict, format!("the {kind} `{name}` already exists"))
        .hint(format!("list the {kind}s: remex auth {kind} ls")))
}

fn check_limit(items: &str, count: usize, max: usize) -> Result<(), Error> {
    if count < max {
        return Ok(());
    }
    Err(Error::new(ErrorCode::Conflict, format!("the limit of {max} {items} is reached"))
        .hint("remove unused entries; for the commands, run: remex auth --help"))
}

impl fmt::Display for RuleChange {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = |is_granted| if is_granted { ("grant", "to") } else { ("revoke", "from") };
        match self {
            Self::SetEnabled(true) => write!(out, "enable users"),
            Self::SetEnabled(false) => write!(out, "disable users"),
            Self::AddUser { user, roles, .. } => {
                write!(out, "add the user {}", user.quoted())?;
                roles.iter().try_for_each(|role| write!(out, ", role {}", role.quoted()))
            }
            Self::RemoveUser(user) => write!(out, "remove the user {}", user.quoted()),
            Self::SetPassword { user, .. } => {
                write!(out, "change the password of {}", user.quoted())
            }
            Self::SetRole { user, role, is_granted } => {
                let (verb, direction) = words(*is_granted);
                write!(
                    out,
                    "{verb} the role {} {direction} the user {}",
                    role.quoted(),
                    user.quoted()
                )
            }
            Self::AddRole(role) => write!(out, "add the role {}", role.quoted()),
            Self::RemoveRole(role) => write!(out, "remove the role {}", role.quoted()),
            Self::SetPermissions { role, permissions, is_granted } => {
                let (verb, direction) = words(*is_granted);
                let permissions: Vec<_> = permissions.iter().map(Permission::to_string).collect();
                write!(
                    out,
                    "{verb} {} {direction} the role {}",
                    permissions.join(" and "),
                    role.quoted()
                )
            }
            Self::AddToken { user, hash, is_login: true, .. } => {
                write!(out, "log in as {} with the new token {hash:?}", user.quoted())
            }
            Self::AddToken { user, hash, .. } => {
                write!(out, "create the token {hash:?} for {}", user.quoted())
            }
            Self::RevokeToken(id) => write!(out, "revoke the token {id:016x}"),
            Self::AddRootToken { hash, .. } => write!(out, "create the token {hash:?} for root"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::{Need, Secret};
    use crate::{Command, Write};

    fn sliding(number: usize) -> TokenHash {
        TokenHash::of(Secret(number.to_string()).into_sliding().0.as_bytes())
    }

    fn login(user: Name, hash: TokenHash) -> RuleChange {
        RuleChange::AddToken { user, hash, ttl_ms: 100, is_login: true }
    }

    fn command(change: RuleChange) -> Command {
        Command { writes: vec![Write::Auth(Box::new(change))], ..Command::default() }
    }

    /// Returns enabled rules with the users root and ada, and the name of ada.
    fn rules() -> (Rules, Name) {
        let (mut rules, ada) =
            (Rules { is_enabled: true, ..Rules::default() }, Name::new("ada").unwrap());
        rules.add_user(ada);
        let root = RuleChange::AddRootToken { hash: TokenHash::of(b"root"), ttl_ms: u64::MAX };
        (rules.with_change(&root, 0).unwrap(), ada)
    }

    #[test]
    fn only_a_valid_sliding_token_renews_and_only_itself() {
        let ((mut rules, ada), fixed) = (rules(), TokenHash::of(b"fixed"));
        for hash in [sliding(0), fixed] {
            rules = rules.with_change(&login(ada, hash), 0).unwrap();
        }
        let is_allowed = |sent, renewed, now_ms| {
            let need =
                Need::Command { command: &command(login(ada, renewed)), wants_previous: false };
            rules.authorize(&Caller::Token(sent), now_ms, need).is_ok()
        };
        assert!(is_allowed(sliding(0), sliding(0), 99));
        assert!(!is_allowed(sliding(0), sliding(0), 100));
        assert!(!is_allowed(sliding(0), sliding(1), 0));
        assert!(!is_allowed(fixed, fixed, 0));

        let renewed = rules.with_change(&login(ada, sliding(0)), 99).unwrap();
        let token = &renewed.tokens[&sliding(0)];
        assert_eq!((token.created_ms, token.expires_ms), (0, 199));
        let disabled = renewed.with_change(&RuleChange::SetEnabled(false), 99).unwrap();
        assert_eq!([sliding(0), fixed].map(|it| disabled.tokens.contains_key(&it)), [false, true]);
        assert!(disabled.with_change(&login(ada, sliding(0)), 99).is_err());
    }

    #[test]
    fn full_table_loses_the_idlest_token_of_the_user_with_the_most() {
        let (mut rules, ada) = rules();
        for number in 0..SLIDING_TOKENS_MAX {
            let user = if number == 0 { Name::ROOT } else { ada };
            let token =
                Token { user, created_ms: 0, expires_ms: 10 + number as u64, is_login: true };
            rules.tokens.insert(sliding(number), Arc::new(token));
        }
        for (user, hash) in
            [(ada, sliding(1)), (Name::ROOT, sliding(usize::MAX)), (ada, TokenHash::of(b"fixed"))]
        {
            rules = rules.with_change(&login(user, hash), 0).unwrap();
        }
        assert_eq!(
            [0, 1, 2, 3].map(|it| rules.tokens.contains_key(&sliding(it))),
            [true, true, false, true]
        );
        assert_eq!(rules.tokens.len(), SLIDING_TOKENS_MAX + 2);
    }

    #[test]
    fn sliding_tokens_and_bcrypt_hashes_need_cluster_version_4() {
        let text = b"$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW";
        let set = |hash| RuleChange::SetPassword { user: Name::ROOT, password: Some(hash) };
        let changes = [
            login(Name::ROOT, TokenHash::of(b"fixed")),
            set(PasswordHash::default()),
            login(Name::ROOT, sliding(0)),
            set(PasswordHash::from_bcrypt(text).unwrap()),
        ];
        assert_eq!(changes.map(|change| command(change).cluster_version().0), [3, 3, 4, 4]);
    }
}
