//! [`Batch`]: the part of an import that is one atomic write.

use std::collections::BTreeMap;
use std::time::Duration;

use remex_model::{
    Command, Consistency, Effect, Error, ErrorCode, Get, Key, Limits, Outcome, ReadOptions, Record,
    RequestKey, Revision, Value, Write, Written,
};

use super::entry::{Content, Entry, located, quoted};
use super::file_value::{Warning, is_saved_form, value_of_file};
use super::grants::{Grants, NeededLease};
use crate::Call;
use crate::diff::{self, KeyDifference};
use crate::side_effects::{SideEffect, SideEffects, is_lock};
use crate::value_check::check_preview;

/// Maximum size of the lines of a batch. Only the line of a value above [`Limits::VALUE_BYTES_CEILING`] can be longer.
pub const BODY_BYTES_MAX: usize = Limits::REQUEST_BYTES_CEILING;

/// A comparison stops after this many bytes of values that the batch replaces, which is more than a write accepts.
const REPLACED_BYTES_MAX: usize = 24 << 20;

/// The time to live of a lease if the source does not have it.
const DEFAULT_TTL: Duration = Duration::from_secs(3600);

/// Numbers of keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ImportCounts {
    /// Keys that did not exist.
    pub added: u64,
    /// Keys with another value or lease.
    pub changed: u64,
    /// Deleted keys.
    pub removed: u64,
    /// Keys that needed no write, and skipped keys of locks.
    pub unchanged: u64,
}

/// The size of the largest batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BatchLimits {
    /// Maximum number of entries.
    pub keys: usize,
    /// Maximum size of all keys and values.
    pub bytes: usize,
}

/// The result of a batch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BatchReport {
    /// The revision of the write, or else of the comparison.
    pub revision: Revision,
    /// Whether the batch was written.
    pub is_applied: bool,
    /// What the batch changes.
    pub counts: ImportCounts,
    /// The positions of the entries that differ from the store, in ascending order.
    pub differing: Vec<usize>,
    /// The limits of the cluster.
    pub limits: BatchLimits,
    /// The effects that the user may not expect, such as another kind of value.
    pub warnings: Vec<String>,
}

/// Entries that were compared with the store.
#[derive(Debug)]
pub struct Batch {
    /// The writes for the entries that differ.
    pub command: Command,
    /// The stored record for each write.
    replaced: Vec<Option<Record>>,
    /// The result without a write.
    pub report: BatchReport,
    /// The line of each write, or 0 for a pruned key.
    pub lines: Vec<u64>,
    leases: BTreeMap<u64, NeededLease>,
}

struct Change {
    key: Key,
    old: Option<Record>,
    /// The value and its lease.
    new: Option<(Value, u64)>,
}

impl From<Change> for KeyDifference {
    fn from(Change { key, old, new }: Change) -> Self {
        Self::with_state(key, old.as_ref(), new.as_ref().map(|(value, lease)| (value, *lease)))
    }
}

impl ImportCounts {
    pub(super) fn add(&mut self, other: Self) {
        self.added += other.added;
        self.changed += other.changed;
        self.removed += other.removed;
        self.unchanged += other.unchanged;
    }
}

