//! [`Attempt`]: decides whether the writes of a proposal happen, and stores and audits the result.

use bytes::Bytes;
use remex_command::{Applied, CheckMark, Declined, Op, Proposal, Receipt, Replacement};
use remex_engine::Engine;
use remex_model::auth::Identity;
use remex_model::{
    Condition, DeleteStep, Failure, Guard, Import, Message, RequestKey, Revision, Transaction,
    Write, WriteResult,
};
use xxhash_rust::xxh3::xxh3_64;

use super::audit::Sender;
use super::lease::expect_next_revoke;
use super::plan::Planner;
use super::retry::RequestId;
use super::stop::Stop;
use super::transaction::Reads;
use super::write::{RevisionWriter, Writes};
use super::{audit, auth, condition, import, quota, read_only, retry};
use crate::layers::Fetched;
use crate::read::Change;
use crate::state::State;
use crate::tables::Tables;
use crate::tables::requests::{Progress, StoredResult};

/// One allowed proposal while it is applied. Earlier attempts of the same request may be in the log.
pub(super) struct Attempt<'a, E> {
    pub(super) state: &'a mut State<E>,
    pub(super) identity: Identity,
    pub(super) sender: Sender<'a>,
    pub(super) changes: &'a mut Vec<Change>,
    /// Number of `changes` that the audit log has seen.
    audited: usize,
    request_key: Option<RequestKey>,
    message: Option<Message>,
    /// The bytes whose hash is the fingerprint of the request.
    request: Bytes,
    conditions: Vec<Condition>,
    step: Option<Box<DeleteStep>>,
    /// What all steps of a range delete or of a revoke have deleted so far.
    progress: Option<Progress>,
    fetched: Fetched,
    reads: Reads,
    /// The revision of the first attempt, if this one is a retry.
    first_revision: Option<Revision>,
}

