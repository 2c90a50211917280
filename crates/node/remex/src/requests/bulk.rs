//! Bounds the [`work`] of *bulk* commands, which replace or read much more data than their own size.
//!
//! For example, a delete of a few bytes moves a value of a megabyte to the history. Such stored bytes are the *work* of a
//! command, and all other writes wait while it is applied. So two rules hold:
//!
//! - The node refuses a batch or a transaction with more than [`ATOMIC_BYTES_MAX`] of work.
//! - Bulk commands of one node take turns, and wait while the write buffer of any node is crowded. Otherwise they would fill it
//!   faster than flushes empty it, and the replica would block all clients.
//!
//! A command passes up to three steps, and most commands end after the first:
//!
//! 1. `must_measure` estimates the work, usually without a read.
//! 2. `check_work` measures it in the state, and refuses too much.
//! 3. `pace` waits until the command may be proposed.
//!
//! The node that receives the request decides, so all versions of Remex apply the same entries.

use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_command::{Action, Keys, Op, Proposal, Receipt, Touch};
use remex_input::hint::for_http;
use remex_model::auth::Identity;
use remex_model::{
    ClusterVersion, Comparison, Consistency, Context, Error, ErrorCode, Failure, Field, Limits,
    Write,
};
use remex_state::work::{self, ATOMIC_BYTES_MAX, Branches, Work};
use tokio::sync::SemaphorePermit;

use crate::replica::handle::ReplicaHandle;
use crate::requests::handler::RequestHandler;
use crate::shared::large_values::{LargeValues, SMALL_BYTES_MAX};
use crate::unpoisoned::read;

/// A command with less work never waits.
const PACED_BYTES_MIN: usize = 256 * 1024;

/// Parsing a byte as JSON takes about as long as replacing this number of bytes.
const JSON_FACTOR: usize = 4;

/// Longest wait for a flush. Other clients may keep the buffer crowded, and the disk may be full.
const FLUSH_WAIT_MAX: Duration = Duration::from_secs(2);

/// Time between two checks whether the flush has ended.
const FLUSH_POLL: Duration = Duration::from_millis(10);

/// Maximum number of keys whose sizes a request looks up. A command with more keys is measured on another thread.
const LOOKUPS_MAX: usize = 16;

/// Counts and sizes of the keys that a command names, in all branches. Computing them needs no read of the state.
#[derive(Debug, Default)]
struct KeySummary {
    keys: usize,
    deletes: usize,
    json_comparisons: usize,
    /// Size of the new values.
    put_bytes: usize,
    /// Size of the large values that the keys are known to have.
    large_bytes: usize,
    /// Whether the command can read any number of values.
    has_range: bool,
}

impl KeySummary {
    fn of(op: &Op, large_values: &LargeValues) -> Self {
        let mut summary = Self::default();
        for touch @ Touch { action, keys, .. } in op.footprint() {
            let Some(start) = keys.start() else { continue };
            summary.keys += 1;
            match action {
                Action::Put(value) => summary.put_bytes += value.bytes.len(),
                Action::Delete => summary.deletes += 1,
                Action::Compare(Comparison { field: Field::Json { .. }, .. }) => {
                    summary.json_comparisons += 1
                }
                Action::Guard(_) => summary.has_range = true,
                _ if !counts_as_work(&touch) => continue,
                _ => {}
            }
            summary.has_range |= matches!(keys, Keys::Range(range) if range.as_key().is_none());
            summary.large_bytes += large_values.bytes(start);
        }
        summary
    }

    /// Returns the work that must wait for its turn. The request queue already limits the work that is proportional to
    /// the size of the command. So twice the size of the new values is exempt, and a put that replaces a value of a
    /// similar size does not wait.
    fn paced_bytes(&self, work_bytes: usize) -> usize {
        work_bytes.saturating_sub(2 * self.put_bytes)
    }
}

/// Returns whether the stored values of these keys count as work. A read that only returns values does not count,
/// because a response has its own limit. A count or a list of keys can pass much more data than it returns.
fn counts_as_work(touch: &Touch<'_>) -> bool {
    let Action::Read(list) = touch.action else { return true };
    list.keys_only || list.count_max != 0
}

