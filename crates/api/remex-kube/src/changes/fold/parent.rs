//! Finds the direct cause of a change from its [`Clue`].

use remex_model::{Error, KeyRange, PastChange, Revision};

use super::past::{Found, Past, Wanted, is_creation};
use super::{Clue, surplus};
use crate::ObjectId;
use crate::changes::LogEntry;
use crate::changes::Verb;
use crate::changes::facts::Owner;
use crate::names::definitions;
use crate::role::Role;

/// A Service is stored within this many revisions after its address.
const ADDRESS_REVISIONS_MAX: u64 = 1000;

pub(super) async fn find(past: &mut Past<'_>, entry: &LogEntry) -> Result<Found, Error> {
    let id = &entry.change.id;
    let before = entry.previous_revision();
    match &*entry.clue {
        Clue::Independent | Clue::Undo(_) => Ok(None),
        Clue::Reaction(objects) => find_last_change(past, objects, before).await,
        Clue::Endpoints(objects) => match find_last_change(past, objects, before).await? {
            // A Pod that fails again and again gets one row, although its rollout is before the log.
            None => past.first_write(past.range_of(id), before, |_| true).await,
            found => Ok(found),
        },
        Clue::Owned(owner) => find_for_dependent(past, entry, owner).await,
        Clue::Address(service) => {
            let to = Revision(entry.revision.get().saturating_add(ADDRESS_REVISIONS_MAX));
            past.next_creation(service, entry.revision, to).await
        }
        Clue::Registration { group } => find_definition(past, group, before).await,
        Clue::Deletion(owners) => find_for_deletion(past, entry, owners).await,
        Clue::DeletionStep => {
            past.find(past.range_of(id), Wanted::Deletion, past.from, before).await
        }
        Clue::Orphaned(owners) => {
            let mut newest = None;
            for owner in owners {
                newest = newer(newest, find_deletion(past, entry, owner).await?);
            }
            Ok(newest)
        }
    }
}

fn newer(one: Found, other: Found) -> Found {
    one.into_iter().chain(other).max_by_key(|change| change.revision)
}

async fn find_last_change(
    past: &mut Past<'_>,
    objects: &[ObjectId],
    to: Revision,
) -> Result<Found, Error> {
    let mut newest = None;
    for id in objects {
        newest = newer(newest, past.last_change(id, to).await?);
    }
    Ok(newest)
}

/// Finds why a controller has created or changed a dependent.
async fn find_for_dependent(
    past: &mut Past<'_>,
    entry: &LogEntry,
    owner: &Owner,
) -> Result<Found, Error> {
    let id = &entry.change.id;
    let before = entry.previous_revision();
    let of_owner = find_owner_change(past, entry, owner).await?;
    if entry.change.verb == Verb::Changed {
        // The controller may take back what a person has done to the dependent.
        let own = past.last_change(id, before).await?;
        let by_person = own.filter(|own| matches!(*own.clue, Clue::Independent | Clue::Undo(_)));
        return Ok(newer(of_owner, by_person));
    }
    if Role::of(&owner.resource) == Role::CronJob {
        return Ok(of_owner);
    }
    // The controller may replace a deleted dependent.
    let from = of_owner.as_ref().map_or(past.from, |change| change.revision);
    let wanted = Wanted::DeletionUnder(owner.uid.clone());
    let replaced = past.find(past.range_of_siblings(id), wanted, from, before).await?;
    Ok(replaced.or(of_owner))
}

/// Returns the last change of an owner. If that of a CronJob is before the log, its first run stands for it.
async fn find_owner_change(
    past: &mut Past<'_>,
    entry: &LogEntry,
    owner: &Owner,
) -> Result<Found, Error> {
    let id = &entry.change.id;
    let before = entry.previous_revision();
    let last = find_last_change(past, &owner.candidates(id), before).await?;
    if last.is_some() || Role::of(&owner.resource) != Role::CronJob {
        return Ok(last);
    }
    let jobs = past.range_of_siblings(id);
    let start_bytes = jobs.start.len();
    // The name of a run ends with the minute for which it was scheduled.
    let is_run = |write: &PastChange| {
        is_creation(write) && write.key.as_bytes().iter().skip(start_bytes).all(u8::is_ascii_digit)
    };
    past.first_write(jobs, before, is_run).await
}

async fn find_definition(past: &mut Past<'_>, group: &str, to: Revision) -> Result<Found, Error> {
    let all: KeyRange = past.registry().range_of(&definitions(), None);
    let last = past.find(all, Wanted::Any, past.from, to).await?;
    Ok(last.filter(|last| last.change.id.name.split_once('.').is_some_and(|it| it.1 == group)))
}

/// Finds why the deletion of an object has begun, unless a person has requested it.
async fn find_for_deletion(
    past: &mut Past<'_>,
    entry: &LogEntry,
    owners: &[Owner],
) -> Result<Found, Error> {
    let id = &entry.change.id;
    let mut containers = Vec::from_iter(id.namespace.iter().map(ObjectId::namespace));
    if id.resource.is_custom() {
        containers.push(ObjectId::definition(&id.resource));
    }
    for container in containers {
        if let Some(deletion) = find_deletion(past, entry, &Owner::named(container)).await? {
            return Ok(Some(deletion));
        }
    }
    // The garbage collector waits until all owners are gone.
    let mut newest = None;
    for owner in owners {
        let deletion = find_deletion(past, entry, owner).await?;
        if deletion.is_none() {
            return find_for_surplus(past, entry).await;
        }
        newest = newer(newest, deletion);
    }
    if owners.is_empty() { find_for_surplus(past, entry).await } else { Ok(newest) }
}

/// Returns the start of the deletion of an owner, if the owner was gone or being deleted at the time of a change.
async fn find_deletion(
    past: &mut Past<'_>,
    entry: &LogEntry,
    owner: &Owner,
) -> Result<Found, Error> {
    let before = entry.previous_revision();
    for id in owner.candidates(&entry.change.id) {
        let Some(last) = past.last_change(&id, before).await? else { continue };
        if last.facts.is_alive && owner.has_uid(last.facts.uid.as_deref()) {
            return Ok(None);
        }
        let deletion = past.find(past.range_of(&id), Wanted::Deletion, past.from, before).await?;
        return Ok(deletion.filter(|deletion| owner.has_uid(deletion.facts.uid.as_deref())));
    }
    Ok(None)
}

/// Finds why a controller has deleted an object whose owner still exists.
async fn find_for_surplus(past: &mut Past<'_>, entry: &LogEntry) -> Result<Found, Error> {
    let has_expired = surplus::has_expired(past, entry).await?;
    if let Some(owner) = &entry.facts.controller
        && let Some(cause) = find_owner_change(past, entry, owner).await?
        && (has_expired || surplus::is_surplus(past, entry, owner, &cause).await?)
    {
        return Ok(Some(cause));
    }
    if has_expired {
        return past.last_change(&entry.change.id, entry.previous_revision()).await;
    }
    Ok(None)
}
