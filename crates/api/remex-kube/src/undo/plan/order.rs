//! The order of the writes. The changes are sorted into *waves*, between which the writer pauses so that the
//! controllers can follow. The rules come from how Kubernetes behaves:
//!
//! - The garbage collector deletes a dependent whose owner is missing, so owners come first. It also examines an owner whose
//!   dependent it sees first, which is fatal if that has an owner with an old UID (see `uids`). So a pause follows such an owner.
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

use crate::ObjectId;
use crate::undo::facts::{Role, containers};
use crate::undo::{Action, Change};

/// A longer chain of owners keeps its order, but gets no further pauses.
const PAUSES_MAX: usize = 8;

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

/// Sorts changes into waves, between which the writer must pause.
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
    let mut rules_after = BTreeMap::<&ObjectId, Vec<&Rule<'_>>>::new();
    let mut unmet = BTreeMap::<&ObjectId, usize>::new();
    for rule in rules {
        rules_after.entry(rule.first).or_default().push(rule);
        *unmet.entry(rule.second).or_default() += 1;
    }
    let mut settled = Vec::from_iter(places.keys().copied().filter(|id| !unmet.contains_key(id)));
    // If no object is settled, the remaining rules form a cycle, which is entered anywhere.
    while let Some(first) = settled.pop().or_else(|| unmet.pop_first().map(|(id, _)| id)) {
        let Place { wave, level: Level::Ordinary(level) } = places[first] else { continue };
        for Rule { second, needs_pause, .. } in rules_after.remove(first).unwrap_or_default() {
            let Some(count) = unmet.get_mut(second) else { continue };
            let wave = PAUSES_MAX.min(wave + usize::from(*needs_pause));
            let earliest = Place { wave, level: Level::Ordinary(level + 1) };
            places.insert(second, places[second].max(earliest));
            *count -= 1;
            if *count == 0 {
                unmet.remove(second);
                settled.push(second);
            }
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
