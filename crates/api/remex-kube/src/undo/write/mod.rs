//! [`Writer`]: writes the rows of a plan in its order, while the controllers keep working. It never writes another object.
//!
//! Before each write, the writer reads the object again, and `progress` decides whether the change is still *open*: needed and
//! safe. `value` has the bytes, and `store` writes them.

mod progress;
mod store;
mod value;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_model::{Error, ErrorCode, Revision, Value};
use remex_ops::{Call, compute};

use self::progress::Progress;
pub(super) use self::store::can_keep_journal;
use self::store::{Replacement, Store};
pub(super) use self::value::as_update_of;
use super::facts::{Role, Version};
use super::read::{Reader, Stored};
use super::warnings::{Warning, Warnings};
use super::{Change, LeftOut, Obstacle, Plan, addresses, refuse_conflicts};
use crate::ObjectId;

/// The time in which the controllers see a wave of writes. It grows with the time that the writes have taken.
const PAUSE: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(20);
/// A write is tried this often while controllers write the status of its object.
const ATTEMPTS_MAX: u32 = 16;
/// The default grace period of a Pod is 30 seconds.
const STOP_TIME_MAX: Duration = Duration::from_secs(45);
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A plan that was still possible a moment ago.
#[derive(Debug)]
pub struct Writer<'a> {
    plan: &'a Plan,
    store: Store<'a>,
    before: Revision,
    /// The objects that are not written after all, with the reasons.
    skipped: BTreeMap<ObjectId, String>,
    /// Whether a row was skipped for a newer change. A deletion may have been harmless only together with that row.
    has_skipped_conflict: bool,
}

/// The result of a [`Writer`].
#[derive(Debug)]
pub struct Written {
    /// A revision that has all writes.
    pub revision: Revision,
    /// The row of the log whose undo reverses the writes. `None` if no journal could be kept.
    pub entry: Option<Revision>,
    /// The objects of the plan that were not written after all.
    pub left_out: Vec<LeftOut>,
    /// The objects of `left_out` with their reasons, as sentences for the user.
    pub warnings: Vec<String>,
}

impl<'a> Writer<'a> {
    /// Checks all changes against the newest state.
    ///
    /// # Errors
    /// [`ErrorCode::RevisionMismatch`] if an object has changed, and [`ErrorCode::Conflict`] if an address has been taken.
    pub async fn prepare(call: &Call, plan: &'a Plan) -> Result<Self, Error> {
        let store = Store::open(call, plan).await?;
        let mut writer = Self {
            plan,
            store,
            before: plan.revision,
            skipped: BTreeMap::new(),
            has_skipped_conflict: false,
        };
        let open = writer.find_open(&plan.changes).await?;
        if !open.is_empty() && writer.store.revision > plan.revision {
            plan.recheck(&writer.store.call, writer.store.revision).await?;
        }
        // If some changes are not open, an earlier attempt may have written them, so `before` stays the revision of the plan.
        if open.len() == plan.changes.len() {
            writer.before = writer.store.revision;
        }
        Ok(writer)
    }

    /// Returns a revision before the first write.
    pub fn before(&self) -> Revision {
        self.before
    }

    /// Writes the changes.
    ///
    /// # Errors
    /// See [`Writer::prepare`] and [`Call::write`]. The effect is unknown if some objects were written.
    pub async fn write(mut self) -> Result<Written, Error> {
        let written = Box::pin(self.write_all()).await;
        let entry = written.map_err(|error| self.describe_interruption(error))?;
        let mut warnings = Warnings::default();
        let mut left_out = Vec::new();
        for change in &self.plan.changes {
            // Kubernetes creates an automatic object again, and the final comparison shows whether a setting is missing.
            if let Some(reason) = self.skipped.remove(&change.id)
                && !change.is_replaceable
                && !change.version().is_automatic
            {
                warnings.add(Warning::LeftOut(reason.clone()), &change.id);
                left_out.push(LeftOut::new(&change.id, reason, Obstacle::Harm));
            }
        }
        Ok(Written {
            revision: self.store.revision,
            entry,
            left_out,
            warnings: warnings.describe(),
        })
    }

