//! Applies log entries. The result depends only on the state and the entry.
//!
//! An entry is a batch of commands, and each command creates one revision. A put always creates a
//! revision, even for an equal value. A delete without an existing key creates none. etcd has the
//! same rules.
//!
//! All writes of a command have the same revision. etcd refuses two writes of the same key in a
//! transaction. Remex applies them in order: each put increases the version, the revision contains
//! the last value, and the list of its changes contains the key once.
//!
//! Each proposal takes these steps, and writes nothing before the last one:
//!
//! 1. `auth` checks its footprint against the permissions, and `read_only` whether a mirror refuses it. Values under a
//!    rule need the right [`CheckMark`].
//! 2. [`apply_op`] selects the code for its operation.
//! 3. `attempt` answers a retry (the same idempotency key) with the stored result, and checks the conditions.
//! 4. `plan` selects the branches of transactions, and `quota` checks their effect.
//! 5. `write` changes the keys, and `audit` records what has happened.
//!
//! So a declined proposal needs no rollback. Its refusal is a result like any other, and only a [`Fatal`] error, such as a
//! failing engine, ends an entry early.

mod admin;
mod adoption;
mod attempt;
mod audit;
mod auth;
mod comparison;
mod condition;
mod expiry;
mod forecast;
mod import;
mod lease;
mod mirror;
mod operation_counts;
mod plan;
mod queued_delete;
mod quota;
mod read_only;
mod retry;
mod rewind;
mod stop;
mod transaction;
pub mod work;
mod write;

use std::sync::Arc;

pub use adoption::FirstTables;
use bytes::Bytes;
pub use operation_counts::OperationCounts;
use remex_command::{
    Action, Applied, CheckMark, Declined, EncodedProposal, Irregular, Keys, Op, Proposal, Receipt,
    Touch,
};
use remex_engine::Engine;
use remex_model::auth::Rules;
use remex_model::{
    Batch, ClusterSettings, DecodeError, Index, Key, Membership, MembershipChange, MembershipError,
    Origin, ProposalId, RequestKey, Revision, Term, Transaction,
};
pub use rewind::{REVIVED_LEASE_MS, Rewound};

use self::attempt::Attempt;
use self::audit::Sender;
use self::stop::Stop;
use self::transaction::Reads;
use crate::error::Fatal;
use crate::layers::deleted_keys::find_gaps;
use crate::read::Change;
use crate::state::State;

/// Number of commands whose records are prefetched together.
const PREFETCHED_COMMANDS: usize = 32;

/// The result of applying one entry.
#[derive(Debug)]
pub struct AppliedEntry {
    /// The result of each proposal with its revision, in order.
    pub receipts: Vec<(ProposalId, Receipt)>,
    /// All changes, ordered by revision.
    pub changes: Vec<Change>,
    /// The revision of the store after this entry.
    pub revision: Revision,
    /// The settings of the cluster, if this entry has changed them.
    pub settings: Option<Arc<ClusterSettings>>,
    /// The users, roles and tokens, if this entry has changed them.
    pub rules: Option<Arc<Rules>>,
    /// The result of each [`Op::Update`] with a put.
    pub updates: Vec<UpdateAttempt>,
    /// The operations on keys, for the metrics.
    pub operations: OperationCounts,
}

/// How one attempt of an [`Op::Update`] has ended. After a refusal, nodes pause their other writes of the key, so that the
/// next attempt can succeed.
#[derive(Debug)]
pub struct UpdateAttempt {
    /// The key whose new value was computed from the stored one.
    pub key: Key,
    /// Whether another write of the key was faster.
    pub is_refused: bool,
}

/// The result of applying a membership change. All nodes get the same result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedMembership {
    /// The id of the proposal.
    pub id: ProposalId,
    /// The membership after this entry.
    pub membership: Arc<Membership>,
    /// Whether the change was valid. An invalid change does not modify the membership.
    pub accepted: Result<(), MembershipError>,
}

