//! Copies or moves a key or a prefix, as one new revision.
//!
//! - The write has a [`Guard`] for the source, so the new keys have the values of the revision just before it.
//! - Each key keeps its type and its lease. It replaces a key that has its new name, as a file does.
//! - No lock is taken, changed or released.
//! - Source and destination may overlap.

use bytes::Bytes;
use remex_model::{
    Command, Consistency, Encoder, Error, ErrorCode, Get, Guard, Item, Key, KeyRange, Limits, List,
    ReadOptions, RequestKey, Revision, Write, WriteResult, Written,
};
use sha2::{Digest, Sha256};

use crate::Call;
use crate::diff::ChangedKey;
use crate::guarded::{ATTEMPTS_MAX, Request};
use crate::side_effects::{SideEffect, SideEffects, is_lock};

/// Number of keys in one read.
const READ_KEYS: usize = 1000;

/// A request to copy or move keys.
#[derive(Clone, Debug)]
pub struct CopyKeys {
    /// The source.
    pub from: Key,
    /// What replaces `from` in the name of each key.
    pub to: Key,
    /// Whether `from` selects all keys that start with it.
    pub is_prefix: bool,
    /// Whether the source is deleted.
    pub is_move: bool,
    /// Whether to check the write without making it.
    pub is_dry_run: bool,
    /// Fails the request if the source, or a key that it replaces, was written after this revision.
    pub if_revision: Option<Revision>,
}

/// The result of [`copy`].
#[derive(Debug)]
pub struct Copied {
    /// The revision of the write. After a dry run, the revision that was read.
    pub revision: Revision,
    /// Whether this is the result of an earlier request with the same idempotency key. Then `keys` is empty.
    pub is_repeated: bool,
    /// Number of written keys.
    pub count: usize,
    /// The keys in their order.
    pub keys: Vec<CopiedKey>,
    /// The new names whose value or lease changes, in their order.
    pub changes: Vec<ChangedKey>,
    /// What the caller may not expect.
    pub effects: SideEffects,
}

/// One key of [`Copied`].
#[derive(Debug)]
pub struct CopiedKey {
    /// The old name.
    pub from: Key,
    /// The new name.
    pub to: Key,
    /// Whether a key with the new name is overwritten.
    pub replaces: bool,
    /// Whether that key has the same value and lease already.
    pub is_equal: bool,
}

#[derive(Default)]
struct Plan {
    guard: Guard,
    writes: Vec<Write>,
    keys: Vec<CopiedKey>,
    changes: Vec<ChangedKey>,
    /// The size of the old values in `changes`.
    replaced_bytes: usize,
    effects: SideEffects,
}

/// Copies or moves keys. The caller must be allowed to read both names of each key, and to write the keys that change.
///
/// # Errors
/// - [`ErrorCode::KeyNotFound`] if the source has no key.
/// - [`ErrorCode::Conflict`] if the source has only locks, or if a new name belongs to a lock.
/// - [`ErrorCode::RevisionMismatch`] if the keys have changed.
/// - [`ErrorCode::RequestTooLarge`] above the limits of one write.
/// - The errors of [`Call::write_extended`].
pub async fn copy(
    call: &Call,
    copy: &CopyKeys,
    request_key: Option<RequestKey>,
) -> Result<Copied, Error> {
    copy.check(call)?;
    let key = request_key.filter(|_| !copy.is_dry_run);
    let request = Request { range: copy.range(&copy.to), identifier: copy.identifier(), key };
    let (follow_up, mut attempts) = (call.clone().with_follow_up(true), 0);
    loop {
        attempts += 1;
        let Plan { guard, writes, keys, changes, effects, .. } = match copy
            .plan(if attempts == 1 { call } else { &follow_up })
            .await
        {
            Ok(plan) => plan,
            Err(error) => return Ok(repeated(&request.earlier_attempt(&follow_up, error).await?)),
        };
        let copied = Copied {
            revision: guard.revision,
            is_repeated: false,
            count: keys.len(),
            keys,
            changes,
            effects,
        };
        if copy.is_dry_run {
            let command = Command { writes, ..Command::default() };
            let checked = follow_up.check_write(command.into(), false).await;
            checked.and_then(|it| Call::written(it.outcome)).map_err(advise_parts)?;
            return Ok(copied);
        }
        match request.write(&follow_up, guard, writes).await {
            Ok(written) if written.repeated => return Ok(repeated(&written)),
            Ok(Written { revision, .. }) => return Ok(Copied { revision, ..copied }),
            Err(error) if error.code != ErrorCode::RevisionMismatch => {
                return Err(advise_parts(error));
            }
            Err(_) if attempts < ATTEMPTS_MAX => {}
            Err(error) => return Err(changed(&error.detail)),
        }
    }
}

