//! Deleting a range of keys for a client that can stop the delete by disconnecting. Other deletes are in `queued_delete`.
//!
//! The node that received the request lists the keys, and proposes their deletion in steps. All nodes
//! apply other writes between two steps. Each step continues after the last deleted key, so the cost
//! grows only with the number of keys. [`DeleteStep`] describes how the steps of one delete belong
//! together, also after a crash, on another node, and in a retry.
//!
//! Steps are bounded in keys and in bytes, because each node copies the deleted values to its history. A
//! range that is too large for one step is a large delete. A node carries out few of them at a
//! time, because each one slows down all other writes.

use std::time::{Duration, Instant};

use bytes::Bytes;
use remex_command::{Applied, Op, Proposal, Receipt};
use remex_input::hint::for_http;
use remex_model::{
    Consistency, Context, DeleteStep, Effect, Error, ErrorCode, Key, KeyRange, List, Message,
    ReadOptions, RequestKey, Revision, Write,
};
use remex_state::work::{ATOMIC_BYTES_MAX, STEP_BYTES};
use tokio::sync::SemaphorePermit;

use crate::replica::handle::stopped;
use crate::requests::handler::{LARGE_DELETES_MAX, RequestHandler};

/// Maximum number of keys that are deleted in one atomic step.
const ATOMIC_KEYS_MAX: usize = 10_000;

/// Number of keys in one step of a larger delete. Other writes wait while a step is applied.
pub(super) const STEP_KEYS: usize = 1000;

/// Size of a delete command for each key, without the key itself, in bytes.
const KEY_FRAMING_BYTES: usize = 5;

/// The progress of a range delete.
struct Progress<'d> {
    range: KeyRange,
    request_key: RequestKey,
    message: Option<Message>,
    step_timeout: Duration,
    /// The revision of the store when the delete began.
    through: Option<Revision>,
    /// The delete continues after this key. `None` at the start.
    after: Option<Key>,
    deleted: u64,
    /// Permit of the semaphore that limits the number of large deletes. `None` until the range is known to
    /// contain more than [`STEP_KEYS`] keys or [`ATOMIC_BYTES_MAX`].
    permit: Option<SemaphorePermit<'d>>,
}

/// The next keys of the range, which are deleted in one step or several.
#[derive(Default)]
struct Page {
    /// The keys to delete, each with the size of its name and value.
    keys: Vec<(Key, usize)>,
    /// Size of all these keys and values.
    bytes: usize,
    /// Number of listed keys, including those that were written after the delete began.
    listed: usize,
    last: Option<Key>,
    /// Whether the range has keys after `last`.
    more: bool,
}

/// The keys that one command deletes, and the size of their names and values.
#[derive(Default)]
struct Step {
    keys: Vec<Key>,
    bytes: usize,
}

impl Progress<'_> {
    /// Returns the context for the next write of the delete. Each write has its own deadline.
    fn context<'a>(&self, request: &Context<'a>) -> Context<'a> {
        Context { deadline: Instant::now() + self.step_timeout, ..*request }
    }
}

impl RequestHandler {
    /// Deletes all existing keys of a range, but no key that is written after the start of the delete. The
    /// deadline applies to each step, not to the whole delete.
    pub(crate) async fn delete_range(
        &self,
        context: &Context<'_>,
        range: KeyRange,
        request_key: Option<RequestKey>,
        message: Option<Message>,
    ) -> Result<Receipt, Error> {
        let request_key = match request_key {
            Some(key) => key,
            None => fresh_key()?,
        };
        let step_timeout = context.deadline.saturating_duration_since(Instant::now());
        let mut progress = Progress {
            range,
            request_key,
            message,
            step_timeout,
            through: None,
            after: None,
            deleted: 0,
            permit: None,
        };
        loop {
            if self.is_draining() {
                return Err(interrupted(stopped(Effect::None), progress.deleted));
            }
            match self.delete_page(context, &mut progress).await {
                Ok(Some(receipt)) => return Ok(receipt),
                Ok(None) => {}
                Err(error) => return Err(interrupted(error, progress.deleted)),
            }
        }
    }

