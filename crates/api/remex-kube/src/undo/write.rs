//! [`Writer`]: applies a plan, with one revision for each object.
//!
//! A client of Kubernetes resumes its watch after the last resource version that it has seen. If objects shared a revision, a
//! controller could miss some of them permanently.

use std::collections::BTreeSet;
use std::time::Instant;

use remex_model::{
    Command, Condition, Error, ErrorCode, Key, KeyRange, Outcome, Predicate, Record, Revision,
    Value, Write,
};
use remex_ops::{Call, compute};

use super::reader::{Reader, Source};
use super::version::{Role, Version};
use super::warnings::{Warning, Warnings};
use super::{Action, Change, Plan, addresses, describe, edit, order, refuse_conflicts};
use crate::ObjectId;

/// A write is tried this often while controllers write the status of its object.
const ATTEMPTS_MAX: u32 = 16;

/// What remains to do for a change.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Open,
    Done,
    /// A controller has replaced or changed the object, and its version stays.
    Superseded,
    /// The object is no longer as the plan has shown it.
    Outdated,
}

/// A plan that was still possible a moment ago.
#[derive(Debug)]
pub struct Writer<'a> {
    call: Call,
    plan: &'a Plan,
    superseded: BTreeSet<ObjectId>,
    written: usize,
    revision: Revision,
    before: Revision,
}

impl<'a> Writer<'a> {
    /// Waits for the garbage collector if necessary, and checks all changes against the newest state.
    ///
    /// # Errors
    /// [`ErrorCode::RevisionMismatch`] if an object has changed, and [`ErrorCode::Conflict`] if an address has been taken.
    pub async fn prepare(call: &Call, plan: &'a Plan) -> Result<Self, Error> {
        tokio::time::sleep(plan.delay.min(order::DELAY_MAX)).await;
        let (call, revision) = (call.clone().with_follow_up(true), plan.revision);
        let superseded = BTreeSet::new();
        let mut writer = Self { call, plan, superseded, written: 0, revision, before: revision };
        // If some changes are not open, an earlier attempt may have written them, so `before` stays the revision of the plan.
        if writer.find_open(&plan.changes).await?.len() == plan.changes.len() {
            writer.before = writer.revision;
        }
        Ok(writer)
    }

    /// Returns a revision before the first write. An undo to it takes the changes back.
    pub fn before(&self) -> Revision {
        self.before
    }

    /// Writes the changes, and returns a revision that has all of them, with warnings about objects that were left out.
    ///
    /// # Errors
    /// See [`Writer::prepare`] and [`Call::write`]. The effect is unknown if some objects were written.
    pub async fn write(mut self) -> Result<(Revision, Vec<String>), Error> {
        match self.write_waves().await {
            Ok(()) => {
                let mut warnings = Warnings::default();
                let objects =
                    self.superseded.iter().filter(|id| Role::of(&id.resource) != Role::IpAddress);
                objects.for_each(|id| warnings.add(Warning::Replaced, id));
                Ok((self.revision, warnings.describe()))
            }
            Err(error) if self.written == 0 => Err(error),
            Err(error) => {
                let (written, total) = (self.written, self.plan.changes.len());
                let detail = format!(
                    "the undo stopped after {written} of {total} objects: {}",
                    error.detail
                );
                let hint = format!("to complete it, repeat the undo to revision {}", self.plan.to);
                Err(Error { detail, ..error }.effect_unknown().hint(hint))
            }
        }
    }

    async fn write_waves(&mut self) -> Result<(), Error> {
        let changes = self.plan.changes.clone();
        let mut pause = None;
        for wave in compute(move || order::waves(&changes)).await? {
            if let Some(pause) = pause {
                tokio::time::sleep(pause).await;
            }
            let start = Instant::now();
            for change in &wave {
                self.write_one(change).await?;
            }
            pause = Some(order::pause(&wave, start.elapsed()));
        }
        Ok(())
    }

