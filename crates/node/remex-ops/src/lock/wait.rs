//! Waits for changes in the queue of a lock.

use std::pin::{Pin, pin};
use std::time::{Duration, Instant};

use remex_model::{Change, Consistency, Error, ErrorCode, Item, KeyRange, Revision, Value, Watch};
use tokio::time::sleep_until;

use super::LockName;
use super::queue::{LockKey, Place, Queue, QueueReader};
use crate::Call;
use crate::deadline::now;

/// Returns the key that holds a lock, with its value.
///
/// # Errors
/// See [`Call::list`].
pub async fn holder(
    call: &Call,
    reader: &QueueReader,
    name: &LockName,
    consistency: Consistency,
) -> Result<Option<Item>, Error> {
    // The loop repeats only if the lock passes to another client between its two reads.
    loop {
        let queue = reader.read(call, name, Place::default(), consistency).await?;
        let Some(holder) = queue.holder() else { return Ok(None) };
        if let (Some(record), _) = holder.read(call, queue.revision).await? {
            return Ok(Some(Item { key: holder.key.clone(), record }));
        }
    }
}

/// Waits until the fencing revision of the holder is greater than `after`, but at most for `wait`. Returns the queue, and the
/// value of its holder.
///
/// # Errors
/// Returns the error of `shutdown` if that future ends during the wait. See also [`Call::list`] and [`Call::watch`].
pub async fn wait_for_holder(
    call: &Call,
    reader: &QueueReader,
    name: &LockName,
    after: Revision,
    wait: Duration,
    shutdown: impl Future<Output = Error>,
) -> Result<(Queue, Option<Value>), Error> {
    let (place, end) = (Place { after, key: None }, call.deadline_in(wait));
    let mut shutdown = pin!(shutdown);
    // The loop repeats only if the lock passes to another client before its value is read.
    loop {
        let queue = wait_for_turn(call, reader, name, place, end, shutdown.as_mut()).await?;
        let Some(holder) = queue.holder() else { return Ok((queue, None)) };
        if let (Some(record), _) = holder.read(call, queue.revision).await? {
            return Ok((queue, Some(record.value)));
        }
    }
}

/// Waits until a key has left its queue: it was deleted, or detached from its lease. Needs no quorum.
///
/// # Errors
/// Returns an error if the node can no longer tell, for example because it has stopped.
pub async fn wait_for_loss(call: &Call, key: &LockKey) -> Result<(), Error> {
    // The fencing revision may no longer be in the history, so each watch begins at the revision of a read.
    while let (Some(_), revision) = key.read(call, key.revision).await? {
        wait_for_change(call, KeyRange::single(&key.key), revision, |_| true).await?;
    }
    Ok(())
}

/// Waits until a key after `place` holds the lock, until the key of the client is found missing, or until the time `end`.
///
/// A client watches only the key before its place, so that a released lock does not wake up all waiting clients.
pub(super) async fn wait_for_turn(
    call: &Call,
    reader: &QueueReader,
    name: &LockName,
    place: Place<'_>,
    end: Instant,
    mut shutdown: Pin<&mut impl Future<Output = Error>>,
) -> Result<Queue, Error> {
    loop {
        let queue = reader.read(call, name, place, Consistency::Linearizable).await?;
        let is_held = queue.holder().is_some_and(|holder| holder.revision > place.after);
        if is_held || queue.lacks_key || now() >= end {
            return Ok(queue);
        }
        call.check_position(place.after)?;
        let Queue { revision, previous, first, .. } = queue;
        // The memory of a waiting client must not depend on the length of the queue.
        drop(first);
        // Every change of the previous key counts, because a put can detach it from its lease. Without a previous key, the
        // lock is free, and the client waits until another client wants it.
        let range = previous.as_ref().map_or_else(|| name.range(), |it| KeyRange::single(&it.key));
        let is_relevant = |Change { key, record, .. }: &Change| {
            previous.is_some() || record.as_ref().is_some_and(|record| name.has(key, record))
        };
        tokio::select! {
            changed = wait_for_change(call, range, revision, is_relevant) => changed?,
            () = sleep_until(end.into()) => {}
            error = &mut shutdown => return Err(error),
        }
    }
}

/// Waits for a relevant change after a revision. Also returns if the node cannot report the changes, because the caller
/// reads the keys again.
async fn wait_for_change(
    call: &Call,
    range: KeyRange,
    revision: Revision,
    is_relevant: impl Fn(&Change) -> bool,
) -> Result<(), Error> {
    let watch = Watch { ranges: vec![range], from: Some(revision.next()) };
    let call = call.restarted().with_follow_up(true);
    let mut watcher = match call.watch_with(watch, Consistency::Stale).await {
        Err(Error { code: ErrorCode::Compacted, .. }) => return Ok(()),
        watcher => watcher?,
    };
    loop {
        match watcher.next().await {
            Ok(next) if !next.changes.iter().any(&is_relevant) => {}
            Ok(_) | Err(Error { code: ErrorCode::Compacted | ErrorCode::Overloaded, .. }) => {
                return Ok(());
            }
            Err(error) => return Err(error),
        }
    }
}
