//! Checks the total effect of some writes against the quotas before anything is written.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use remex_command::{Action, Footprint, Keys, Touch};
use remex_engine::Engine;
use remex_model::auth::Identity;
use remex_model::quota::{Quota, Resource, Scope};
use remex_model::{Error, SESSION_ID_MIN, Write};

use super::stop::Stop;
use crate::error::Fatal;
use crate::layers::{Fetched, Layers};
use crate::tables::Tables;
use crate::tables::leases::Leases;
use crate::tables::usage::Amount;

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

/// Checks that the writes increase no usage above its limit. `branches` are the selected branches.
pub(super) fn check(
    tables: &Tables,
    layers: &Layers<impl Engine>,
    writes: &[Write],
    branches: &[bool],
    identity: &Identity,
    fetched: &mut Fetched,
) -> Result<(), Stop> {
    let quotas = &tables.settings.current.quotas;
    let grants = matches!(writes, [Write::GrantLease { lease: ..SESSION_ID_MIN, .. }, ..]);
    let needs_space = || Footprint::of_writes(writes).any(Touch::needs_disk_space);
    if quotas.0.is_empty() || !(grants || needs_space()) {
        return Ok(());
    }
    let keys_max = tables.meta.range_keys_max();
    let effects = find_effects(Footprint::of_writes(writes), branches, keys_max, layers, fetched)?;
    if let Some(quota) = identity.user.and_then(|user| quotas.0.get(&Scope::User(user))) {
        let own = effects.values().filter(|it| it.old_owner == identity.user_id);
        let added = sum(effects.values().map(|it| it.new)).minus(sum(own.map(|it| it.old)));
        let leases =
            u64::from(grants && !ends_lease(&tables.leases, layers, &effects, identity.user_id)?);
        check_quota(tables, quota, Amount { leases, ..added })?;
    }
    Ok(quotas.prefixes().try_for_each(|(prefix, quota)| {
        let within =
            effects.range::<Bytes, _>(prefix..).take_while(|(key, _)| key.starts_with(prefix));
        match sum(within.clone().map(|(_, it)| it.new)) {
            Amount { keys: 0, .. } => Ok(()),
            new => check_quota(tables, quota, new.minus(sum(within.map(|(_, it)| it.old)))),
        }
    })?)
}

fn check_quota(tables: &Tables, quota: &Quota, added: Amount) -> Result<(), Error> {
    let used = tables.usage.used(&quota.scope, &tables.rules.current, &tables.leases);
    quota.check(Resource::Bytes, used.bytes, added.bytes)?;
    quota.check(Resource::Keys, used.keys, added.keys)?;
    quota.check(Resource::Leases, used.leases, added.leases)
}

/// Returns whether a command of one key ends a lease of a user, as a new time to live for the key does.
fn ends_lease(
    leases: &Leases,
    layers: &Layers<impl Engine>,
    effects: &Effects,
    user_id: u64,
) -> Result<bool, Fatal> {
    let (1, Some(effect)) = (effects.len(), effects.values().next()) else { return Ok(false) };
    Ok(effect.new_lease != effect.old_lease
        && leases
            .get(effect.old_lease)
            .is_some_and(|it| it.ends_without_keys && it.owner == user_id)
        && leases.keys(layers, effect.old_lease, Bound::Unbounded, 2)?.len() == 1)
}

/// Returns the effects of the selected branches. A range loses at most `keys_max` keys.
fn find_effects(
    mut footprint: Footprint<'_>,
    branches: &[bool],
    keys_max: u64,
    layers: &Layers<impl Engine>,
    fetched: &mut Fetched,
) -> Result<Effects, Fatal> {
    let (mut effects, mut branches) = (Effects::new(), branches.iter());
    while let Some(touch) = footprint.next() {
        let new_lease = touch.lease;
        let mut change = |key: &Bytes| -> Result<(), Fatal> {
            let record = layers.current(key, fetched)?;
            let old = Amount::of(key, record);
            let (old_owner, old_lease) = record.map_or((0, 0), |it| (it.owner, it.lease));
            let new = match touch.action {
                Action::Put(value) => Amount::of_key(key, &value.bytes, new_lease),
                Action::SetLease => {
                    let kept = effects.get(key).map_or(old, |earlier| earlier.new);
                    Amount { leases: kept.keys * u64::from(new_lease != 0), ..kept }
                }
                _ => Amount::default(),
            };
            effects.insert(key.clone(), KeyEffect { old, old_owner, old_lease, new, new_lease });
            Ok(())
        };
        match (touch.action, touch.keys) {
            (Action::Branch, _) => footprint.select(branches.next() == Some(&true)),
            (_, Keys::One(key)) if touch.changes_keys() => change(key.bytes())?,
            (_, Keys::Range(range)) if touch.changes_keys() => {
                (0..keys_max).zip(layers.records(range)).try_for_each(|(_, it)| change(&it?.0))?;
            }
            _ => {}
        }
    }
    Ok(effects)
}

fn sum(amounts: impl Iterator<Item = Amount>) -> Amount {
    amounts.fold(Amount::default(), Amount::plus)
}