    /// Deletes the next keys of the range. Returns the receipt of the whole delete after the last key, and
    /// `None` before that.
    async fn delete_page<'d>(
        &'d self,
        request: &Context<'_>,
        progress: &mut Progress<'d>,
    ) -> Result<Option<Receipt>, Error> {
        let mut page = Page { more: true, last: progress.after.clone(), ..Page::default() };
        let through = loop {
            let through = self.list_keys(request, progress, &mut page).await?;
            let is_large = page.listed > STEP_KEYS
                || (page.listed == STEP_KEYS && page.more)
                || page.bytes > ATOMIC_BYTES_MAX;
            if is_large && progress.permit.is_none() {
                progress.permit = Some(self.permit_large_delete(request).await?);
            }
            if !page.more || page.listed >= ATOMIC_KEYS_MAX || page.bytes > ATOMIC_BYTES_MAX {
                break through;
            }
        };
        let is_whole = progress.after.is_none() && !page.more && page.bytes <= ATOMIC_BYTES_MAX;
        let mut steps = match is_whole {
            true => self.split(page.keys, ATOMIC_KEYS_MAX, ATOMIC_BYTES_MAX),
            false => self.split(page.keys, STEP_KEYS, STEP_BYTES),
        };
        if steps.is_empty() && !page.more {
            // Every delete ends with a step whose `is_last` is set, even if no keys are left. Without that
            // step, a retry would not know that the request is complete.
            steps.push(Step::default());
        }
        let count = steps.len();
        for (number, Step { keys, bytes }) in (1..).zip(steps) {
            let is_last = number == count && !page.more;
            let step = Box::new(DeleteStep { range: progress.range.clone(), through, is_last });
            let writes = keys.into_iter().map(|key| Write::Delete { key }).collect();
            let mut proposal =
                Proposal::new(Op::DeleteStep { step, writes }, Some(progress.request_key.clone()));
            proposal.message.clone_from(&progress.message);
            let receipt = self.commit_step(&progress.context(request), proposal, bytes).await?;
            match receipt.applied {
                Applied::Deleted(count) if !is_last => progress.deleted = count,
                _ => return Ok(Some(receipt)),
            }
        }
        progress.after = page.last;
        Ok(None)
    }

    /// Adds further keys of the range to `page`. Returns the revision at which the delete began.
    async fn list_keys(
        &self,
        request: &Context<'_>,
        progress: &mut Progress<'_>,
        page: &mut Page,
    ) -> Result<Revision, Error> {
        let consistency = match progress.through {
            None => Consistency::Linearizable,
            // The first list of keys was a linearizable read, so this node has reached the revision
            // `through`. It can list the remaining keys without a leader.
            Some(_) => Consistency::Stale,
        };
        let keys_max = if progress.permit.is_some() { ATOMIC_KEYS_MAX } else { STEP_KEYS };
        let list = List {
            range: progress.range.clone(),
            after: page.last.clone(),
            limit: keys_max - page.listed,
            options: ReadOptions { min_revision: progress.through, at: None },
            ..List::default()
        };
        let context = progress.context(request).with(consistency);
        let replica = self.wait_readable(&context, list.options.min_revision).await?;
        let found = replica.list(&context, list).await?;
        let through = *progress.through.get_or_insert(found.revision);
        (page.more, page.listed) = (found.more, page.listed + found.items.len());
        page.last = found.items.last().map(|item| item.key.clone());
        for item in found.items.into_iter().filter(|item| item.record.mod_revision <= through) {
            let bytes = item.key.as_bytes().len() + item.record.value.bytes.len();
            page.bytes += bytes;
            page.keys.push((item.key, bytes));
        }
        Ok(through)
    }

    /// Waits for a permit for a large delete.
    async fn permit_large_delete(
        &self,
        request: &Context<'_>,
    ) -> Result<SemaphorePermit<'_>, Error> {
        let late = || {
            let detail = format!(
                "this node carries out at most {LARGE_DELETES_MAX} delete of more than {STEP_KEYS} \
                 keys or {} MiB at a time, and another one is still running",
                ATOMIC_BYTES_MAX >> 20
            );
            Error::new(ErrorCode::Overloaded, detail)
                .hint(for_http("repeat the request after the time in the header Retry-After"))
                .retry_after(1000)
        };
        let permit = self.wait(request, self.large_deletes.acquire(), late).await?;
        Ok(permit.expect("the semaphore is never closed"))
    }

    /// Divides keys with their work into steps. Each step fits into one request.
    fn split(&self, keys: Vec<(Key, usize)>, keys_max: usize, work_max: usize) -> Vec<Step> {
        let command_bytes_max = self.limits.get().request_bytes_max;
        let mut steps: Vec<Step> = Vec::new();
        let mut command_bytes = 0;
        for (key, bytes) in keys {
            let key_bytes = KEY_FRAMING_BYTES + key.as_bytes().len();
            command_bytes += key_bytes;
            match steps.last_mut() {
                Some(step)
                    if step.keys.len() < keys_max
                        && step.bytes + bytes <= work_max
                        && command_bytes <= command_bytes_max =>
                {
                    step.keys.push(key);
                    step.bytes += bytes;
                }
                _ => {
                    steps.push(Step { keys: vec![key], bytes });
                    command_bytes = key_bytes;
                }
            }
        }
        steps
    }
}

