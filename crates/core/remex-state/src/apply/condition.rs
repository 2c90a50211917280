//! Checks what an operation expects of the keys before its writes: conditions, the base of an update, and a guard.

use remex_command::Declined;
use remex_engine::Engine;
use remex_model::auth::describe_range;
use remex_model::{Base, Condition, Error, ErrorCode, Guard, Predicate};

use super::stop::Stop;
use crate::layers::record::StoredRecord;
use crate::layers::{Fetched, Layers};
use crate::tables::leases::Leases;

/// Stops at the first condition that is false.
pub(super) fn check(
    conditions: &[Condition],
    layers: &Layers<impl Engine>,
    fetched: &mut Fetched,
) -> Result<(), Stop> {
    for (position, Condition { key, test }) in conditions.iter().enumerate() {
        let record = layers.current(key.bytes(), fetched)?;
        let current = record.map(|record| record.mod_revision);
        let holds = match test {
            Predicate::Revision(revision) => current == Some(*revision),
            Predicate::Exists => record.is_some(),
            Predicate::Absent => record.is_none(),
            Predicate::Value(value) => record.is_some_and(|it| it.value.bytes == *value),
        };
        if !holds {
            return Err(Stop::Declined(Declined::Condition { position, current }));
        }
    }
    Ok(())
}

/// Checks that a key still has the state from which its new value was computed. Returns the lease that it keeps.
pub(super) fn check_base(
    base: Base,
    record: Option<&StoredRecord>,
    leases: &Leases,
) -> Result<u64, Stop> {
    let (current, lease) = (record.map(|it| it.mod_revision), record.map_or(0, |it| it.lease));
    let found = match (base, record) {
        (Base::Value(_), Some(record)) => Base::of_value(&record.value.bytes),
        _ => current.map_or(Base::Absent, Base::Revision),
    };
    // The keys of an ended lease are deleted soon, so a later attempt finds no key.
    if found != base || lease != 0 && leases.live(lease).is_none() {
        return Err(Stop::Declined(Declined::Condition { position: 0, current }));
    }
    Ok(lease)
}

/// Checks that no key of the guarded range has changed.
pub(super) fn check_guard(guard: &Guard, layers: &Layers<impl Engine>) -> Result<(), Stop> {
    let (mut keys, mut what) = (0, None);
    for found in layers.records(&guard.range) {
        let (key, record) = found?;
        if record.mod_revision() > guard.revision {
            what = Some(format!("the key `{}` was written", String::from_utf8_lossy(&key)));
        }
        keys += 1;
        if what.is_some() || keys > guard.keys {
            break;
        }
    }
    if what.is_none() && keys != guard.keys {
        let part = if guard.range.as_key().is_some() { "" } else { "a key of " };
        what = Some(format!("{part}{} was deleted", describe_range(&guard.range)));
    }
    let Some(what) = what else { return Ok(()) };
    let detail = format!("{what} after revision {}", guard.revision);
    Err(Error::new(ErrorCode::RevisionMismatch, detail).into())
}
