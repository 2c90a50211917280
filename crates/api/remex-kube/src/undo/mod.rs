//! Gives objects their earlier state while the API server and the controllers run, so that the application works again.
//!
//! An undo is a list, the [`Plan`]. Each row has an object, the version that it must have now, and the version that it gets.
//! [`Undo::plan`] makes the list, and has all rules of Kubernetes. Everything else only reads it:
//!
//! - A preview shows it, and [`Plan::manifests`] prints it for `kubectl`.
//! - [`Writer`] writes its rows and no other object, and keeps a journal from which a later undo reverses them.
//! - [`Plan::find_missing`] compares it with the store afterward, and [`readiness()`] reports whether its workloads run.
//!
//! Terms:
//! - An *entry* is a revision in the output of `remex kube log`, and has nothing to do with the Raft log.
//! - A *derived* object is made from its owner by a built-in controller, such as the ReplicaSet of a Deployment.
//! - A *record* of Helm is the Secret or ConfigMap in which Helm stores one version of a release.
//! - An *automatic* object is created again by Kubernetes after a deletion, such as the service account `default`.
//! - A *definition* is a CustomResourceDefinition, a *claim* a PersistentVolumeClaim, and a *volume* a PersistentVolume.
//! - A *container* is a namespace or a definition, and its *contents* can exist only while it does. Where the text is about
//!   Pods, the word has its usual meaning.
//! - A *version* is a stored object at one moment. A name such as `v1beta1` is an API version.
//! - The *binding* of a version is the node of a Pod, the volume of a claim, the claim of a volume, or the Service of an address.
//!   `Role::Binding` is something else: a RoleBinding or a ClusterRoleBinding.
//! - An *attachment* exists only for its *holder*, but does not name it as an owner: the volume of a claim, and the `IPAddress`
//!   or the hand-written Endpoints of a Service.
//! - The *needs* of an object are its containers, attachments and owners, and the objects that it uses.
//! - A *survey* reads the objects that have changed since the earlier moment, and keeps a *sketch* of each: its ties to others.
//! - The *goal* is the resolved request: the selection, the earlier revision and the options.
//! - A *round* is one attempt of the planner to build the plan. A *wave* is a group of writes without a pause between them.
//! - The *reason* of a change tells why the undo adds an object that the user has not selected. That of an object that is
//!   *left out* tells why it is not written.
//!
//! Invariants:
//! - The changes depend only on the request and two revisions. So every node computes the changes that a preview has shown, and
//!   keeps nothing between requests.
//! - Each write has the condition that its object is still as it was read. An object that already has its earlier state is skipped,
//!   so a repeated request completes an interrupted one.
//! - A claim, a volume or a container is deleted only if the user has written its kind, also where Kubernetes would do it.
//! - An object that would do harm is left out, and the plan names it with the reason.
//!
//! An undo is not atomic, because the controllers must see some objects before others.

mod addresses;
mod change;
mod check;
mod entry;
mod facts;
mod manifests;
mod plan;
mod pods;
mod read;
mod readiness;
#[cfg(test)]
mod tests;
mod warnings;
mod write;

use remex_model::{Consistency, Error, ErrorCode, Key, KeyRange, Limits, List, Moment, Revision};
use remex_ops::{Call, compute, history};

pub use self::change::{Action, Change};
pub use self::check::Missing;
use self::facts::Role;
use self::facts::uid::stable_hash;
pub use self::manifests::Manifests;
use self::plan::{Goal, Planner};
pub use self::plan::{LeftOut, Obstacle};
pub use self::read::Backup;
pub use self::read::backup::{Extract, extract};
use self::read::{Reader, Source, backup, before};
pub use self::readiness::{ObjectReadiness, Readiness, readiness};
pub use self::write::{Writer, Written};
use crate::{Object, ObjectDifference, ObjectId, Selection, Selector, View};

/// [`Plan::differences`] ends after this number of objects, or after this size.
const DIFFERENCES_MAX: usize = 50;
const DIFFERENCE_BYTES_MAX: usize = 1024 * 1024;

/// A request to give objects their earlier state.
#[derive(Clone, Debug)]
pub struct Undo {
    /// What to take back.
    pub target: Target,
    /// The [`Plan::revision`] of a preview. The plan then has the changes of this preview.
    pub if_revision: Option<Revision>,
    /// How to treat single objects.
    pub options: Options,
}

