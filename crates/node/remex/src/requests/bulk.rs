//! Bounds the [`work`] of *bulk* commands, which replace or read much more data than their own size.
//!
//! - The node refuses a batch or a transaction with more than [`ATOMIC_BYTES_MAX`] of work.
//! - Bulk commands of one node take turns, and wait while the write buffer of any node is crowded. Otherwise they would fill it
//!   faster than flushes empty it, and the replica would block all clients.
//!
//! The node that receives the request decides, so all versions of Remex apply the same entries.

use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_model::auth::Identity;
use remex_model::{
    ClusterVersion, Command, Consistency, Context, Error, ErrorCode, Failure, Field, KeyRange,
    Limits, Operation, Outcome, Transaction, Write,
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

/// The keys that a command names, in all branches.
#[derive(Debug)]
struct Shape<'a> {
    large_values: &'a LargeValues,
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

impl<'a> Shape<'a> {
    fn of(command: &Command, large_values: &'a LargeValues) -> Self {
        let mut shape = Self {
            large_values,
            keys: 0,
            deletes: 0,
            json_comparisons: 0,
            put_bytes: 0,
            large_bytes: 0,
            has_range: false,
        };
        command.conditions.iter().for_each(|condition| shape.add_key(condition.key.as_bytes()));
        command.writes.iter().for_each(|write| shape.add_write(write));
        shape
    }

    fn add_key(&mut self, key: &[u8]) {
        self.keys += 1;
        self.large_bytes += self.large_values.bytes(key);
    }

    fn add_range(&mut self, range: &KeyRange) {
        self.has_range |= range.as_key().is_none();
        self.add_key(&range.start);
    }

    fn add_write(&mut self, write: &Write) {
        match write {
            Write::Put { key, value, .. } => {
                self.put_bytes += value.bytes.len();
                self.add_key(key.as_bytes());
            }
            Write::Delete { key } => {
                self.deletes += 1;
                self.add_key(key.as_bytes());
            }
            Write::DeleteRange { range } => {
                self.deletes += 1;
                self.add_range(range);
            }
            Write::SetLease { key, .. } => self.add_key(key.as_bytes()),
            Write::Transaction(transaction) => self.add_transaction(transaction),
            Write::GrantLease { .. }
            | Write::RenewLease { .. }
            | Write::RevokeLease { .. }
            | Write::Set { .. }
            | Write::SetFirst { .. }
            | Write::Auth(_)
            | Write::Admin(_) => {}
        }
    }

    fn add_transaction(&mut self, transaction: &Transaction) {
        for comparison in &transaction.comparisons {
            self.add_range(&comparison.range);
            self.json_comparisons += usize::from(matches!(comparison.field, Field::Json { .. }));
        }
        for operation in transaction.operations() {
            match operation {
                Operation::Write(write) => self.add_write(write),
                Operation::Read(list) if list.keys_only || list.count_max > 0 => {
                    self.add_range(&list.range);
                }
                Operation::Read(_) => self.keys += 1,
            }
        }
    }

    /// Returns the work that must wait for its turn. The request queue already limits the work that is proportional to the
    /// size of the command.
    fn paced(&self, work_bytes: usize) -> usize {
        work_bytes.saturating_sub(2 * self.put_bytes)
    }
}

/// Returns whether the work of a command must be measured. Measuring reads each key once more, so a put or a transaction of
/// a few keys is measured only if a key is known to have a large value.
pub(crate) fn may_be_bulk(command: &Command, limits: &Limits, large_values: &LargeValues) -> bool {
    // A range delete measures its own steps.
    if let [Write::DeleteRange { .. }] = command.writes[..] {
        return false;
    }
    let shape = Shape::of(command, large_values);
    let other_bytes_max = match large_values.is_complete() {
        true => limits.value_bytes_max.min(SMALL_BYTES_MAX),
        false => limits.value_bytes_max,
    };
    let json_bytes_max = shape.json_comparisons * other_bytes_max.max(shape.large_bytes);
    shape.has_range
        || JSON_FACTOR * json_bytes_max > PACED_BYTES_MIN
        || shape.keys * other_bytes_max + shape.large_bytes > ATOMIC_BYTES_MAX
        || shape.deletes * other_bytes_max + shape.paced(shape.large_bytes) > PACED_BYTES_MIN
}

impl RequestHandler {
    /// Refuses an atomic command with too much work, and otherwise waits for its turn. Keep the permit until the
    /// command has a result.
    pub(crate) async fn admit_bulk(
        &self,
        context: &Context<'_>,
        identity: &Identity,
        command: &Command,
    ) -> Result<Option<SemaphorePermit<'_>>, Error> {
        let replica = self.local_replica(context).await?;
        let mut work = measure(&replica, command, Branches::Both).await?;
        if work.is_too_much() {
            // A refusal is a result of the request, so it must not depend on outdated data.
            let current = context.with(Consistency::Linearizable);
            let replica = self.wait_readable(&current, None).await?;
            if let Some(key) = &command.request_key
                && read(&replica.state).knows_request(identity.user_id, key)
            {
                return Ok(None);
            }
            work = measure(&replica, command, Branches::Selected).await?;
        }
        match &command.writes[..] {
            _ if work.bytes > ATOMIC_BYTES_MAX => return Err(too_much_work(command)),
            _ if work.is_too_much() => return Err(Failure::TooManyKeys.into()),
            [Write::Transaction(transaction)] if transaction.is_read_only() => return Ok(None),
            _ => {}
        }
        if work.range_keys > Write::DELETE_RANGE_KEYS_MAX {
            let version = ClusterVersion::LARGE_LEASES;
            // Without this version, applying the transaction refuses it if its selected branch has too many keys.
            self.membership_service.require_version(version, context).await.ok();
        }
        let bytes = Shape::of(command, &self.limits.large_values).paced(work.bytes);
        self.pace(context, bytes + JSON_FACTOR * work.json_bytes).await
    }

    /// Proposes one step of a large delete when it has its turn.
    pub(crate) async fn commit_step(
        &self,
        context: &Context<'_>,
        command: Command,
        bytes: usize,
    ) -> Result<Outcome, Error> {
        let _permit = self.pace(context, bytes).await?;
        self.commit(context, command).await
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
        let time = context.deadline.saturating_duration_since(begin);
        let late = || {
            let detail = "this node is busy with other requests that delete or replace much data";
            Error::new(ErrorCode::Overloaded, detail)
                .hint("repeat the request after the time in the header Retry-After")
                .retry_after(1000)
        };
        let waiting = Context { deadline: begin + time * 3 / 4, ..*context };
        let permit = self.wait(&waiting, self.pacer.acquire(bytes), late).await?;
        let end = waiting.deadline.min(Instant::now() + FLUSH_WAIT_MAX);
        let is_crowded = |replica: Arc<ReplicaHandle>| {
            replica.cluster.has_crowded_peer() || read(&replica.state).is_crowded()
        };
        while self.replica().is_some_and(is_crowded) && Instant::now() < end {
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

async fn measure(
    replica: &Arc<ReplicaHandle>,
    command: &Command,
    branches: Branches,
) -> Result<Work, Error> {
    let command = command.clone();
    replica
        .read_in_thread(move |replica| {
            work::of_command(|| read(&replica.state), &command, branches)
        })
        .await
}

fn too_much_work(command: &Command) -> Error {
    let (name, access) = match command.writes[..] {
        [Write::Transaction(_)] => ("transaction", "deletes, replaces or reads"),
        _ => ("batch", "deletes or replaces"),
    };
    let detail = format!(
        "the {name} {access} too much stored data for one atomic step, the limit is {} MiB",
        ATOMIC_BYTES_MAX >> 20
    );
    Error::new(ErrorCode::RequestTooLarge, detail).hint(format!(
        "split the {name}; to delete any amount of data in steps, send DELETE /v1/kv?prefix=PREFIX"
    ))
}

#[cfg(test)]
mod tests {
    use remex_model::{Comparison, Relation, Value};

    use super::*;

    fn put(key: &str, bytes: usize) -> Write {
        Write::Put { key: key.into(), value: Value::raw(vec![0; bytes]), lease: 0 }
    }

    fn is_measured(large_values: &LargeValues, write: &Write, count: usize) -> bool {
        let command = Command { writes: vec![write.clone(); count], ..Command::default() };
        may_be_bulk(&command, &Limits::default(), large_values)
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
}
