//! Applies log entries. The result depends only on the state and the entry.
//!
//! An entry is a batch of commands, and each command creates one revision. A put always creates a
//! revision, even for an equal value. A delete without an existing key creates none. etcd has the
//! same rules.
//!
//! All writes of a command have the same revision. etcd refuses two writes of the same key in a
//! transaction. Remex applies them in order: each put increases the version, the revision contains
//! the last value, and the change log contains the key once.

mod audit;
mod auth;
mod backup;
mod condition;
mod forget;
mod guard;
mod import;
mod lease;
mod maintenance;
mod membership;
mod quota;
mod rewind;
mod transaction;
mod update;
mod write;

use std::sync::Arc;

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::auth::{Identity, Rules};
use remex_model::{
    Batch, ClusterSettings, Command, DecodeError, DeleteStep, ExtendedCommand, Failure, Index, Key,
    Operation, Origin, Outcome, Proposal, ProposalId, Record, RequestKey, Revision, SettingChange,
    Term, Write, WriteResult, Written,
};
use xxhash_rust::xxh3::xxh3_64;

use crate::error::Fatal;
use crate::history::Retention;
use crate::requests::{Progress, StoredRequest, StoredResult};
use crate::state::State;
use condition::Fetched;
use transaction::Reads;

pub use membership::AppliedMembership;
pub use rewind::{REVIVED_LEASE_MS, Rewound};

/// If the clock of a new leader is late by at most this many milliseconds, the store keeps its
/// previous time.
const CLOCK_DIFFERENCE_MS: u64 = 60_000;

/// Number of commands whose records are prefetched together.
const PREFETCHED_COMMANDS: usize = 32;

/// The result of applying one entry.
#[derive(Debug)]
pub struct Applied {
    /// The outcome of each command in order, with the id of its proposal.
    pub outcomes: Vec<(ProposalId, Outcome)>,
    /// All changes, ordered by revision.
    pub changes: Vec<Change>,
    /// The revision of the store after this entry.
    pub revision: Revision,
    /// The settings of the cluster, if this entry has changed them.
    pub settings: Option<Arc<ClusterSettings>>,
    /// The users, roles and tokens, if this entry has changed them.
    pub rules: Option<Arc<Rules>>,
    /// The key of each [`Update`](remex_model::Update), and whether it was refused because another write was faster.
    pub updates: Vec<(Key, bool)>,
}

/// The change of one key at one revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The revision.
    pub revision: Revision,
    /// The key. Key and record share the memory of the whole log entry. Copy changes that are kept
    /// for long.
    pub key: Key,
    /// The new record, or `None` if the key was deleted.
    pub record: Option<Record>,
    /// The record of the key in the revision before, or `None` if the key did not exist.
    pub previous: Option<Record>,
    /// Whether the key was deleted because the time of its lease had passed.
    pub is_expired: bool,
}