/// What an undo takes back.
#[derive(Clone, Debug)]
pub enum Target {
    /// All changes of some objects since a moment of the history.
    Since {
        /// It must name a kind, a namespace, labels or a release.
        selector: Selector,
        /// The moment whose state the objects get.
        to: Moment,
    },
    /// All changes of some objects since a backup.
    Backup {
        /// It must name a kind, a namespace, labels or a release.
        selector: Selector,
        /// The earlier objects.
        extract: Extract,
        /// The revision of the backup at which they were read.
        to: Revision,
    },
    /// One entry of the log, with its consequences.
    Entry {
        /// It restricts the objects of the entry.
        selector: Selector,
        /// The revision of the entry.
        revision: Revision,
    },
}

/// The choices of a user. The default has none of them.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// An object gets its `deletionTimestamp` back, instead of its state before the deletion began.
    pub keeps_deleting: bool,
    /// Only deleted objects come back, and no other object is changed or deleted.
    pub restores_only: bool,
    /// An object whose name or address has been taken is left out, instead of stopping the undo.
    pub skips_conflicts: bool,
    /// The user knows that the API server can still read an encryption key or an API version that no current object has.
    pub assumes_readable: bool,
    /// The plan is for [`Plan::manifests`], so the API server will store the objects in its own way.
    pub is_for_kubectl: bool,
}

/// The changes of an [`Undo`].
#[derive(Debug)]
pub struct Plan {
    /// The revision whose state the objects get.
    pub to: Revision,
    /// The revision with which this state was compared.
    pub revision: Revision,
    /// The changes. Those that replace or delete something come first.
    pub changes: Vec<Change>,
    /// The objects that differ, but cannot come back.
    pub left_out: Vec<LeftOut>,
    /// What the user must know before the changes are written. It includes the objects that are left out.
    pub warnings: Vec<String>,
    /// The objects whose [`readiness()`] shows that the undo has worked.
    pub workloads: Vec<ObjectId>,
    /// The Pods that the changes reach only after a restart.
    pub pods_to_restart: Vec<ObjectId>,
    goal: Goal,
    /// The changes in the order of their writes, with a pause after each group.
    waves: Vec<Vec<Change>>,
}

impl Target {
    /// Returns the names that the user has given.
    pub fn selector(&self) -> &Selector {
        match self {
            Self::Since { selector, .. }
            | Self::Backup { selector, .. }
            | Self::Entry { selector, .. } => selector,
        }
    }
}

impl Undo {
    /// Finds the changes. The caller needs the permission to read the objects and what they need.
    ///
    /// # Errors
    /// - [`ErrorCode::Conflict`] if a name, an address or a volume has been taken since, unless [`Options::skips_conflicts`].
    /// - [`ErrorCode::KeyNotFound`] if no selected object exists at either moment.
    /// - [`ErrorCode::Compacted`] if the earlier state is no longer stored.
    pub async fn plan(&self, call: &Call) -> Result<Plan, Error> {
        let planned = Box::pin(self.plan_changes(call)).await;
        planned.map_err(|error| match error.code {
            ErrorCode::Compacted => error.hint(
                "select the objects and take them from a backup with --from-backup and --only-deleted",
            ),
            _ => error,
        })
    }

