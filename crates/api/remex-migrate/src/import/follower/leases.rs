//! Finds the leases that etcd has granted and ended.
//!
//! A lease arrives with its first key, and the watch delivers the deletion of its keys. So only leases without keys depend on the
//! list of all leases, and that list can be rare.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::time::Duration;

use remex_etcd::Status;
use tokio::time::Instant;

use super::{Destination, Follower};
use crate::import::Error;
use crate::import::source::{self, CONCURRENT_REQUESTS};

/// Each lease adds this time to the interval between two lists. Listing it costs etcd a few microseconds.
const PAUSE_PER_LEASE: Duration = Duration::from_millis(1);

/// The switch reads the time to live of this many leases again, because clients are waiting. It takes the lowest ids, which clients
/// have most likely chosen themselves.
const REFRESHED_MAX: usize = 4096;

pub(in crate::import) struct Leases {
    /// The ids of the leases in the destination.
    pub(in crate::import) known: BTreeSet<i64>,
    listed_at: Instant,
    /// If etcd does not list its leases: the id of the last checked lease.
    pub(super) checked: Option<i64>,
    /// The known leases that have got a key since the last poll.
    reused: BTreeSet<i64>,
}

impl Leases {
    pub(super) fn new() -> Self {
        Self {
            known: BTreeSet::new(),
            listed_at: Instant::now(),
            checked: None,
            reused: BTreeSet::new(),
        }
    }

    fn is_list_due(&self) -> bool {
        let count = u32::try_from(self.known.len()).unwrap_or(u32::MAX);
        self.listed_at.elapsed() >= PAUSE_PER_LEASE * count
    }

    /// Returns the next leases of a round through all known ones.
    fn next_to_check(&mut self) -> BTreeSet<i64> {
        let after = Bound::Excluded(self.checked.unwrap_or(0));
        let later = self.known.range((after, Bound::Unbounded));
        let ids = BTreeSet::from_iter(later.take(CONCURRENT_REQUESTS).copied());
        self.checked = match ids.last() {
            Some(last) if Some(last) != self.known.last() => Some(*last),
            _ => Some(0),
        };
        ids
    }
}

/// Returns known leases that etcd no longer has, and adds its new ones. Only with `needs_all` is the result always complete.
pub(super) async fn find_ended(
    follower: &mut Follower<'_, impl Destination>,
    needs_all: bool,
) -> Result<BTreeSet<i64>, Error> {
    if needs_all {
        // Clients of Remex can grant and revoke leases without keys, and such a lease of etcd may have been granted again.
        let listed = source::list_leases(follower.destination.link()).await;
        let Leases { known, reused, .. } = &mut follower.leases;
        *known = listed.map_err(Error::Target)?;
        reused.extend(known.iter().take(REFRESHED_MAX));
    }
    if needs_all || follower.leases.checked.is_none() {
        if !needs_all && !follower.leases.is_list_due() {
            return Ok(BTreeSet::new());
        }
        match add_listed(follower).await {
            Err(Error::Source(status)) if status == Status::PERMISSION_DENIED && !needs_all => {}
            listed => return Ok(&follower.leases.known - &listed?),
        }
    }
    // Newer releases of etcd list their leases only for root.
    let ids = follower.leases.next_to_check();
    let ttls = follower.request(async |source| source::read_ttls(source, ids).await).await?;
    Ok(ttls.into_iter().filter(|(_, ttl)| *ttl <= 0).map(|(id, _)| id).collect())
}

/// Adds the unknown leases of etcd, and returns all that it has.
pub(super) async fn add_listed(
    follower: &mut Follower<'_, impl Destination>,
) -> Result<BTreeSet<i64>, Error> {
    let live = follower.request(source::list_leases).await?;
    // A lease with a negative id matters only once it has a key.
    add(follower, live.range(1..).copied().collect()).await?;
    follower.leases.listed_at = Instant::now();
    Ok(live)
}

/// Adds the leases of some keys.
pub(super) async fn add_used(
    follower: &mut Follower<'_, impl Destination>,
    ids: BTreeSet<i64>,
) -> Result<(), Error> {
    let Leases { known, reused, .. } = &mut follower.leases;
    reused.extend(ids.intersection(known));
    add(follower, ids).await
}

/// A client can end a lease between two lists, and grant its id again with another time to live.
pub(super) async fn refresh_reused(
    follower: &mut Follower<'_, impl Destination>,
) -> Result<(), Error> {
    let ids = &follower.leases.reused & &follower.leases.known;
    let mut ttls = follower.request(async |source| source::read_ttls(source, ids).await).await?;
    ttls.retain(|(_, ttl)| *ttl > 0);
    follower.destination.add_leases(&ttls).await?;
    follower.leases.reused.clear();
    Ok(())
}

/// Adds the unknown ones of these leases. A lease that has already ended is needed until its keys are deleted.
async fn add(
    follower: &mut Follower<'_, impl Destination>,
    ids: BTreeSet<i64>,
) -> Result<(), Error> {
    let unknown = Vec::from_iter(ids.difference(&follower.leases.known).copied());
    if let Some(&id @ ..0) = unknown.first() {
        return Err(Error::NegativeLease(id));
    }
    // Each lease needs a request, so a lost connection must not discard all results.
    for ids in unknown.chunks(64 * CONCURRENT_REQUESTS) {
        let wanted = ids.iter().copied().collect();
        let ttls = follower.request(async |source| source::read_ttls(source, wanted).await).await?;
        follower.destination.add_leases(&ttls).await?;
        follower.leases.known.extend(ids);
    }
    Ok(())
}

pub(super) async fn end(
    follower: &mut Follower<'_, impl Destination>,
    ids: BTreeSet<i64>,
) -> Result<(), Error> {
    for id in &ids {
        follower.leases.known.remove(id);
    }
    follower.destination.end_leases(&Vec::from_iter(ids)).await
}
