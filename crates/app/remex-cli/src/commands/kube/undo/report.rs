//! The responses to an undo, and how they are printed.

use remex_client::ObjectDifference;
use serde::Deserialize;

use crate::options::Globals;
use crate::terminal::diff::Printer;
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, counted};

/// The preview names all changed and deleted objects. Except in a dry run, it only counts further restored ones.
const RESTORED_SHOWN_MAX: usize = 40;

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
    pub(super) left_out: Vec<Named>,
    #[serde(default)]
    pub(super) workloads: Vec<Named>,
    #[serde(default)]
    pods_to_restart: Vec<Named>,
    pub(super) warnings: Vec<String>,
    pub(super) undo: Option<Reversal>,
}

/// The number of objects with one action and one kind.
#[derive(Deserialize)]
struct Count {
    action: String,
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
    action: String,
    #[serde(flatten)]
    name: Named,
    /// Why the undo includes an object that the user has not selected.
    reason: Option<String>,
    diff: Option<ObjectDifference>,
}

/// The request that takes an undo back. It has the fields that select objects only if that undo was of one entry, which is a
/// revision in `remex kube log`.
#[derive(Deserialize)]
pub(super) struct Reversal {
    pub(super) to: u64,
    pub(super) keep_deleting: bool,
    pub(super) kind: Option<String>,
    pub(super) name: Option<String>,
    pub(super) namespace: Option<String>,
    pub(super) release: Option<String>,
}

#[derive(Deserialize)]
pub(super) struct Manifests {
    pub(super) to: u64,
    pub(super) count: u64,
    pub(super) yaml: String,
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
        shows_all: bool,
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
        let mut restored = 0;
        let mut shown = 0;
        for UndoneObject { action, name, reason, diff } in &self.objects {
            // The restored objects are the last ones in the list.
            restored += usize::from(action == "restore");
            if restored > RESTORED_SHOWN_MAX && !shows_all {
                break;
            }
            let mut line = format!("{action:8}{}", name.describe(selected_namespace));
            line.extend(reason.as_ref().map(|reason| format!(" ({reason})")));
            match diff {
                Some(diff) if action == "change" && !is_json => {
                    printer.print_object(&line, diff)?
                }
                _ => print(&line)?,
            }
            shown += 1;
        }
        if shown < self.count {
            let remark = if shows_all { "" } else { ", which --dry-run lists" };
            print(&format!("and {} more{remark}; in total:", self.count - shown))?;
            for Count { action, kind, count } in &self.counts {
                print(&format!("  {action:8}{count:6} {kind}"))?;
            }
        }
        Ok(())
    }

    /// Returns the end of a sentence about the objects that return, so that it does not sound like a full success.
    pub(super) fn describe_left_out(&self) -> String {
        match self.left_out.as_slice() {
            [] => String::new(),
            [only] => format!(", without {}", output::on_a_line(&only.object, usize::MAX)),
            many => format!(", without the {} that are left out", many.len()),
        }
    }

    /// A Pod with an old value or an empty volume counts as ready, so the end of the output must mention the causes again.
    pub(super) fn remind_of_open_work(&self) {
        if !self.left_out.is_empty() {
            let objects = counted(self.left_out.len() as u64, "object");
            output::note_line(&format!("warning: the undo has left out {objects}, named above"));
        }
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
