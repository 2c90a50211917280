//! Gives one object, one kind or one namespace its earlier state, while the API server and the controllers run.
//!
//! - `reader` reads the objects of one moment from the store or from a `backup`.
//! - `plan` compares two moments, and adds what the objects need. `addresses` has the rules for Services.
//! - `order` sorts the changes, so that the controllers do not work against them.
//! - `write` applies them one by one, and `warnings` describes what the user must know.
//!
//! Invariants:
//! - The changes depend only on the request and two revisions. So every node computes the changes that a preview has shown, and
//!   keeps nothing between requests.
//! - Each write has the condition that its object is still as it was read. An object that already has its earlier state is skipped,
//!   so a repeated request completes an interrupted one.
//! - A deleted object gets its stored bytes back, including its UID.
//!
//! An undo is not atomic, because the controllers must see some objects before others.

mod addresses;
mod backup;
mod edit;
mod order;
mod plan;
mod reader;
#[cfg(test)]
mod tests;
mod version;
mod warnings;
mod write;

use std::sync::Arc;
use std::time::Duration;

use remex_model::{Consistency, Error, ErrorCode, Key, KeyRange, List, Moment, Revision};
use remex_ops::{Call, compute, history};

pub use self::backup::{Backup, Extract, extract};
use self::plan::Planner;
use self::reader::{Reader, Source};
use self::version::{Role, Version};
pub use self::write::Writer;
use crate::{Object, ObjectDifference, ObjectId, Selection, Selector, View};

/// [`Plan::differences`] ends after this number of objects, or after this size.
const DIFFERENCES_MAX: usize = 50;
const DIFFERENCE_BYTES_MAX: usize = 1024 * 1024;

/// A request to give objects their earlier state.
#[derive(Clone, Debug)]
pub struct Undo {
    /// The objects. It must name a kind or a namespace.
    pub selector: Selector,
    /// The moment whose state the objects get. With a backup, it is the revision at which that was read.
    pub to: Moment,
    /// The earlier objects, if they do not come from the history.
    pub backup: Option<Extract>,
    /// The [`Plan::revision`] of a preview. The plan then has the changes of this preview.
    pub if_revision: Option<Revision>,
    /// Whether an object gets its `deletionTimestamp` back, instead of its state before the deletion began.
    pub keeps_deleting: bool,
}

/// What an undo does with an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// The object gets its earlier fields.
    Change,
    /// The object did not exist yet.
    Delete,
    /// The object is deleted, or is being deleted.
    Restore,
}

impl Action {
    /// Returns the name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Change => "change",
            Self::Delete => "delete",
            Self::Restore => "restore",
        }
    }
}

/// The change of one object.
#[derive(Clone, Debug)]
pub struct Change {
    /// The object.
    pub id: ObjectId,
    /// Its key.
    pub key: Key,
    /// Why the undo includes an object that the request does not select.
    pub reason: Option<String>,
    current: Option<Arc<Version>>,
    earlier: Option<Arc<Version>>,
    /// The owners that the undo restores too.
    owners: Vec<ObjectId>,
    /// The object that must be written first, because this one is released without it.
    user: Option<ObjectId>,
}

impl Change {
    /// Returns what happens to the object.
    pub fn action(&self) -> Action {
        match (&self.current, &self.earlier) {
            (_, None) => Action::Delete,
            (Some(current), Some(earlier)) if !current.is_deleting || earlier.is_deleting => {
                Action::Change
            }
            (_, Some(_)) => Action::Restore,
        }
    }

    /// Returns the kind of the object, such as `Deployment`.
    pub fn kind(&self) -> &str {
        let resource = &self.id.resource;
        resource.kind().or(self.version().kind.as_deref()).unwrap_or(resource.plural())
    }

    /// Returns the version that is written or deleted.
    fn version(&self) -> &Version {
        self.earlier.as_ref().or(self.current.as_ref()).expect("one side of a change exists")
    }

    fn role(&self) -> Role {
        Role::of(&self.id.resource)
    }

    fn cancels_deletion(&self) -> bool {
        self.current.is_some() && self.action() == Action::Restore
    }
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
    /// What the user must know before the changes are written.
    pub warnings: Vec<String>,
    /// The objects that the request names.
    pub selection: Selection,
    /// The time to wait before the first write: see [`order::collector_delay`].
    delay: Duration,
}