    async fn plan_changes(&self, call: &Call) -> Result<Plan, Error> {
        let (goal, revision) = Box::pin(self.find_goal(call)).await?;
        // All further reads belong to this request, and count only once for a quota.
        let call = &call.clone().with_follow_up(true);
        let registry = &goal.selection.registry;
        let source = match &self.target {
            Target::Backup { extract, .. } => Source::Backup(extract),
            Target::Since { .. } | Target::Entry { .. } => Source::Store(call),
        };
        let current = Reader::new(Source::Store(call), registry, revision);
        let mut earlier = Reader::new(source, registry, goal.to);
        earlier.skips_deletions = !goal.options.keeps_deleting && goal.reversed.is_empty();
        earlier.deleted_before.clone_from(&goal.deleted_together);
        earlier.deleted_before.retain(|_, intact_at| *intact_at < goal.to);
        let mut planned = Box::pin(Planner::new(&goal, current, earlier).run()).await?;

        let changes = &mut planned.changes;
        // A person reads the top of the list, so it has what can be lost, and then what explains the rest.
        changes
            .sort_by_key(|it| (it.action(), !it.role().is_container(), it.version().has_owner()));
        let history_since = matches!(source, Source::Store(_)).then_some(goal.to);
        let affected =
            Box::pin(pods::find_affected(call, registry, changes, history_since, revision)).await?;
        let unordered = changes.clone();
        let waves = compute(move || plan::order::waves(&unordered)).await?;
        // A derived object has no manifest.
        let is_written =
            |change: &&Change| !goal.options.is_for_kubectl || !change.version().is_derived();
        planned.warnings.add_consequences(changes.iter().filter(is_written));
        let mut warnings = planned.warnings.describe();
        warnings.extend(affected.warnings);
        if !goal.options.is_for_kubectl && !changes.is_empty() {
            check_sizes(changes, call.service().limits().value_bytes_max)?;
            warnings.push(warnings::DIRECT_WRITES.to_owned());
            if !write::can_keep_journal(call, registry).await? {
                warnings.push(warnings::without_journal(registry));
            }
        }
        Ok(Plan {
            to: goal.to,
            revision,
            changes: planned.changes,
            left_out: planned.left_out,
            warnings,
            workloads: affected.workloads,
            pods_to_restart: affected.pods_to_restart,
            goal,
            waves,
        })
    }

    /// Returns the objects and the earlier revision, together with the revision that stands for the present.
    async fn find_goal(&self, call: &Call) -> Result<(Goal, Revision), Error> {
        let options = self.options;
        let follow_up = call.clone().with_follow_up(true);
        let (selection, moment) = match &self.target {
            Target::Since { selector, to } => {
                (selector.resolve(call, Consistency::Linearizable).await?, *to)
            }
            // Only the backup may still have the definition of a kind.
            Target::Backup { selector, extract, to } => {
                (backup::resolve(extract, *to, selector).await?, Moment::Revision(to.get()))
            }
            Target::Entry { selector, revision } => {
                let mut requested = selector.resolve(call, Consistency::Linearizable).await?;
                // The entry has its namespace, so a name without `-n` does not mean `default`.
                if selector.namespace.is_none() {
                    requested.parts.iter_mut().for_each(|part| part.namespace = None);
                }
                let all = requested.registry.range();
                let readable = Source::Store(&follow_up).readable(all.clone()).await?.pop();
                let newest = newest_revision(call, readable.unwrap_or(all)).await?;
                let present = self.if_revision.unwrap_or(newest);
                let mut goal = Goal::new(requested, before(*revision), options);
                Box::pin(entry::complete(&follow_up, &mut goal, *revision, present)).await?;
                return Ok((goal, present));
            }
        };
        check_selection(&selection)?;
        let mut range = history_range(&selection);
        let newest = newest_revision(call, range.clone()).await?;
        if selection.parts.len() > 1 {
            range = selection.longest_history(call).await?.key;
        }
        let to = match &self.target {
            // The revisions of a backup need not exist in this store.
            Target::Backup { to, .. } => *to,
            _ => history::resolve(&follow_up, &range, moment, Consistency::Stale).await?,
        };
        Ok((Goal::new(selection, to, options), self.if_revision.unwrap_or(newest)))
    }
}

impl Plan {
    /// Returns the objects that the undo has compared.
    pub fn selection(&self) -> &Selection {
        &self.goal.selection
    }

    /// Returns how the first changes alter their objects. Values of Secrets are masked.
    ///
    /// # Errors
    /// [`ErrorCode::Draining`] if the runtime is shutting down.
    pub async fn differences(&self) -> Result<Vec<ObjectDifference>, Error> {
        let changes: Vec<_> = self.changes.iter().take(DIFFERENCES_MAX).cloned().collect();
        compute(move || {
            let mut differences = Vec::new();
            let mut bytes = 0;
            for change in changes {
                let old = change.current.and_then(|version| Object::decode(version.bytes()));
                let new = change.earlier.and_then(|version| Object::decode(version.bytes()));
                let difference =
                    ObjectDifference::between(old.as_ref(), new.as_ref(), View::default());
                bytes += difference.memory_bytes();
                differences.push(difference);
                if bytes >= DIFFERENCE_BYTES_MAX {
                    break;
                }
            }
            differences
        })
        .await
    }

