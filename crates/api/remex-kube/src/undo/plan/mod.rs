//! [`Planner`]: decides which objects an undo writes, and which it leaves out.
//!
//! Each file of this folder is one step, and [`Planner::build`] has their order.
//!
//! An object that is left out can make others useless or harmful: a Pod without its owner, a StatefulSet without its claims.
//! Instead of taking such changes back one by one, the planner builds the plan again, in *rounds*, until nothing more is left out.
//! This reads nothing twice, because the readers keep their objects.

mod belongings;
mod compare;
mod controllers;
mod danger;
mod data;
mod doomed;
mod formats;
mod needs;
mod omissions;
pub(super) mod order;
mod revert;
mod select;
mod status;
mod uids;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use remex_model::{Error, ErrorCode, Revision};

use self::formats::Formats;
use super::facts::{Role, Version};
use super::read::Reader;
use super::read::survey::Survey;
use super::warnings::{Warning, Warnings};
use super::{Action, Change, Options, addresses, refuse_conflicts};
use crate::{ObjectId, Resource, Selection};

/// Each round follows at least one level of owners, or one step from an object to its user.
const ROUNDS_MAX: usize = 16;

/// The state that an undo should reach.
#[derive(Debug)]
pub(super) struct Goal {
    /// What the user has written.
    pub(super) requested: Selection,
    /// Where the objects are. For an entry of `remex kube log`, this comes from the history, and `requested` only restricts it.
    pub(super) selection: Selection,
    /// The revision whose state the objects get.
    pub(super) to: Revision,
    /// For the undo of one entry of `remex kube log` or one operation of Helm, its last revision. Later changes of the objects stay.
    pub(super) entry: Option<Revision>,
    /// If the entry is an undo, the objects that it has written. They replace `selection`.
    pub(super) reversed: BTreeMap<ObjectId, Span>,
    /// The objects that were deleted in the same moments as the entry, each with the last revision at which it was intact.
    pub(super) deleted_together: BTreeMap<ObjectId, Revision>,
    /// Whether these deletions go on beyond the time that was searched.
    pub(super) is_series_cut_short: bool,
    pub(super) options: Options,
}

/// The revisions that enclose the writes of one object.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    pub(super) before: Revision,
    pub(super) after: Revision,
}

impl Goal {
    pub(super) fn new(requested: Selection, to: Revision, options: Options) -> Self {
        let selection = requested.clone();
        Self {
            requested,
            selection,
            to,
            entry: None,
            reversed: BTreeMap::new(),
            deleted_together: BTreeMap::new(),
            is_series_cut_short: false,
            options,
        }
    }

    /// Returns whether the user's own words have the kind of an object. Neither `all` nor the revision of an entry counts.
    pub(super) fn is_kind_requested(&self, id: &ObjectId) -> bool {
        self.requested.parts.iter().any(|part| !part.is_implied && part.contains(id))
    }
}

/// An object that differs from its earlier state, and that the undo does not write.
#[derive(Clone, Debug)]
pub struct LeftOut {
    /// The object. The name `*` stands for the unknown objects of a kind.
    pub id: ObjectId,
    /// A clause that follows the word "because".
    pub reason: String,
    /// The kind of the reason.
    pub obstacle: Obstacle,
}

/// Why an object is left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// A newer object or change is in the way, and the user must decide whether the undo goes on.
    Conflict,
    /// A newer object has the name, but does not stop the undo.
    Replaced,
    /// Writing the object would do harm, or Remex cannot see whether it would.
    Harm,
}

impl LeftOut {
    pub(super) fn new(id: &ObjectId, reason: impl Into<String>, obstacle: Obstacle) -> Self {
        Self { id: id.clone(), reason: reason.into(), obstacle }
    }
}

/// The result of a [`Planner`].
pub(super) struct Planned {
    pub(super) changes: Vec<Change>,
    pub(super) left_out: Vec<LeftOut>,
    pub(super) warnings: Warnings,
}

/// The two versions of an object.
struct Sides {
    current: Option<Arc<Version>>,
    earlier: Option<Arc<Version>>,
}

impl Sides {
    fn update(current: &Arc<Version>, wanted: impl Into<Arc<Version>>) -> Self {
        Self { current: Some(Arc::clone(current)), earlier: Some(wanted.into()) }
    }

    fn deletion(current: Arc<Version>) -> Self {
        Self { current: Some(current), earlier: None }
    }
}

