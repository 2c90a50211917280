//! Applies the deletes that the cluster finishes by itself. The permissions are checked once, when a delete is queued.

use remex_command::Applied;
use remex_engine::Engine;
use remex_model::{Key, KeyRange, Revision, Write};

use super::attempt::Attempt;
use super::audit::Sender;
use super::stop::Stop;
use super::work::STEP_BYTES;
use crate::error::Fatal;
use crate::layers::{Fetched, Layers};
use crate::tables::Tables;
use crate::tables::deletes::QueuedDelete;

/// The keys that one step deletes.
#[derive(Default)]
struct Step {
    records: Fetched,
    writes: Vec<Write>,
    remaining: Option<KeyRange>,
}

pub(super) fn add(
    attempt: &mut Attempt<'_, impl Engine>,
    range: &KeyRange,
) -> Result<Applied, Stop> {
    let Tables { deletes, meta, .. } = &mut attempt.state.tables;
    Ok(Applied::DeleteQueued(deletes.add(
        range,
        attempt.identity.user_id,
        attempt.sender.origin,
        meta,
    )?))
}

pub(super) fn advance(
    attempt: &mut Attempt<'_, impl Engine>,
    keys_max: u32,
) -> Result<Applied, Stop> {
    let oldest = attempt.state.tables.deletes.unfinished().next().cloned();
    let Some(QueuedDelete { remaining: Some(range), through, count, user_id, origin, .. }) = oldest
    else {
        // A former leader has proposed the last step.
        return Ok(Applied::Deleted(0));
    };
    let Step { records, writes, remaining } =
        plan(&attempt.state.layers, &range, through, keys_max)?;
    let count = count.saturating_add(writes.len() as u64);
    let user =
        attempt.state.rules().users.iter().find(|(_, it)| it.id == user_id).map(|(name, _)| *name);
    attempt.write_for(Sender { origin: origin.as_deref(), user }, user_id, writes, records)?;
    let Tables { deletes, meta, .. } = &mut attempt.state.tables;
    deletes.advance(remaining, count, meta);
    Ok(Applied::Deleted(count))
}

/// Newer keys count for the limits too, because the step must read them.
fn plan(
    layers: &Layers<impl Engine>,
    range: &KeyRange,
    through: Revision,
    keys_max: u32,
) -> Result<Step, Fatal> {
    let (mut step, mut bytes) = (Step::default(), 0);
    for (position, found) in (0..).zip(layers.records(range)) {
        let (key, record) = found?;
        if position == keys_max || bytes >= STEP_BYTES {
            step.remaining = Some(KeyRange { start: key, end: range.end.clone() });
            break;
        }
        let record = record.load()?;
        bytes += key.len() + record.value.bytes.len();
        if record.mod_revision <= through {
            step.writes.push(Write::Delete { key: Key::new(key.clone()) });
            step.records.insert(key, Some(record.into_owned()));
        }
    }
    Ok(step)
}