/// Returns whether the work of a command must be measured. Measuring reads each key once more, so a put or a transaction of
/// a few keys is measured only if a key is known to have a large value.
fn may_be_bulk(op: &Op, limits: &Limits, large_values: &LargeValues) -> bool {
    // A range delete measures its own steps, and the node has just read the one key of an update.
    if matches!(op.as_writes(), [Write::DeleteRange { .. }]) || matches!(op, Op::Update { .. }) {
        return false;
    }
    let summary = KeySummary::of(op, large_values);
    // The largest value that a key can have if `large_values` has no size for it.
    let unrecorded_bytes_max = match large_values.is_complete() {
        true => limits.value_bytes_max.min(SMALL_BYTES_MAX),
        // The node does not know the values from before its start. Those above the ceiling are recorded anyway, because
        // `must_measure` has looked them up.
        false => limits.value_bytes_max.min(Limits::VALUE_BYTES_CEILING),
    };
    let json_bytes_max = summary.json_comparisons * unrecorded_bytes_max.max(summary.large_bytes);
    let work_bytes_max = summary.keys * unrecorded_bytes_max + summary.large_bytes;
    let deleted_bytes_max = summary.deletes * unrecorded_bytes_max;
    let paced_bytes_max = deleted_bytes_max + summary.paced_bytes(summary.large_bytes);

    // `must_measure` has looked up only the first keys.
    let may_hide_huge_value = large_values.has_unseen_huge() && summary.keys > LOOKUPS_MAX;
    let is_unbounded = summary.has_range || may_hide_huge_value;
    let may_be_refused = work_bytes_max > ATOMIC_BYTES_MAX;
    let may_wait =
        paced_bytes_max > PACED_BYTES_MIN || JSON_FACTOR * json_bytes_max > PACED_BYTES_MIN;
    is_unbounded || may_be_refused || may_wait
}

impl RequestHandler {
    /// Returns whether the work of a command must be measured: see [`may_be_bulk`].
    pub(super) fn must_measure(&self, op: &Op) -> bool {
        let large_values = &self.limits.large_values;
        // Many short puts in one entry could otherwise replace gigabytes after a restart.
        if large_values.has_unseen_huge() && self.look_up_sizes(op).is_none() {
            return true;
        }
        may_be_bulk(op, &self.limits.get(), large_values)
    }

    /// Records the sizes of the first values that a command changes or compares. Returns `None` if they cannot be read.
    fn look_up_sizes(&self, op: &Op) -> Option<()> {
        let replica = self.ready_replica()?;
        let keys = op.footprint().filter(counts_as_work).filter_map(|touch| touch.keys.start());
        for key in keys.take(LOOKUPS_MAX) {
            let bytes = work::value_bytes(&read(&replica.state), key).ok()?;
            self.limits.large_values.add(key, bytes);
        }
        Some(())
    }

    /// Refuses an atomic command with too much work, and otherwise waits for its turn. Keep the permit until the
    /// command has a result.
    pub(crate) async fn admit_bulk(
        &self,
        context: &Context<'_>,
        identity: &Identity,
        proposal: &Proposal,
    ) -> Result<Option<SemaphorePermit<'_>>, Error> {
        let op = &proposal.op;
        let work = self.check_work(context, identity, proposal).await?;
        // A read adds nothing to the write buffer, so it need not wait.
        if op.as_read().is_some() {
            return Ok(None);
        }
        if work.range_keys > Write::DELETE_RANGE_KEYS_MAX {
            let version = ClusterVersion::LARGE_LEASES;
            // Without this version, applying the transaction refuses it if its selected branch has too many keys.
            self.membership.leader.require_version(version, context).await.ok();
        }
        let summary = KeySummary::of(op, &self.limits.large_values);
        let bytes = summary.paced_bytes(work.bytes) + JSON_FACTOR * work.json_bytes;
        self.pace(context, bytes).await
    }

    /// Returns the work of an atomic command, and refuses too much. A retry that gets a stored result is never refused.
    pub(super) async fn check_work(
        &self,
        context: &Context<'_>,
        identity: &Identity,
        Proposal { request_key, op, .. }: &Proposal,
    ) -> Result<Work, Error> {
        let replica = self.local_replica(context).await?;
        // Both branches count at first, because the comparisons may have another result when the command is applied.
        let mut work = measure(&replica, op, Branches::Both).await?;
        if work.is_too_much() {
            // A refusal is a result of the request, so it must not depend on outdated data.
            let current = context.with(Consistency::Linearizable);
            let replica = self.wait_readable(&current, None).await?;
            if let Some(key) = request_key
                && read(&replica.state).knows_request(identity.user_id, key)
            {
                return Ok(Work::default());
            }
            work = measure(&replica, op, Branches::Selected).await?;
        }
        if work.bytes > ATOMIC_BYTES_MAX {
            return Err(too_much_work(op));
        }
        if work.is_too_much() {
            return Err(Failure::TooManyKeys.into());
        }
        Ok(work)
    }

    /// Proposes one step of a large delete when it has its turn.
    pub(crate) async fn commit_step(
        &self,
        context: &Context<'_>,
        proposal: Proposal,
        bytes: usize,
    ) -> Result<Receipt, Error> {
        let _permit = self.pace(context, bytes).await?;
        self.commit(context, proposal).await
    }

    /// Waits until a command with this work may be proposed. Keep the permit until the command has a result.
    pub(crate) async fn pace(
        &self,
        context: &Context<'_>,
        bytes: usize,
    ) -> Result<Option<SemaphorePermit<'_>>, Error> {
        if bytes <= PACED_BYTES_MIN {
            return Ok(None);
        }
        let begin = Instant::now();
        let time_left = context.deadline.saturating_duration_since(begin);
        let overloaded = || {
            let detail = "this node is busy with other requests that delete or replace much data";
            Error::new(ErrorCode::Overloaded, detail)
                .hint(for_http("repeat the request after the time in the header Retry-After"))
                .retry_after(1000)
        };
        // A quarter of the time remains for the commit. A timeout after the proposal would leave its effect unknown.
        let waiting = Context { deadline: begin + time_left * 3 / 4, ..*context };
        let permit = self.wait(&waiting, self.pacer.acquire(bytes), overloaded).await?;
        let flush_deadline = waiting.deadline.min(Instant::now() + FLUSH_WAIT_MAX);
        let is_crowded = |replica: Arc<ReplicaHandle>| {
            replica.cluster.has_crowded_peer() || read(&replica.state).is_crowded()
        };
        while self.replica().is_some_and(is_crowded) && Instant::now() < flush_deadline {
            tokio::time::sleep(FLUSH_POLL).await;
        }
        Ok(Some(permit))
    }

    /// Waits until this node has a state to read, which may be outdated.
    pub(crate) async fn local_replica(
        &self,
        context: &Context<'_>,
    ) -> Result<Arc<ReplicaHandle>, Error> {
        self.wait_readable(&context.with(Consistency::Stale), None).await
    }
}

