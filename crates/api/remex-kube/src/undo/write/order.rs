//! The order and the timing of the writes. The changes are sorted into *waves*, between which the writer pauses so that the
//! controllers can follow. The rules come from how Kubernetes behaves:
//!
//! - The garbage collector remembers the UIDs of deleted owners, and deletes each dependent of theirs that it examines, even if the
//!   owner exists again. It examines an object if it sees a dependent of this object first, and each resource has a watch of its own.
//!   So a pause follows an owner that has owners itself.
//! - A controller creates an empty claim or a new Secret if it misses one. So data comes before the objects that use or own it.
//! - The API server refuses to create objects in a missing namespace, and hides the resources of a missing definition. So both come
//!   last, and no controller replaces an object that is not yet restored.
//! - A namespace or a definition that is being deleted comes first, because its controller deletes all contents.
//! - The API server deletes an old `IPAddress` that it sees before its Service, so a pause is between them. A running API server
//!   reserves the address itself during this pause.
//! - A webhook without its Pods can forbid the creation of these Pods, so it comes after everything else.
//!
//! A *definition* is a CustomResourceDefinition, and *container* stands for a namespace or a definition. *Puts* are the changes that
//! do not delete. The *holder* of a volume is its claim, and that of an `IPAddress` or of hand-written Endpoints is the Service.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use remex_model::{Error, Revision};
use remex_ops::Call;

use crate::ObjectId;
use crate::undo::facts::{Role, containers};
use crate::undo::read::Source;
use crate::undo::{Action, Change, OWNER_LEVELS_MAX};

/// The time in which the controllers see a wave of writes, and its increase for each dependent.
pub(super) const PAUSE: Duration = Duration::from_secs(2);
const PAUSE_PER_DEPENDENT: Duration = Duration::from_millis(4);
const PAUSE_MAX: Duration = Duration::from_secs(20);
/// By default, the garbage collector sends 40 requests per second, and needs one or two for a dependent.
const COLLECTOR_MS_PER_DEPENDENT: u64 = 35;

/// When an object is written. In a comparison, the wave counts first.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    wave: usize,
    level: Level,
}

/// The order within a wave.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    /// With the length of the chain of objects that must come earlier.
    Ordinary(usize),
    Encrypted,
    /// Such as an encrypted ReplicaSet, whose owner is probably among the other encrypted objects.
    EncryptedDependent,
    Container,
}

impl Default for Level {
    fn default() -> Self {
        Self::Ordinary(0)
    }
}

type Places<'a> = BTreeMap<&'a ObjectId, Place>;

/// An object that must be written before another one.
struct Rule<'a> {
    first: &'a ObjectId,
    second: &'a ObjectId,
    needs_pause: bool,
}

/// Sorts changes into waves, between which the writer must [`pause`].
pub(in crate::undo) fn waves(changes: &[Change]) -> Vec<Vec<Change>> {
    let (mut deletes, mut puts): (Vec<_>, Vec<_>) =
        changes.iter().partition(|change| change.action() == Action::Delete);
    let places = places(&puts);
    let place_of = |change: &Change| {
        let own = places[&change.id];
        let Some(holder) = change.holder.as_ref().and_then(|holder| places.get(holder)) else {
            return own;
        };
        let pauses = usize::from(change.role() == Role::IpAddress);
        own.max(Place { wave: holder.wave + pauses, level: holder.level })
    };
    puts.sort_by_cached_key(|change| {
        // A controller deletes the token of a missing service account, so accounts come first.
        let is_not_account = change.role() != Role::ServiceAccount;
        // A volume without its claim is released and may be erased, so it directly follows the claim.
        let neighbor = change.holder.as_ref().unwrap_or(&change.id).clone();
        (place_of(change), is_not_account, neighbor, change.holder.is_some())
    });
    let same_wave = puts.chunk_by(|one, other| place_of(one).wave == place_of(other).wave);
    let mut waves: Vec<Vec<Change>> =
        same_wave.map(|wave| wave.iter().copied().cloned().collect()).collect();

    // A controller would create an object again if its owner or its namespace still existed.
    deletes.sort_by_key(|change| match change.role() {
        Role::Namespace | Role::Definition => 0,
        Role::Pod | Role::IpAddress | Role::Endpoints => 3,
        _ if change.version().has_owner() => 2,
        _ => 1,
    });
    let mut last = waves.pop().unwrap_or_default();
    last.extend(deletes.into_iter().cloned());
    waves.push(last);
    waves
}

/// Returns the time to wait after a wave. If the writes were slow, the controllers probably are too.
pub(super) fn pause(wave: &[Change], write_time: Duration) -> Duration {
    let dependents = wave.iter().filter(|change| change.version().has_owner());
    let time_for_dependents: Duration = dependents.map(|_| PAUSE_PER_DEPENDENT).sum();
    PAUSE_MAX.min(PAUSE + write_time + time_for_dependents)
}

