//! The path of every write of a client.
//!
//! 1. [`Path::of`] decides how the node carries out the operation: as one proposal, in several steps, or as a read.
//! 2. The node *admits* the write: it checks permissions, rates and limits, and the rules for values.
//! 3. The write waits if it would disturb other clients. Its *turn* is a place in this queue, not a turn of the replica.
//! 4. It takes its path. All paths that change something end in [`RequestHandler::commit`].
//!
//! These checks use the state of this node, which may lag. They keep hopeless commands out of the log, and enforce the limits
//! that may differ between nodes. Whatever all nodes must agree on is decided when the entry is applied.

#![warn(clippy::wildcard_enum_match_arm)]

use std::sync::Arc;

use bytes::Bytes;
use remex_command::{Action, Applied, Declined, Op, Proposal, Receipt, Touch};
use remex_model::auth::{Identity, Need, Rules};
use remex_model::{
    Context, Error, ErrorCode, Failure, Key, KeyRange, Limits, Origin, Revision, SESSION_ID_MIN,
    SettingId, Transaction, Write,
};
use remex_state::OperationCounts;
use tokio::sync::SemaphorePermit;

use crate::requests::cluster_settings::default_value;
use crate::requests::handler::RequestHandler;
use crate::requests::tables::Addition;
use crate::requests::value_check::check_schemas;
use crate::unpoisoned::read;