impl Undo {
    /// Finds the changes. The caller needs the permission to read the objects and what they need.
    ///
    /// # Errors
    /// - [`ErrorCode::Conflict`] if a name, an address or a volume has been taken since.
    /// - [`ErrorCode::KeyNotFound`] if no selected object exists at either moment.
    /// - [`ErrorCode::Compacted`] if the earlier state is no longer stored.
    pub async fn plan(&self, call: &Call) -> Result<Plan, Error> {
        let selection = match &self.backup {
            Some(backup) => backup::resolve(backup, Revision::default(), &self.selector).await?,
            None => self.selector.resolve(call, Consistency::Linearizable).await?,
        };
        check_selection(&selection)?;
        let (registry, range) = (&selection.registry, history_range(&selection));
        let newest = newest_revision(call, range.clone()).await?;
        let call = &call.clone().with_follow_up(true);
        let revision = self.if_revision.unwrap_or(newest);
        let (source, to) = match (&self.backup, self.to) {
            (Some(backup), Moment::Revision(to)) => (Source::Backup(backup), Revision(to)),
            (Some(_), _) => {
                let detail = "an undo from a backup needs the revision of the backup, not a time";
                return Err(Error::new(ErrorCode::BadRequest, detail));
            }
            (None, to) => {
                let to = history::resolve(call, &range, to, Consistency::Stale).await;
                (Source::Store(call), to.map_err(with_backup_hint)?)
            }
        };
        let current = Reader::new(Source::Store(call), registry, revision);
        let earlier = Reader::new(source, registry, to).before_deletions(!self.keeps_deleting);
        let planned = Box::pin(Planner::new(&selection, current, earlier).run()).await;
        let (mut changes, mut warnings) = planned.map_err(with_backup_hint)?;
        changes
            .sort_by_key(|it| (it.action(), !it.role().is_container(), it.version().has_owner()));
        let delay = order::collector_delay(call, &changes).await?;
        warnings.extend(warnings::of_changes(&changes, delay));
        Ok(Plan { to, revision, changes, warnings, selection, delay })
    }
}

impl Plan {
    /// Returns how the first changes alter their objects. Values of Secrets are masked.
    ///
    /// # Errors
    /// [`ErrorCode::Draining`] if the runtime is shutting down.
    pub async fn differences(&self) -> Result<Vec<ObjectDifference>, Error> {
        let changes: Vec<_> = self.changes.iter().take(DIFFERENCES_MAX).cloned().collect();
        compute(move || {
            let (mut differences, mut bytes) = (Vec::new(), 0);
            for Change { current, earlier, .. } in changes {
                let [old, new] = [current, earlier].map(|side| Object::decode(side?.bytes()));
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

    /// Returns whether the undo of this plan needs [`Undo::keeps_deleting`].
    pub fn cancels_deletions(&self) -> bool {
        self.changes.iter().any(Change::cancels_deletion)
    }

    /// Returns the keys that the plan may write.
    pub fn keys(&self) -> Vec<Key> {
        let objects = self.changes.iter().map(|change| change.key.clone());
        objects.chain(addresses::bitmap_keys(&self.selection.registry, &self.changes)).collect()
    }
}

fn check_selection(selection: &Selection) -> Result<(), Error> {
    let detail = match selection.parts.first().map(|part| &part.resource) {
        None if selection.namespace.is_none() => {
            "an undo needs an object, a kind or a namespace".to_owned()
        }
        Some(resource) if Role::of(resource) == Role::Transient => {
            format!("an undo leaves out {resource}, because only their newest state is of use")
        }
        _ => return Ok(()),
    };
    Err(Error::new(ErrorCode::BadRequest, detail).hint("to find the objects: remex kube log"))
}

/// Returns a range whose history is as long as that of the objects. Events and leases have a shorter one.
fn history_range(selection: &Selection) -> KeyRange {
    match (selection.parts.first(), &selection.namespace) {
        (None, Some(name)) => KeyRange::single(&selection.registry.key(&ObjectId::namespace(name))),
        _ => selection.range(),
    }
}

/// Returns a revision that includes all acknowledged writes. The node can then read it without the leader.
async fn newest_revision(call: &Call, range: KeyRange) -> Result<Revision, Error> {
    let list = List { range, limit: 1, keys_only: true, ..List::default() };
    Ok(call.list(list, Consistency::Linearizable).await?.revision)
}

fn with_backup_hint(error: Error) -> Error {
    match error.code {
        ErrorCode::Compacted => error.hint(
            "choose a later moment, or take the objects from a backup with the option --from-backup",
        ),
        _ => error,
    }
}

/// Names an object in a message.
fn describe(id: &ObjectId) -> String {
    match &id.namespace {
        Some(namespace) => format!("{id} in {namespace}"),
        None => id.to_string(),
    }
}

/// Returns the refusal of an undo, unless there are no reasons.
fn refuse_conflicts(reasons: &[String]) -> Result<(), Error> {
    const SHOWN_MAX: usize = 5;
    if reasons.is_empty() {
        return Ok(());
    }
    let (shown, others) = reasons.split_at(reasons.len().min(SHOWN_MAX));
    let more =
        if others.is_empty() { String::new() } else { format!("; and {} more", others.len()) };
    Err(Error::new(ErrorCode::Conflict, format!("cannot undo: {}{more}", shown.join("; ")))
        .hint("delete the newer object with kubectl, or undo only the other kinds or objects"))
}