pub(super) struct Planner<'a> {
    goal: &'a Goal,
    current: Reader<'a>,
    earlier: Reader<'a>,
    /// A summary of the objects that have changed in the whole cluster. Not every plan needs it, so it is taken at its first use.
    survey: Option<Arc<Survey>>,
    /// A summary of the current objects that the restored and deleted ones can own, also taken at its first use.
    neighbors: Option<Arc<Survey>>,
    formats: Formats,
    /// The objects that are left out, in all rounds so far. `None` stands for an object that a controller will replace, so the
    /// user need not hear of it.
    left_out: BTreeMap<ObjectId, Option<LeftOut>>,
    /// The changes of this round.
    changes: BTreeMap<ObjectId, Change>,
    /// The changed objects whose needs, such as their namespace, their owners and their claims, are not yet added.
    open: Vec<ObjectId>,
    /// The warnings of this round.
    warnings: Warnings,
}

impl<'a> Planner<'a> {
    pub(super) fn new(goal: &'a Goal, current: Reader<'a>, earlier: Reader<'a>) -> Self {
        Self {
            goal,
            current,
            earlier,
            survey: None,
            neighbors: None,
            formats: Formats::default(),
            left_out: BTreeMap::new(),
            changes: BTreeMap::new(),
            open: Vec::new(),
            warnings: Warnings::default(),
        }
    }

    pub(super) async fn run(mut self) -> Result<Planned, Error> {
        let selected = Box::pin(self.select()).await?;
        let warnings_of_selection = self.warnings.clone();
        for _ in 0..ROUNDS_MAX {
            let left_out_before = self.left_out.len();
            self.changes.clear();
            self.warnings = warnings_of_selection.clone();
            Box::pin(self.build(&selected.objects)).await?;
            if self.left_out.len() == left_out_before {
                Box::pin(self.update_statuses()).await?;
                Box::pin(self.name_other_parts(&selected)).await?;
                let vanished = Box::pin(self.name_lost_changes()).await?;
                Box::pin(self.add_doomed()).await?;
                Box::pin(self.assign_uids(&vanished)).await?;
                self.mark_replaceable().await?;
                self.leave_out_compacted();
                return self.finish();
            }
        }
        let detail = "cannot undo: too many objects depend on others that cannot come back";
        Err(Error::new(ErrorCode::Conflict, detail).hint("select fewer objects"))
    }

    /// Fails if objects that are newer than a list make one of its rows harmful. The planner must read the newest state.
    pub(super) async fn recheck(mut self, changes: &[Change]) -> Result<(), Error> {
        let rows = changes.iter().filter(|change| !change.is_doomed);
        self.changes = rows.map(|change| (change.id.clone(), change.clone())).collect();
        Box::pin(self.protect_data()).await?;
        self.keep_containers_with_contents().await?;
        self.leave_out_dropped_versions().await?;
        self.leave_out_with_lost_needs(changes).await?;
        let detail = match (self.left_out.values().flatten().next(), self.open.first()) {
            (Some(object), _) => format!(
                "since the preview, {} can no longer be undone, because {}",
                object.id.describe(),
                object.reason
            ),
            (None, Some(id)) => format!(
                "Kubernetes would also delete {}, which the preview has not shown",
                id.describe()
            ),
            (None, None) => return Ok(()),
        };
        Err(Error::new(ErrorCode::RevisionMismatch, detail)
            .hint("look at the changes again, and repeat the undo"))
    }

    /// One round. In `selected`, an object that is only part of a selected namespace or definition has a reason that says so.
    async fn build(&mut self, selected: &BTreeMap<ObjectId, Option<String>>) -> Result<(), Error> {
        for (id, reason) in selected {
            self.compare(id, reason.clone()).await?;
        }
        self.leave_to_controllers().await?;
        self.complete_interrupted_undo(selected.keys()).await?;
        self.add_releases().await?;
        self.add_dependents(selected.keys()).await?;
        // The belongings, which are the dependents and the parts of Helm releases, have needs too, so they come first. In the reverse
        // order, an owner that is restored only as a need would bring back all its other dependents.
        while let Some(id) = self.open.pop() {
            self.add_needs(&id).await?;
        }
        Box::pin(self.protect_data()).await?;
        // A deletion that this has added can release the addresses of a Service.
        while let Some(id) = self.open.pop() {
            self.add_needs(&id).await?;
        }
        self.leave_out_pods_without_future().await?;
        self.keep_containers_with_contents().await?;
        self.leave_out_unreadable().await?;
        let changes = Vec::from_iter(self.changes.values().cloned());
        for conflict in addresses::conflicts(&mut self.current, &changes).await? {
            self.leave_out(conflict);
        }
        Ok(())
    }