    /// If some objects are already written, adds to an error how far the undo has come and how to complete it.
    fn describe_interruption(&self, error: Error) -> Error {
        if self.store.writes == 0 {
            return error;
        }
        let total = self.plan.changes.len();
        let written = self.store.writes.min(total);
        let detail =
            format!("the undo stopped after {written} of {total} objects: {}", error.detail);
        let hint = format!(
            "to complete it, repeat the undo to revision {} with the list of revision {}",
            self.plan.to, self.plan.revision
        );
        Error { detail, ..error }.effect_unknown().hint(hint)
    }

    /// Returns [`Written::entry`].
    async fn write_all(&mut self) -> Result<Option<Revision>, Error> {
        let plan = self.plan;
        let mut pause = Duration::ZERO;
        for wave in &plan.waves {
            tokio::time::sleep(pause).await;
            let start = Instant::now();
            for change in wave.iter().filter(|change| !change.is_stopping) {
                self.write_one(change).await?;
            }
            pause = PAUSE_MAX.min(PAUSE + start.elapsed());
        }
        self.write_stopping_pods(&plan.changes).await?;

        let without_owners =
            Vec::from_iter(plan.changes.iter().filter(|change| change.precedes_owners()));
        // The garbage collector looks an owner up when it sees a reference to it, so the API server must serve it by then.
        if !without_owners.is_empty() {
            tokio::time::sleep(PAUSE).await;
        }
        for change in without_owners {
            self.give_back_owners(change).await?;
        }
        self.store.close_journal().await
    }

    /// Writes a change if it is still open, and retries if its object changes between the read and the write.
    async fn write_one(&mut self, change: &Change) -> Result<(), Error> {
        for _ in 0..ATTEMPTS_MAX {
            let Some(open) = self.find_open(std::slice::from_ref(change)).await?.pop() else {
                return Ok(());
            };
            if self.try_write(open).await? {
                return Ok(());
            }
        }
        Err(outdated(&change.id))
    }

    /// Writes an object together with the bitmaps of its addresses. Returns false if one of them has changed meanwhile.
    ///
    /// In these bitmaps, the API server records the used cluster IPs and node ports.
    async fn try_write(&mut self, change: Change) -> Result<bool, Error> {
        let mut bitmaps = Vec::new();
        let reader = self.store.reader();
        for key in addresses::bitmap_keys(reader.registry, std::slice::from_ref(&change)) {
            if let Some(record) = reader.source.get(&key, reader.at).await?
                && let Some(bytes) = addresses::update_bitmap(&record.value.bytes, &change)
            {
                let old = Some(record.mod_revision);
                bitmaps.push(Replacement { key, old, new: Some(Value::raw(bytes)) });
            }
        }
        let key = change.key.clone();
        let old = change.current.as_ref().map(|version| version.record.mod_revision);
        let now_ms = self.store.call.service().log_time().to_stored_ms();
        let new = compute(move || value::of_change(&change, now_ms)).await??;
        self.store.replace(Replacement { key, old, new }, bitmaps).await
    }

    /// Restores each stopping Pod as soon as its kubelet has removed it.
    async fn write_stopping_pods(&mut self, changes: &[Change]) -> Result<(), Error> {
        let deadline = Instant::now() + STOP_TIME_MAX;
        let mut gone = Vec::new();
        for change in changes.iter().filter(|change| change.is_stopping) {
            loop {
                let newest =
                    read_again(&self.store.read_newest(&change.key).await?, change).await?;
                if !newest.is_some_and(|pod| pod.is_deleting) {
                    gone.push(change);
                    break;
                }
                if Instant::now() >= deadline {
                    let reason = "it is still stopping; undo this Pod by its name when it has gone";
                    self.skipped.insert(change.id.clone(), reason.to_owned());
                    break;
                }
                tokio::time::sleep(STOP_POLL_INTERVAL).await;
            }
        }
        // A kubelet forgets a removed Pod in its next cleanup. Until then, it would treat the same UID as finished.
        if !gone.is_empty() {
            tokio::time::sleep(2 * PAUSE).await;
        }
        for change in gone {
            self.write_one(change).await?;
        }
        Ok(())
    }

