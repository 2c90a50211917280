//! Changes quotas, and checks the total effect of a command against them before anything is written.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::auth::Identity;
use remex_model::quota::{Quota, Quotas, Resource, Scope};
use remex_model::{
    AdminWrite, Error, Operation, Outcome, SESSION_ID_MIN, Write, WriteResult, Written,
};

use super::condition::Fetched;
use crate::error::Fatal;
use crate::state::State;
use crate::usage::Amount;

/// The effect of a command on one key.
#[derive(Debug)]
struct KeyEffect {
    old: Amount,
    old_owner: u64,
    old_lease: u64,
    new: Amount,
    new_lease: u64,
}

type Effects = BTreeMap<Bytes, KeyEffect>;

impl<E: Engine> State<E> {
    pub(super) fn apply_admin_write(&mut self, write: &AdminWrite) -> Outcome {
        let quotas = Arc::clone(&self.settings().quotas);
        let result = match write {
            AdminWrite::SetQuota(quota) => match &quota.scope {
                Scope::User(user) => self.rules().user(user).and_then(|_| quotas.with(quota)),
                Scope::Prefix(_) => quotas.with(quota),
            }
            .map(|quotas| self.set_quotas(quotas)),
            AdminWrite::RemoveQuota(name) => {
                quotas.without(name).map(|quotas| self.set_quotas(quotas))
            }
            // `audit_command` stores the record.
            AdminWrite::Audit(_) => Ok(()),
        };
        match result {
            Ok(()) => Outcome::Written(Written {
                revision: self.meta.revision,
                results: vec![WriteResult::Set],
                repeated: false,
            }),
            Err(error) => self.reject(error),
        }
    }

    fn set_quotas(&mut self, quotas: Quotas) {
        self.usage.set_prefixes(&quotas);
        self.meta.digest.quotas(&self.usage.to_row(&quotas).unwrap_or_default());
        Arc::make_mut(&mut self.settings.settings).set_quotas(Arc::new(quotas));
    }

    /// Checks that the writes increase no usage above its limit. `branches` are the selected branches.
    pub(super) fn check_quotas(
        &self,
        writes: &[Write],
        branches: &[bool],
        identity: &Identity,
        fetched: &mut Fetched,
    ) -> Result<Result<(), Error>, Fatal> {
        let quotas = &self.settings().quotas;
        let grants = matches!(writes, [Write::GrantLease { lease: ..SESSION_ID_MIN, .. }, ..]);
        if quotas.0.is_empty() || !(grants || writes.iter().any(Write::needs_disk_space)) {
            return Ok(Ok(()));
        }
        let (mut effects, mut branches) = (Effects::new(), branches.iter());
        for write in writes {
            self.add_effects(write, &mut branches, fetched, &mut effects)?;
        }
        if let Some(quota) = identity.user.and_then(|user| quotas.0.get(&Scope::User(user))) {
            let own = effects.values().filter(|it| it.old_owner == identity.user_id);
            let added = sum(effects.values().map(|it| it.new)).minus(sum(own.map(|it| it.old)));
            let leases = u64::from(grants && !self.ends_lease(&effects, identity.user_id)?);
            if let Err(error) = self.check_quota(quota, Amount { leases, ..added }) {
                return Ok(Err(error));
            }
        }
        Ok(quotas.prefixes().try_for_each(|(prefix, quota)| {
            let within =
                effects.range::<Bytes, _>(prefix..).take_while(|(key, _)| key.starts_with(prefix));
            match sum(within.clone().map(|(_, it)| it.new)) {
                Amount { keys: 0, .. } => Ok(()),
                new => self.check_quota(quota, new.minus(sum(within.map(|(_, it)| it.old)))),
            }
        }))
    }

    fn check_quota(&self, quota: &Quota, added: Amount) -> Result<(), Error> {
        let used = self.used(&quota.scope);
        quota.check(Resource::Bytes, used.bytes, added.bytes)?;
        quota.check(Resource::Keys, used.keys, added.keys)?;
        quota.check(Resource::Leases, used.leases, added.leases)
    }

    /// Returns whether a command of one key ends a lease of a user, as a new time to live for the key does.
    fn ends_lease(&self, effects: &Effects, user_id: u64) -> Result<bool, Fatal> {
        let (1, Some(effect)) = (effects.len(), effects.values().next()) else { return Ok(false) };
        Ok(effect.new_lease != effect.old_lease
            && self
                .leases
                .get(effect.old_lease)
                .is_some_and(|it| it.ends_without_keys && it.owner == user_id)
            && self.first_lease_keys(effect.old_lease, 2)?.len() == 1)
    }

    fn add_effects(
        &self,
        write: &Write,
        branches: &mut std::slice::Iter<'_, bool>,
        fetched: &mut Fetched,
        effects: &mut Effects,
    ) -> Result<(), Fatal> {
        let mut change = |key: &Bytes, lease: u64, make: &dyn Fn(Amount) -> Amount| {
            let record = self.current(key, fetched)?;
            let (old, (old_owner, old_lease)) =
                (Amount::of(key, record), record.map_or((0, 0), |it| (it.owner, it.lease)));
            let new = make(effects.get(key).map_or(old, |earlier| earlier.new));
            effects.insert(
                key.clone(),
                KeyEffect { old, old_owner, old_lease, new, new_lease: lease },
            );
            Ok(())
        };
        match write {
            Write::Put { key, value, lease } => {
                change(key.bytes(), *lease, &|_| Amount::of_key(key.bytes(), &value.bytes, *lease))
            }
            Write::SetLease { key, lease } => change(key.bytes(), *lease, &|it| Amount {
                leases: it.keys * u64::from(*lease != 0),
                ..it
            }),
            Write::Delete { key } => change(key.bytes(), 0, &|_| Amount::default()),
            Write::DeleteRange { range } => {
                let mut found = (0..self.range_keys_max()).zip(self.records(range));
                found.try_for_each(|(_, found)| change(&found?.0, 0, &|_| Amount::default()))
            }
            Write::Transaction(transaction) => {
                let selected = if branches.next() == Some(&true) {
                    &transaction.then
                } else {
                    &transaction.otherwise
                };
                selected.iter().try_for_each(|operation| match operation {
                    Operation::Write(write) => self.add_effects(write, branches, fetched, effects),
                    Operation::Read(_) => Ok(()),
                })
            }
            Write::GrantLease { .. }
            | Write::RenewLease { .. }
            | Write::RevokeLease { .. }
            | Write::Set { .. }
            | Write::SetFirst { .. }
            | Write::Auth(_)
            | Write::Admin(_) => Ok(()),
        }
    }
}

fn sum(amounts: impl Iterator<Item = Amount>) -> Amount {
    amounts.fold(Amount::default(), Amount::plus)
}