    /// Returns whether the undo of this plan needs [`Options::keeps_deleting`].
    ///
    /// That is so if this plan removes a `deletionTimestamp`, which the object must then get back.
    pub fn cancels_deletions(&self) -> bool {
        self.changes.iter().any(Change::cancels_deletion)
    }

    /// Fails if the list would do harm at a later revision. A user can confirm or resume it long after it was made.
    async fn recheck(&self, call: &Call, newest: Revision) -> Result<(), Error> {
        let [current, earlier] = [newest, self.revision]
            .map(|at| Reader::new(Source::Store(call), &self.selection().registry, at));
        Box::pin(Planner::new(&self.goal, current, earlier).recheck(&self.changes)).await
    }

    /// Returns a checksum of the objects and their actions, by which a request makes sure that it gets the list of its preview.
    pub fn digest(&self) -> u32 {
        let rows = self
            .changes
            .iter()
            .flat_map(|change| [change.action().as_str().as_bytes(), change.key.as_bytes()]);
        (stable_hash(rows.flatten().copied()) >> 32) as u32
    }

    /// Returns whether the user has accepted that an object is left out.
    pub fn is_accepted(&self, object: &LeftOut) -> bool {
        self.goal.options.skips_conflicts && object.obstacle != Obstacle::Harm
    }

    /// Returns the keys that the changes write.
    pub fn keys(&self) -> Vec<Key> {
        let mut keys = Vec::from_iter(self.changes.iter().map(|change| change.key.clone()));
        keys.extend(addresses::bitmap_keys(&self.selection().registry, &self.changes));
        keys
    }
}

/// Refuses a list at which the writer would stop halfway.
fn check_sizes(changes: &[Change], bytes_max: usize) -> Result<(), Error> {
    let mut written = changes.iter().filter_map(|change| change.earlier.as_ref());
    let Some(large) = written.find(|version| version.bytes().len() > bytes_max) else {
        return Ok(());
    };
    let error = Limits::value_too_large(large.bytes().len(), bytes_max);
    Err(Error { detail: format!("{}: {}", large.id.describe(), error.detail), ..error })
}

/// Refuses a selection that has no restriction at all, or that names events or leases.
fn check_selection(selection: &Selection) -> Result<(), Error> {
    let refuse = |detail| {
        Error::new(ErrorCode::BadRequest, detail).hint("to find the objects: remex kube log")
    };
    if selection.parts.is_empty()
        && selection.namespace.is_none()
        && !selection.depends_on_content()
    {
        return Err(refuse(
            "an undo needs an object, a kind, a namespace, labels or a release".to_owned(),
        ));
    }
    for part in &selection.parts {
        if Role::of(&part.resource) == Role::Transient {
            let kind = &part.resource;
            return Err(refuse(format!(
                "an undo leaves out {kind}, because only their newest state is of use"
            )));
        }
    }
    Ok(())
}

/// Returns a range whose history is as long as that of the objects. That of the whole registry is shorter, because of events.
fn history_range(selection: &Selection) -> KeyRange {
    if let Some(part) = selection.parts.first() {
        return part.range(&selection.registry);
    }
    let namespace = selection.namespace.as_deref().unwrap_or("default");
    KeyRange::single(&selection.registry.key(&ObjectId::namespace(namespace)))
}

/// Returns a revision that includes all acknowledged writes. The node can then read it without the leader.
async fn newest_revision(call: &Call, range: KeyRange) -> Result<Revision, Error> {
    let list = List { range, limit: 1, keys_only: true, ..List::default() };
    Ok(call.list(list, Consistency::Linearizable).await?.revision)
}

/// Fails if one of the objects is left out because of a conflict.
fn refuse_conflicts(objects: &[LeftOut]) -> Result<(), Error> {
    const SHOWN_MAX: usize = 5;
    let conflicts = objects.iter().filter(|object| object.obstacle == Obstacle::Conflict);
    let reasons = Vec::from_iter(conflicts.map(|object| object.reason.as_str()));
    if reasons.is_empty() {
        return Ok(());
    }
    let (shown, others) = reasons.split_at(reasons.len().min(SHOWN_MAX));
    let mut detail = format!("cannot undo: {}", shown.join("; "));
    if !others.is_empty() {
        detail.push_str(&format!("; and {} more", others.len()));
    }
    Err(Error::new(ErrorCode::Conflict, detail)
        .hint("keep the newer object, and undo only the others with `skip_conflicts`"))
}
