//! The objects that a deletion has removed after the plan was made.
//!
//! While the user reads the preview, Kubernetes goes on emptying a terminating namespace or definition. The plan has no change
//! for an object that still existed, so the undo would bring back the container without it.
//!
//! A *container* is such a namespace or CustomResourceDefinition. A second plan, back to the revision of the first, finds the objects.

use std::collections::BTreeSet;

use remex_model::{Error, ErrorCode, Moment};
use remex_ops::Call;

use crate::Selector;
use crate::undo::facts::Role;
use crate::undo::read::unless;
use crate::undo::warnings::COLLECTOR_DELAY_MAX;
use crate::undo::{Action, Change, Options, Plan, Target, Undo};

/// Returns the changes that bring back what a container had at the revision of the plan. The caller has already canceled its deletion.
pub(super) async fn find(
    call: &Call,
    plan: &Plan,
    container: &Change,
) -> Result<Vec<Change>, Error> {
    let mut selector =
        Selector { registry: plan.selection.registry.clone(), ..Selector::default() };
    let name = Some(container.id.name.clone());
    match container.role() {
        Role::Namespace => selector.namespace = name,
        // The name of a definition is also the full name of its kind.
        _ => selector.kind = name,
    }
    let options = Options {
        // Without this, the moment would move to before the deletion, and include objects that the user has not selected.
        keeps_deleting: true,
        restores_only: true,
        skips_conflicts: true,
        // The API server had these objects a moment ago.
        assumes_readable: true,
        is_for_kubectl: false,
    };
    let target = Target::Since { selector, to: Moment::Revision(plan.revision.get()) };
    let undo = Undo { target, if_revision: None, options };
    let Some(second) = unless(ErrorCode::KeyNotFound, undo.plan(call).await)? else {
        return Ok(Vec::new());
    };
    let planned = BTreeSet::from_iter(plan.changes.iter().map(|change| &change.id));
    let mut changes = second.changes;
    changes.retain(|change| {
        let version = change.version();
        // The controllers start new Pods.
        let is_replaceable = version.is_derived() && change.role() == Role::Pod;
        let was_intact = !version.is_deleting && !planned.contains(&change.id);
        let is_wanted = was_intact && !plan.selection.excepts(&change.id);
        change.action() == Action::Restore && is_wanted && !is_replaceable
    });
    // The garbage collector may still be at work on these deletions, and would delete restored dependents again.
    if !changes.is_empty() {
        tokio::time::sleep(second.collector_delay.min(COLLECTOR_DELAY_MAX)).await;
    }
    Ok(changes)
}