/// Returns a random idempotency key for a delete without one, so that its steps can be retried. It starts
/// with a byte that HTTP headers cannot contain, so no client can use the same key.
pub(crate) fn fresh_key() -> Result<RequestKey, Error> {
    let mut key = [0; 17];
    getrandom::fill(&mut key[1..]).map_err(|error| {
        let detail = format!("the system returned no random numbers: {error}");
        Error::new(ErrorCode::Internal, detail)
    })?;
    Ok(RequestKey::Text(Bytes::copy_from_slice(&key)))
}

/// Adds the number of deleted keys to the error of a delete that ended early.
fn interrupted(mut error: Error, deleted: u64) -> Error {
    if deleted > 0 {
        error.detail =
            format!("{}; {deleted} keys were already deleted, and other keys remain", error.detail);
        error = error.effect_unknown().hint("repeat the request to delete the other keys");
    }
    error
}

#[cfg(test)]
mod tests {
    use remex_model::{Command, Outcome, Value, WriteResult};

    use super::*;
    use crate::{Config, Node};

    /// Deletes all keys that begin with `prefix`. Returns how many.
    async fn delete(node: &Node, prefix: &'static str, time: Duration) -> Result<u64, Error> {
        let writes = vec![Write::DeleteRange { range: KeyRange::prefix(prefix) }];
        let command = Command { writes, ..Command::default() };
        match node.service().write(&Context::until(Instant::now() + time), command).await? {
            Outcome::Written(written) => match written.results[..] {
                [WriteResult::Deleted { count, .. }] => Ok(count),
                ref other => panic!("a delete has one result, not {other:?}"),
            },
            other => panic!("a delete was answered with {other:?}"),
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn only_large_deletes_wait_for_each_other() {
        let directory = tempfile::tempdir().unwrap();
        let node = Node::open(Config::new(directory.path())).await.unwrap();
        let put =
            |key: String| Write::Put { key: key.as_str().into(), value: Value::raw("v"), lease: 0 };
        for (prefix, keys) in [("large", STEP_KEYS + 1), ("small", STEP_KEYS)] {
            for start in [0, keys / 2] {
                let end = if start == 0 { keys / 2 } else { keys };
                let writes = (start..end).map(|number| put(format!("{prefix}{number}"))).collect();
                let context = Context::until(Instant::now() + Duration::from_secs(60));
                node.node_context
                    .requests
                    .commit(&context, Op::writes(writes).into())
                    .await
                    .unwrap();
            }
        }

        let minute = Duration::from_secs(60);
        let others = node.node_context.requests.large_deletes.acquire().await.unwrap();
        assert_eq!(delete(&node, "small", minute).await.unwrap(), STEP_KEYS as u64);
        let error = delete(&node, "large", Duration::from_secs(2)).await.unwrap_err();
        assert_eq!((error.code, error.effect), (ErrorCode::Overloaded, Effect::None));
        assert!(error.detail.contains("at most 1 "), "{}", error.detail);
        drop(others);
        assert_eq!(delete(&node, "large", minute).await.unwrap(), STEP_KEYS as u64 + 1);
        node.shutdown().await.unwrap();
    }
}
