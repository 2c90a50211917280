//! [`Writer`]: applies a plan while the controllers keep working.
//!
//! Before each write, the writer reads the object again, and `progress` decides whether the change is still needed and still
//! safe. `order` sorts the changes, `value` has the bytes, and `store` writes them. If the undo has canceled the deletion
//! of a namespace, `latecomers` and `wake` repair what this deletion has done meanwhile.
//!
//! A change is *open* if it must still be written. A *wave* is a group of changes after which the writer pauses for the controllers.
//! A *container* is a namespace or a CustomResourceDefinition, and a *derived* object is made from its owner by a controller.

mod latecomers;
pub(super) mod order;
mod progress;
mod store;
mod value;
mod wake;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_model::{Error, ErrorCode, Revision, Value};
use remex_ops::{Call, compute};

pub(super) use self::order::collector_delay;
use self::progress::Progress;
use self::store::{Replacement, Store};
pub(super) use self::value::as_update_of;
use super::facts::automatic::Settings;
use super::facts::{Role, Version};
use super::read::Reader;
use super::warnings::{COLLECTOR_DELAY_MAX, Warning, Warnings};
use super::{Change, LeftOut, Plan, addresses, refuse_conflicts};
use crate::ObjectId;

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
}

/// What the writer does with a change, after it has seen the newest version of the object.
enum Step {
    Nothing,
    Write(Box<Change>),
    /// With the reason.
    Skip(String),
}

/// The result of a [`Writer`].
#[derive(Debug)]
pub struct Written {
    /// A revision that has all writes.
    pub revision: Revision,
    /// The objects of the plan that were not written after all.
    pub left_out: Vec<LeftOut>,
    /// The objects of `left_out` with their reasons, as sentences for the user.
    pub warnings: Vec<String>,
}

impl<'a> Writer<'a> {
    /// Waits for the garbage collector if necessary, and checks all changes against the newest state.
    ///
    /// # Errors
    /// [`ErrorCode::RevisionMismatch`] if an object has changed, and [`ErrorCode::Conflict`] if an address has been taken.
    pub async fn prepare(call: &Call, plan: &'a Plan) -> Result<Self, Error> {
        tokio::time::sleep(plan.collector_delay.min(COLLECTOR_DELAY_MAX)).await;
        let store = Store::open(call, &plan.selection.registry, plan.revision).await?;
        let mut writer = Self { plan, store, before: plan.revision, skipped: BTreeMap::new() };
        let open = writer.find_open(&plan.changes).await?;
        // If some changes are not open, an earlier attempt may have written them, so `before` stays the revision of the plan.
        if open.len() == plan.changes.len() {
            writer.before = writer.store.revision;
        }
        Ok(writer)
    }

    /// Returns a revision before the first write. An undo to it takes the changes back.
    pub fn before(&self) -> Revision {
        self.before
    }

    /// Writes the changes.
    ///
    /// # Errors
    /// See [`Writer::prepare`] and [`Call::write`]. The effect is unknown if some objects were written.
    pub async fn write(mut self) -> Result<Written, Error> {
        if let Err(error) = Box::pin(self.write_all()).await {
            return Err(self.describe_interruption(error));
        }
        let mut warnings = Warnings::default();
        let mut left_out = Vec::new();
        for change in &self.plan.changes {
            // Such an object is as good as restored: its controller, or the API server, has been faster than the undo.
            let is_replaceable = change.version().is_derived()
                || matches!(change.role(), Role::IpAddress | Role::Endpoints);
            if let Some(reason) = self.skipped.remove(&change.id)
                && !is_replaceable
            {
                warnings.add(Warning::LeftOut(reason.clone()), &change.id);
                left_out.push(LeftOut { id: change.id.clone(), reason, is_conflict: false });
            }
        }
        Ok(Written { revision: self.store.revision, left_out, warnings: warnings.describe() })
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
        let hint = format!("to complete it, repeat the undo to revision {}", self.plan.to);
        Error { detail, ..error }.effect_unknown().hint(hint)
    }

    async fn write_all(&mut self) -> Result<(), Error> {
        let plan = self.plan;
        let mut changes = plan.changes.clone();
        self.write_waves(&changes).await?;

        let is_revived =
            |change: &&Change| change.role().is_container() && change.cancels_deletion();
        for container in plan.changes.iter().filter(is_revived) {
            // Until the API server has seen the container, it refuses new objects in it.
            tokio::time::sleep(order::PAUSE).await;
            let latecomers = Box::pin(latecomers::find(&self.store.call, plan, container)).await?;
            self.write_waves(&latecomers).await?;
            changes.extend(latecomers);
            if container.role() == Role::Namespace {
                wake::wake(&mut self.store, &plan.selection.registry, &container.id.name).await?;
            }
        }
        self.write_stopping_pods(&changes).await?;

        // These claims and Secrets were written before their owners, whose controllers would otherwise have created empty claims
        // and new passwords. So they still lack their `ownerReferences`.
        changes.retain(Change::precedes_owners);
        // The garbage collector must have seen the owners before it sees a reference to them.
        if !changes.is_empty() {
            tokio::time::sleep(order::PAUSE).await;
        }
        for change in &changes {
            self.give_back_owners(change).await?;
        }
        // The mark is the additional key by which `remex kube log` recognizes the writes of an undo.
        self.store.remove_mark().await
    }

