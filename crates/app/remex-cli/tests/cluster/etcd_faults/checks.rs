//! The guarantees of etcd's API, as checks of a recording. Each returns its first violation.

use remex_etcd::proto::Event;
use remex_etcd::{Code, Status};
use remex_testkit::linearizability;

use super::recording::{Call, FIRST_REVISION, Notification, Recording, revision_of};
use super::request::{Key, Request};
use super::timeline::{Timeline, write_of};

pub(super) type Check = fn(&Recording) -> Result<(), String>;

macro_rules! ensure {
    ($condition:expr, $($message:tt)+) => {
        if !$condition {
            return Err(format!($($message)+));
        }
    };
}

pub(super) fn check_all(recording: &Recording) -> Result<(), String> {
    let checks: [Check; 10] = [
        check_errors,
        check_linearizability,
        check_revisions,
        check_watch_order,
        check_writes,
        check_progress,
        check_watch_gaps,
        check_prev_kv,
        check_reads,
        check_compactions,
    ];
    checks.iter().try_for_each(|check| check(recording))
}

/// A fault causes only errors after which a client retries.
pub(super) fn check_errors(recording: &Recording) -> Result<(), String> {
    for call in &recording.calls {
        let Err(status) = &call.result else { continue };
        let has_revision = matches!(call.request, Request::ReadAt(..) | Request::Compact(_));
        let is_expected = status.code() == Code::Unavailable
            || *status == Status::TOO_MANY_REQUESTS
            || (*status == Status::COMPACTED && has_revision);
        ensure!(is_expected, "unexpected error: {call:?}");
    }
    Ok(())
}

/// The operations on each key are linearizable. This check also requires that of serializable reads.
pub(super) fn check_linearizability(recording: &Recording) -> Result<(), String> {
    linearizability::check(&recording.history()).map_err(|violation| violation.to_string())
}

/// The revisions put the calls for all keys into one order, which agrees with real time.
pub(super) fn check_revisions(recording: &Recording) -> Result<(), String> {
    linearizability::check_revisions(&recording.history()).map_err(|it| it.to_string())?;
    let calls = recording.calls.iter().filter(|call| !matches!(call.request, Request::Defragment));
    let mut calls: Vec<(i64, &Call)> =
        calls.filter_map(|call| Some((call.result.as_ref().ok()?.revision, call))).collect();
    // The write that creates a revision precedes the calls that see it.
    calls.sort_by_key(|(at, call)| (*at, call.acknowledged_change().is_none(), call.call_at));
    let Some(&(_, mut latest)) = calls.first() else { return Ok(()) };
    for (_, call) in calls {
        let is_in_order = latest.call_at < call.return_at;
        ensure!(is_in_order, "the revision goes back from {call:?} to {latest:?}");
        if call.call_at > latest.call_at {
            latest = call;
        }
    }
    Ok(())
}

/// A watch gets ascending revisions from its start on, and all events of a revision in one response.
pub(super) fn check_watch_order(recording: &Recording) -> Result<(), String> {
    for watch in &recording.watches {
        let mut last = watch.start - 1;
        for notification in &watch.notifications {
            let revisions: Vec<i64> = notification.events().iter().map(revision_of).collect();
            let is_in_order = revisions.is_sorted() && revisions.iter().all(|it| *it > last);
            ensure!(is_in_order, "{watch} got the revisions {revisions:?} after {last}");
            last = revisions.last().copied().unwrap_or(last);
        }
    }
    Ok(())
}

/// The watches report every acknowledged write completely at its revision. Every other revision is the complete effect of
/// a call with an unknown outcome, and no put is applied twice.
pub(super) fn check_writes(recording: &Recording) -> Result<(), String> {
    let timeline = Timeline::of(recording);
    for (expected, revision) in (FIRST_REVISION..).zip(timeline.writes.keys()) {
        ensure!(*revision == expected, "no watch got revision {expected}");
    }
    let mut unexplained = timeline.writes.clone();
    for call in &recording.calls {
        let Some(response) = call.acknowledged_change() else { continue };
        let watched = unexplained.remove(&response.revision);
        let effect = timeline.effect(&call.request, response.revision - 1);
        ensure!(watched == Some(effect), "the watches got {watched:?} for {call:?}");
    }
    let mut unknown: Vec<&Call> =
        recording.calls.iter().filter(|call| call.has_unknown_outcome()).collect();
    for (revision, writes) in unexplained {
        let explains = |call: &&Call| timeline.effect(&call.request, revision - 1) == writes;
        let Some(position) = unknown.iter().position(explains) else {
            return Err(format!("no call explains {writes:?} at revision {revision}"));
        };
        // Only a value identifies its call, since several deletes can have the same effect.
        if writes.iter().any(|(_, value)| value.is_some()) {
            unknown.swap_remove(position);
        }
    }
    Ok(())
}