fn repeated(written: &Written) -> Copied {
    let puts = written.results.iter().filter(|it| matches!(it, WriteResult::Put { .. }));
    Copied {
        revision: written.revision,
        is_repeated: true,
        count: puts.count(),
        keys: Vec::new(),
        changes: Vec::new(),
        effects: SideEffects::default(),
    }
}

/// Replaces the general advice for a write that is too large, which is meant for deletes.
fn advise_parts(error: Error) -> Error {
    match error.code {
        ErrorCode::RequestTooLarge => error.hint("take fewer keys at a time, with longer prefixes"),
        _ => error,
    }
}

fn changed(reason: &str) -> Error {
    Error::new(ErrorCode::RevisionMismatch, format!("nothing was written, because {reason}"))
        .hint("look at the keys again, and repeat the request")
}

fn lock_refusal(key: &Key) -> Error {
    let detail =
        format!("nothing was written, because {} is the key of a lock or an election", quoted(key));
    Error::new(ErrorCode::Conflict, detail).hint("to take a lock, run: remex lock NAME -- COMMAND")
}

fn quoted(key: &Key) -> String {
    format!("`{}`", String::from_utf8_lossy(key.as_bytes()))
}

impl Plan {
    /// Keeps a change for the preview. The store would refuse to replace more data, so its limit also bounds this memory.
    fn add_change(&mut self, change: ChangedKey) -> Result<(), Error> {
        if let Some(old) = &change.old {
            self.replaced_bytes += old.value.bytes.len();
        }
        if self.replaced_bytes > Guard::WORK_BYTES_MAX {
            let max = Guard::WORK_BYTES_MAX >> 20;
            let detail =
                format!("one atomic write cannot replace more than {max} MiB of stored data");
            return Err(advise_parts(Error::new(ErrorCode::RequestTooLarge, detail)));
        }
        self.changes.push(change);
        Ok(())
    }
}

impl CopyKeys {
    fn check(&self, call: &Call) -> Result<(), Error> {
        for key in [&self.from, &self.to] {
            if !self.is_prefix || !key.as_bytes().is_empty() {
                call.service().limits().admit_key(key)?;
            }
        }
        if self.from == self.to {
            let detail = format!("{} is both the source and the destination", quoted(&self.from));
            return Err(
                Error::new(ErrorCode::BadRequest, detail).hint("choose another destination")
            );
        }
        Ok(())
    }

    fn range(&self, key: &Key) -> KeyRange {
        if self.is_prefix { KeyRange::prefix(key.bytes().clone()) } else { KeyRange::single(key) }
    }

    fn new_name(&self, key: &Key) -> Key {
        Key::new([self.to.as_bytes(), &key.as_bytes()[self.from.as_bytes().len()..]].concat())
    }

    /// Returns the bytes by which the store recognizes a retry.
    fn identifier(&self) -> Bytes {
        let mut out = Vec::new();
        let mut encoder = Encoder::new(&mut out);
        self.range(&self.from).encode(&mut encoder);
        encoder.bytes(self.to.as_bytes());
        encoder.bool(self.is_move);
        Bytes::copy_from_slice(&Sha256::digest(out))
    }

    async fn plan(&self, call: &Call) -> Result<Plan, Error> {
        let (items, revision) = self.read_source(call).await?;
        let call = call.clone().with_follow_up(true);
        let mut plan = Plan::default();
        plan.guard.range = self.range(&self.from);
        plan.guard.revision = revision;
        plan.guard.keys = items.len() as u64;
        let mut skipped = None;
        for item in items {
            if is_lock(&item.key, item.record.lease) {
                plan.effects.add(SideEffect::SkipsLock, &item.key);
                skipped = Some(item.key);
            } else {
                self.plan_put(&call, item, &mut plan).await?;
            }
        }
        if plan.keys.is_empty()
            && let Some(lock) = skipped
        {
            return Err(lock_refusal(&lock));
        }
        if self.is_move {
            for CopiedKey { from, .. } in &plan.keys {
                if plan.keys.binary_search_by(|other| other.to.cmp(from)).is_err() {
                    plan.writes.push(Write::Delete { key: from.clone() });
                }
            }
        }
        Ok(plan)
    }