    /// Writes all changes except those of stopping Pods.
    async fn write_waves(&mut self, changes: &[Change]) -> Result<(), Error> {
        let changes = Vec::from_iter(changes.iter().filter(|change| !change.is_stopping).cloned());
        let mut pause = Duration::ZERO;
        for wave in compute(move || order::waves(&changes)).await? {
            tokio::time::sleep(pause).await;
            let start = Instant::now();
            for change in &wave {
                self.write_one(change).await?;
            }
            pause = order::pause(&wave, start.elapsed());
        }
        Ok(())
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
                bitmaps.push((key, record, Value::raw(bytes)));
            }
        }
        let key = change.key.clone();
        let current = change.current.clone();
        let new = compute(move || value::of_change(&change)).await?;
        let mut replacements =
            vec![Replacement { key, old: current.as_ref().map(|version| &version.record), new }];
        for (key, record, value) in &bitmaps {
            replacements.push(Replacement {
                key: key.clone(),
                old: Some(record),
                new: Some(value.clone()),
            });
        }
        self.store.replace(replacements).await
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
                    let reason = "it is still stopping; repeat the undo when it has gone";
                    self.skipped.insert(change.id.clone(), reason.to_owned());
                    break;
                }
                tokio::time::sleep(STOP_POLL_INTERVAL).await;
            }
        }
        // A kubelet forgets a removed Pod in its next cleanup. Until then, it would treat the same UID as finished.
        if !gone.is_empty() {
            tokio::time::sleep(2 * order::PAUSE).await;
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
            let replacement = Replacement {
                key: change.key.clone(),
                old: Some(&newest.record),
                new: Some(value),
            };
            if self.store.replace(vec![replacement]).await? {
                return Ok(());
            }
        }
        Err(outdated(&change.id))
    }

    /// Returns the changes that must still be written, with the newest versions of their objects.
    async fn find_open(&mut self, changes: &[Change]) -> Result<Vec<Change>, Error> {
        let Some(first) = changes.first() else { return Ok(Vec::new()) };
        let skips_conflicts = self.plan.options.skips_conflicts;
        let mut reader = self.store.read_newest(&first.key).await?;
        let mut open = Vec::new();
        let mut first_outdated = None;
        for change in changes {
            let current = read_again(&reader, change).await?;
            let step = match Progress::of(change, current.as_deref()) {
                Progress::Done => Step::Nothing,
                Progress::Open => match find_obstacle(change, &self.skipped) {
                    Some(reason) => Step::Skip(reason),
                    None => Step::Write(Box::new(Change { current, ..change.clone() })),
                },
                Progress::Superseded => carry_over(change, current).await?,
                Progress::Outdated if skips_conflicts => {
                    Step::Skip("it has changed since the preview".to_owned())
                }
                Progress::Outdated => {
                    // A taken address is the better explanation, so the search goes on.
                    first_outdated.get_or_insert(&change.id);
                    Step::Nothing
                }
            };
            match step {
                Step::Nothing => {}
                Step::Write(change) => open.push(*change),
                Step::Skip(reason) => drop(self.skipped.insert(change.id.clone(), reason)),
            }
        }
        let conflicts = addresses::conflicts(&mut reader, &open).await?;
        if !skips_conflicts {
            refuse_conflicts(&Vec::from_iter(
                conflicts.iter().map(|object| object.reason.clone()),
            ))?;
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
    let id = change.id.clone();
    let at = reader.at;
    compute(move || Some(Arc::new(Version::decode(id, record, at)))).await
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

/// Handles an object that a controller has replaced since the plan. If Kubernetes creates it automatically, the replacement
/// gets the settings of the user.
async fn carry_over(change: &Change, newest: Option<Arc<Version>>) -> Result<Step, Error> {
    let automatic = newest.filter(|version| version.is_automatic);
    let (Some(newest), Some(earlier)) = (automatic, change.earlier.clone()) else {
        return Ok(Step::Skip("a controller has created a replacement".to_owned()));
    };
    let replacement = Arc::clone(&newest);
    let settings = compute(move || Settings::carry_over(&replacement, &earlier)).await?;
    if !settings.lost.is_empty() {
        return Ok(Step::Skip(format!(
            "Kubernetes has created it again, without the earlier {}",
            settings.lost.join(", ")
        )));
    }
    let Some(completed) = settings.completed else { return Ok(Step::Nothing) };
    let completion =
        Change { current: Some(newest), earlier: Some(Arc::new(completed)), ..change.clone() };
    Ok(Step::Write(Box::new(completion)))
}

fn outdated(id: &ObjectId) -> Error {
    let detail = format!("{} has changed since the preview", id.describe());
    Error::new(ErrorCode::RevisionMismatch, detail)
        .hint("look at the changes again, and repeat the undo")
}
