//! The limits of quotas that each node enforces by itself: the rate of requests, and open watches.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use remex_command::{Action, Keys, Op, Touch};
use remex_model::auth::{Identity, Need};
use remex_model::quota::{Quota, Quotas, Resource, Scope};
use remex_model::{Context, Error, KeyRange, SESSION_ID_MIN};

use crate::unpoisoned::lock;

/// After a pause, a client may send the requests of this time at once.
const BURST: Duration = Duration::from_secs(1);
/// Sessions and renewals of leases have a separate rate, so that a busy client keeps its locks. It is this multiple
/// of the limit.
const UPKEEP_FACTOR: u64 = 10;

#[derive(Debug, Default)]
struct Meter {
    /// The times up to which ordinary requests, and sessions and renewals, have used their rates.
    used_until: [Option<Instant>; 2],
    watches: u64,
}

type MeteredQuota = (Quota, Arc<Mutex<Meter>>);

#[derive(Debug, Default)]
pub(crate) struct NodeQuotas(ArcSwap<BTreeMap<Scope, MeteredQuota>>);

/// Counts a watch for its quotas until it is dropped.
#[derive(Debug, Default)]
pub(crate) struct WatchPermit(Vec<Arc<Mutex<Meter>>>);

impl Drop for WatchPermit {
    fn drop(&mut self) {
        self.0.iter().for_each(|meter| lock(meter).watches -= 1);
    }
}

impl Meter {
    /// Counts a request if the rate allows it.
    fn take(&mut self, rate: u64, is_upkeep: bool, now: Instant) -> bool {
        let rate = if is_upkeep { rate.saturating_mul(UPKEEP_FACTOR) } else { rate };
        let Some(cost) = 1_000_000_000_u64.checked_div(rate) else { return false };
        let used_until = &mut self.used_until[usize::from(is_upkeep)];
        let next = used_until.map_or(now, |until| until.max(now)) + Duration::from_nanos(cost);
        let is_allowed = next <= now + BURST;
        if is_allowed {
            *used_until = Some(next);
        }
        is_allowed
    }
}

impl NodeQuotas {
    /// Uses new quotas, and keeps the counts of known users and prefixes. Returns whether the quotas have changed.
    pub(crate) fn apply(&self, quotas: &Quotas) -> bool {
        let known = self.0.load();
        let metered = quotas.0.iter().map(|(scope, quota)| {
            let meter = known.get(scope).map(|(_, meter)| Arc::clone(meter));
            (scope.clone(), (quota.clone(), meter.unwrap_or_default()))
        });
        self.0.store(Arc::new(metered.collect()));
        known.values().map(|(quota, _)| quota).ne(quotas.0.values())
    }

    pub(crate) fn watches(&self, scope: &Scope) -> u64 {
        self.0.load().get(scope).map_or(0, |(_, meter)| lock(meter).watches)
    }

    /// Counts an authorized request that is not an [`Op`].
    pub(crate) fn admit(
        &self,
        context: &Context<'_>,
        identity: &Identity,
        need: Need<'_>,
    ) -> Result<(), Error> {
        self.count(context, identity, false, |prefix| touches(need, prefix))
    }

    /// Counts an authorized operation.
    pub(crate) fn admit_op(
        &self,
        context: &Context<'_>,
        identity: &Identity,
        op: &Op,
    ) -> Result<(), Error> {
        let mut writes = op.footprint().filter(|touch| !matches!(touch.action, Action::Check(_)));
        let only = writes.next().filter(|_| writes.next().is_none());
        // Root must be able to remove a quota that is too low.
        if identity.is_unrestricted && only.is_some_and(Touch::is_administrative) {
            return Ok(());
        }
        let is_upkeep = matches!(
            only.map(|touch| (touch.action, touch.lease)),
            Some((Action::Renew, _) | (Action::Grant | Action::Revoke, SESSION_ID_MIN..))
        );
        self.count(context, identity, is_upkeep, |prefix| {
            op.footprint().any(|touch| match touch.keys {
                Keys::None => false,
                Keys::One(key) => key.as_bytes().starts_with(prefix),
                Keys::Range(range) => overlaps(range, prefix),
            })
        })
    }

    fn count(
        &self,
        context: &Context<'_>,
        identity: &Identity,
        is_upkeep: bool,
        touches: impl Fn(&[u8]) -> bool,
    ) -> Result<(), Error> {
        let quotas = self.0.load();
        if quotas.is_empty() || context.is_follow_up || context.caller.is_node() {
            return Ok(());
        }
        matching(&quotas, identity, touches).try_for_each(|(quota, meter)| {
            match quota.limit(Resource::Rate) {
                Some(rate) if !lock(meter).take(rate, is_upkeep, Instant::now()) => {
                    quota.check(Resource::Rate, rate, 1)
                }
                Some(_) | None => Ok(()),
            }
        })
    }

    /// Counts an authorized watch.
    pub(crate) fn open_watch(
        &self,
        identity: &Identity,
        need: Need<'_>,
    ) -> Result<WatchPermit, Error> {
        let mut permit = WatchPermit::default();
        for (quota, meter) in matching(&self.0.load(), identity, |prefix| touches(need, prefix)) {
            let mut counts = lock(meter);
            quota.check(Resource::Watches, counts.watches, 1)?;
            counts.watches += 1;
            permit.0.push(Arc::clone(meter));
        }
        Ok(permit)
    }
}

/// Returns the quotas of a request. The user is first, so that its refused requests do not count for a shared prefix.
fn matching<'a>(
    quotas: &'a BTreeMap<Scope, MeteredQuota>,
    identity: &Identity,
    touches: impl Fn(&[u8]) -> bool,
) -> impl Iterator<Item = &'a MeteredQuota> {
    let prefixes = quotas.iter().map_while(move |(scope, quota)| match scope {
        Scope::Prefix(prefix) => Some(touches(prefix).then_some(quota)),
        Scope::User(_) => None,
    });
    identity
        .user
        .and_then(|user| quotas.get(&Scope::User(user)))
        .into_iter()
        .chain(prefixes.flatten())
}

fn touches(need: Need<'_>, prefix: &[u8]) -> bool {
    match need {
        Need::Key(_, key) => key.starts_with(prefix),
        Need::Range(_, range) => overlaps(range, prefix),
        Need::Ranges(_, ranges) => ranges.iter().any(|range| overlaps(range, prefix)),
        Need::User | Need::Command { .. } | Need::Lease { .. } | Need::Root => false,
    }
}

fn overlaps(range: &KeyRange, prefix: &[u8]) -> bool {
    range.start.starts_with(prefix) || range.contains(prefix)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_allows_a_burst_of_one_second() {
        let (mut meter, start) = (Meter::default(), Instant::now());
        let mut allowed = |ms, is_upkeep| {
            (0..500)
                .filter(|_| meter.take(10, is_upkeep, start + Duration::from_millis(ms)))
                .count()
        };
        assert_eq!([0, 50, 300, 60_000].map(|ms| allowed(ms, false)), [10, 0, 3, 10]);
        assert_eq!(allowed(60_000, true), 100);
    }
}