    /// Adds the put of one key under its new name.
    async fn plan_put(&self, call: &Call, item: Item, plan: &mut Plan) -> Result<(), Error> {
        let Item { key: from, record } = item;
        let to = self.new_name(&from);
        self.check_unchanged(&from, record.mod_revision)?;
        if is_lock(&to, record.lease) {
            return Err(lock_refusal(&to));
        }
        let get = Get { key: to.clone(), options: ReadOptions::default() };
        let mut replaced_lease = None;
        let old = call.get(get, Consistency::Stale).await?.record;
        if let Some(existing) = &old {
            if is_lock(&to, existing.lease) {
                return Err(lock_refusal(&to));
            }
            self.check_unchanged(&to, existing.mod_revision)?;
            let moves_away = self.is_move && plan.guard.range.contains(to.as_bytes());
            if !moves_away {
                replaced_lease = Some(existing.lease);
            }
        }
        plan.effects.check_sibling(self.from.as_bytes(), &from);
        if let Some(effect) = SideEffect::of_put(replaced_lease, record.lease) {
            plan.effects.add(effect, &to);
        }
        plan.writes.push(Write::Put {
            key: to.clone(),
            value: record.value.clone(),
            lease: record.lease,
        });
        let change = ChangedKey { key: to.clone(), old, new: Some(record) };
        let is_equal = !change.differs();
        plan.keys.push(CopiedKey { from, to, replaces: replaced_lease.is_some(), is_equal });
        if is_equal { Ok(()) } else { plan.add_change(change) }
    }

    fn check_unchanged(&self, key: &Key, written: Revision) -> Result<(), Error> {
        match self.if_revision.filter(|known| written > *known) {
            Some(known) => {
                Err(changed(&format!("the key {} has changed since revision {known}", quoted(key))))
            }
            None => Ok(()),
        }
    }

    /// Reads the keys at one revision. Stops as soon as they exceed one write.
    async fn read_source(&self, call: &Call) -> Result<(Vec<Item>, Revision), Error> {
        let mut list = List { range: self.range(&self.from), limit: READ_KEYS, ..List::default() };
        let mut page = call.list(list.clone(), Consistency::Linearizable).await?;
        let (revision, mut items, mut bytes) = (page.revision, Vec::new(), 0);
        loop {
            for item in page.items {
                let deleted = if self.is_move { item.key.bytes().len() } else { 0 };
                bytes += deleted
                    + self.new_name(&item.key).bytes().len()
                    + item.record.value.bytes.len();
                list.after = Some(item.key.clone());
                items.push(item);
                self.check_size(call, items.len(), bytes)?;
            }
            if !page.more {
                return if items.is_empty() {
                    Err(self.no_source())
                } else {
                    Ok((items, revision))
                };
            }
            list.options.at = Some(revision);
            page = call.clone().with_follow_up(true).list(list.clone(), Consistency::Stale).await?;
        }
    }

    fn no_source(&self) -> Error {
        let detail = match self.is_prefix {
            true => format!("no key starts with {}", quoted(&self.from)),
            false => format!("the key {} does not exist", quoted(&self.from)),
        };
        Error::new(ErrorCode::KeyNotFound, detail).hint("list the keys: remex ls")
    }

    fn check_size(&self, call: &Call, keys: usize, bytes: usize) -> Result<(), Error> {
        let limits = call.service().limits();
        // A moved key takes a put and a delete.
        let keys_max = limits.batch_writes_max / if self.is_move { 2 } else { 1 };
        let (limit, setting) = if keys > keys_max {
            (format!("{keys_max} keys"), "max-batch-ops 65536")
        } else if bytes > limits.request_bytes_max.max(Limits::REQUEST_BYTES_CEILING) {
            (format!("{} bytes", limits.request_bytes_max), "max-request-bytes 12MiB")
        } else if bytes > limits.request_bytes_max {
            (format!("{} bytes", limits.request_bytes_max), "max-request-bytes 8MiB")
        } else {
            return Ok(());
        };
        let detail = format!(
            "{} has more than {limit}, which do not fit into one atomic write",
            quoted(&self.from)
        );
        let hint = format!("use longer prefixes, or raise the limit: remex settings {setting}");
        Err(Error::new(ErrorCode::RequestTooLarge, detail).hint(hint))
    }
}
