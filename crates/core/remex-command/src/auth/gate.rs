//! Decides whether a request is allowed.

#![warn(clippy::wildcard_enum_match_arm)]

use bytes::Bytes;

use super::{Name, Permission, RuleChange, Rules, User, Verb, describe_range};
use crate::{
    Action, Caller, Command, Error, ErrorCode, Key, KeyRange, Keys, Op, SESSION_ID_MIN, SettingId,
    Touch,
};

/// The access that a request needs.
#[derive(Clone, Copy, Debug)]
pub enum Need<'a> {
    /// Valid credentials of any user.
    User,
    /// A permission for one key.
    Key(Verb, &'a [u8]),
    /// Permissions that together cover a range.
    Range(Verb, &'a KeyRange),
    /// Permissions that together cover several ranges.
    Ranges(Verb, &'a [KeyRange]),
    /// Permissions for all keys that a command names, in all branches. Each of [`Command::lease_uses`] also
    /// needs [`Need::Lease`].
    Command {
        /// The command.
        command: &'a Command,
        /// Whether the caller gets the replaced values.
        wants_previous: bool,
    },
    /// A lease that belongs to no other user, and a permission for its keys.
    Lease {
        /// The id of the lease.
        lease: u64,
        /// The id of the user that has granted the lease, or 0.
        owner: u64,
        /// The permission that each key needs.
        verb: Verb,
        /// The attached keys that the request affects.
        keys: &'a [Key],
    },
    /// The role root.
    Root,
}

/// The caller of an allowed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The user. `None` for a node, and for a client without valid credentials.
    pub user: Option<Name>,
    /// See [`User::id`]. 0 without a user.
    pub user_id: u64,
    /// Whether every request of the caller is allowed.
    pub is_unrestricted: bool,
}

/// How a command uses an existing lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LeaseUse {
    /// The command adds a key or a request to the lease.
    Attach,
    /// The command renews or revokes the lease, which affects all attached keys.
    Control,
}

/// What a change of a setting needs.
#[derive(Debug)]
pub struct SettingNeed {
    /// The keys whose admin may make the change. `None` if only root may.
    keys: Option<KeyRange>,
}

impl SettingNeed {
    /// Returns the need for a change of the value for a prefix.
    pub fn of(setting: SettingId, prefix: &Bytes) -> Self {
        // The admin of a prefix must not be able to hide changes.
        Self { keys: (!setting.is_audit()).then(|| KeyRange::prefix(prefix.clone())) }
    }

    /// Returns the argument for [`Rules::authorize`].
    pub fn need(&self) -> Need<'_> {
        self.keys.as_ref().map_or(Need::Root, |keys| Need::Range(Verb::Admin, keys))
    }
}

impl Rules {
    /// Returns the user that a caller stands for at this time.
    pub fn identify(&self, caller: &Caller, now_ms: u64) -> Identity {
        let user = match caller {
            Caller::Anonymous | Caller::Node | Caller::Peer(_) => None,
            Caller::Token(hash) => {
                let token = self.tokens.get(hash).filter(|token| now_ms < token.expires_ms);
                token.and_then(|token| self.users.get_key_value(&token.user))
            }
            Caller::Certificate(name) => self.users.get_key_value(name),
            Caller::Password(revision) => self
                .users
                .iter()
                .find(|(_, user)| user.password.is_some_and(|(set, _)| set == *revision)),
        };
        Identity {
            user: user.map(|(name, _)| *name),
            user_id: user.map_or(0, |(_, user)| user.id),
            is_unrestricted: !self.is_enabled
                || caller.is_node()
                || user.is_some_and(|(_, user)| user.is_root()),
        }
    }

    /// Decides whether a caller has the needed access at this time.
    ///
    /// # Errors
    /// [`ErrorCode::Unauthenticated`] without valid credentials, [`ErrorCode::Denied`] without a permission.
    pub fn authorize(
        &self,
        caller: &Caller,
        now_ms: u64,
        need: Need<'_>,
    ) -> Result<Identity, Error> {
        self.check_caller(caller, now_ms, |check| check.need(need))
    }