    /// Returns the plan, or fails if it has conflicts that the user has not chosen to skip.
    fn finish(mut self) -> Result<Planned, Error> {
        let left_out = Vec::from_iter(self.left_out.into_values().flatten());
        if !self.goal.options.skips_conflicts {
            refuse_conflicts(&left_out)?;
        }
        for object in &left_out {
            self.warnings.add(Warning::LeftOut(object.reason.clone()), &object.id);
        }
        Ok(Planned {
            changes: self.changes.into_values().collect(),
            left_out,
            warnings: self.warnings,
        })
    }

    async fn read(&mut self, id: &ObjectId) -> Result<Sides, Error> {
        Ok(Sides { current: self.current.get(id).await?, earlier: self.earlier.get(id).await? })
    }

    /// Adds a change, and queues the search for its needs. `reason` tells why the undo includes an object that is not selected.
    fn add(&mut self, id: &ObjectId, reason: Option<String>, sides: Sides) {
        let change = Change::new(id, &self.goal.selection.registry, sides.current, sides.earlier);
        self.changes.insert(id.clone(), Change { reason, ..change });
        self.open.push(id.clone());
    }

    /// The first reason for an object stays, because it is the cause of any later one.
    fn leave_out(&mut self, object: LeftOut) {
        self.changes.remove(&object.id);
        self.left_out.entry(object.id.clone()).or_insert(Some(object));
    }

    fn leave_out_because(&mut self, id: &ObjectId, reason: impl Into<String>) {
        self.leave_out(LeftOut::new(id, reason, Obstacle::Harm));
    }

    fn leave_out_conflict(&mut self, id: &ObjectId, reason: String) {
        self.leave_out(LeftOut::new(id, reason, Obstacle::Conflict));
    }

    /// Leaves out an object that its controller creates again when it is needed.
    fn leave_out_silently(&mut self, id: &ObjectId) {
        self.changes.remove(id);
        self.left_out.entry(id.clone()).or_insert(None);
    }

    /// Returns whether the user has excepted an object, or the planner has left it out.
    fn is_excluded(&self, id: &ObjectId) -> bool {
        let is_compacted = self.earlier.compacted.contains(&id.resource)
            || self.current.compacted.contains(&id.resource);
        is_compacted || self.left_out.contains_key(id) || self.goal.selection.excepts(id)
    }

    /// Names the selected kinds whose history is too short, unless controllers make all their objects.
    fn leave_out_compacted(&mut self) {
        let compacted: BTreeSet<Resource> = &self.earlier.compacted | &self.current.compacted;
        for resource in compacted {
            let is_replaceable = matches!(
                Role::of(&resource),
                Role::EndpointSlice | Role::IpAddress | Role::ControllerRevision
            );
            let id = ObjectId { resource, namespace: None, name: "*".to_owned() };
            if !is_replaceable && !self.goal.selection.excepts(&id) {
                self.leave_out_because(&id, "the history of this kind does not go back so far; --except with the kind goes on without it");
            }
        }
    }

    /// Returns whether the user's options admit a version.
    fn is_requested(&self, version: &Version) -> bool {
        let requested = &self.goal.requested;
        requested.contains(&version.id)
            && requested.matches_facts(&version.labels, version.release.as_ref())
    }

    /// Returns whether the user has written the kind of an object, or the revision of its entry. `all` does not count.
    fn is_kind_selected(&self, id: &ObjectId) -> bool {
        self.goal.selection.parts.iter().any(|part| !part.is_implied && part.contains(id))
    }

    /// Returns whether the user has written the name of an object, or the revision of its entry.
    fn is_named(&self, id: &ObjectId) -> bool {
        self.goal.selection.parts.iter().any(|part| part.name.is_some() && part.contains(id))
    }

    /// Returns whether the plan restores or deletes an object.
    fn comes_or_goes(&self, id: &ObjectId) -> bool {
        self.changes.get(id).is_some_and(|change| change.action() != Action::Change)
    }

    /// Returns copies of some rows, so that the caller can alter the list while it goes through them.
    fn rows(&self, is_wanted: impl Fn(&Change) -> bool) -> Vec<Change> {
        self.changes.values().filter(|change| is_wanted(change)).cloned().collect()
    }

    /// Returns the versions that the plan restores.
    fn restored(&self) -> Vec<Arc<Version>> {
        let restores = self.changes.values().filter(|change| change.action() == Action::Restore);
        restores.map(|change| Arc::clone(change.version())).collect()
    }
}

fn describe_taken_name(id: &ObjectId) -> String {
    format!("the name of {} has been taken by a newer object", id.describe())
}
