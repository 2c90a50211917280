//! The order and the timing of the writes. They follow from how Kubernetes behaves:
//!
//! - The garbage collector remembers the UIDs of deleted owners, and deletes each dependent of theirs that it examines, even if the
//!   owner exists again. It examines an object if it sees a dependent of this object first, and each resource has a watch of its own.
//!   So a pause follows an owner that has owners itself.
//! - The API server refuses to create objects in a missing namespace, and hides the resources of a missing definition. So both come
//!   last, and no controller replaces an object that is not yet restored.
//! - A namespace or a definition that is being deleted comes first, because its controller deletes all contents.
//! - The API server deletes an old `IPAddress` that it sees before its Service, so a pause is between them. A running API server
//!   reserves the address itself during this pause.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use remex_model::{Consistency, Error, KeyRange, ReadHistory};
use remex_ops::Call;

use super::plan::OWNER_LEVELS_MAX;
use super::version::{Role, containers};
use super::{Action, Change};
use crate::ObjectId;

/// The time in which the controllers see a wave of writes, and its increase for each dependent.
const PAUSE: Duration = Duration::from_secs(2);
const PAUSE_PER_DEPENDENT: Duration = Duration::from_millis(4);
const PAUSE_MAX: Duration = Duration::from_secs(20);
/// By default, the garbage collector sends 40 requests per second, and needs one or two for a dependent.
const COLLECTOR_MS_PER_DEPENDENT: u64 = 35;
pub(super) const DELAY_MAX: Duration = Duration::from_secs(100);

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    wave: usize,
    /// The order within the wave.
    level: usize,
}

/// Sorts changes into waves, between which the writer must [`pause`].
pub(super) fn waves(changes: &[Change]) -> Vec<Vec<Change>> {
    let (mut deletes, mut puts): (Vec<_>, Vec<_>) =
        changes.iter().partition(|change| change.action() == Action::Delete);
    let places = places(&puts);
    // A controller deletes the token of a missing service account. A volume directly follows its claim.
    let place = |change: &Change| {
        let user = change.user.as_ref().and_then(|user| places.get(user));
        let Place { wave, level } = user.copied().unwrap_or_default();
        let has_pause = user.is_some() && change.role() == Role::IpAddress;
        places[&change.id].max(Place { wave: wave + usize::from(has_pause), level })
    };
    puts.sort_by_cached_key(|it| {
        let neighbor = it.user.as_ref().unwrap_or(&it.id).clone();
        (place(it), it.role() != Role::ServiceAccount, neighbor, it.user.is_some())
    });
    let mut waves: Vec<Vec<Change>> = (puts.chunk_by(|a, b| place(a).wave == place(b).wave))
        .map(|wave| wave.iter().copied().cloned().collect())
        .collect();
    // A controller would create an object again if its owner or its namespace still existed.
    deletes.sort_by_key(|change| match change.role() {
        Role::Namespace | Role::Definition => 0,
        Role::Pod | Role::IpAddress | Role::Endpoints => 3,
        _ => 1 + u8::from(change.version().has_owner()),
    });
    let mut last = waves.pop().unwrap_or_default();
    last.extend(deletes.into_iter().cloned());
    waves.push(last);
    waves
}

/// Returns the time to wait after a wave. If the writes were slow, the controllers probably are too.
pub(super) fn pause(wave: &[Change], write_time: Duration) -> Duration {
    let dependents = wave.iter().filter(|change| change.version().has_owner());
    PAUSE_MAX.min(PAUSE + write_time + dependents.map(|_| PAUSE_PER_DEPENDENT).sum::<Duration>())
}

fn places<'a>(puts: &[&'a Change]) -> BTreeMap<&'a ObjectId, Place> {
    let restored: BTreeMap<_, _> = (puts.iter().map(|change| (&change.id, *change)))
        .filter(|(_, change)| change.action() == Action::Restore)
        .collect();
    // The garbage collector looks an owner up, which needs its definition.
    let owners: BTreeSet<_> = (puts.iter().flat_map(|change| &change.owners))
        .flat_map(|owner| [owner.clone(), ObjectId::definition(&owner.resource)])
        .collect();
    let is_free = |change: &Change| change.current.is_none() && !owners.contains(&change.id);
    let is_last = |change: &Change| change.role().is_container() && is_free(change);
    // Each rule names a change, its predecessor, and whether a pause is between them.
    let mut rules = Vec::new();
    for change in puts {
        for owner in change.owners.iter().filter_map(|id| restored.get(id)) {
            let version = owner.version();
            rules.push((&change.id, &owner.id, version.has_owner() || !version.is_readable));
        }
        for container in containers(&change.id).iter().filter_map(|id| restored.get(id)) {
            if !is_last(container) {
                rules.push((&change.id, &container.id, !change.version().is_automatic()));
            }
        }
    }
    let mut places: BTreeMap<_, _> = puts.iter().map(|it| (&it.id, Place::default())).collect();
    for _ in 0..OWNER_LEVELS_MAX {
        for (id, first, has_pause) in &rules {
            let Place { wave, level } = places[first];
            let wave = OWNER_LEVELS_MAX.min(wave + usize::from(*has_pause));
            places.insert(id, places[id].max(Place { wave, level: level + 1 }));
        }
    }
    // The owners of an encrypted object are unknown, so it follows all objects that may be among them.
    let has_dependents = puts.iter().any(|change| change.version().has_owner());
    let end = places.values().map(|it| it.wave).max().unwrap_or(0) + usize::from(has_dependents);
    for change in puts {
        let (later, level) = match change.role() {
            _ if is_last(change) => (0, usize::MAX),
            _ if change.version().is_readable || !is_free(change) => continue,
            Role::Pod => (1, 0),
            Role::Derived | Role::Job => (0, usize::MAX - 1),
            _ => (0, usize::MAX - 2),
        };
        places.insert(&change.id, Place { wave: end + later, level });
    }
    let end = places.values().map(|place| place.wave).max().unwrap_or(0);
    places.values_mut().filter(|place| place.level == usize::MAX).for_each(|it| it.wave = end);
    places
}

/// Estimates how long the garbage collector still examines the dependents of the deleted owners. It would delete a dependent
/// that is restored during this time.
pub(super) async fn collector_delay(call: &Call, changes: &[Change]) -> Result<Duration, Error> {
    let mut dependents = BTreeMap::<&ObjectId, u64>::new();
    for owner in changes.iter().flat_map(|change| &change.owners) {
        *dependents.entry(owner).or_default() += 1;
    }
    let mut queue = Vec::new();
    for owner in changes.iter().filter(|change| change.current.is_none()) {
        let Some(count) = dependents.get(&owner.id) else { continue };
        let mut read = ReadHistory::default();
        (read.range, read.limit) = (KeyRange::single(&owner.key), 1);
        let page = call.history(read, Consistency::Stale).await?;
        let deletion = page.changes.first().filter(|change| change.record.is_none());
        queue.extend(deletion.and_then(|it| it.time_ms).map(|time_ms| (time_ms, *count)));
    }
    queue.sort_unstable();
    let end_ms = queue.into_iter().fold(0, |end_ms: u64, (time_ms, count)| {
        end_ms.max(time_ms).saturating_add(count * COLLECTOR_MS_PER_DEPENDENT)
    });
    Ok(Duration::from_millis(end_ms.saturating_sub(call.service().log_time().to_stored_ms())))
}