    /// Completes a change that [precedes its owners](Change::precedes_owners).
    async fn give_back_owners(&mut self, change: &Change) -> Result<(), Error> {
        // With a reference to a missing owner, the garbage collector would delete the data.
        if change.owners.iter().any(|owner| self.skipped.contains_key(owner)) {
            return Ok(());
        }
        for _ in 0..ATTEMPTS_MAX {
            let newest = read_again(&self.store.read_newest(&change.key).await?, change).await?;
            let Some(newest) = newest else { return Ok(()) };
            // The controller of a StatefulSet adds the owner itself.
            if newest.has_owner() || !newest.is_same_object(change.version()) {
                return Ok(());
            }
            let [current, earlier] = [Arc::clone(&newest), Arc::clone(change.version())];
            let Some(value) = compute(move || value::with_owners(&current, &earlier)).await? else {
                return Ok(());
            };
            let old = Some(newest.record.mod_revision);
            let object = Replacement { key: change.key.clone(), old, new: Some(value) };
            if self.store.replace(object, Vec::new()).await? {
                return Ok(());
            }
        }
        Err(outdated(&change.id))
    }

    /// Returns the changes that must still be written, with the newest versions of their objects.
    async fn find_open(&mut self, changes: &[Change]) -> Result<Vec<Change>, Error> {
        let Some(first) = changes.first() else { return Ok(Vec::new()) };
        let skips_conflicts = self.plan.goal.options.skips_conflicts;
        let mut reader = self.store.read_newest(&first.key).await?;
        let mut open = Vec::new();
        let mut first_outdated = None;
        for change in changes {
            let current = read_again(&reader, change).await?;
            let obstacle = match Progress::of(change, current.as_deref()) {
                Progress::Done => continue,
                Progress::Open if self.has_skipped_conflict && change.ends_object() => Some(
                    "another object has changed since the preview, and may still need it"
                        .to_owned(),
                ),
                Progress::Open => find_obstacle(change, &self.skipped),
                Progress::Superseded => Some("a controller has created a replacement".to_owned()),
                Progress::Outdated if skips_conflicts => {
                    self.has_skipped_conflict = true;
                    Some("it has changed since the preview".to_owned())
                }
                Progress::Outdated => {
                    // A taken address is the better explanation, so the search goes on.
                    first_outdated.get_or_insert(&change.id);
                    continue;
                }
            };
            match obstacle {
                Some(reason) => drop(self.skipped.insert(change.id.clone(), reason)),
                None => open.push(Change { current, ..change.clone() }),
            }
        }
        let conflicts = addresses::conflicts(&mut reader, &open).await?;
        if !skips_conflicts {
            refuse_conflicts(&conflicts)?;
        }
        self.skipped.extend(conflicts.into_iter().map(|object| (object.id, object.reason)));
        open.retain(|change| !self.skipped.contains_key(&change.id));
        match first_outdated {
            Some(id) => Err(outdated(id)),
            None => Ok(open),
        }
    }
}

/// Reads the object of a change again. It is decoded only if it has been written since the plan.
async fn read_again(reader: &Reader<'_>, change: &Change) -> Result<Option<Arc<Version>>, Error> {
    let Some(record) = reader.source.get(&change.key, reader.at).await? else { return Ok(None) };
    if let Some(shown) = &change.current
        && shown.record.mod_revision == record.mod_revision
    {
        return Ok(Some(Arc::clone(shown)));
    }
    let stored = Stored { id: change.id.clone(), record };
    Ok(Some(Arc::new(stored.decode(reader.at).await?)))
}

/// Returns why an open change must not be written after all.
fn find_obstacle(change: &Change, skipped: &BTreeMap<ObjectId, String>) -> Option<String> {
    // The garbage collector would delete an object without its owner. Kubernetes would release a volume or an address without its
    // holder, which is its claim or its Service.
    let owners = if change.precedes_owners() { &[][..] } else { &change.owners };
    if let Some(reason) = owners.iter().chain(&change.holder).find_map(|id| skipped.get(id)) {
        return Some(reason.clone());
    }
    // A workload must not start on a claim that has replaced its own.
    let mut claims = change.uses.iter().filter(|id| Role::of(&id.resource) == Role::Claim);
    let claim = claims.find(|id| skipped.contains_key(id))?;
    Some(format!("{claim} does not come back"))
}

fn outdated(id: &ObjectId) -> Error {
    let detail = format!("{} has changed since the preview", id.describe());
    Error::new(ErrorCode::RevisionMismatch, detail)
        .hint("look at the changes again, and repeat the undo")
}
