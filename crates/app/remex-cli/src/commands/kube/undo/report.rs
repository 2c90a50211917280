//! The responses to an undo, and how they are printed.

use remex_client::ObjectDifference;
use serde::Deserialize;

use crate::options::Globals;
use crate::terminal::diff::Printer;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, counted};

const SCREEN_LINES: usize = 40;

/// A preview or a result. An older node does not send the lists that have a default.
///
/// `to` is the revision whose state the objects get, and `count` is the number of changes, of which `objects` can list fewer.
#[derive(Deserialize)]
pub(super) struct Undone {
    pub(super) to: u64,
    pub(super) revision: u64,
    pub(super) count: u64,
    counts: Vec<Count>,
    objects: Vec<UndoneObject>,
    #[serde(default)]
    pub(super) left_out: Vec<LeftOut>,
    #[serde(default)]
    pub(super) missing: Vec<Missing>,
    #[serde(default)]
    pub(super) workloads: Vec<Named>,
    #[serde(default)]
    pods_to_restart: Vec<Named>,
    pub(super) warnings: Vec<String>,
    /// The row of the log that stands for the writes.
    pub(super) entry: Option<u64>,
    /// Identifies the list. An older node does not send it.
    pub(super) digest: Option<u32>,
    #[serde(default)]
    pub(super) complete: bool,
}

#[derive(Clone, Copy, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
enum Action {
    Change,
    Delete,
    Restore,
}

impl Action {
    fn as_str(self) -> &'static str {
        match self {
            Self::Change => "change",
            Self::Delete => "delete",
            Self::Restore => "restore",
        }
    }
}

/// The number of objects with one action and one kind.
#[derive(Deserialize)]
struct Count {
    action: Action,
    kind: String,
    count: u64,
}

#[derive(Clone, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Named {
    pub(super) namespace: Option<String>,
    /// A name such as `deployment/web`.
    pub(super) object: String,
}

#[derive(Deserialize)]
struct UndoneObject {
    action: Action,
    #[serde(flatten)]
    name: Named,
    /// Why the undo includes an object that the user has not selected.
    reason: Option<String>,
    diff: Option<ObjectDifference>,
}

#[derive(Deserialize)]
pub(super) struct LeftOut {
    #[serde(flatten)]
    name: Named,
    #[serde(default)]
    accepted: bool,
}

/// An object that is not as the list wants it.
#[derive(Deserialize)]
pub(super) struct Missing {
    #[serde(flatten)]
    name: Named,
    reason: String,
    manager: Option<String>,
    /// Whether Kubernetes is still carrying out a deletion.
    pub(super) pending: bool,
}

#[derive(Deserialize)]
pub(super) struct Manifests {
    pub(super) to: u64,
    pub(super) count: u64,
    pub(super) yaml: String,
    pub(super) complete: Option<bool>,
    pub(super) warnings: Vec<String>,
}

impl Named {
    /// Adds the namespace, unless it is the selected one.
    pub(super) fn describe(&self, selected_namespace: Option<&str>) -> String {
        match self.namespace.as_deref() {
            Some(namespace) if Some(namespace) != selected_namespace => {
                format!("{} in {namespace}", self.object)
            }
            _ => self.object.clone(),
        }
    }
}

impl Undone {
    /// Prints the objects. If standard output is for JSON, they go to standard error.
    pub(super) fn show_objects(
        &self,
        selected_namespace: Option<&str>,
        is_json: bool,
        globals: &Globals,
    ) -> Result<(), Failure> {
        let print = |text: &str| {
            if is_json {
                output::note_line(text);
                return Ok(());
            }
            output::line(&output::on_a_line(text, usize::MAX))
        };
        let mut printer = Printer::new(globals.color);
        for UndoneObject { action, name, reason, diff } in &self.objects {
            let mut line = format!("{:8}{}", action.as_str(), name.describe(selected_namespace));
            line.extend(reason.as_ref().map(|reason| format!(" ({reason})")));
            match diff {
                Some(diff) if *action == Action::Change && !is_json => {
                    printer.print_object(&line, diff)?
                }
                _ => print(&line)?,
            }
        }
        let unlisted = self.count.saturating_sub(self.objects.len() as u64);
        if unlisted > 0 {
            print(&format!("and {unlisted} more"))?;
        }
        // In a long list, the changes and deletions at its top are no longer on the screen.
        if self.objects.len() > SCREEN_LINES {
            print("in total:")?;
            for Count { action, kind, count } in &self.counts {
                print(&format!("  {:8}{count:6} {kind}", action.as_str()))?;
            }
        }
        Ok(())
    }

    /// Returns the end of a sentence about the objects that return, so that it does not sound like a full success.
    pub(super) fn describe_left_out(&self) -> String {
        match self.left_out.as_slice() {
            [] => String::new(),
            [only] => format!(", without {}", output::on_a_line(&only.name.object, usize::MAX)),
            many => format!(", without the {} that are left out", many.len()),
        }
    }

    /// Returns the end of the question, which must not hide that objects are deleted.
    pub(super) fn describe_deletions(&self) -> String {
        let deleted: u64 =
            self.counts.iter().filter(|it| it.action == Action::Delete).map(|it| it.count).sum();
        if deleted == 0 { String::new() } else { format!(", which deletes {deleted}") }
    }

    pub(super) fn is_missing(&self, name: &Named) -> bool {
        self.missing.iter().any(|object| object.name == *name)
    }

    /// Fails unless the list is complete and in place, and names each object that is not.
    pub(super) fn require_complete(&self) -> Result<(), Failure> {
        if self.complete {
            return Ok(());
        }
        for Missing { name, reason, manager, .. } in &self.missing {
            let author = manager
                .as_ref()
                .map(|manager| format!("; last written by {manager}"))
                .unwrap_or_default();
            output::note_line(&format!("not in place: {}: {reason}{author}", name.describe(None)));
        }
        let left_out = Vec::from_iter(
            self.left_out
                .iter()
                .filter(|object| !object.accepted && !self.is_missing(&object.name)),
        );
        for object in &left_out {
            output::note_line(&format!("left out: {}", object.name.describe(None)));
        }
        let objects = counted((self.missing.len() + left_out.len()) as u64, "object");
        Err(Failure::new(Exit::CheckFailed, format!("the undo is incomplete because of {objects}"))
            .hint("see docs/how-to/undo-in-kubernetes.md#the-undo-is-incomplete"))
    }

    /// A Pod with an old value counts as ready, so the end of the output must mention it again.
    pub(super) fn remind_of_restarts(&self) {
        if !self.pods_to_restart.is_empty() {
            let pods = counted(self.pods_to_restart.len() as u64, "Pod");
            output::note_line(&format!(
                "warning: the undo is complete only after the restart of {pods}, named above"
            ));
        }
    }
}

pub(super) fn warn(warnings: &[String]) {
    for warning in warnings {
        output::note_line(&format!("warning: {warning}"));
    }
}
