//! Gives a key or a prefix its state of an earlier moment, as one new revision.
//!
//! A revert is no command of the log. The node that receives it does the work, and the cluster sees an ordinary write:
//!
//! 1. Compare the current keys with the earlier ones, and plan a put or a delete for each difference (`plan`).
//! 2. Send these writes with a [`Guard`](remex_model::Guard) for the whole range, so that they fail if any key differs
//!    from what was read.
//! 3. If they fail in this way, begin again, unless the caller has approved a preview of the first plan.
//!
//! A dry run ends after the first step. Further rules:
//!
//! - The state of a key is its value and its lease. `leases` has the rules for a lease that cannot return.
//! - A revert above the limits of one write is refused, unless the caller asks for *steps*: one request and one revision
//!   for each part of the range.
//! - The earlier state comes from the history, or from the keys of a backup that the caller sends.

mod leases;
mod plan;
mod saved;

use bytes::Bytes;
use remex_model::{
    Command, Consistency, Encoder, Error, ErrorCode, Get, HistoryPosition, Key, KeyRange, List,
    Moment, ReadHistory, ReadOptions, RequestKey, Revision, Value, Written,
};
use sha2::{Digest, Sha256};

use self::plan::{Plan, Source, successor};
pub use self::saved::SavedKeys;
use crate::Call;
use crate::diff::{KeyDifference, describe, resolve_up_to};
use crate::guarded::{ATTEMPTS_MAX, Request};
use crate::history::retention_hint;
use crate::old_writes;
use crate::side_effects::SideEffects;

/// A request to give keys their earlier state.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Revert {
    /// The keys. For a further step, the range starts at [`Reverted::next`].
    pub range: KeyRange,
    /// The moment whose state the keys get.
    pub to: Moment,
    /// Whether to return the changes without writing them.
    pub is_dry_run: bool,
    /// Fails the revert if a key of the range was changed, created or deleted after this revision.
    pub if_revision: Option<Revision>,
    /// Whether to revert only as many keys as fit into one write, instead of refusing the revert.
    pub in_steps: bool,
}

impl Revert {
    /// Reverts one key.
    pub fn key(key: impl Into<Key>, to: impl Into<Moment>) -> Self {
        let range = KeyRange::single(&key.into());
        Self { range, to: to.into(), is_dry_run: false, if_revision: None, in_steps: false }
    }

    /// Reverts all keys with a prefix. The empty prefix stands for all keys.
    pub fn prefix(prefix: impl Into<Key>, to: impl Into<Moment>) -> Self {
        Self { range: KeyRange::prefix(prefix.into().bytes().clone()), ..Self::key("", to) }
    }

    /// Only returns the changes.
    #[must_use]
    pub fn dry_run(self) -> Self {
        Self { is_dry_run: true, ..self }
    }

    /// Writes the changes that a dry run has returned, and fails if the keys have changed since.
    #[must_use]
    pub fn as_previewed(self, preview: &Reverted) -> Self {
        // An age such as "10 minutes ago" would mean a later state by now.
        let to = Moment::Revision(preview.to.get());
        let if_revision = Some(preview.revision);
        Self { to, if_revision, is_dry_run: false, ..self }
    }

    /// Returns the prefix whose keys are reverted, or `None` for another kind of range.
    fn selected_prefix(&self) -> Option<&[u8]> {
        // Each step has another start, so only the end shows the length: the range of `app/` ends at `app0`.
        let length = self.range.end.as_ref()?.len();
        let prefix = self.range.start.get(..length)?;
        if KeyRange::prefix(prefix.to_vec()).end != self.range.end {
            return None;
        }
        Some(prefix)
    }