/// A proposal from a log entry.
struct DecodedProposal {
    proposal: Proposal,
    /// The encoded proposal without its origin, such as the caller and its address. Its hash tells a retry from another request
    /// with the same idempotency key.
    request: Bytes,
    mark: Option<CheckMark>,
}

/// Applies an operation whose sender has the permissions for it. `Stop` means that it was declined, or that the node cannot continue.
fn apply_op<E: Engine>(attempt: &mut Attempt<'_, E>, op: Op) -> Result<Applied, Stop> {
    match op {
        Op::Writes { conditions, writes } => attempt.only_if(conditions).write(writes),
        Op::DeleteStep { step, writes } => attempt.in_step(Some(step)).write(writes),
        Op::QueueDelete(range) => queued_delete::add(attempt, &range),
        Op::ContinueDelete { keys_max } => queued_delete::advance(attempt, keys_max),
        Op::Transaction(transaction) => attempt.transact(transaction),
        Op::Update { fingerprint, put } => attempt.update(fingerprint, put),
        Op::Guarded { guard, writes } => attempt.write_guarded(*guard, writes),
        Op::Settings(changes) => {
            attempt.change_once(|tables| admin::change_settings(tables, changes))
        }
        Op::Auth(change) => admin::change_rules(attempt.state, &change),
        Op::Admin(write) => attempt.change_once(|tables| admin::write(tables, &write)),
        Op::Maintenance(write) => admin::maintain(attempt, write),
        Op::Import(step) => attempt.import(&step),
        Op::Mirror(write) => mirror::write(attempt, *write),
        Op::Forget(key) => admin::forget(attempt, &key),
        Op::Backup(write) => admin::change_backups(attempt, &write),
        Op::Irregular(irregular) => {
            let Irregular { conditions, step, op } = *irregular;
            apply_op(attempt.only_if(conditions).in_step(step.map(Box::new)), op)
        }
    }
}

impl<E: Engine> State<E> {
    /// Applies a committed entry: an encoded [`Batch`], or no data for the first entry of a term.
    /// Modifies only memory, but may read replaced records from the engine. After an error, the
    /// state must not be used any more.
    ///
    /// # Errors
    /// Returns an error if the entry is not the next one or cannot be decoded, or if the engine
    /// fails.
    pub fn apply(
        &mut self,
        index: Index,
        term: Term,
        payload: Bytes,
    ) -> Result<AppliedEntry, Fatal> {
        self.check_next(index)?;
        let mut applied = AppliedEntry {
            receipts: Vec::new(),
            changes: Vec::new(),
            revision: self.tables.meta.revision,
            settings: None,
            rules: None,
            updates: Vec::new(),
            operations: OperationCounts::default(),
        };
        let settings_before = Arc::clone(self.settings());
        let rules_revision_before = self.rules().revision;

        // An error leaves the entry half applied. The flag then stays set, and `check_next` refuses all further entries.
        self.poisoned = true;
        if !payload.is_empty() {
            self.apply_batch(index, term, payload, &mut applied)?;
        }
        self.tables.meta.applied = index;
        self.tables.meta.term = term;
        self.poisoned = false;

        // The last change can be older than the revision of the store, because an import may raise the revision without a change.
        let last_change = applied.changes.last().map_or(applied.revision, |change| change.revision);
        assert!(
            last_change <= self.tables.meta.revision,
            "no change is after the revision of the store"
        );
        applied.revision = self.tables.meta.revision;
        applied.operations = std::mem::take(&mut self.operations);
        // While `settings_before` exists, a change must create a new `Arc`, so the pointers show it.
        if !Arc::ptr_eq(&settings_before, self.settings()) {
            applied.settings = Some(Arc::clone(self.settings()));
        }
        if rules_revision_before != self.rules().revision {
            applied.rules = Some(Arc::clone(self.rules()));
        }
        Ok(applied)
    }