/// Returns the place of each put, before `waves` moves objects after their holders.
fn places<'a>(puts: &[&'a Change]) -> Places<'a> {
    // The garbage collector looks an owner up, which needs its definition too.
    let mut needed_early = BTreeSet::new();
    for owner in puts.iter().flat_map(|change| &change.owners) {
        needed_early.insert(owner.clone());
        needed_early.insert(ObjectId::definition(&owner.resource));
    }
    // An object can be written late if it does not exist now, and no restored dependent needs it.
    let can_wait = |change: &Change| change.current.is_none() && !needed_early.contains(&change.id);

    let comes_last = |change: &Change| change.role().is_container() && can_wait(change);
    let mut places = follow_rules(puts, &rules(puts, comes_last));

    // The owners of an encrypted object are unknown, so it follows all objects that may be among them.
    let has_dependents = puts.iter().any(|change| change.version().has_owner());
    let after_owners = last_wave(&places) + usize::from(has_dependents);
    for change in puts.iter().filter(|change| can_wait(change) && !change.version().is_readable()) {
        let place = match change.role() {
            Role::Pod => Place { wave: after_owners + 1, level: Level::default() },
            role if role.is_usually_derived() => {
                Place { wave: after_owners, level: Level::EncryptedDependent }
            }
            _ => Place { wave: after_owners, level: Level::Encrypted },
        };
        places.insert(&change.id, place);
    }

    // The containers end the last wave.
    let end = last_wave(&places).max(after_owners);
    for change in puts.iter().filter(|change| comes_last(change)) {
        places.insert(&change.id, Place { wave: end, level: Level::Container });
    }

    // Pods can be created only once their namespace exists, so the webhooks need one more wave.
    let has_workloads = puts.iter().any(|change| change.role().is_workload());
    for change in puts.iter().filter(|change| change.role() == Role::Extension && has_workloads) {
        places.insert(&change.id, Place { wave: end + 1, level: Level::default() });
    }
    places
}

/// Gives each object the earliest place that the rules allow.
fn follow_rules<'a>(puts: &[&'a Change], rules: &[Rule<'a>]) -> Places<'a> {
    let mut places: Places<'a> = puts.iter().map(|change| (&change.id, Place::default())).collect();
    // Each pass settles one more level. The limits keep a cycle of owners from growing without end.
    for _ in 0..OWNER_LEVELS_MAX {
        for Rule { first, second, needs_pause } in rules {
            let Place { wave, level: Level::Ordinary(level) } = places[first] else { continue };
            let wave = OWNER_LEVELS_MAX.min(wave + usize::from(*needs_pause));
            let earliest = Place { wave, level: Level::Ordinary(level + 1) };
            places.insert(second, places[second].max(earliest));
        }
    }
    places
}

fn last_wave(places: &Places<'_>) -> usize {
    places.values().map(|place| place.wave).max().unwrap_or(0)
}

/// Returns which objects must precede which. `comes_last` names the containers that follow their contents.
fn rules<'a>(puts: &[&'a Change], comes_last: impl Fn(&Change) -> bool) -> Vec<Rule<'a>> {
    let restores = puts.iter().filter(|change| change.action() == Action::Restore);
    let restored = BTreeMap::from_iter(restores.map(|change| (&change.id, *change)));
    let written = BTreeMap::from_iter(puts.iter().map(|change| (&change.id, *change)));
    let mut rules = Vec::new();
    for change in puts {
        let id = &change.id;
        for owner in change.owners.iter().filter_map(|owner| restored.get(owner)) {
            // A claim or a Secret is first written without its `ownerReferences`, so that it can come before its owner.
            if change.precedes_owners() {
                rules.push(Rule { first: id, second: &owner.id, needs_pause: false });
            } else {
                // An encrypted owner may have owners.
                let needs_pause = owner.version().has_owner() || !owner.version().is_readable();
                rules.push(Rule { first: &owner.id, second: id, needs_pause });
            }
        }
        for used in change.uses.iter().filter_map(|used| written.get(used)) {
            // A used object that must follow its owners gets no rule, because its user can be one of them. Nor does an encrypted
            // one, which comes late. A kubelet waits for both.
            let can_be_early = used.owners.is_empty() || used.precedes_owners();
            if can_be_early && used.version().is_readable() {
                rules.push(Rule { first: &used.id, second: id, needs_pause: false });
            }
        }
        for container in containers(id).iter().filter_map(|container| restored.get(container)) {
            if !comes_last(container) {
                // During a pause, a controller would create its own service account `default`.
                let needs_pause = !change.version().is_automatic;
                rules.push(Rule { first: &container.id, second: id, needs_pause });
            }
        }
    }
    rules
}

/// Estimates how long the garbage collector still examines the dependents of the deleted owners. It would delete a dependent
/// that is restored during this time.
pub(in crate::undo) async fn collector_delay(
    call: &Call,
    changes: &[Change],
    at: Revision,
) -> Result<Duration, Error> {
    let mut dependents = BTreeMap::<&ObjectId, u64>::new();
    for owner in changes.iter().flat_map(|change| &change.owners) {
        *dependents.entry(owner).or_default() += 1;
    }
    // Each item has the time of a deletion, and the number of dependents that it has queued.
    let mut deletions = Vec::new();
    for owner in changes.iter().filter(|change| change.current.is_none()) {
        let Some(count) = dependents.get(&owner.id) else { continue };
        let deletion = Source::Store(call).last_change(&owner.key, at).await?;
        if let Some(time_ms) = deletion.and_then(|deletion| deletion.time_ms) {
            deletions.push((time_ms, *count));
        }
    }
    // The collector has one queue, so the work for a deletion begins when that for the earlier ones is done.
    deletions.sort_unstable();
    let mut end_ms = 0;
    for (time_ms, count) in deletions {
        end_ms = time_ms.max(end_ms).saturating_add(count * COLLECTOR_MS_PER_DEPENDENT);
    }
    let now_ms = call.service().log_time().to_stored_ms();
    Ok(Duration::from_millis(end_ms.saturating_sub(now_ms)))
}