    async fn write_one(&mut self, change: &Change) -> Result<(), Error> {
        for _ in 0..ATTEMPTS_MAX {
            let open = self.find_open(std::slice::from_ref(change)).await?;
            if open.is_empty() {
                return Ok(());
            }
            match self.call.write(self.command(open).await?).await? {
                Outcome::Written(written) => {
                    (self.written, self.revision) = (self.written + 1, written.revision);
                    return Ok(());
                }
                Outcome::Failed { failure, .. } => return Err(failure.into()),
                Outcome::Refused(_) | Outcome::KeyReused { .. } => {}
            }
        }
        Err(outdated(&change.id))
    }

    /// Returns the changes that must still be written, with the newest versions of their objects.
    async fn find_open(&mut self, changes: &[Change]) -> Result<Vec<Change>, Error> {
        let Some(first) = changes.first() else { return Ok(Vec::new()) };
        self.revision = super::newest_revision(&self.call, KeyRange::single(&first.key)).await?;
        let mut newest =
            Reader::new(Source::Store(&self.call), &self.plan.selection.registry, self.revision);
        let (mut open, mut first_outdated) = (Vec::new(), None);
        for change in changes {
            let current = newest.refresh(change).await?;
            let has_lost_owner = change.owners.iter().any(|it| self.superseded.contains(it));
            match progress(change, current.as_deref()) {
                Progress::Open if !has_lost_owner => {
                    open.push(Change { current, ..change.clone() })
                }
                Progress::Done => {}
                Progress::Open | Progress::Superseded => {
                    self.superseded.extend([change.id.clone()])
                }
                Progress::Outdated => first_outdated = first_outdated.or(Some(&change.id)),
            }
        }
        refuse_conflicts(&addresses::conflicts(&mut newest, &open).await?)?;
        first_outdated.map_or(Ok(open), |id| Err(outdated(id)))
    }

    async fn command(&self, changes: Vec<Change>) -> Result<Command, Error> {
        let mut command = Command::default();
        for key in addresses::bitmap_keys(&self.plan.selection.registry, &changes) {
            if let Some(record) = Source::Store(&self.call).get(&key, self.revision).await?
                && let Some(bitmap) = addresses::update_bitmap(&record.value.bytes, &changes)
            {
                replace(&mut command, key, Some(&record), Some(Value::raw(bitmap)));
            }
        }
        compute(move || {
            for Change { key, current, earlier, .. } in changes {
                let value =
                    earlier.map(|earlier| edit::value_to_write(current.as_deref(), &earlier));
                replace(&mut command, key, current.as_ref().map(|it| &it.record), value);
            }
            command
        })
        .await
    }
}

fn progress(change: &Change, newest: Option<&Version>) -> Progress {
    let (action, version) = (change.action(), change.version());
    let Some(newest) = newest else {
        return match action {
            Action::Restore => Progress::Open,
            Action::Delete => Progress::Done,
            Action::Change if version.is_derived() => Progress::Superseded,
            Action::Change => Progress::Outdated,
        };
    };
    if !newest.is_same_object(version) {
        return if newest.replaces(version) { Progress::Superseded } else { Progress::Outdated };
    }
    let is_as_shown = change.current.as_ref().is_some_and(|shown| shown.has_content_of(newest));
    match action {
        _ if is_as_shown => Progress::Open,
        Action::Restore | Action::Delete if newest.is_deleting => Progress::Open,
        Action::Delete if newest.replaces(version) => Progress::Open,
        // Only an earlier attempt can have brought the UID back.
        Action::Restore => Progress::Done,
        Action::Change if newest.has_content_of(version) => Progress::Done,
        Action::Change if version.is_derived() => Progress::Superseded,
        Action::Change | Action::Delete => Progress::Outdated,
    }
}

/// Adds a put or a delete, with the condition that the key still has its old record.
fn replace(command: &mut Command, key: Key, old: Option<&Record>, new: Option<Value>) {
    let test = old.map_or(Predicate::Absent, |old| Predicate::Revision(old.mod_revision));
    command.conditions.push(Condition { key: key.clone(), test });
    command.writes.push(match new {
        Some(value) => Write::Put { key, value, lease: 0 },
        None => Write::Delete { key },
    });
}

fn outdated(id: &ObjectId) -> Error {
    let detail = format!("{} has changed since the preview", describe(id));
    Error::new(ErrorCode::RevisionMismatch, detail)
        .hint("look at the changes again, and repeat the undo")
}
