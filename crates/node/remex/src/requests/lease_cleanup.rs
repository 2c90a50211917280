//! The work on leases that no client requests. The leader does it in the background:
//!
//! - It raises the cluster version before large leases expire, so that their keys are deleted in steps.
//! - It proposes these steps.
//! - It ends the sessions, long locks and unused leases of removed users. A lease with other keys keeps its time to
//!   live, because removing a user deletes no data.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_command::Op;
use remex_engine::LsmEngine;
use remex_model::{ClusterVersion, Context, Error, Key, Write, is_lock_key};
use remex_state::work::{self, ATOMIC_BYTES_MAX};
use remex_state::{ReadError, State};

use crate::replica::handle::ReplicaHandle;
use crate::requests::context::NodeContext;
use crate::requests::handler::RequestHandler;
use crate::unpoisoned::read;

/// Pause while there is nothing to do, and after an error.
const PAUSE: Duration = Duration::from_millis(100);

/// Time limit of each proposal.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A lease is measured this long before it expires. The shortest time to live is longer, so each renewal moves the end
/// of a lease beyond the measured time.
const LOOK_AHEAD_MS: u64 = 1_800;

/// Smaller leases never need steps, because a batch ends only a few hundred leases.
const SMALL_LEASE_BYTES: usize = 4 * 1024;

/// Work per millisecond that expiring leases can cause permanently without steps.
const EXPIRY_BYTES_PER_MS: usize = 32 * 1024;

/// Number of leases of a removed user that one command ends.
const LEASES_PER_COMMAND: usize = 256;

/// A lease with more keys counts as data, not as locks.
const LOCKS_PER_LEASE_MAX: usize = 64;

/// A lock of a removed user is left to expire if that takes at most this long. Its holder cannot learn of an earlier
/// release, and would continue to work beside the next holder.
const LOCK_EXPIRY_MS_MAX: u64 = 60_000;

