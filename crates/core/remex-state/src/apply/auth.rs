//! Checks a proposal against the rules at its position in the log.

use std::ops::Bound;

use remex_command::Proposal;
use remex_engine::Engine;
use remex_model::auth::{Identity, LeaseUse, Need, Verb};
use remex_model::{Caller, ClusterVersion, Key, SESSION_ID_MIN, Write};

use super::stop::Stop;
use crate::error::Fatal;
use crate::layers::Layers;
use crate::state::State;
use crate::tables::Tables;
use crate::tables::lease::Lease;

/// The cluster versions that allow more uses of leases than the versions before them.
const LEASE_VERSIONS: [ClusterVersion; 2] =
    [ClusterVersion::SHARED_RENEWALS, ClusterVersion::SHARED_LEASES];

impl<E: Engine> State<E> {
    /// Returns the lowest cluster version above `tried` in which the rules allow a proposal. It is at least the current one.
    ///
    /// # Errors
    /// Returns an error if the engine fails.
    pub fn find_allowing_version(
        &self,
        proposal: &Proposal,
        tried: ClusterVersion,
    ) -> Result<Option<ClusterVersion>, Fatal> {
        let current = self.tables.meta.membership.version();
        // The current version counts too, because another request may just have raised it.
        let candidates = [current].into_iter().chain(LEASE_VERSIONS);
        for version in candidates.filter(|version| *version > tried && *version >= current) {
            match decide(proposal, version, &self.tables, &self.layers) {
                Ok(_) => return Ok(Some(version)),
                Err(stop) => drop(stop.into_declined()?),
            }
        }
        Ok(None)
    }
}

/// Returns the sender of an allowed proposal.
pub(super) fn authorize(
    proposal: &Proposal,
    tables: &Tables,
    layers: &Layers<impl Engine>,
) -> Result<Identity, Stop> {
    decide(proposal, tables.meta.membership.version(), tables, layers)
}

fn decide(
    proposal: &Proposal,
    version: ClusterVersion,
    tables: &Tables,
    layers: &Layers<impl Engine>,
) -> Result<Identity, Stop> {
    let (rules, now_ms) = (&*tables.rules.current, tables.meta.time_ms);
    let origin = proposal.origin.as_deref();
    let caller = origin.map_or(&Caller::Anonymous, |origin| &origin.caller);
    let wants_previous = origin.is_some_and(|origin| origin.wants_previous);
    let identity = proposal.op.authorize(rules, caller, now_ms, wants_previous)?;
    if identity.is_unrestricted {
        return Ok(identity);
    }
    for (lease, usage) in proposal.lease_uses() {
        let Some(Lease { owner, .. }) = tables.leases.get(lease) else { continue };
        // A client session is never shared.
        let is_foreign = owner != identity.user_id && lease < SESSION_ID_MIN;
        let shares_renewal = is_foreign && version >= ClusterVersion::SHARED_RENEWALS;
        let shares_lease = is_foreign && version >= ClusterVersion::SHARED_LEASES;
        // Such a put does not change who can revoke the lease.
        if shares_lease && usage == LeaseUse::Attach && proposal.only_keeps_lease(lease) {
            continue;
        }
        let is_renewal = matches!(proposal.op.as_writes(), [Write::RenewLease { .. }]);
        let is_shared =
            (shares_renewal && is_renewal) || (shares_lease && !rules.has_user_id(owner));
        let owner = if is_shared { 0 } else { owner };
        // Only its keys show who may use a lease without an owner.
        let keys = match owner == 0 || (owner == identity.user_id && usage == LeaseUse::Control) {
            true => keys_to_authorize(lease, &identity, tables, layers)?,
            false => Vec::new(),
        };
        let need = Need::Lease { lease, owner, verb: Verb::Write, keys: &keys };
        rules.authorize(caller, now_ms, need)?;
    }
    Ok(identity)
}

/// Returns some keys of a lease: if the user may write these, it may write all. One key stands for all later keys
/// of the same permission, so the cost of a renewal does not grow with the number of keys.
fn keys_to_authorize(
    lease: u64,
    identity: &Identity,
    tables: &Tables,
    layers: &Layers<impl Engine>,
) -> Result<Vec<Key>, Fatal> {
    let (rules, mut keys, mut start) = (&tables.rules.current, Vec::new(), Bound::Unbounded);
    let user = identity.user.and_then(|name| rules.users.get(&name));
    while let Some(key) = tables.leases.keys(layers, lease, start, 1)?.pop_first() {
        let mut permissions = user.into_iter().flat_map(|user| rules.permissions(user));
        let covering =
            permissions.find(|(_, it)| it.verb.includes(Verb::Write) && it.range.contains(&key));
        keys.push(Key::new(key));
        let Some(end) = covering.and_then(|(_, it)| it.range.end.as_ref()) else { break };
        start = Bound::Included(end);
    }
    Ok(keys)
}
