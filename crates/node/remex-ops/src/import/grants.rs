//! [`Grants`]: the leases that a batch has created. A write can grant only one lease, so they precede the keys.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use remex_model::{
    Command, Condition, Consistency, Effect, Error, Failure, Get, Key, Outcome, Predicate,
    ReadLeases, ReadOptions, Write, WriteResult,
};

use crate::Call;

/// Number of leases that are granted or revoked at the same time.
const CONCURRENT_MAX: usize = 64;

/// Number of attempts to revoke a lease while other clients write the keys of the batch.
const ATTEMPTS_MAX: usize = 3;

const MAY_REMAIN: &str = "leases without keys may remain until they expire";

/// A lease that a batch needs.
#[derive(Debug, Default)]
pub(super) struct NeededLease {
    pub(super) ttl: Duration,
    /// The keys that the batch attaches to it.
    pub(super) keys: Vec<Key>,
}

#[derive(Debug)]
pub(super) struct Grants {
    needed: BTreeMap<u64, NeededLease>,
    granted: Vec<u64>,
    /// Whether a grant has an unknown effect.
    is_uncertain: bool,
}

impl Grants {
    pub(super) fn new(needed: BTreeMap<u64, NeededLease>) -> Self {
        Self { needed, granted: Vec::new(), is_uncertain: false }
    }

    /// Grants the leases that do not exist.
    pub(super) async fn grant_missing(&mut self, call: &Call) -> Result<(), Error> {
        let leases = Vec::from_iter(self.needed.iter().map(|(lease, it)| (*lease, it.ttl)));
        for part in leases.chunks(CONCURRENT_MAX) {
            let grants = Vec::from_iter(part.iter().map(|&(lease, ttl)| grant(call, lease, ttl)));
            // A grant that is dropped after the failure of another one could still be applied.
            let results = join_all(grants).await;
            self.granted.extend(results.iter().flatten().flatten());
            let errors = Vec::from_iter(results.into_iter().filter_map(Result::err));
            self.is_uncertain |= errors.iter().any(|error| error.effect == Effect::Unknown);
            errors.into_iter().next().map_or(Ok(()), Err)?;
        }
        Ok(())
    }

    /// Revokes the granted leases that have no keys. Describes the effect that remains, if there is one.
    pub(super) async fn revoke_unused(self, call: &Call) -> Option<String> {
        // The deadline or the rate limit of the request may be the reason for the failure.
        let call = call.restarted().with_follow_up(true);
        let mut effects = BTreeSet::from_iter(self.is_uncertain.then(|| MAY_REMAIN.to_owned()));
        for part in self.granted.chunks(CONCURRENT_MAX) {
            let revokes =
                Vec::from_iter(part.iter().map(|it| revoke(&call, *it, &self.needed[it].keys)));
            for result in join_all(revokes).await {
                effects.extend(result.unwrap_or_else(|_failed| Some(MAY_REMAIN.to_owned())));
            }
        }
        effects.into_iter().reduce(|all, next| format!("{all}; {next}"))
    }
}

/// Returns the lease, unless it has existed before.
async fn grant(call: &Call, lease: u64, ttl: Duration) -> Result<Option<u64>, Error> {
    let (read, follow_up) = (first_key(lease), call.clone().with_follow_up(true));
    if !follow_up.leases(read, Consistency::Stale).await?.leases.is_empty() {
        return Ok(None);
    }
    let writes = vec![Write::grant_lease(lease, ttl)?];
    match call.write(Command { writes, ..Command::default() }).await? {
        Outcome::Failed { failure: Failure::LeaseExists(_), .. } => Ok(None),
        outcome => Call::written(outcome).map(|_| Some(lease)),
    }
}

/// Revokes a lease unless it is in use, and describes the effect that remains.
///
/// Another import of the same export, or the owner of the lease, can attach `keys` at any time. The log has no condition on
/// the keys of a lease, so the revoke requires that these keys are as they were before the lease was found empty.
async fn revoke(call: &Call, lease: u64, keys: &[Key]) -> Result<Option<String>, Error> {
    for _ in 0..ATTEMPTS_MAX {
        let mut conditions = Vec::new();
        for key in keys {
            let get = Get { key: key.clone(), options: ReadOptions::default() };
            let record = call.get(get, Consistency::Stale).await?.record;
            let test = record.map_or(Predicate::Absent, |it| Predicate::Revision(it.mod_revision));
            conditions.push(Condition { key: key.clone(), test });
        }
        let page = call.leases(first_key(lease), Consistency::Linearizable).await?;
        if page.leases.iter().all(|lease| !lease.keys.is_empty()) {
            return Ok(None);
        }
        let writes = vec![Write::RevokeLease { lease }];
        let written = match call.write(Command { conditions, writes, ..Command::default() }).await?
        {
            Outcome::Refused(_) => continue,
            Outcome::Failed { failure: Failure::LeaseNotFound(_), .. } => return Ok(None),
            outcome => Call::written(outcome)?,
        };
        let has_deleted = matches!(written.results[..], [WriteResult::Deleted { count: 1.., .. }]);
        return Ok(has_deleted.then(|| {
            format!(
                "revision {} has deleted keys that another client had just attached to the lease \
                 {lease:016x}",
                written.revision
            )
        }));
    }
    Ok(Some(MAY_REMAIN.to_owned()))
}

fn first_key(lease: u64) -> ReadLeases {
    ReadLeases::One { lease, after: None, limit: 1 }
}

#[cfg(test)]
mod tests {
    use remex_model::Value;

    use super::*;
    use crate::fake::fake_call;

    #[tokio::test]
    async fn put_right_before_the_revoke_is_kept_or_reported() {
        for (key, lease, keys, leases) in [("a", 7, 1, 1), ("a", 0, 1, 0), ("other", 7, 0, 0)] {
            let (fake, call) = fake_call();
            let needed = NeededLease { ttl: Duration::from_secs(9), keys: vec!["a".into()] };
            let mut grants = Grants::new([(7, needed)].into());
            grants.grant_missing(&call).await.unwrap();
            let writes = vec![Write::Put { key: key.into(), value: Value::raw("1"), lease }];
            fake.state().before_write = Some(Command { writes, ..Command::default() });
            let effect = grants.revoke_unused(&call).await;
            assert_eq!(effect.map(|it| it.contains("has deleted")), (keys == 0).then_some(true));
            let state = fake.state();
            assert_eq!(
                (state.store.keys.len(), state.store.leases.len()),
                (keys, leases),
                "{key} {lease}"
            );
        }
    }
}