impl Batch {
    /// Reads the keys of the entries, and checks the entries that differ against the limits. Only with `is_described`, the
    /// batch keeps the stored values for [`Batch::describe`].
    ///
    /// # Errors
    /// [`ErrorCode::RequestTooLarge`] if the entries do not fit into one write. If one of several entries is refused, the
    /// message names it.
    pub async fn compare(
        call: &Call,
        entries: &[Entry],
        is_described: bool,
    ) -> Result<Self, Error> {
        let limits = call.service().limits();
        let (keys, bytes) = (limits.batch_writes_max, limits.request_bytes_max);
        let report = BatchReport { limits: BatchLimits { keys, bytes }, ..BatchReport::default() };
        let (replaced, lines, leases) = (Vec::new(), Vec::new(), BTreeMap::new());
        let mut batch = Self { command: Command::default(), replaced, report, lines, leases };
        let (follow_up, mut replaced_bytes) = (call.clone().with_follow_up(true), 0);
        let mut warned = BTreeMap::<Warning, Vec<Key>>::new();
        let mut effects = SideEffects::default();
        for (position, entry) in entries.iter().enumerate() {
            let locate = |error| match (entries.len(), entry.number) {
                (1, _) => error,
                (_, 0) => located(error, format_args!("key {}", quoted(&entry.key))),
                (_, line) => located(error, format_args!("line {line}")),
            };
            let get = Get { key: entry.key.clone(), options: ReadOptions::default() };
            // After one linearizable read, this node has all writes that preceded the request.
            let found = match position {
                0 => call.get(get, Consistency::Linearizable).await,
                _ => follow_up.get(get, Consistency::Stale).await,
            };
            let found = found.map_err(locate)?;
            batch.report.revision = found.revision;
            tokio::task::coop::consume_budget().await;
            let Some(write) = write_for(entry, found.record.as_ref(), &limits).map_err(locate)?
            else {
                batch.report.counts.unchanged += 1;
                continue;
            };
            if let Some(effect) = side_effect(&entry.key, &write, found.record.as_ref()) {
                effects.add(effect, &entry.key);
                if effect == SideEffect::SkipsLock {
                    batch.report.counts.unchanged += 1;
                    continue;
                }
            }
            replaced_bytes += found.record.as_ref().map_or(0, |record| record.value.bytes.len());
            if replaced_bytes > REPLACED_BYTES_MAX {
                return Err(too_large("the import replaces more data than one write can"));
            }
            if let (Content::File(file), Write::Put { value, .. }) = (&entry.content, &write) {
                for warning in Warning::find(file, value, found.record.as_ref()) {
                    warned.entry(warning).or_default().push(entry.key.clone());
                }
            }
            batch.push(position, entry, write, found.record.is_some());
            batch.replaced.extend(is_described.then_some(found.record));
        }
        batch.report.warnings = warned.iter().map(|(it, keys)| it.describe(keys)).collect();
        batch.report.warnings.extend(effects.warnings());
        let data_bytes = batch.data_bytes();
        if data_bytes > bytes {
            return Err(too_large(&format!(
                "the import writes {data_bytes} bytes, but the cluster setting max-request-bytes is {bytes}"
            )));
        }
        // Otherwise a bad value in a later batch would leave the import half written.
        check_preview(&follow_up, &batch.command.writes).await?;
        Ok(batch)
    }

    fn data_bytes(&self) -> usize {
        let bytes = |write: &Write| match write {
            Write::Put { key, value, .. } => key.as_bytes().len() + value.bytes.len(),
            Write::Delete { key } => key.as_bytes().len(),
            _ => 0,
        };
        self.command.writes.iter().map(bytes).sum()
    }

    fn push(&mut self, position: usize, entry: &Entry, write: Write, is_stored: bool) {
        let counts = &mut self.report.counts;
        match (&entry.content, is_stored) {
            (Content::Delete, _) => counts.removed += 1,
            (_, true) => counts.changed += 1,
            (_, false) => counts.added += 1,
        }
        if let Content::Value { lease: lease @ 1.., ttl_ms, .. } = entry.content {
            let needed = self.leases.entry(lease).or_default();
            needed.ttl = if ttl_ms == 0 { DEFAULT_TTL } else { Duration::from_millis(ttl_ms) };
            needed.keys.push(entry.key.clone());
        }
        self.report.differing.push(position);
        self.lines.push(entry.number);
        self.command.writes.push(write);
    }