/// Runs until the future is dropped.
pub(crate) async fn clean_up_leases(node: &NodeContext) {
    let (requests, mut forecast, mut removed) =
        (&*node.requests, Forecast::default(), RemovedUsers::default());
    loop {
        let is_leader = |it: &Arc<ReplicaHandle>| {
            it.cluster.status.leader() == Some(it.cluster.local_member.id)
        };
        let mut has_worked = false;
        if let Some(replica) = requests.ready_replica().filter(is_leader) {
            let results = [
                forecast.prepare(requests, &replica).await.map(|()| false),
                finish_lease(requests, &replica).await,
                removed.free_leases(requests, &replica).await,
            ];
            for result in results {
                has_worked |= result.unwrap_or_else(|error| {
                    tracing::debug!(reason = error.detail, "cannot clean up leases; retrying");
                    false
                });
            }
        }
        if !has_worked {
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// Estimates the work of the leases that expire soon.
#[derive(Debug, Default)]
struct Forecast {
    /// The leases that expire up to this time of the lease clock are measured.
    through_ms: u64,
    /// The work that exceeds [`EXPIRY_BYTES_PER_MS`].
    excess_bytes: usize,
}

impl Forecast {
    /// Raises the cluster version if the next leases are too large to end without steps.
    async fn prepare(
        &mut self,
        requests: &RequestHandler,
        replica: &Arc<ReplicaHandle>,
    ) -> Result<(), Error> {
        if replica.cluster.membership().version() >= ClusterVersion::LARGE_LEASES {
            return Ok(());
        }
        let now = replica.started.elapsed();
        let (through_ms, leases) =
            read(&replica.state).leases_expiring(self.through_ms, LOOK_AHEAD_MS, now);
        let passed_ms = through_ms.saturating_sub(self.through_ms);
        self.through_ms = through_ms;
        let passed_ms = usize::try_from(passed_ms).unwrap_or(usize::MAX);
        self.excess_bytes =
            self.excess_bytes.saturating_sub(passed_ms.saturating_mul(EXPIRY_BYTES_PER_MS));
        if leases.is_empty() {
            return Ok(());
        }
        let mut excess_bytes = self.excess_bytes;
        let measure = move |replica: &ReplicaHandle| {
            for lease in leases {
                let bytes = work::of_lease(|| read(&replica.state), lease)?;
                excess_bytes += if bytes > SMALL_LEASE_BYTES { bytes } else { 0 };
                if excess_bytes > ATOMIC_BYTES_MAX {
                    break;
                }
            }
            Ok(excess_bytes)
        };
        self.excess_bytes = replica.read_in_thread(measure).await?;
        if self.excess_bytes > ATOMIC_BYTES_MAX {
            self.excess_bytes = 0;
            requests.enable_lease_steps(&Context::of_node(Instant::now() + TIMEOUT)).await;
        }
        Ok(())
    }
}

/// Deletes the next keys of an ended lease. Returns whether there was such a lease.
async fn finish_lease(requests: &RequestHandler, replica: &ReplicaHandle) -> Result<bool, Error> {
    let next = || read(&replica.state).next_unfinished_lease();
    if next().is_none() {
        return Ok(false);
    }
    let context = Context::of_node(Instant::now() + TIMEOUT);
    let _permit = requests.pace(&context, ATOMIC_BYTES_MAX).await?;
    // During the wait, a client may have finished the lease and granted its id again.
    let Some(lease) = next() else { return Ok(false) };
    revoke(requests, &context, vec![lease]).await
}

/// The progress of ending the leases of removed users.
#[derive(Debug, Default)]
struct RemovedUsers {
    /// The revision of the rules up to which all removed users are complete.
    rules_revision: u64,
    /// The id of the current user, and its last examined lease. Users are examined in the order of their ids.
    position: (u64, u64),
    /// Removed users that have only leases left that must expire.
    complete: BTreeSet<u64>,
}

impl RemovedUsers {
    /// Examines some leases of a removed user. Returns whether there was such a user.
    async fn free_leases(
        &mut self,
        requests: &RequestHandler,
        replica: &Arc<ReplicaHandle>,
    ) -> Result<bool, Error> {
        let Some(owner) = self.next_user(&read(&replica.state)) else { return Ok(false) };
        let after = if self.position.0 == owner { self.position.1 } else { 0 };
        let examine = move |replica: &ReplicaHandle| {
            let page: Vec<u64> =
                read(&replica.state).leases_of(owner, after).take(LEASES_PER_COMMAND).collect();
            let mut unneeded = Vec::new();
            for &lease in &page {
                unneeded.extend((!must_expire(&read(&replica.state), lease)?).then_some(lease));
            }
            Ok((page.last().copied(), unneeded))
        };
        let (last, unneeded) = replica.read_in_thread(examine).await?;
        let context = Context::of_node(Instant::now() + TIMEOUT);
        match last {
            None => self.complete.extend([owner]),
            Some(last) if unneeded.is_empty() || revoke(requests, &context, unneeded).await? => {
                self.position = (owner, last);
            }
            // One of the leases has expired in the meantime.
            Some(_) => {}
        }
        Ok(true)
    }

    /// Returns the id of a removed user that is not complete.
    fn next_user(&mut self, state: &State<LsmEngine>) -> Option<u64> {
        let rules = state.rules();
        if rules.revision == self.rules_revision {
            return None;
        }
        let mut owners = state.lease_owners();
        for user in rules.users.values() {
            owners.remove(&user.id);
        }
        self.complete.retain(|owner| owners.contains(owner));
        let next = owners.difference(&self.complete).next().copied();
        if next.is_none() {
            self.rules_revision = rules.revision;
        }
        next
    }
}

/// Returns whether a lease of a removed user keeps its time to live: it has data, or locks that end soon.
fn must_expire(state: &State<LsmEngine>, lease: u64) -> Result<bool, ReadError> {
    let keys = state.first_lease_keys(lease, LOCKS_PER_LEASE_MAX + 1)?;
    let ends_soon = state.lease(lease).is_some_and(|it| it.remaining_ms <= LOCK_EXPIRY_MS_MAX);
    if ends_soon && !keys.is_empty() {
        return Ok(true);
    }
    let is_lock = |key: Key| {
        let name = key.as_text().and_then(|text| text.rsplit_once('/'));
        name.is_some_and(|(name, _)| is_lock_key(name, &key, lease))
    };
    Ok(keys.len() > LOCKS_PER_LEASE_MAX || !keys.into_iter().map(Key::new).all(is_lock))
}

/// Revokes leases. Returns false if one of them does not exist, and then revokes none.
async fn revoke(
    requests: &RequestHandler,
    context: &Context<'_>,
    leases: Vec<u64>,
) -> Result<bool, Error> {
    let writes = leases.into_iter().map(|lease| Write::RevokeLease { lease }).collect();
    let receipt = requests.commit(context, Op::writes(writes).into()).await?;
    Ok(receipt.applied.has_taken_effect())
}