impl<E: Engine> State<E> {
    /// Applies a committed entry: an encoded [`Batch`], or no data for the first entry of a term.
    /// Modifies only memory, but may read replaced records from the engine. After an error, the
    /// state must not be used any more.
    ///
    /// # Errors
    /// Returns an error if the entry is not the next one or cannot be decoded, or if the engine
    /// fails.
    pub fn apply(&mut self, index: Index, term: Term, payload: Bytes) -> Result<Applied, Fatal> {
        self.check_next(index)?;
        let mut applied = Applied {
            outcomes: Vec::new(),
            changes: Vec::new(),
            revision: self.meta.revision,
            settings: None,
            rules: None,
            updates: Vec::new(),
        };
        let settings = Arc::clone(self.settings());
        let rules_revision = self.rules().revision;
        self.poisoned = true;
        if !payload.is_empty() {
            let entry = |source| Fatal::Entry { index, source };
            let batch = Batch::decode(payload.clone()).map_err(entry)?;
            // The keys and values in the buffer share the memory of the whole entry.
            self.active.bytes += payload.len();
            self.set_time(batch.time.wall_ms);
            self.leases.advance(term, batch.time.steady_ms);
            let audit = self.audit;
            self.end_leases(&mut applied.changes)?;
            self.audit_keys(&applied.changes, None, None);
            applied.outcomes.reserve(batch.commands.len());
            applied.changes.reserve(batch.commands.len());
            for proposals in batch.commands.chunks(PREFETCHED_COMMANDS) {
                let decoded = proposals.iter().map(decode_command).collect::<Result<Vec<_>, _>>();
                let decoded = decoded.map_err(entry)?;
                let writes = decoded.iter().flat_map(|(command, _)| &command.command().writes);
                self.lower.prefetch(writes.filter_map(put_key));
                for (Proposal { id, .. }, (command, bytes)) in proposals.iter().zip(decoded) {
                    let is_own = self.options.session.is_none_or(|own| own == id.session);
                    let reads = if is_own { Reads::new() } else { Reads::skipped() };
                    let changes = &mut applied.changes;
                    let updated = update::updated_key(&command);
                    let outcome = self.apply_command(command, &bytes, reads, changes)?;
                    if let Some(key) = updated {
                        applied.updates.push((key, matches!(outcome, Outcome::Refused(_))));
                    }
                    applied.outcomes.push((*id, outcome));
                }
            }
            self.find_gaps(&applied.changes);
            self.count_older_keys()?;
            self.trim_audit(&audit)?;
            let (revision, time_ms) = (self.meta.revision, self.meta.time_ms);
            let retention = self.retention();
            self.meta.history.advance(revision, time_ms, &retention);
            self.settings
                .update(|history, retention| history.advance(revision, time_ms, retention));
            self.settings.forget_prefixes(self.meta.history.oldest());
            self.publish_sizes();
        }
        self.meta.applied = index;
        self.meta.term = term;
        self.poisoned = false;
        // Only an import raises the revision without a change.
        assert!(
            applied.changes.last().map_or(applied.revision, |change| change.revision)
                <= self.meta.revision,
            "no change is after the revision of the store"
        );
        applied.revision = self.meta.revision;
        if !Arc::ptr_eq(&settings, self.settings()) {
            applied.settings = Some(Arc::clone(self.settings()));
        }
        if rules_revision != self.rules().revision {
            applied.rules = Some(Arc::clone(self.rules()));
        }
        Ok(applied)
    }

    /// Sets the time of the store to the time in a batch. A small difference between the clocks of
    /// two leaders does not turn the time back. A corrected clock does.
    fn set_time(&mut self, batch_ms: u64) {
        let before_ms = self.meta.time_ms;
        if batch_ms < before_ms && before_ms - batch_ms <= CLOCK_DIFFERENCE_MS {
            return;
        }
        self.meta.time_ms = batch_ms;
        let retention = self.retention();
        self.meta.history.adapt_marks(before_ms, batch_ms, &retention);
        self.settings.update(|history, retention| {
            history.adapt_marks(before_ms, batch_ms, retention);
        });
    }

    pub(crate) fn retention(&self) -> Retention {
        let retention = self.settings.retention(&Bytes::new(), self.options.retention);
        let history_bytes_max = retention.history_bytes_max.min(self.history_space_bytes());
        // Auto-compaction also promises that younger revisions stay.
        let promised_ms = self.options.space.compaction_age.unwrap_or_default().as_millis();
        let history_age_ms =
            retention.history_age_ms.max(promised_ms.try_into().unwrap_or(u64::MAX));
        Retention { history_bytes_max, history_age_ms, ..retention }
    }

    /// Checks that an entry is the next one, and that no earlier entry has failed.
    fn check_next(&self, index: Index) -> Result<(), Fatal> {
        if self.poisoned {
            return Err(Fatal::Poisoned);
        }
        if index != self.meta.applied.next() {
            return Err(Fatal::Gap { applied: self.meta.applied, got: index });
        }
        Ok(())
    }