impl<E: Engine> Attempt<'_, E> {
    /// Passes the operation of a proposal to `execute` if the rules allow it, and audits it. `request` is the encoded
    /// proposal without its origin.
    pub(super) fn run(
        state: &mut State<E>,
        proposal: Proposal,
        request: Bytes,
        reads: Reads,
        changes: &mut Vec<Change>,
        execute: impl FnOnce(&mut Attempt<'_, E>, Op) -> Result<Applied, Stop>,
    ) -> Result<Receipt, Stop> {
        let identity = auth::authorize(&proposal, &state.tables, &state.layers)?;
        read_only::check(&proposal.op, &state.tables)?;
        let Proposal { origin, request_key, message, op } = proposal;
        let sender = Sender { origin: origin.as_deref(), user: identity.user };
        let records = sender.describe(&op, &state.tables);
        let mut attempt = Attempt {
            state,
            identity,
            sender,
            audited: changes.len(),
            changes,
            request_key,
            message,
            request,
            conditions: Vec::new(),
            step: None,
            progress: None,
            fetched: Fetched::new(),
            reads,
            first_revision: None,
        };
        let applied = execute(&mut attempt, op)?;
        if applied.has_taken_effect() {
            records.iter().for_each(|(class, record)| audit::append(attempt.state, *class, record));
            attempt.audit_keys();
        }
        Ok(Receipt {
            revision: attempt.first_revision.unwrap_or(attempt.state.revision()),
            applied,
        })
    }

    /// Rejects values that their node has not checked against the current rules.
    pub(super) fn require_mark(&self, op: &Op, mark: Option<CheckMark>) -> Result<(), Stop> {
        let needed = CheckMark::of(op, self.state.settings().value_rules());
        if needed.is_none() || needed == mark || self.is_retry() {
            return Ok(());
        }
        Err(CheckMark::outdated().into())
    }

    /// Returns whether the request gets a stored result, and so writes nothing.
    fn is_retry(&self) -> bool {
        let is_known = |key| retry::is_known(&self.state.tables, self.identity.user_id, key);
        self.request_key.as_ref().is_some_and(is_known)
    }

    /// Adds conditions that must hold.
    pub(super) fn only_if(&mut self, mut conditions: Vec<Condition>) -> &mut Self {
        conditions.append(&mut self.conditions);
        self.conditions = conditions;
        self
    }

    /// Makes the attempt one step of a range delete.
    pub(super) fn in_step(&mut self, step: Option<Box<DeleteStep>>) -> &mut Self {
        self.step = step;
        self
    }

    pub(super) fn write(&mut self, writes: Vec<Write>) -> Result<Applied, Stop> {
        let revoked =
            if let [Write::RevokeLease { lease }] = writes[..] { Some(lease) } else { None };
        self.run_once(revoked, |attempt| attempt.run_writes(writes))
    }

    pub(super) fn transact(&mut self, transaction: Box<Transaction>) -> Result<Applied, Stop> {
        self.run_once(None, |attempt| {
            let mut applied = attempt.run_writes([Write::Transaction(transaction)])?;
            if let Applied::Written(results) = &mut applied
                && let Some(WriteResult::Transaction(result)) = results.pop()
            {
                applied = Applied::Transaction(result);
            }
            Ok(applied)
        })
    }

    /// A retry passes the guard, because it gets the stored result.
    pub(super) fn write_guarded(
        &mut self,
        guard: Guard,
        writes: Vec<Write>,
    ) -> Result<Applied, Stop> {
        if !self.is_retry() {
            condition::check_guard(&guard, &self.state.layers)?;
        }
        self.request = guard.request;
        self.write(writes)
    }

    /// Changes tables, unless the same request was applied before.
    pub(super) fn change_once(
        &mut self,
        change: impl FnOnce(&mut Tables) -> Result<Applied, Stop>,
    ) -> Result<Applied, Stop> {
        self.run_once(None, |attempt| change(&mut attempt.state.tables))
    }

    /// Applies an update, unless another attempt has ended its request. A declined attempt does not end it.
    pub(super) fn update(
        &mut self,
        fingerprint: u64,
        put: Option<Box<Replacement>>,
    ) -> Result<Applied, Stop> {
        let id = self.request_key.take().map(|key| self.request_id(key, fingerprint));
        if let Some(known) = id.as_ref().and_then(|id| id.find(&self.state.tables)) {
            return Ok(self.repeat(known));
        }
        let applied = match put.map(|put| *put) {
            Some(Replacement { key, value, base, .. }) => {
                let record = self.state.layers.current(key.bytes(), &mut self.fetched)?;
                let lease = condition::check_base(base, record, &self.state.tables.leases)?;
                self.run_writes([Write::Put { key, value, lease }])?
            }
            None => Applied::Written(Vec::new()),
        };
        Ok(self.store(id, applied))
    }

    /// Applies a step of an import, unless it was applied before. All users share the idempotency keys of imports.
    pub(super) fn import(&mut self, step: &Import) -> Result<Applied, Stop> {
        let fingerprint = xxh3_64(&self.request);
        let id = self.request_key.take().map(|key| RequestId { key, fingerprint });
        if let Some(known @ (_, StoredResult::Done(_))) =
            id.as_ref().and_then(|id| id.find(&self.state.tables))
        {
            return Ok(self.repeat(known));
        }
        import::write(self.state, step, self.changes)?;
        // In the state hash, the audit records of an import precede the renewal of its session.
        self.audit_keys();
        let id = id.filter(|id| id.find(&self.state.tables).is_none());
        Ok(self.store(id, Applied::Imported))
    }

    /// Applies writes in the name of the sender of an earlier proposal, which has allowed them.
    pub(super) fn write_for(
        &mut self,
        sender: Sender<'_>,
        user_id: u64,
        writes: Vec<Write>,
        records: Fetched,
    ) -> Result<(), Stop> {
        let mut writer = RevisionWriter::new(self.state, records, self.changes);
        writer.user_id = user_id;
        writer.run(writes, Vec::new())?;
        writer.finish();
        sender.audit_keys(self.state, &self.changes[self.audited..], None);
        self.audited = self.changes.len();
        Ok(())
    }

    /// Calls `execute` if the request is new and its conditions hold, and stores the result for retries. `revoked` is the
    /// lease of a revoke, which can take several steps.
    fn run_once(
        &mut self,
        revoked: Option<u64>,
        execute: impl FnOnce(&mut Self) -> Result<Applied, Stop>,
    ) -> Result<Applied, Stop> {
        let id = self.request_key.take().map(|key| {
            let fingerprint = match &self.step {
                Some(step) => retry::fingerprint_of_request(&key, step),
                None => xxh3_64(&self.request),
            };
            self.request_id(key, fingerprint)
        });
        let mut finished = None;
        self.progress = match id.as_ref().and_then(|id| id.find(&self.state.tables)) {
            Some((_, StoredResult::Deleting(so_far))) => {
                if revoked.is_some_and(|lease| !self.state.has_remaining_keys(lease)) {
                    // Other commands have finished the lease, and a new lease may have its id.
                    finished = Some(Applied::Deleted(so_far.count));
                }
                Some(so_far)
            }
            Some(known) => return Ok(self.repeat(known)),
            None => {
                let through = self.step.as_ref().map(|step| step.through);
                let through = through.or(revoked.map(|_| Revision(u64::MAX)));
                through.map(|through| Progress { through, count: 0 })
            }
        };
        let checked = condition::check(&self.conditions, &self.state.layers, &mut self.fetched);
        let result = checked.and_then(|()| finished.map_or_else(|| execute(self), Ok));
        let is_rejected =
            matches!(result, Err(Stop::Declined(Declined::Failed(Failure::Rejected(_)))));
        let Some(id) = id.filter(|_| !is_rejected) else { return result };
        let tables = &mut self.state.tables;
        let applied = result.or_else(|stop| stop.into_applied(&mut tables.meta))?;
        let has_more_steps = self.step.as_ref().is_some_and(|step| !step.is_last)
            || revoked.is_some_and(|lease| expect_next_revoke(tables, lease));
        Ok(id.store(tables, applied, self.progress.filter(|_| has_more_steps)))
    }

    /// Applies writes at one revision if all of them are possible and fit into the quotas.
    fn run_writes(&mut self, writes: impl Writes) -> Result<Applied, Stop> {
        let (State { tables, layers, .. }, fetched) = (&*self.state, &mut self.fetched);
        let planner = Planner::new(self.state, fetched, tables.meta.range_keys_max());
        let branches = planner.plan_writes(writes.as_ref())?;
        quota::check(tables, layers, writes.as_ref(), &branches, &self.identity, fetched)?;
        let mut writer = RevisionWriter::new(self.state, std::mem::take(fetched), self.changes);
        if let Some(progress) = self.progress {
            writer.deletes_through = progress.through;
        }
        writer.reads = self.reads;
        writer.message.clone_from(&self.message);
        writer.user_id = self.identity.user_id;
        writer.returns_previous =
            self.identity.is_unrestricted || self.sender.origin.is_some_and(|it| it.wants_previous);
        let results = writer.run(writes, branches)?;
        writer.finish();
        let Some(progress) = &mut self.progress else { return Ok(Applied::Written(results)) };
        for result in results {
            if let WriteResult::Deleted { count, .. } = result {
                progress.count += count;
            }
        }
        Ok(Applied::Deleted(progress.count))
    }

    fn request_id(&self, key: RequestKey, fingerprint: u64) -> RequestId {
        RequestId::of_user(self.identity.user_id, key, fingerprint, &self.state.tables.requests)
    }

    fn store(&mut self, id: Option<RequestId>, applied: Applied) -> Applied {
        let Some(id) = id else { return applied };
        id.store(&mut self.state.tables, applied, None)
    }

    /// Returns the result for a request whose idempotency key is known.
    fn repeat(&mut self, (number, known): (u64, StoredResult)) -> Applied {
        self.state.tables.meta.digest.repeat(number);
        match known {
            StoredResult::Done(Receipt { revision, applied }) => {
                self.first_revision = Some(revision);
                applied
            }
            StoredResult::Failed(failure) => Applied::Declined(failure.into()),
            StoredResult::OtherCommand | StoredResult::Deleting(_) => {
                Applied::Declined(Declined::KeyReused)
            }
        }
    }

    fn audit_keys(&mut self) {
        self.sender.audit_keys(self.state, &self.changes[self.audited..], self.message.take());
        self.audited = self.changes.len();
    }
}