    /// Returns the bytes by which the store recognizes a retry. The writes cannot serve for that, because a retry computes
    /// them from a later state.
    fn identifier(&self, saved: Option<&SavedKeys>) -> Bytes {
        let mut out = Vec::new();
        let mut encoder = Encoder::new(&mut out);
        self.range.encode(&mut encoder);
        encoder.bytes(self.to.to_string().as_bytes());
        encoder.u64(self.if_revision.map_or(0, Revision::get));
        encoder.bool(self.in_steps);
        if let Some(saved) = saved {
            encoder.bytes(&saved.digest());
        }
        Bytes::copy_from_slice(&Sha256::digest(out))
    }
}

/// The result of a [`Revert`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reverted {
    /// The revision whose state the keys get.
    pub to: Revision,
    /// The revision of the write. A revert to the revision before it undoes the write. Without a write, the revision that was read.
    pub revision: Revision,
    /// Whether keys were written. False for a dry run, and if no key differs.
    pub is_applied: bool,
    /// Whether this is the result of an earlier request with the same idempotency key. It has no warnings.
    pub is_repeated: bool,
    /// Number of restored and deleted keys.
    pub count: usize,
    /// The changes, from the current to the earlier values. The list ends early if it would be too large.
    pub changes: Vec<KeyDifference>,
    /// What happens to keys with leases, and to keys such as `app/devices` that the prefix `app/dev` also selects.
    pub warnings: Vec<String>,
    /// With [`Revert::in_steps`], the start of the range of the next step. `None` after the last step.
    pub next: Option<Key>,
}

/// Executes a revert. The caller needs the permissions to read the range, and to write the keys that differ.
///
/// # Errors
/// - [`ErrorCode::RevisionMismatch`] if the range has changed.
/// - [`ErrorCode::RequestTooLarge`] above the limits of one write.
/// - [`ErrorCode::Compacted`] if the earlier state is no longer stored.
/// - The errors of [`Call::write_extended`].
pub async fn revert(
    call: &Call,
    revert: &Revert,
    request_key: Option<RequestKey>,
) -> Result<Reverted, Error> {
    execute(call, revert, None, request_key).await
}

/// Like [`revert`], but the keys get their state in a backup instead of that at [`Revert::to`].
///
/// # Errors
/// See [`revert`]. [`ErrorCode::BadRequest`] if a saved key is outside of the range.
pub async fn revert_to_backup(
    call: &Call,
    revert: &Revert,
    saved: &SavedKeys,
    request_key: Option<RequestKey>,
) -> Result<Reverted, Error> {
    // The guard protects only the range, so the saved keys must be in it. `saved.end` is the first key that this step omits.
    let is_inside = |key: &Key| revert.range.contains(key.as_bytes());
    let is_before_end = |key: &Key| saved.end.as_ref().is_none_or(|end| key < end);
    let fits = saved.records.keys().all(|key| is_inside(key) && is_before_end(key));
    if !fits || !saved.end.iter().all(is_inside) {
        let detail = "a key of the backup is outside of the keys to revert";
        return Err(Error::new(ErrorCode::BadRequest, detail).hint("send only the selected keys"));
    }
    execute(call, revert, Some(saved), request_key).await
}

