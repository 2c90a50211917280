//! Counts the keys and bytes of each user, and of each prefix with a quota.
//!
//! The existing keys of a new prefix are counted in steps, one in each batch. A write changes the count only if
//! the steps have passed its key. One row contains all quotas and counts:
//!
//! ```text
//! u32 number of quotas, each: see `Quota::encode`
//! u32 number of users, each: u64 id, amount
//! u32 number of prefixes, each: bytes prefix, amount, u8 is counting, [bytes first uncounted key]
//! amount: u64 bytes, u64 keys, u64 keys with a lease
//! ```

use std::collections::BTreeMap;

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::auth::Rules;
use remex_model::quota::{Quota, QuotaUsage, Quotas, Scope};
use remex_model::{DecodeError, Decoder, Encoder, KeyRange};

use super::leases::Leases;
use crate::error::Fatal;
use crate::layers::lazy_record::LazyRecord;
use crate::layers::record::StoredRecord;
use crate::layers::{Layers, rows};

/// Limits of one counting step. They influence outcomes, so they are part of the log format.
const STEP_KEYS: u64 = 4096;
const STEP_BYTES: u64 = 4 << 20;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Amount {
    pub(crate) bytes: u64,
    pub(crate) keys: u64,
    pub(crate) leases: u64,
}

impl Amount {
    pub(crate) fn of_key(key: &[u8], value: &[u8], lease: u64) -> Self {
        Self { bytes: (key.len() + value.len()) as u64, keys: 1, leases: u64::from(lease != 0) }
    }

    pub(crate) fn of(key: &[u8], record: Option<&StoredRecord>) -> Self {
        record.map_or_else(Self::default, |it| Self::of_key(key, &it.value.bytes, it.lease))
    }

    pub(super) fn of_lazy(key: &[u8], record: LazyRecord) -> Result<Self, Fatal> {
        let head = record.read(false)?;
        let mut amount = Self::of_key(key, &[], head.record.lease);
        amount.bytes += head.value_bytes as u64;
        Ok(amount)
    }

    pub(crate) fn plus(self, other: Self) -> Self {
        self.combine(other, u64::saturating_add)
    }

    pub(crate) fn minus(self, other: Self) -> Self {
        self.combine(other, u64::saturating_sub)
    }

    /// Subtracts a record that this amount counts. The check is only for debug builds, because the
    /// amount comes from a stored row.
    pub(super) fn without(self, counted: Self) -> Self {
        debug_assert!(
            self.bytes >= counted.bytes
                && self.keys >= counted.keys
                && self.leases >= counted.leases,
            "the usage includes every record that is removed from it"
        );
        self.minus(counted)
    }

    fn combine(self, other: Self, with: fn(u64, u64) -> u64) -> Self {
        Self {
            bytes: with(self.bytes, other.bytes),
            keys: with(self.keys, other.keys),
            leases: with(self.leases, other.leases),
        }
    }

    fn encode(self, encoder: &mut Encoder<'_>) {
        [self.bytes, self.keys, self.leases].into_iter().for_each(|it| encoder.u64(it));
    }

    fn decode(row: &mut Decoder) -> Result<Self, DecodeError> {
        Ok(Self { bytes: row.u64("bytes")?, keys: row.u64("keys")?, leases: row.u64("leases")? })
    }
}

#[derive(Debug)]
struct PrefixCount {
    amount: Amount,
    /// This key and all later keys are not counted yet.
    uncounted: Option<Bytes>,
}

#[derive(Debug, Default)]
pub(crate) struct Usage {
    users: BTreeMap<u64, Amount>,
    prefixes: BTreeMap<Bytes, PrefixCount>,
    /// A store that never had a quota or a key of a user has no row, so older versions can open it.
    has_row: bool,
}

impl Usage {
    pub(crate) fn read(engine: &impl Engine) -> Result<(Quotas, Self), Fatal> {
        engine.get(&[rows::QUOTAS])?.map_or_else(|| Ok(Default::default()), Self::decode)
    }

    pub(crate) fn decode(row: Bytes) -> Result<(Quotas, Self), Fatal> {
        rows::decode_value("quotas", row, |row| {
            let quotas = row.list(14, "number of quotas", |row| {
                Quota::decode(row).map(|it| (it.scope.clone(), it))
            })?;
            let users = row
                .list(32, "number of users", |row| Ok((row.u64("user")?, Amount::decode(row)?)))?;
            let prefixes = row.list(29, "number of prefixes", |row| {
                let (prefix, amount) = (row.bytes("prefix")?, Amount::decode(row)?);
                Ok((
                    prefix,
                    PrefixCount { amount, uncounted: row.option("uncounted key", Decoder::bytes)? },
                ))
            })?;
            Ok((Quotas(quotas), Self { users, prefixes, has_row: true }))
        })
    }

