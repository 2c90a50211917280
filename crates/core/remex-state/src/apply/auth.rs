//! Checks a command against the rules at its position in the log, and applies changes of the rules.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::auth::{Identity, LeaseUse, Need, RuleChange, Rules, SettingNeed, Verb};
use remex_model::{
    Caller, Command, Error, Failure, Key, OperationResult, Outcome, RequestKey, SettingChange,
    WriteResult, Written,
};

use crate::error::Fatal;
use crate::state::State;

impl<E: Engine> State<E> {
    /// Returns the users, roles and tokens.
    pub fn rules(&self) -> &Arc<Rules> {
        &self.rules.current
    }

    /// Returns the caller of an allowed command, or the reason for the denial.
    pub(super) fn authorize(
        &self,
        command: &Command,
        settings: &[SettingChange],
    ) -> Result<Result<Identity, Error>, Fatal> {
        let origin = command.origin.as_deref();
        let caller = origin.map_or(&Caller::Anonymous, |origin| &origin.caller);
        let wants_previous = origin.is_some_and(|origin| origin.wants_previous);
        let authorize = |need: Need<'_>| self.rules().authorize(caller, self.meta.time_ms, need);
        let identity = match authorize(Need::Command { command, wants_previous }) {
            Ok(identity) if !identity.is_unrestricted => identity,
            decided => return Ok(decided),
        };
        for SettingChange { setting, prefix, .. } in settings {
            if let Err(error) = authorize(SettingNeed::of(*setting, prefix).need()) {
                return Ok(Err(error));
            }
        }
        for (lease, usage) in command.lease_uses() {
            let Some(owner) = self.lease_owner(lease) else { continue };
            // Only its keys show who may use a lease without an owner.
            let needs_keys =
                owner == 0 || (owner == identity.user_id && usage == LeaseUse::Control);
            let keys: Vec<Key> = match needs_keys {
                true => self.keys_to_authorize(lease, &identity)?,
                false => Vec::new(),
            };
            if let Err(error) =
                authorize(Need::Lease { lease, owner, verb: Verb::Write, keys: &keys })
            {
                return Ok(Err(error));
            }
        }
        Ok(Ok(identity))
    }

    /// Returns some keys of a lease: if the user may write these, it may write all. One key stands for all later keys
    /// of the same permission, so the cost of a renewal does not grow with the number of keys.
    fn keys_to_authorize(&self, lease: u64, identity: &Identity) -> Result<Vec<Key>, Fatal> {
        let (rules, mut keys, mut start) = (self.rules(), Vec::new(), Bound::Unbounded);
        let user = identity.user.and_then(|name| rules.users.get(&name));
        while let Some(key) = self.lease_keys_from(lease, start, 1)?.pop_first() {
            let mut permissions = user.into_iter().flat_map(|user| rules.permissions(user));
            let covering = permissions
                .find(|(_, it)| it.verb.includes(Verb::Write) && it.range.contains(&key));
            keys.push(Key::new(key));
            let Some(end) = covering.and_then(|(_, it)| it.range.end.as_ref()) else { break };
            start = Bound::Included(end);
        }
        Ok(keys)
    }

    /// Returns whether a command with this idempotency key gets a stored result, and is not executed.
    pub fn knows_request(&self, user_id: u64, key: &RequestKey) -> bool {
        match key {
            RequestKey::Text(text) if user_id == 0 => self.requests.has_key(text),
            RequestKey::Text(text) => self.requests.has_key(&key_of_user(user_id, text)),
            // A wrong fingerprint changes only which stored result is found.
            RequestKey::Session(_) => self.find(key, 0).is_some(),
        }
    }

    /// Returns the outcome of a command that is not applied.
    pub(super) fn reject(&mut self, error: Error) -> Outcome {
        let revision = self.meta.revision;
        self.meta.digest.failure(revision);
        Outcome::Failed { revision, failure: Failure::Rejected(Box::new(error)) }
    }

    pub(super) fn change_rules(&mut self, change: &RuleChange) -> Outcome {
        let rules = match self.rules().with_change(change, self.meta.time_ms) {
            Ok(rules) => rules,
            Err(error) => return self.reject(error),
        };
        self.meta.digest.rules(rules.revision, &change.to_bytes());
        self.rules.needs_flush |=
            rules.is_enabled && !matches!(change, RuleChange::AddToken { .. });
        if let RuleChange::RemoveUser(name) = change {
            self.keep_user_name(name);
        }
        self.usage.forget_removed_users(&rules);
        self.rules.current = Arc::new(rules);
        let (revision, results) = (self.meta.revision, vec![WriteResult::Set]);
        Outcome::Written(Written { revision, results, repeated: false })
    }

    /// Returns the idempotency key under which the request of a user is stored. Each user has separate keys.
    pub(super) fn request_key_of(
        &self,
        user_id: u64,
        key: RequestKey,
        fingerprint: u64,
    ) -> RequestKey {
        match &key {
            // The first attempt may have been applied before the client had a user.
            RequestKey::Text(text) if user_id != 0 && !self.requests.has(text, fingerprint) => {
                RequestKey::Text(key_of_user(user_id, text))
            }
            RequestKey::Text(_) | RequestKey::Session(_) => key,
        }
    }
}

/// HTTP headers cannot contain the byte 1, so no client can choose the resulting key.
fn key_of_user(user_id: u64, text: &[u8]) -> Bytes {
    Bytes::from([&[1][..], &user_id.to_le_bytes(), text].concat())
}

/// Removes the replaced records from a result, for a caller whose read permission was not checked.
pub(super) fn remove_previous(result: &mut WriteResult) {
    match result {
        WriteResult::Put { previous, .. } | WriteResult::Deleted { previous, .. } => {
            *previous = None
        }
        WriteResult::Transaction(transaction) => {
            for result in &mut transaction.results {
                if let OperationResult::Write(result) = result {
                    remove_previous(result);
                }
            }
        }
        WriteResult::Lease { .. } | WriteResult::Set => {}
    }
}