/// Plans and writes a revert, and repeats both while other clients change its keys.
async fn execute(
    call: &Call,
    revert: &Revert,
    saved: Option<&SavedKeys>,
    request_key: Option<RequestKey>,
) -> Result<Reverted, Error> {
    // The reads below take any range, so they would not return the usual error for the empty key.
    if revert.range.as_key().is_some_and(|key| key.as_bytes().is_empty()) {
        call.service().limits().admit_key(&Key::from(""))?;
    }
    // A dry run must neither use up an idempotency key, nor get the result that is stored for it.
    let key = if revert.is_dry_run { None } else { request_key };
    let request =
        Request { range: revert.range.clone(), identifier: revert.identifier(saved), key };
    // A follow-up does not count for the rate limit of the caller again.
    let follow_up = call.clone().with_follow_up(true);
    let mut result = Reverted::default();
    let mut attempts = 0;
    loop {
        attempts += 1;
        // Only the very first read counts for the rate limit of the caller.
        let reader = if attempts == 1 { call } else { &follow_up };
        let plan = prepare(reader, revert, saved, &mut result).await;
        let plan = match plan {
            Ok(plan) => plan,
            Err(error) => {
                let error = with_oldest_target(&follow_up, &revert.range, error).await;
                // This may be the retry of a revert that has succeeded, although its history has expired since. The
                // caller must then get that success.
                let written = request.earlier_attempt(&follow_up, error).await?;
                return repeated(&follow_up, revert, &written, result.to).await;
            }
        };
        // A backup can come from a cluster with higher limits, so a dry run also lets the node check the writes.
        if revert.is_dry_run && saved.is_some() && result.count > 0 {
            let command = Command { writes: plan.writes(), ..Command::default() };
            Call::written(follow_up.check_write(command.into(), false).await?.outcome)?;
        } else if revert.is_dry_run {
            crate::value_check::check_preview(&follow_up, &plan.writes()).await?;
        }
        // Even without changes, only a write can check `if_revision`, and store the idempotency key.
        let has_effect = result.count > 0 || revert.if_revision.is_some() || request.key.is_some();
        if revert.is_dry_run || !has_effect {
            return Ok(result);
        }
        match request.write(&follow_up, plan.guard.clone(), plan.writes()).await {
            // The store has answered with the result of an earlier request, so this plan does not describe it.
            Ok(written) if written.repeated => {
                return repeated(&follow_up, revert, &written, result.to).await;
            }
            Ok(Written { revision, .. }) => {
                return Ok(Reverted { revision, is_applied: result.count > 0, ..result });
            }
            Err(error) if error.code != ErrorCode::RevisionMismatch => return Err(error),
            // Another client has changed a key. With `if_revision`, a new plan would write what the caller has not seen.
            Err(_) if revert.if_revision.is_none() && attempts < ATTEMPTS_MAX => {}
            Err(error) => {
                let detail = format!("nothing was reverted, because {}", error.detail);
                return Err(Error { detail, ..error }
                    .hint("look at the changes again, and repeat the revert"));
            }
        }
    }
}

/// Replaces the advice for a read before the stored history by advice for a revert.
async fn with_oldest_target(call: &Call, range: &KeyRange, error: Error) -> Error {
    let Some(oldest) = error.revision.filter(|_| error.code == ErrorCode::Compacted) else {
        return error;
    };
    // The error does not say which setting has ended the history, but the last page of the history does. That advice
    // fits only if the history ends at the same revision, and not because an admin has erased the earlier values.
    let mut last_page = ReadHistory::default();
    last_page.range = range.clone();
    last_page.start = Some(HistoryPosition { revision: Revision(0), after: None });
    let end = call.history(last_page, Consistency::Stale).await.ok().and_then(|page| page.end);
    let settings = match end {
        Some(end) if end.revision == oldest && !end.is_forgotten => retention_hint(&end),
        Some(_) | None => String::new(),
    };
    error.hint(format!("revert to revision {oldest} or a later one{settings}"))
}