    /// Sets whether the results and the changes of later puts must contain the replaced record, which is the default. Otherwise
    /// they lack a record whose large value would cost a read of the disk. The state and its history are the same either way.
    pub fn set_needs_previous(&mut self, needs_previous: bool) {
        self.layers.needs_previous = needs_previous;
    }

    /// Applies a committed entry with an encoded [`MembershipChange`]. Modifies only memory.
    ///
    /// # Errors
    /// Returns an error if the entry is not the next one or cannot be decoded. Then the state is
    /// unchanged.
    pub fn apply_membership(
        &mut self,
        index: Index,
        term: Term,
        payload: Bytes,
    ) -> Result<AppliedMembership, Fatal> {
        self.check_next(index)?;
        let change =
            MembershipChange::decode(payload).map_err(|source| Fatal::Entry { index, source })?;
        let meta = &mut self.tables.meta;
        let accepted = meta.change_membership(&change);
        // An invalid change also counts as applied, because its entry is committed.
        meta.applied = index;
        meta.term = term;
        Ok(AppliedMembership { id: change.id, membership: self.membership(), accepted })
    }

    /// Executes a transaction at the newest revision. The transaction must be read-only:
    /// [`Transaction::is_read_only`].
    ///
    /// # Errors
    /// Returns an error if the engine fails.
    pub fn read_transaction(&self, transaction: Transaction) -> Result<Receipt, Fatal> {
        let applied = match transaction::read(self, transaction) {
            Ok(result) => Applied::Transaction(result),
            Err(stop) => Applied::Declined(stop.into_declined()?),
        };
        Ok(Receipt { revision: self.revision(), applied })
    }

    /// Returns the branches that a proposal would select as the next one in the log, or why it would be declined. It ignores
    /// the idempotency key. It declines all operations except writes, transactions, and changes of settings, rules or quotas.
    ///
    /// # Errors
    /// Returns an error if the engine fails.
    pub fn forecast(&self, proposal: &Proposal) -> Result<Result<Vec<bool>, Declined>, Fatal> {
        match forecast::decide(self, proposal) {
            Ok(branches) => Ok(Ok(branches)),
            Err(stop) => Ok(Err(stop.into_declined()?)),
        }
    }

    /// Returns whether a command with this idempotency key gets a stored result, and is not executed.
    pub fn knows_request(&self, user_id: u64, key: &RequestKey) -> bool {
        retry::is_known(&self.tables, user_id, key)
    }

    /// Checks that an entry is the next one, and that no earlier entry has failed.
    fn check_next(&self, index: Index) -> Result<(), Fatal> {
        if self.poisoned {
            return Err(Fatal::Poisoned);
        }
        if index != self.tables.meta.applied.next() {
            return Err(Fatal::Gap { applied: self.tables.meta.applied, got: index });
        }
        Ok(())
    }

