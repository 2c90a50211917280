//! Reads the log and the differences of Kubernetes objects.

use serde::Deserialize;

use crate::{Call, Consistency, HistoryEnd, KubeObjects, Moment, ObjectDifference};

/// Options for reading what has changed in Kubernetes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct KubeChanges {
    /// The objects.
    pub objects: KubeObjects,
    /// The earlier moment. Without it, a log has the whole history, and a diff the last change.
    pub from: Option<Moment>,
    /// The later moment. The default is now.
    pub to: Option<Moment>,
    /// Include heartbeats, events, `status` and `managedFields`.
    pub all: bool,
    /// Count the changes of controllers in the row of their cause. A diff then shows the last row.
    pub fold: bool,
    /// The log has only deletions, and requests for them.
    pub only_deleted: bool,
    /// The log has only the changes of this field manager, or those of `undo`.
    pub manager: Option<String>,
    /// The log has only the changes after this revision. The consequences of earlier ones stay folded.
    pub after: Option<u64>,
    /// Show the values of Secrets.
    pub show_secrets: bool,
    /// Maximum number of changes in a page. The server has a default.
    pub limit: Option<usize>,
    /// Continue after an earlier page. The cursor is the field `next` of that page.
    pub cursor: Option<String>,
    /// Consistency of the read.
    pub consistency: Consistency,
}

impl KubeChanges {
    /// Creates the call that returns a [`KubeLogPage`].
    pub fn log_call(&self) -> Call {
        self.call("/v1/kube/log")
            .query_option("since", self.from)
            .query_option("until", self.to)
            .query_option("deleted", self.only_deleted.then_some(""))
            .query_option("manager", self.manager.as_deref())
            .query_option("after", self.after)
    }

    /// Creates the call that returns a [`KubeDiffPage`].
    pub fn diff_call(&self) -> Call {
        self.call("/v1/kube/diff").query_option("from", self.from).query_option("to", self.to)
    }

    fn call(&self, path: &str) -> Call {
        let parameters = self.objects.parameters().into_iter();
        parameters
            .fold(Call::read(path), |call, (name, value)| call.query(name, &value))
            .query_option("all", self.all.then_some(""))
            .query_option("fold", self.fold.then_some(""))
            .query_option("show_secrets", self.show_secrets.then_some(""))
            .query_option("consistency", self.consistency.parameter())
            .query_option("limit", self.limit)
            .query_option("cursor", self.cursor.as_deref())
    }
}

/// One page of the log. It can be short or empty and still have a [`KubeLogPage::next`].
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct KubeLogPage {
    /// Revision of the store.
    pub revision: u64,
    /// The changes, newest first.
    pub items: Vec<KubeLogEntry>,
    /// Cursor of the next page. `None` on the last page.
    pub next: Option<String>,
    /// Set on the last page if earlier changes are no longer stored.
    pub end: Option<HistoryEnd>,
    /// What the page may lack, for people.
    pub notes: Vec<String>,
}

/// One change in the log.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct KubeLogEntry {
    /// Revision of the change.
    pub revision: u64,
    /// Time of the change in the format of RFC 3339. `None` if it was not recorded.
    pub time: Option<String>,
    /// The field manager, or `undo`. `None` if Kubernetes has not recorded it, as for a deletion.
    pub manager: Option<String>,
    /// The change. Its difference has no hunks.
    #[serde(flatten)]
    pub change: KubeChange,
    /// The consequences of the change, if [`KubeChanges::fold`] has hidden any.
    pub folded: Option<KubeFolded>,
}

/// The changes of controllers that are folded into one entry of the log.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct KubeFolded {
    /// Their number.
    pub count: u64,
}

/// One page of the objects that differ between two revisions.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct KubeDiffPage {
    /// The old side.
    pub from: u64,
    /// The new side.
    pub to: u64,
    /// The objects, in the order of their keys.
    pub items: Vec<KubeChange>,
    /// Cursor of the next page. `None` on the last page.
    pub next: Option<String>,
    /// Set if the last change was requested, and it is no longer stored.
    pub end: Option<HistoryEnd>,
    /// What the page may lack, for people.
    pub notes: Vec<String>,
}

/// How one object has changed.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct KubeChange {
    /// Kind and name, such as `deployment/web`.
    pub object: String,
    /// `None` for a kind without namespaces.
    pub namespace: Option<String>,
    /// `created`, `changed` or `deleted`.
    pub change: String,
    /// The changed fields.
    pub diff: ObjectDifference,
}