    /// Applies a command if the rules allow it. `bytes` is the encoded command without its origin.
    fn apply_command(
        &mut self,
        command: ExtendedCommand,
        bytes: &[u8],
        reads: Reads,
        changes: &mut Vec<Change>,
    ) -> Result<Outcome, Fatal> {
        if let Some(write) = command.maintenance() {
            return Ok(self.apply_maintenance(write, command.command().origin.as_deref()));
        }
        if let Some(key) = command.as_forget() {
            return self.apply_forget(key, command.command().origin.as_deref());
        }
        if let Some(write) = command.as_backup() {
            return Ok(self.apply_backup(write, command.command().origin.as_deref()));
        }
        if let Some(import) = command.as_import() {
            return self.apply_import(command.command(), import, bytes, changes);
        }
        let (update, guard) = (command.as_update(), command.guard().cloned());
        let (mut command, settings) = command.into_parts();
        let identity = match self.authorize(&command, &settings)? {
            Ok(identity) => identity,
            Err(error) => return Ok(self.reject(error)),
        };
        if let Some(guard) = &guard
            && let Some(error) = self.check_guard(guard, &command, &identity)?
        {
            return Ok(self.reject(error));
        }
        let bytes = guard.as_ref().map_or(bytes, |guard| &guard.request[..]);
        let records = self.describe_command(&command, &settings, identity.user);
        if let [Write::Auth(change)] = &command.writes[..] {
            let outcome = self.change_rules(change);
            self.audit_command(&records, &outcome);
            return Ok(outcome);
        }
        let gets_previous =
            identity.is_unrestricted || command.origin.as_ref().is_some_and(|it| it.wants_previous);
        let (origin, first_change) = (command.origin.take(), changes.len());
        let mut outcome = match update {
            Some(update) => self.apply_update(command, update, &identity, changes)?,
            None => self.apply_once(command, settings, &identity, bytes, reads, changes)?,
        };
        self.audit_command(&records, &outcome);
        self.audit_keys(&changes[first_change..], origin.as_deref(), identity.user);
        if !gets_previous && let Outcome::Written(written) = &mut outcome {
            written.results.iter_mut().for_each(auth::remove_previous);
        }
        Ok(outcome)
    }

    /// Applies an allowed command, unless the same request was applied before.
    fn apply_once(
        &mut self,
        command: Command,
        settings: Vec<SettingChange>,
        identity: &Identity,
        bytes: &[u8],
        reads: Reads,
        changes: &mut Vec<Change>,
    ) -> Result<Outcome, Fatal> {
        let Command { request_key, conditions, mut writes, delete_step, origin: _ } = command;
        let named = request_key.map(|key| {
            let fingerprint = match &delete_step {
                Some(step) => fingerprint_of_request(&key, step),
                None => xxh3_64(bytes),
            };
            (self.request_key_of(identity.user_id, key, fingerprint), fingerprint)
        });
        let revoked =
            if let [Write::RevokeLease { lease }] = writes[..] { Some(lease) } else { None };
        let through = delete_step.as_ref().map(|step| step.through);
        let through = through.or(revoked.map(|_| Revision(u64::MAX)));
        let mut progress = through.map(|through| Progress { through, count: 0 });
        let revision = self.meta.revision;
        let known = named.as_ref().and_then(|(key, fingerprint)| self.find(key, *fingerprint));
        if let Some((number, known)) = known {
            let outcome = match known {
                StoredResult::Done(outcome) => Some(outcome),
                StoredResult::OtherCommand => Some(Outcome::KeyReused { revision }),
                StoredResult::Failed(failure) => Some(Outcome::Failed { revision, failure }),
                StoredResult::Deleting(so_far) => {
                    progress = Some(so_far);
                    if revoked.is_some_and(|lease| !self.has_remaining_keys(lease)) {
                        // Other commands have finished the lease, and a new lease may have its id.
                        writes.clear();
                    }
                    None
                }
            };
            if let Some(outcome) = outcome {
                self.meta.digest.repeat(number);
                return Ok(outcome);
            }
        }
        let (refusal, fetched) = self.check(&conditions)?;
        let outcome = match refusal {
            Some(refusal) => {
                self.meta.digest.refusal(&refusal);
                Outcome::Refused(refusal)
            }
            None if !settings.is_empty() => self.apply_settings(settings),
            None => {
                self.apply_writes(writes, identity, fetched, reads, progress.as_mut(), changes)?
            }
        };
        let is_rejected = matches!(outcome, Outcome::Failed { failure: Failure::Rejected(_), .. });
        if !is_rejected && let Some((key, fingerprint)) = &named {
            let has_more_steps = delete_step.is_some_and(|step| !step.is_last)
                || revoked.is_some_and(|lease| self.expect_next_revoke(lease));
            let progress = progress.filter(|_| has_more_steps);
            self.store(key, *fingerprint, &outcome, progress);
        }
        Ok(outcome)
    }