    /// Advances the clocks, applies the commands of an entry, and then does the upkeep that follows every entry.
    fn apply_batch(
        &mut self,
        index: Index,
        term: Term,
        payload: Bytes,
        entry: &mut AppliedEntry,
    ) -> Result<(), Fatal> {
        let undecodable = |source| Fatal::Entry { index, source };
        // The keys and values in the write buffer share the memory of the whole entry, so all of it counts for the buffer's size.
        self.layers.active.bytes += payload.len();
        let batch = Batch::decode(payload).map_err(undecodable)?;
        // The leader has put its time into the entry, so all nodes end a lease at the same position in the log.
        self.tables.set_time(batch.time.wall_ms);
        self.tables.leases.advance(term, batch.time.steady_ms);
        let audit_before = self.tables.audit;
        // Leases end before the commands run, so that no command can renew or use an expired one.
        expiry::end_leases(self, &mut entry.changes)?;
        // The keys of these leases were deleted by no client, so their audit records have no sender.
        Sender::default().audit_keys(self, &entry.changes, None);

        entry.receipts.reserve(batch.commands.len());
        entry.changes.reserve(batch.commands.len());
        for chunk in batch.commands.chunks(PREFETCHED_COMMANDS) {
            let decoded: Result<Vec<_>, _> = chunk.iter().map(decode).collect();
            let decoded = decoded.map_err(undecodable)?;
            // Each put reads the record that it replaces. After a prefetch, these reads wait for memory and disk together.
            let touches = decoded.iter().flat_map(|command| command.proposal.op.footprint());
            let needs_values = self.layers.needs_previous
                || !decoded.iter().all(|it| is_unconditional(&it.proposal.op));
            self.layers.lower.prefetch(touches.filter_map(put_key), needs_values);
            for (encoded, command) in chunk.iter().zip(decoded) {
                self.apply_proposal(encoded.id, command, entry)?;
            }
        }

        let Self { layers, tables, .. } = self;
        // Scans skip ranges that are known to have only deleted keys.
        let deletes = entry.changes.iter().filter(|change| change.record.is_none());
        let deleted_keys = deletes.map(|change| (change.key.bytes(), change.revision));
        find_gaps(layers, deleted_keys, tables.meta.revision);
        // Counting the keys that are older than their quota, and trimming the audit log, can take long. So each entry does a part.
        tables.usage.count_older_keys(layers)?;
        tables.audit.trim(&audit_before, layers, &tables.settings.current, tables.meta.time_ms)?;
        tables.expire_history();
        Ok(())
    }

    /// Applies one proposal, and adds its changes and its receipt to `entry`.
    fn apply_proposal(
        &mut self,
        id: ProposalId,
        DecodedProposal { proposal, request, mark }: DecodedProposal,
        entry: &mut AppliedEntry,
    ) -> Result<(), Fatal> {
        // The reads of a transaction change nothing, so only the node that responds to the client executes them.
        let is_own = self.run_id.is_none_or(|own| own == id.run_id());
        let reads = if is_own { Reads::new() } else { Reads::skipped() };
        let updated = updated_key(&proposal.op);
        let execute = |attempt: &mut Attempt<'_, E>, op| {
            attempt.require_mark(&op, mark)?;
            apply_op(attempt, op)
        };
        let result = Attempt::run(self, proposal, request, reads, &mut entry.changes, execute);
        // A revision that does not come from etcd ends a mirror, because etcd uses the same number for another change.
        mirror::end_after_other_write(&mut self.tables);
        let meta = &mut self.tables.meta;
        let receipt = match result {
            Ok(receipt) => receipt,
            Err(stop) => Receipt { revision: meta.revision, applied: stop.into_applied(meta)? },
        };
        if let Some(key) = updated {
            let is_refused =
                matches!(receipt.applied, Applied::Declined(Declined::Condition { .. }));
            entry.updates.push(UpdateAttempt { key, is_refused });
        }
        entry.receipts.push((id, receipt));
        Ok(())
    }
}

fn decode(encoded: &EncodedProposal) -> Result<DecodedProposal, DecodeError> {
    let mut command = encoded.command.clone();
    let mark = CheckMark::take(&mut command)?;
    let (origin, request) = Origin::split(command)?;
    let proposal = Proposal { origin, ..Proposal::decode(request.clone())? };
    Ok(DecodedProposal { proposal, request, mark })
}

/// Returns whether an operation writes its keys without examining them.
fn is_unconditional(op: &Op) -> bool {
    matches!(op, Op::Writes { conditions, .. } if conditions.is_empty())
}

/// Returns the key of a touch that is a put.
fn put_key(touch: Touch<'_>) -> Option<&[u8]> {
    match touch {
        Touch { action: Action::Put(_), keys: Keys::One(key), .. } => Some(key.as_bytes()),
        _ => None,
    }
}

/// Returns the key that an [`Op::Update`] tries to write.
fn updated_key(op: &Op) -> Option<Key> {
    let Op::Update { put: Some(put), .. } = op.regular() else { return None };
    Some(put.key.clone())
}