    /// Identifies a caller, and runs `check` unless everything is allowed.
    fn check_caller(
        &self,
        caller: &Caller,
        now_ms: u64,
        check: impl FnOnce(Check<'_>) -> Result<(), Error>,
    ) -> Result<Identity, Error> {
        let identity = self.identify(caller, now_ms);
        if !identity.is_unrestricted {
            let name = identity.user.as_ref().ok_or_else(|| caller.unauthenticated())?;
            check(Check { rules: self, name, user: self.user(name)?, caller })?;
        }
        Ok(identity)
    }

    /// Returns whether a user has access to a range while users are enabled, and the reason.
    ///
    /// # Errors
    /// Fails if the user does not exist.
    pub fn explain(
        &self,
        name: &Name,
        verb: Verb,
        range: &KeyRange,
    ) -> Result<(bool, String), Error> {
        let user = self.user(name)?;
        if user.is_root() {
            return Ok((
                true,
                format!("the user `{name}` has the role `root`, which allows everything"),
            ));
        }
        let describe = |(role, permission)| format!("the role `{role}` grants {permission}");
        let check = Check { rules: self, name, user, caller: &Caller::Anonymous };
        let mut reasons = Vec::new();
        let result = check.cover(verb, range, |used| reasons.push(describe(used)));
        if let Err(error) = &result {
            reasons = vec![error.detail.clone()];
            reasons.extend(self.permissions(user).map(describe));
        }
        Ok((result.is_ok(), reasons.join("; ")))
    }
}

impl Op {
    /// Decides whether a caller may do everything in the footprint, in all branches. `wants_previous` means that the caller gets
    /// the replaced values. Each of [`Proposal::lease_uses`](crate::Proposal::lease_uses) also needs [`Need::Lease`].
    ///
    /// # Errors
    /// See [`Rules::authorize`].
    pub fn authorize(
        &self,
        rules: &Rules,
        caller: &Caller,
        now_ms: u64,
        wants_previous: bool,
    ) -> Result<Identity, Error> {
        rules.check_caller(caller, now_ms, |check| check.op(self, wants_previous))
    }
}

/// Checks the requests of a user without the role root.
struct Check<'a> {
    rules: &'a Rules,
    name: &'a Name,
    user: &'a User,
    /// The credentials in the request.
    caller: &'a Caller,
}

impl<'a> Check<'a> {
    fn need(&self, need: Need<'_>) -> Result<(), Error> {
        match need {
            Need::User => Ok(()),
            Need::Key(verb, key) => self.key(verb, key),
            Need::Range(verb, range) => self.range(verb, range),
            Need::Ranges(verb, ranges) => ranges.iter().try_for_each(|it| self.range(verb, it)),
            Need::Command { command, wants_previous } => {
                self.op(&command.to_proposal().op, wants_previous)
            }
            Need::Lease { lease, owner, verb, keys } => {
                if owner != 0 && owner != self.user.id {
                    let error = self
                        .deny(&format!("is not the owner of the lease or session {lease:016x}"));
                    return Err(error.hint("use a lease or session that this user has created"));
                }
                match keys.iter().all(|key| self.find(verb, key.as_bytes()).is_some()) {
                    true => Ok(()),
                    false => Err(self.lacks(verb, &format!("a key of the lease {lease:016x}"))),
                }
            }
            Need::Root => Err(self.deny("does not have the role `root`")),
        }
    }

    fn op(&self, op: &Op, wants_previous: bool) -> Result<(), Error> {
        op.footprint().try_for_each(|touch| self.touch(touch, wants_previous))
    }