async fn measure(replica: &Arc<ReplicaHandle>, op: &Op, branches: Branches) -> Result<Work, Error> {
    let op = op.clone();
    replica.read_in_thread(move |replica| work::of_op(|| read(&replica.state), &op, branches)).await
}

fn too_much_work(op: &Op) -> Error {
    let (name, access) = match op.regular() {
        Op::Transaction(_) | Op::Guarded { .. } => ("transaction", "deletes, replaces or reads"),
        Op::Writes { .. }
        | Op::DeleteStep { .. }
        | Op::QueueDelete(_)
        | Op::ContinueDelete { .. }
        | Op::Update { .. }
        | Op::Settings(_)
        | Op::Auth(_)
        | Op::Admin(_)
        | Op::Maintenance(_)
        | Op::Import(_)
        | Op::Mirror(_)
        | Op::Forget(_)
        | Op::Backup(_)
        | Op::Irregular(_) => ("batch", "deletes or replaces"),
    };
    let detail = format!(
        "the {name} {access} too much stored data for one atomic step, the limit is {} MiB",
        ATOMIC_BYTES_MAX >> 20
    );
    Error::new(ErrorCode::RequestTooLarge, detail).hint(for_http(format!(
        "split the {name}; to delete any amount of data in steps, send DELETE /v1/kv?prefix=PREFIX"
    )))
}

#[cfg(test)]
mod tests {
    use remex_model::{KeyRange, Relation, Transaction, Value};

    use super::*;

    fn put(key: &str, bytes: usize) -> Write {
        Write::Put { key: key.into(), value: Value::raw(vec![0; bytes]), lease: 0 }
    }

    fn is_measured(large_values: &LargeValues, write: &Write, count: usize) -> bool {
        may_be_bulk(&Op::writes(vec![write.clone(); count]), &Limits::default(), large_values)
    }

    #[test]
    fn ordinary_writes_are_not_measured() {
        let (known, put, delete) =
            (LargeValues::new(), put("k", 1), Write::Delete { key: "k".into() });
        assert!(!is_measured(&known, &put, 13));
        assert!(is_measured(&known, &put, 14) && is_measured(&known, &delete, 1));
        known.set_complete(true);
        assert!(!is_measured(&known, &put, 1024) && !is_measured(&known, &delete, 16));
        assert!(is_measured(&known, &delete, 17));
    }

    #[test]
    fn comparison_of_json_is_measured_unless_its_value_is_known_to_be_small() {
        let (known, range) = (LargeValues::new(), KeyRange::single(&"k".into()));
        let field = Field::Json { pointer: "/a".to_owned(), operand: "1".into() };
        let comparisons = vec![Comparison { range, relation: Relation::Equal, field }];
        let write = Write::Transaction(Box::new(Transaction {
            comparisons,
            then: vec![],
            otherwise: vec![],
        }));
        assert!(is_measured(&known, &write, 1));
        known.set_complete(true);
        assert!(!is_measured(&known, &write, 1));
        known.add(b"k", 100_000);
        assert!(is_measured(&known, &write, 1));
    }

    #[test]
    fn short_put_over_a_large_value_is_measured() {
        let known = LargeValues::new();
        known.add(b"k", 1 << 20);
        assert!(is_measured(&known, &put("k", 1), 1));
        assert!(!is_measured(&known, &put("k", 1 << 20), 1));
    }

    #[test]
    fn huge_values_count_with_their_whole_size() {
        let known = LargeValues::new();
        known.set_complete(true);
        known.add(b"k", 10 << 20);
        assert!(is_measured(&known, &put("k", 4 << 20), 1));
        assert!(!is_measured(&known, &put("k", 10 << 20), 1));
    }
}