    /// Returns the stored result for an idempotency key, with its number.
    fn find(&self, key: &RequestKey, fingerprint: u64) -> Option<(u64, StoredResult)> {
        let request = match key {
            RequestKey::Text(key) => return self.requests.find(key, fingerprint),
            RequestKey::Session(request) => request,
        };
        let result = match self.leases.exists(request.lease) {
            true => self.sessions.find(request, fingerprint)?,
            false => StoredResult::Failed(Failure::SessionEnded(request.lease)),
        };
        Some((request.number, result))
    }

    /// Stores the result for an idempotency key. A request of a session renews its lease.
    fn store(
        &mut self,
        key: &RequestKey,
        fingerprint: u64,
        outcome: &Outcome,
        progress: Option<Progress>,
    ) {
        match key {
            RequestKey::Text(key) => {
                self.requests.store(StoredRequest::new(key, fingerprint, outcome, progress));
            }
            RequestKey::Session(request) => {
                // The command itself may have revoked the lease.
                if let Some(lease) = self.leases.renew(request.lease) {
                    self.meta.digest.lease(request.lease, lease.end_ms);
                    self.sessions.store(request, fingerprint, outcome, progress);
                }
            }
        }
    }

    /// Applies the changes of a command that only changes settings. They create no revision.
    fn apply_settings(&mut self, settings: Vec<SettingChange>) -> Outcome {
        let results = vec![WriteResult::Set; settings.len()];
        settings.into_iter().for_each(|change| self.change_setting(change));
        Outcome::Written(Written { revision: self.meta.revision, results, repeated: false })
    }

    /// Applies the writes of a command. A step of a range delete or of a revoke adds to its `progress`.
    fn apply_writes(
        &mut self,
        writes: Vec<Write>,
        identity: &Identity,
        mut fetched: Fetched,
        reads: Reads,
        progress: Option<&mut Progress>,
        changes: &mut Vec<Change>,
    ) -> Result<Outcome, Fatal> {
        if let [Write::Admin(write)] = &writes[..] {
            return Ok(self.apply_admin_write(write));
        }
        let branches = match self.select_branches(&writes, &mut fetched)? {
            Ok(branches) => branches,
            Err(failure) => {
                let revision = self.meta.revision;
                self.meta.digest.failure(revision);
                return Ok(Outcome::Failed { revision, failure });
            }
        };
        if let Err(error) = self.check_quotas(&writes, &branches, identity, &mut fetched)? {
            return Ok(self.reject(error));
        }
        let mut writer = self.writer(fetched, changes);
        if let Some(progress) = &progress {
            writer.deletes_through = progress.through;
        }
        writer.reads = reads;
        writer.user_id = identity.user_id;
        let mut results = writer.run(writes, branches)?;
        writer.finish();
        if let Some(progress) = progress {
            let deleted = |result: &WriteResult| match result {
                WriteResult::Deleted { count, .. } => *count,
                _ => 0,
            };
            progress.count += results.iter().map(deleted).sum::<u64>();
            results = vec![WriteResult::Deleted { count: progress.count, previous: None }];
        }
        Ok(Outcome::Written(Written { revision: self.meta.revision, results, repeated: false }))
    }
}

/// Returns the command of a proposal, and its encoded form without the origin.
fn decode_command(proposal: &Proposal) -> Result<(ExtendedCommand, Bytes), DecodeError> {
    let (origin, bytes) = Origin::split(proposal.command.clone())?;
    let mut command = ExtendedCommand::decode(&bytes)?;
    command.set_origin(origin);
    Ok((command, bytes))
}

/// Returns the fingerprint of the request that a delete step belongs to. All steps of a request
/// have the same fingerprint. Older versions wrote one command for the whole request, which also
/// has this fingerprint.
fn fingerprint_of_request(key: &RequestKey, step: &DeleteStep) -> u64 {
    let request = Command {
        request_key: Some(key.clone()),
        writes: vec![Write::DeleteRange { range: step.range.clone() }],
        ..Command::default()
    };
    xxh3_64(&request.to_bytes())
}

/// Returns the key of a put, or of the put with which a transaction starts. Kubernetes sends such transactions.
fn put_key(write: &Write) -> Option<&[u8]> {
    if let Write::Transaction(transaction) = write
        && let Some(Operation::Write(Write::Put { key, .. })) = transaction.then.first()
    {
        return Some(key.as_bytes());
    }
    if let Write::Put { key, .. } = write { Some(key.as_bytes()) } else { None }
}
