//! [`Grants`]: the leases that a batch has created. A write can grant only one lease, so they precede the keys.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use remex_model::{Command, Consistency, Effect, Error, Failure, Outcome, ReadLeases, Write};

use crate::Call;

/// Number of leases that are granted or revoked at the same time.
const CONCURRENT_MAX: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Grants {
    leases: Vec<u64>,
    /// Whether a grant has an unknown effect.
    is_uncertain: bool,
}

impl Grants {
    /// Grants the leases that do not exist.
    pub(super) async fn add(
        &mut self,
        call: &Call,
        leases: BTreeMap<u64, Duration>,
    ) -> Result<(), Error> {
        for part in Vec::from_iter(leases).chunks(CONCURRENT_MAX) {
            let grants = Vec::from_iter(part.iter().map(|&(lease, ttl)| grant(call, lease, ttl)));
            // A grant that is dropped after the failure of another one could still be applied.
            let results = join_all(grants).await;
            self.leases.extend(results.iter().flatten().flatten());
            let errors = Vec::from_iter(results.into_iter().filter_map(Result::err));
            self.is_uncertain |= errors.iter().any(|error| error.effect == Effect::Unknown);
            errors.into_iter().next().map_or(Ok(()), Err)?;
        }
        Ok(())
    }

    /// Revokes the granted leases that have no keys. Returns whether it is certain that none of them remains.
    pub(super) async fn revoke_unused(self, call: &Call) -> bool {
        // The deadline or the rate limit of the request may be the reason for the failure.
        let call = call.restarted().with_follow_up(true);
        for part in self.leases.chunks(CONCURRENT_MAX) {
            let revokes = Vec::from_iter(part.iter().map(|lease| revoke(&call, *lease)));
            if join_all(revokes).await.iter().any(Result::is_err) {
                return false;
            }
        }
        !self.is_uncertain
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

async fn revoke(call: &Call, lease: u64) -> Result<(), Error> {
    // Another import of the same export may have begun to use the lease.
    let page = call.leases(first_key(lease), Consistency::Linearizable).await?;
    if page.leases.iter().any(|lease| lease.keys.is_empty()) {
        call.write_all(vec![Write::RevokeLease { lease }]).await?;
    }
    Ok(())
}

fn first_key(lease: u64) -> ReadLeases {
    ReadLeases::One { lease, after: None, limit: 1 }
}