    fn touch(&self, touch: Touch<'_>, wants_previous: bool) -> Result<(), Error> {
        let keys = |verb| match touch.keys {
            Keys::One(key) => self.key(verb, key.as_bytes()),
            Keys::Range(range) => self.range(verb, range),
            Keys::None => self.need(Need::Root),
        };
        match touch.action {
            Action::Branch => Ok(()),
            Action::Check(_) | Action::Guard(_) | Action::Compare(_) | Action::Read(_) => {
                keys(Verb::Read)
            }
            Action::Put(_) | Action::SetLease | Action::Delete if wants_previous => {
                keys(Verb::Write).and_then(|()| keys(Verb::Read))
            }
            Action::Put(_) | Action::SetLease | Action::Delete | Action::DeleteInSteps => {
                keys(Verb::Write)
            }
            Action::Grant | Action::Renew | Action::Revoke | Action::Abort => {
                // Clients also open a session for a transaction that only reads.
                let is_enough =
                    |verb: Verb| touch.lease >= SESSION_ID_MIN || verb.includes(Verb::Write);
                match self.rules.permissions(self.user).any(|(_, it)| is_enough(it.verb)) {
                    true => Ok(()),
                    false => Err(self.lacks(Verb::Write, "any key")),
                }
            }
            Action::Manage => keys(Verb::Admin),
            Action::Configure(setting, prefix, _) => {
                self.need(SettingNeed::of(setting, prefix).need())
            }
            Action::ChangeRules(change) if self.is_own(change) => Ok(()),
            Action::ChangeRules(_) | Action::Admin(_) | Action::Initialize(..) | Action::Import => {
                self.need(Need::Root)
            }
        }
    }

    /// Returns whether a change concerns only the credentials of this user. New credentials need the password,
    /// so that a stolen token is useless after its revocation.
    fn is_own(&self, change: &RuleChange) -> bool {
        match change {
            RuleChange::AddToken { user, is_login: true, .. }
            | RuleChange::SetPassword { user, .. } => {
                user == self.name
                    && (matches!(self.caller, Caller::Password(_))
                        || change.is_renewal_by(self.caller))
            }
            RuleChange::RevokeToken(id) => {
                self.rules.find_token(*id).is_some_and(|(_, token)| token.user == *self.name)
            }
            RuleChange::SetEnabled(_)
            | RuleChange::AddUser { .. }
            | RuleChange::RemoveUser(_)
            | RuleChange::SetRole { .. }
            | RuleChange::AddRole(_)
            | RuleChange::RemoveRole(_)
            | RuleChange::SetPermissions { .. }
            | RuleChange::AddToken { .. }
            | RuleChange::AddRootToken { .. } => false,
        }
    }

    fn find(&self, verb: Verb, key: &[u8]) -> Option<(&'a Name, &'a Permission)> {
        self.rules
            .permissions(self.user)
            .find(|(_, it)| it.verb.includes(verb) && it.range.contains(key))
    }

    fn key(&self, verb: Verb, key: &[u8]) -> Result<(), Error> {
        let lacks = || self.lacks(verb, &format!("the key `{}`", String::from_utf8_lossy(key)));
        self.find(verb, key).map(drop).ok_or_else(lacks)
    }

    fn range(&self, verb: Verb, range: &KeyRange) -> Result<(), Error> {
        self.cover(verb, range, |_| ())
    }

    /// Checks that permissions cover a range without a gap, and passes them to `used`. Even an empty range needs a
    /// permission for its start.
    fn cover(
        &self,
        verb: Verb,
        range: &KeyRange,
        mut used: impl FnMut((&'a Name, &'a Permission)),
    ) -> Result<(), Error> {
        let lacks = || self.lacks(verb, &describe_range(range));
        // Returns the first key of the range that remains after a permission.
        let mut advance = |granted: (&'a Name, &'a Permission)| {
            used(granted);
            granted.1.range.end.as_ref().filter(|end| range.contains(end))
        };
        let first = self.find(verb, &range.start).ok_or_else(lacks)?;
        let Some(mut next) = advance(first) else { return Ok(()) };
        // A user can have thousands of adjacent permissions. Sorted, they need one pass instead of one for each.
        let mut sorted: Vec<_> = self.rules.permissions(self.user).collect();
        sorted.retain(|(_, it)| it.verb.includes(verb));
        sorted.sort_by_key(|&(_, it)| &it.range.start);
        for (role, permission) in sorted {
            if permission.range.contains(next) {
                let Some(remaining) = advance((role, permission)) else { return Ok(()) };
                next = remaining;
            }
        }
        Err(lacks())
    }

    fn lacks(&self, verb: Verb, keys: &str) -> Error {
        self.deny(&format!("has no {} permission for {keys}", verb.as_str()))
    }

    fn deny(&self, reason: &str) -> Error {
        Error::new(ErrorCode::Denied, format!("the user `{}` {reason}", self.name))
            .hint("to see the permissions of this user, run: remex auth whoami")
    }
}