    pub(crate) fn to_row(&self, quotas: &Quotas) -> Option<Vec<u8>> {
        let mut row = self.has_row.then(Vec::new)?;
        let mut encoder = rows::value_encoder(&mut row);
        encoder.count(quotas.0.len());
        quotas.0.values().for_each(|quota| quota.encode(&mut encoder));
        encoder.count(self.users.len());
        for (user, amount) in &self.users {
            encoder.u64(*user);
            amount.encode(&mut encoder);
        }
        encoder.count(self.prefixes.len());
        for (prefix, count) in &self.prefixes {
            encoder.bytes(prefix);
            count.amount.encode(&mut encoder);
            encoder.option(count.uncounted.as_deref(), Encoder::bytes);
        }
        Some(row)
    }

    /// Forgets all counted keys, so that the caller can count them again.
    pub(crate) fn reset_amounts(&mut self) {
        self.users.clear();
        self.prefixes.values_mut().for_each(|count| count.amount = Amount::default());
    }

    /// Counts the change of a key.
    pub(crate) fn replace(
        &mut self,
        key: &Bytes,
        old_owner: Option<u64>,
        freed: Amount,
        new: Option<&StoredRecord>,
    ) {
        if let Some(amount) = old_owner.and_then(|owner| self.users.get_mut(&owner)) {
            *amount = amount.without(freed);
        }
        if let Some(record) = new.filter(|new| new.owner != 0) {
            let amount = self.users.entry(record.owner).or_default();
            *amount = amount.plus(Amount::of(key, new));
            self.has_row = true;
        }
        for (prefix, count) in &mut self.prefixes {
            if key.starts_with(prefix) && count.uncounted.as_ref().is_none_or(|first| key < first) {
                count.amount = count.amount.without(freed).plus(Amount::of(key, new));
            }
        }
    }

    /// Counts exactly the prefixes of these quotas from now on.
    pub(crate) fn set_prefixes(&mut self, quotas: &Quotas) {
        let mut known = std::mem::take(&mut self.prefixes);
        for (prefix, _) in quotas.prefixes() {
            let new = PrefixCount { amount: Amount::default(), uncounted: Some(prefix.clone()) };
            self.prefixes.insert(prefix.clone(), known.remove(prefix).unwrap_or(new));
        }
        self.has_row = true;
    }

    pub(crate) fn forget_removed_users(&mut self, rules: &Rules) {
        let kept = rules.users.values().filter_map(|user| self.users.remove_entry(&user.id));
        self.users = kept.collect();
    }

    /// Returns the prefix and the first key of the next counting step.
    fn next_step(&self) -> Option<(Bytes, Bytes)> {
        self.prefixes
            .iter()
            .find_map(|(prefix, it)| it.uncounted.clone().map(|key| (prefix.clone(), key)))
    }

    pub(crate) fn is_counting(&self) -> bool {
        self.next_step().is_some()
    }

    pub(crate) fn used(&self, scope: &Scope, rules: &Rules, leases: &Leases) -> Amount {
        let amount = match scope {
            Scope::Prefix(prefix) => self.prefixes.get(prefix).map(|count| count.amount),
            Scope::User(name) => rules.users.get(name).map(|user| Amount {
                leases: leases.count_owned(user.id, false),
                ..self.users.get(&user.id).copied().unwrap_or_default()
            }),
        };
        amount.unwrap_or_default()
    }

    /// Counts some keys that are older than the quota of their prefix.
    pub(crate) fn count_older_keys(&mut self, layers: &Layers<impl Engine>) -> Result<(), Fatal> {
        let Some((prefix, start)) = self.next_step() else { return Ok(()) };
        let (mut step, mut uncounted) = (Amount::default(), None);
        for found in layers.records(&KeyRange { start, ..KeyRange::prefix(prefix.clone()) }) {
            let (key, record) = found?;
            if step.keys >= STEP_KEYS || step.bytes >= STEP_BYTES {
                uncounted = Some(key);
                break;
            }
            step = step.plus(Amount::of_lazy(&key, record)?);
        }
        self.prefixes
            .entry(prefix)
            .and_modify(|it| *it = PrefixCount { amount: it.amount.plus(step), uncounted });
        Ok(())
    }

    pub(crate) fn report(&self, quota: &Quota, rules: &Rules, leases: &Leases) -> QuotaUsage {
        let Amount { bytes, keys, leases } = self.used(&quota.scope, rules, leases);
        let is_counting = matches!(&quota.scope, Scope::Prefix(prefix)
            if self.prefixes.get(prefix).is_some_and(|it| it.uncounted.is_some()));
        let used = [Some(bytes), Some(keys), Some(leases), None, None];
        QuotaUsage { quota: quota.clone(), used, is_counting }
    }
}