/// A progress notification follows all events up to its revision, and never moves a watch back.
pub(super) fn check_progress(recording: &Recording) -> Result<(), String> {
    let timeline = Timeline::of(recording);
    for watch in &recording.watches {
        let mut last = watch.start - 1;
        for notification in &watch.notifications {
            if let Notification::Progress(revision) = *notification {
                ensure!(
                    revision >= last,
                    "progress of {watch} goes back from {last} to {revision}"
                );
                let missed = timeline.events(watch.keys, last + 1..revision + 1);
                ensure!(missed.is_empty(), "progress {revision} of {watch} overtakes {missed:?}");
                last = revision;
            }
            last = notification.events().last().map_or(last, revision_of);
        }
    }
    Ok(())
}

/// A watch gets exactly the events between its start and the revision at which its client resumes.
pub(super) fn check_watch_gaps(recording: &Recording) -> Result<(), String> {
    let timeline = Timeline::of(recording);
    for watch in &recording.watches {
        let expected = timeline.events(watch.keys, watch.start..watch.next_revision());
        let mut events = watch.events().map(|event| Event { prev_kv: None, ..event.clone() });
        for expected in expected.into_iter().map(Some).chain([None]) {
            let event = events.next();
            ensure!(event == expected, "{watch} got {event:?} instead of {expected:?}");
        }
    }
    Ok(())
}

/// In events and in responses, `prev_kv` is the record of the revision before.
pub(super) fn check_prev_kv(recording: &Recording) -> Result<(), String> {
    let timeline = Timeline::of(recording);
    for watch in &recording.watches {
        // As in etcd, a watch may start at the revision of a compaction, which hides the records before it.
        let starts_at_compaction = recording.compactions().any(|(at, _)| at == watch.start);
        for event in watch.events() {
            let (revision, previous) = (revision_of(event), event.prev_kv.as_ref());
            let expected = timeline.record(write_of(event).0, revision - 1);
            let is_hidden = starts_at_compaction && revision == watch.start && previous.is_none();
            let is_right = previous == expected || is_hidden;
            ensure!(is_right, "{watch} got {event:?}, whose prev_kv must be {expected:?}");
        }
    }
    for call in &recording.calls {
        let Some(response) = call.acknowledged_change() else { continue };
        let keys: Vec<Key> = call.request.writes().iter().map(|(key, _)| *key).collect();
        let expected = timeline.records(&keys, response.revision - 1);
        ensure!(response.records == expected, "prev_kv must be {expected:?} in {call:?}");
    }
    Ok(())
}

/// A call that changes nothing sees all its keys at one revision.
pub(super) fn check_reads(recording: &Recording) -> Result<(), String> {
    let timeline = Timeline::of(recording);
    for call in recording.calls.iter().filter(|call| call.acknowledged_change().is_none()) {
        let Ok(response) = &call.result else { continue };
        let expected = match &call.request {
            Request::Read(keys) | Request::SerializableRead(keys) | Request::Delete(keys) => {
                timeline.records(keys, response.revision)
            }
            Request::ReadAt(keys, revision) => timeline.records(keys, *revision),
            Request::Txn { writes, .. } => timeline.records(&[writes[0].0], response.revision),
            Request::Put(..) | Request::Compact(_) | Request::Defragment => continue,
        };
        ensure!(response.records == expected, "the store had {expected:?} for {call:?}");
        let effect = timeline.effect(&call.request, response.revision);
        ensure!(effect.is_empty(), "{call:?} had to write {effect:?}");
    }
    Ok(())
}

/// A revision is available until a client requests its compaction. After the response, no node serves reads of it.
pub(super) fn check_compactions(recording: &Recording) -> Result<(), String> {
    let compactions: Vec<(i64, &Call)> = recording.compactions().collect();
    let was_requested = |revision: i64, time: u64| {
        compactions.iter().any(|(mark, call)| *mark >= revision && call.call_at < time)
    };
    for call in &recording.calls {
        let Request::ReadAt(_, revision) = call.request else { continue };
        if call.result.is_ok() {
            let is_compacted = compactions.iter().any(|(mark, compaction)| {
                *mark > revision && compaction.result.is_ok() && compaction.return_at < call.call_at
            });
            ensure!(!is_compacted, "{call:?} has read a compacted revision");
        } else if call.result.as_ref().err() == Some(&Status::COMPACTED) {
            ensure!(was_requested(revision + 1, call.return_at), "no compaction explains {call:?}");
        }
    }
    for watch in &recording.watches {
        if let Some(Notification::Compacted { received_at }) = watch.notifications.last() {
            // After a defragmentation, only a watch that starts at the compaction gets the events of that revision.
            let is_explained = was_requested(watch.next_revision(), *received_at);
            ensure!(is_explained, "no compaction explains the end of {watch}");
        }
    }
    Ok(())
}
