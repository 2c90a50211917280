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
    ClusterVersion, Command, Consistency, Context, Error, ErrorCode, Failure, Limits, Operation,
    Outcome, Transaction, Write,
};
use remex_state::work::{self, ATOMIC_BYTES_MAX, Branches, STEP_BYTES, Work};
use tokio::sync::SemaphorePermit;

use crate::replica::handle::ReplicaHandle;
use crate::requests::handler::RequestHandler;
use crate::unpoisoned::read;

/// A command with less work never waits.
const PACED_BYTES_MIN: usize = 256 * 1024;

/// Longest wait for a flush. Other clients may keep the buffer crowded, and the disk may be full.
const FLUSH_WAIT_MAX: Duration = Duration::from_secs(2);

/// Time between two checks whether the flush has ended.
const FLUSH_POLL: Duration = Duration::from_millis(10);

/// The keys that a command names, in all branches.
#[derive(Debug, Default)]
struct Shape {
    keys: usize,
    deletes: usize,
    /// Size of the new values.
    put_bytes: usize,
    /// Whether the command can read any number of values.
    has_range: bool,
}

impl Shape {
    fn of(command: &Command) -> Self {
        let mut shape = Self { keys: command.conditions.len(), ..Self::default() };
        command.writes.iter().for_each(|write| shape.add_write(write));
        shape
    }

    fn add_write(&mut self, write: &Write) {
        self.keys += 1;
        match write {
            Write::Put { value, .. } => self.put_bytes += value.bytes.len(),
            Write::Delete { .. } => self.deletes += 1,
            Write::DeleteRange { .. } => self.has_range = true,
            Write::Transaction(transaction) => self.add_transaction(transaction),
            Write::SetLease { .. }
            | Write::GrantLease { .. }
            | Write::RenewLease { .. }
            | Write::RevokeLease { .. }
            | Write::Set { .. }
            | Write::SetFirst { .. }
            | Write::Auth(_)
            | Write::Admin(_) => {}
        }
    }

    fn add_transaction(&mut self, transaction: &Transaction) {
        self.keys += transaction.comparisons.len();
        self.has_range |= transaction.comparisons.iter().any(|it| it.range.as_key().is_none());
        for operation in transaction.operations() {
            match operation {
                Operation::Write(write) => self.add_write(write),
                Operation::Read(list) => {
                    self.keys += 1;
                    self.has_range |= list.keys_only || list.count_max > 0;
                }
            }
        }
    }
}

/// Returns whether the work of a command must be measured. Measuring reads each key once more, so a single put and a
/// batch of puts within the default limits are never measured.
pub(crate) fn may_be_bulk(command: &Command, limits: &Limits) -> bool {
    if let [Write::Put { .. } | Write::DeleteRange { .. }] = command.writes[..]
        && command.conditions.len() <= 1
    {
        return false;
    }
    let (Shape { keys, deletes, has_range, .. }, value_bytes) =
        (Shape::of(command), limits.value_bytes_max);
    let has_large_values = value_bytes > Limits::default().value_bytes_max;
    let unmeasured_bytes_max = if has_large_values { STEP_BYTES } else { ATOMIC_BYTES_MAX };
    has_range
        || keys.saturating_mul(value_bytes) > unmeasured_bytes_max
        || deletes.saturating_mul(value_bytes) > PACED_BYTES_MIN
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
            self.membership_service.require_version(version, context.deadline).await.ok();
        }
        // The request queue already limits the work that is proportional to the size of the command.
        self.pace(context, work.bytes.saturating_sub(2 * Shape::of(command).put_bytes)).await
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
    use remex_model::Value;

    use super::*;

    #[test]
    fn ordinary_writes_are_not_measured() {
        let put = Write::Put { key: "k".into(), value: Value::raw("v"), lease: 0 };
        let delete = Write::Delete { key: "k".into() };
        let is_measured = |write: &Write, count, value_bytes_max| {
            let command = Command { writes: vec![write.clone(); count], ..Command::default() };
            may_be_bulk(&command, &Limits { value_bytes_max, ..Limits::default() })
        };
        let (small, large) = (Limits::default().value_bytes_max, Limits::VALUE_BYTES_CEILING);
        assert!(!is_measured(&put, 1, large) && !is_measured(&put, 1024, small));
        assert!(!is_measured(&delete, 16, small));
        assert!(is_measured(&put, 3, large) && is_measured(&delete, 17, small));
    }
}