/// Plans the revert, and describes it in `result`. After an error, `result` keeps what was known by then.
async fn prepare(
    call: &Call,
    revert: &Revert,
    saved: Option<&SavedKeys>,
    result: &mut Reverted,
) -> Result<Plan, Error> {
    let range = &revert.range;
    // After this small read, the node has all acknowledged writes. So the later reads need not ask the leader.
    let first_key = List { range: range.clone(), limit: 1, keys_only: true, ..List::default() };
    let newest = call.list(first_key, Consistency::Linearizable).await?.revision;
    let call = &call.clone().with_follow_up(true);
    let source = match saved {
        Some(saved) => Source::Backup(saved),
        None => Source::History(resolve_up_to(newest, call, range, revert.to).await?.min(newest)),
    };
    result.to = source.revision();
    // The plan starts from the state that the caller has seen, so its guard fails if a key has changed since.
    let base = Moment::Revision(revert.if_revision.unwrap_or(newest).get());
    result.revision = resolve_up_to(newest, call, range, base).await?;
    // Beyond the saved keys of this step, every key would seem to be missing in the backup.
    let saved_end = saved.and_then(|saved| saved.end.clone());
    let mut covered = range.clone();
    if let Some(end) = &saved_end {
        covered.end = Some(end.bytes().clone());
    }
    // Without steps, the plan keeps counting beyond the limits of one write, so that the refusal can name the numbers.
    let plan = Plan::new(call, &covered, result.revision, source, !revert.in_steps).await?;
    if !revert.in_steps
        && let Some(refusal) = plan.refusal(call)
    {
        return Err(refusal);
    }
    plan.authorize(call).await?;
    result.count = plan.changes.len();
    result.warnings = plan.warnings();
    if let Source::History(to) = source {
        result.warnings.extend(old_writes::warning(call, range, to).await);
    }
    result.next = plan.next().or(saved_end);
    // The prefix `app/dev` also selects `app/devices`, which the user may not have meant.
    if let Some(prefix) = revert.selected_prefix() {
        let mut effects = SideEffects::default();
        for change in &plan.changes {
            effects.check_sibling(prefix, &change.key);
        }
        result.warnings.extend(effects.warnings());
    }
    // This comes before the write, because an error after it would hide that the keys have changed.
    result.changes = describe(plan.changes.clone()).await?;
    Ok(plan)
}

/// Returns the result of an earlier request with the same idempotency key. The store has kept only the revision and the
/// outcome of each write, so the changes come from the history.
async fn repeated(
    call: &Call,
    revert: &Revert,
    written: &Written,
    to: Revision,
) -> Result<Reverted, Error> {
    let revision = written.revision;
    let count = written.results.len();
    let is_applied = count > 0;
    let mut read = ReadHistory::default();
    read.range = revert.range.clone();
    read.from = Some(revision);
    read.limit = count;
    // Without a write, the changes at this revision are those of another client.
    if is_applied {
        read.start = Some(HistoryPosition { revision, after: None });
    }

    // The result lists only the first page, but the next step depends on the last one.
    let mut first_page = Vec::new();
    let mut next_start = Key::new(revert.range.start.clone());
    while read.start.is_some() {
        let page = call.history(read.clone(), Consistency::Stale).await;
        // The error of a read would claim that nothing was written.
        let page = page.map_err(Error::effect_unknown)?;
        // The end of the step is not stored, but no key after its last change was written.
        if let Some(last) = page.changes.last() {
            next_start = successor(&last.key);
        }
        read.start = page.next;
        if first_page.is_empty() {
            first_page = page.changes;
        }
    }

    let changes = describe(first_page).await.map_err(Error::effect_unknown)?;
    let has_next_step = revert.in_steps && revert.range.contains(next_start.as_bytes());
    let next = if has_next_step { Some(next_start) } else { None };
    let warnings = Vec::new();
    Ok(Reverted { to, revision, is_applied, is_repeated: true, count, changes, warnings, next })
}

/// Returns the value that a key had at a revision, for a put that restores it.
///
/// # Errors
/// [`ErrorCode::KeyNotFound`] if the key did not exist, and the errors of [`Call::get`].
pub async fn earlier_value(call: &Call, key: &Key, revision: Revision) -> Result<Value, Error> {
    let options = ReadOptions { min_revision: None, at: Some(revision) };
    let found =
        old_writes::get(call, Get { key: key.clone(), options }, Consistency::Linearizable).await?;
    let Some(record) = found.record else {
        let key = String::from_utf8_lossy(key.as_bytes());
        let detail = format!("the key `{key}` did not exist at revision {revision}");
        return Err(Error::new(ErrorCode::KeyNotFound, detail));
    };
    Ok(record.value)
}