    /// Returns how the writes change their keys. Omits the last keys if the differences are large.
    ///
    /// # Errors
    /// See [`diff::describe`].
    pub async fn describe(&self) -> Result<Vec<KeyDifference>, Error> {
        let changes = self.command.writes.iter().cloned().zip(self.replaced.iter().cloned());
        let changes = changes.filter_map(|(write, old)| match write {
            Write::Put { key, value, lease } => {
                Some(Change { key, old, new: Some((value, lease)) })
            }
            Write::Delete { key } => Some(Change { key, old, new: None }),
            _ => None,
        });
        diff::describe(Vec::from_iter(changes)).await
    }

    /// Grants the leases that do not exist, and writes the entries that differ as one revision.
    ///
    /// # Errors
    /// See [`Call::write`]. After an error without an effect, the granted leases are gone too.
    pub async fn write(
        self,
        call: &Call,
        request_key: Option<RequestKey>,
    ) -> Result<BatchReport, Error> {
        let Self { command, mut report, leases, .. } = self;
        if command.writes.is_empty() {
            return Ok(report);
        }
        let mut grants = Grants::new(leases);
        let error = match grants.grant_missing(call).await {
            Err(error) => error,
            Ok(()) => match write_keys(call, Command { request_key, ..command }).await {
                Ok(Written { revision, repeated, .. }) => {
                    if repeated {
                        report.warnings.extend(grants.revoke_unused(call).await);
                    }
                    return Ok(BatchReport { revision, is_applied: true, ..report });
                }
                // The keys may still arrive, and then need their leases.
                Err(error) if error.effect == Effect::Unknown => return Err(error),
                Err(error) => error,
            },
        };
        let Some(effect) = grants.revoke_unused(call).await else { return Err(error) };
        let detail = format!("{}; {effect}", error.detail);
        Err(Error { detail, ..error }.effect_unknown())
    }
}

async fn write_keys(call: &Call, command: Command) -> Result<Written, Error> {
    match call.write(command).await? {
        Outcome::KeyReused { .. } => {
            let detail = "the idempotency key was already used for other writes";
            Err(Error::new(ErrorCode::Conflict, detail).hint("repeat the import as a new request"))
        }
        outcome => Call::written(outcome),
    }
}

/// Returns the write that gives a key the content of its entry. `None` if it has this content.
fn write_for(
    entry: &Entry,
    stored: Option<&Record>,
    limits: &Limits,
) -> Result<Option<Write>, Error> {
    let (key, old) = (entry.key.clone(), stored.map(|record| &record.value));
    let (value, lease) = match &entry.content {
        Content::Delete => return Ok(stored.map(|_| Write::Delete { key })),
        Content::File(file) if old.is_some_and(|old| is_saved_form(file, &old.bytes)) => {
            return Ok(None);
        }
        Content::File(file) => (value_of_file(&key, file, old)?, 0),
        Content::Value { value, lease, .. } => (value.clone(), *lease),
    };
    if stored.is_some_and(|record| record.value == value && record.lease == lease) {
        return Ok(None);
    }
    limits.admit_key(&key)?;
    if value.bytes.len() > limits.value_bytes_max {
        return Err(Limits::value_too_large(value.bytes.len(), limits.value_bytes_max));
    }
    Ok(Some(Write::Put { key, value, lease }))
}

fn side_effect(key: &Key, write: &Write, stored: Option<&Record>) -> Option<SideEffect> {
    let stored_lease = stored.map(|record| record.lease);
    match (write, stored_lease) {
        (_, Some(lease)) if is_lock(key, lease) => Some(SideEffect::SkipsLock),
        (Write::Put { lease, .. }, _) if is_lock(key, *lease) => Some(SideEffect::SkipsLock),
        (Write::Put { lease, .. }, _) => SideEffect::of_put(stored_lease, *lease),
        (Write::Delete { .. }, Some(1..)) => Some(SideEffect::DeletesLeased),
        _ => None,
    }
}

pub(super) fn too_large(detail: &str) -> Error {
    Error::new(ErrorCode::RequestTooLarge, detail).hint(
        "raise the setting, or use `remex import`, which splits the input into several writes",
    )
}