/// How the node carries out an operation.
#[derive(Clone, Copy, Debug)]
enum Path<'a> {
    /// One proposal, as it is.
    Commit,
    /// A transaction without writes, which needs no log entry.
    Read(&'a Transaction),
    /// The delete of a range, which this node splits into steps if it is large.
    RangeDelete(&'a KeyRange),
    /// The delete of a range whose steps the leader proposes, so that it outlasts this node.
    QueuedDelete(&'a KeyRange),
    /// The revoke of a lease, which takes several steps if the lease has many keys.
    Revoke { lease: u64 },
    /// A command that names users or roles, which may need a higher cluster version.
    Accounts,
    /// One proposal, in which the default replaces a removed setting.
    Settings,
    /// One proposal that erases the earlier values of a key. Only root may send it as an ordinary write.
    Forget,
}

impl<'a> Path<'a> {
    fn of(op: &'a Op) -> Self {
        match op {
            Op::Writes { writes, .. } | Op::DeleteStep { writes, .. } => Self::of_writes(writes),
            Op::Transaction(transaction) if transaction.is_read_only() => Self::Read(transaction),
            Op::QueueDelete(range) => Self::QueuedDelete(range),
            Op::Auth(_) | Op::Admin(_) => Self::Accounts,
            Op::Settings(_) => Self::Settings,
            Op::Forget(_) => Self::Forget,
            // This only wraps an operation with conditions or a delete step for which its variant has no field.
            Op::Irregular(irregular) => Self::of(&irregular.op),
            Op::Transaction(_)
            | Op::ContinueDelete { .. }
            | Op::Update { .. }
            | Op::Guarded { .. }
            | Op::Maintenance(_)
            | Op::Import(_)
            | Op::Mirror(_)
            | Op::Backup(_) => Self::Commit,
        }
    }

    fn of_writes(writes: &'a [Write]) -> Self {
        // Several writes are atomic, so they always share one proposal.
        let [write] = writes else { return Self::Commit };
        match write {
            Write::DeleteRange { range } => Self::RangeDelete(range),
            // The higher ids are client sessions, which have no keys.
            Write::RevokeLease { lease } if *lease < SESSION_ID_MIN => {
                Self::Revoke { lease: *lease }
            }
            Write::Put { .. }
            | Write::SetLease { .. }
            | Write::Delete { .. }
            | Write::Transaction(_)
            | Write::GrantLease { .. }
            | Write::RenewLease { .. }
            | Write::RevokeLease { .. }
            | Write::Set { .. }
            | Write::SetFirst { .. }
            | Write::Auth(_)
            | Write::Admin(_) => Self::Commit,
        }
    }

    /// Returns whether the write must call [`RequestHandler::wait_for_turn`].
    fn takes_turns(self) -> bool {
        // Neither queuing a delete nor a command for accounts changes keys. The leader paces the later steps of a queued delete.
        !matches!(self, Self::QueuedDelete(_) | Self::Accounts)
    }
}

/// What a dry run has found.
pub(super) struct DryRun {
    /// The revision of the state that has decided.
    pub(super) revision: Revision,
    /// The branches that the comparisons of a transaction would select, or why the write would be declined.
    pub(super) branches: Result<Vec<bool>, Declined>,
}

impl RequestHandler {
    /// Checks a proposal and carries it out.
    ///
    /// A future is as large as its largest step, and that of a put is copied several times. So all rare steps are boxed.
    pub(super) async fn write(
        &self,
        context: &Context<'_>,
        proposal: Proposal,
    ) -> Result<Receipt, Error> {
        let path = Path::of(&proposal.op);
        // `_addition` and `_permit` hold the write's share of common limits until it has a result.
        let (identity, _addition) = self.admit_write(context, &proposal, path).await?;
        // This comes before all queues, so that a slow check holds no place in them.
        let mut mark = None;
        if self.limits.has_value_rule(&proposal.op) {
            let rules = self.limits.value_rules.load_full();
            mark = Box::pin(self.check_values(context, &proposal, rules)).await?;
        }
        let _permit = if path.takes_turns() {
            self.wait_for_turn(context, &identity, &proposal).await?
        } else {
            None
        };
        // Callers within the process get the replaced records without asking for them.
        let needs_previous = context.wants_previous || context.address.is_none();
        let _previous = needs_previous.then(|| Arc::clone(&self.limits.needs_previous));
        match path {
            Path::Read(transaction) => {
                Box::pin(self.read_transaction(context, &proposal.op, transaction)).await
            }
            Path::RangeDelete(range) => {
                Box::pin(self.delete_range(
                    context,
                    range.clone(),
                    proposal.request_key,
                    proposal.message,
                ))
                .await
            }
            Path::QueuedDelete(range) => Box::pin(self.queue_delete(context, range.clone())).await,
            Path::Revoke { lease } => {
                Box::pin(self.revoke_lease(context, &identity, lease, proposal)).await
            }
            Path::Accounts => Box::pin(self.commit_for_accounts(context, proposal)).await,
            Path::Settings => Box::pin(self.change_settings(context, proposal)).await,
            Path::Commit | Path::Forget => self.commit_marked(context, proposal, mark).await,
        }
    }

    async fn change_settings(
        &self,
        context: &Context<'_>,
        mut proposal: Proposal,
    ) -> Result<Receipt, Error> {
        // A cluster whose version is too low for these settings has none. An entry would only prevent a downgrade.
        let is_recent = |it: SettingId| it.is_value_rule() || it == SettingId::PREFERRED_LEADERS;
        if let Op::Settings(changes) = &proposal.op
            && changes.iter().all(|change| is_recent(change.setting) && change.value.is_none())
        {
            let replica = self.wait_linearizable(context).await?;
            let state = read(&replica.state);
            if state.membership().version() < proposal.since() {
                let applied = Applied::SettingsChanged(changes.len());
                return Ok(Receipt { revision: state.revision(), applied });
            }
        }
        unset_to_default(&mut proposal.op);
        self.commit(context, proposal).await
    }

    /// Delays a write that would disturb other clients. The caller must keep the permit until the write has a result.
    async fn wait_for_turn(
        &self,
        context: &Context<'_>,
        identity: &Identity,
        proposal: &Proposal,
    ) -> Result<Option<SemaphorePermit<'_>>, Error> {
        // A patch fails if another write of its key is faster. Without this pause, a patch of a busy key might never succeed.
        if let Some(pause) = self.limits.contested_keys.find_pause(&proposal.op) {
            Box::pin(pause.wait(context.deadline)).await;
        }
        // A short command can replace or delete much stored data. Such *bulk* commands take turns, or they would fill the write
        // buffer faster than flushes empty it.
        if !self.must_measure(&proposal.op) {
            return Ok(None);
        }
        Box::pin(self.admit_bulk(context, identity, proposal)).await
    }

    /// Makes the checks of [`Self::write`] and of the state for a dry run, and proposes nothing.
    pub(super) async fn check_write(
        &self,
        context: &Context<'_>,
        Proposal { op, .. }: Proposal,
    ) -> Result<DryRun, Error> {
        // The state learns the caller only from the origin. A dry run ignores the idempotency key.
        let origin = Some(Box::new(Origin::of(context)));
        let proposal = Proposal { origin, ..op.into() };
        let path = Path::of(&proposal.op);
        let (identity, _addition) = self.admit_write(context, &proposal, path).await?;
        let replica = self.wait_readable(context, None).await?;
        let rules = Arc::clone(read(&replica.state).settings().value_rules());
        self.check_values(context, &proposal, rules).await?;
        if self.must_measure(&proposal.op) {
            self.check_work(context, &identity, &proposal).await?;
        }
        let reading = replica.read_in_thread(move |replica| {
            let state = read(&replica.state);
            Ok(DryRun { revision: state.revision(), branches: state.forecast(&proposal)? })
        });
        let dry_run = reading.await?;
        // The real write also returns a rejection by the rules (users, roles and tokens) as an error.
        if let Err(Declined::Failed(Failure::Rejected(error))) = dry_run.branches {
            return Err(*error);
        }
        Ok(dry_run)
    }

    /// Checks permissions, rates and limits. If the write adds settings for prefixes, the [`Addition`] keeps concurrent requests
    /// from counting on the same free space in their table. The caller must keep it until the write has a result.
    async fn admit_write(
        &self,
        context: &Context<'_>,
        proposal: &Proposal,
        path: Path<'_>,
    ) -> Result<(Identity, Option<Box<Addition<'_>>>), Error> {
        self.check_open()?;
        let op = &proposal.op;
        if matches!(path, Path::Forget) {
            // Other users must call `Service::forget`, which limits their share of the erased keys.
            Box::pin(self.authorize(context, Need::Root)).await?;
        }
        // The permissions come first, so that a denied request uses up no rate.
        let identity =
            self.authorize_with(context, |rules| self.authorize_op(rules, context, op)).await?;
        let counted = self.limits.quotas.admit_op(context, &identity, op);
        counted.map_err(|error| self.limits.refusals.note(error))?;
        self.check_limits(proposal)?;
        if matches!(path, Path::Settings) {
            Box::pin(check_schemas(context, op)).await?;
            Box::pin(self.check_preferred_leaders(context, op)).await?;
        }
        // The number of prefixes with settings is limited, and so is that of leases. Each user gets only a share.
        let values = op.footprint().filter_map(setting_value).collect();
        let addition = self.admit_prefixes(context, values).await?;
        if let Some(Write::GrantLease { lease, .. }) = op.as_writes().first() {
            self.check_lease_share(&identity, *lease)?;
        }
        Ok((identity, addition))
    }

    /// Checks the sizes and the number of keys and values.
    fn check_limits(&self, proposal: &Proposal) -> Result<(), Error> {
        let Err(error) = proposal.admit(&self.limits.get()) else { return Ok(()) };
        // After an operator has lowered the limit for keys, it must still be possible to delete the longer ones.
        let [Write::Delete { key }] = proposal.op.as_writes() else { return Err(error) };
        let relaxed = self.limits_for_stored_key(key, error)?;
        proposal.admit(&relaxed)
    }

    fn authorize_op(
        &self,
        rules: &Rules,
        context: &Context<'_>,
        op: &Op,
    ) -> Result<Identity, Error> {
        let Context { caller, wants_previous, .. } = context;
        op.authorize(rules, caller, self.clock.now_for(caller), *wants_previous)
    }

    /// Executes the transaction of `op` without a log entry.
    async fn read_transaction(
        &self,
        context: &Context<'_>,
        op: &Op,
        transaction: &Transaction,
    ) -> Result<Receipt, Error> {
        let replica = self.wait_readable(context, None).await?;
        let receipt = replica.read_transaction(transaction.clone()).await;
        if let Ok(Receipt { applied: Applied::Transaction(result), .. }) = &receipt {
            let counts = OperationCounts::of_read(transaction.comparisons.len(), result);
            self.measurements.operations.add(counts);
        }
        // The permission may have been withdrawn since the admission, so rules that are at least as new as the data decide.
        self.authorize_op(read(&replica.state).rules(), context, op)?;
        receipt
    }

    /// Returns limits that allow a key which was stored before `max-key-chars` was lowered. For any other key, returns
    /// `error`, with which the current limits have refused it.
    pub(super) fn limits_for_stored_key(&self, key: &Key, error: Error) -> Result<Limits, Error> {
        // No setting has ever allowed a key above the ceiling.
        if error.code != ErrorCode::KeyTooLong || key.chars() > Limits::KEY_CHARS_CEILING {
            return Err(error);
        }
        let Some(replica) = self.ready_replica() else { return Err(error) };
        let stored = replica.check_running(read(&replica.state).get(key, None))?;
        if stored.record.is_none() {
            return Err(error);
        }
        let limits = Limits::clone(&self.limits.get());
        Ok(Limits { key_chars_max: key.chars(), ..limits })
    }
}

/// Returns the setting and the prefix if a touch, which is one item of a footprint, stores a value for them.
fn setting_value(touch: Touch<'_>) -> Option<(SettingId, &Bytes)> {
    let Action::Configure(setting, prefix, Some(_)) = touch.action else { return None };
    Some((setting, prefix))
}

/// Replaces the removal of one setting for all keys with its default. Without a stored value, each node would use its own
/// option. The empty prefix stands for all keys.
fn unset_to_default(op: &mut Op) {
    let op = if let Op::Irregular(irregular) = op { &mut irregular.op } else { op };
    let Op::Settings(changes) = op else { return };
    let [change] = &mut changes[..] else { return };
    if change.value.is_none() && change.prefix.is_empty() {
        change.value = default_value(change.setting);
    }
}
