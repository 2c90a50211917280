//! Gives a restored object a `status` that is true today.
//!
//! The status is where a controller remembers its work. With the status of the earlier moment, a Job, a CronJob or an operator
//! would repeat what it has finished since. And a Pod would count as ready, with an address that another Pod may have now.

use std::collections::BTreeSet;
use std::sync::Arc;

use remex_model::{Error, ErrorCode};
use remex_ops::compute;

use super::Planner;
use crate::object::{Draft, Tree};
use crate::undo::facts::{Outcome, Role, Version};
use crate::undo::read::{before, unless};
use crate::undo::warnings::Warning;
use crate::undo::write::as_update_of;
use crate::undo::{Action, Change};

/// The search for the last version of an object gives up after this number of versions.
const VERSIONS_MAX: usize = 64;

impl Planner<'_> {
    pub(super) async fn update_statuses(&mut self) -> Result<(), Error> {
        let restores = self.rows(|change| change.action() == Action::Restore);
        // The Jobs that get their last status instead of that of the earlier moment.
        let mut advanced_jobs = BTreeSet::new();
        for change in restores {
            let mut version = Arc::clone(change.version());
            if records_work(&version)
                && let Some(advanced) = self.with_last_status(&change).await?
            {
                if version.role() == Role::Job {
                    advanced_jobs.extend(version.identity.clone());
                }
                version = advanced;
            }
            // A kubelet never cancels the stop of a Pod, so the undo waits until such a Pod is gone, and then creates it again.
            let starts_again = change.current.is_none() || change.is_stopping;
            if version.role() == Role::Pod && version.outcome.is_none() && starts_again {
                let has_lost_node = self.has_lost_node(&version).await?;
                version = compute(move || as_new_pod(version, has_lost_node)).await?;
            }
            self.changes.insert(change.id.clone(), Change { earlier: Some(version), ..change });
        }
        // The last status of a Job has already counted its Pods of the earlier moment, which would run again.
        self.changes.retain(|_, change| {
            let job = change.version().controller();
            change.role() != Role::Pod || !job.is_some_and(|job| advanced_jobs.contains(job))
        });
        Ok(())
    }

    /// Returns the earlier version with the status that the object had just before its deletion, if that is another one.
    async fn with_last_status(&mut self, change: &Change) -> Result<Option<Arc<Version>>, Error> {
        let earlier = Arc::clone(change.version());
        let Some(last) = self.find_last_version(change).await? else {
            if change.role() == Role::CronJob {
                self.warnings.add(Warning::MayRepeatRun, &change.id);
            }
            return Ok(None);
        };
        // `as_update_of` copies the status of `last` into `earlier`, and advances the `generation`.
        let update = move || Some(Arc::new(earlier.with_bytes(as_update_of(&last, &earlier)?)));
        compute(update).await
    }

    /// Searches the history of the store backward for the last version from before the deletion began.
    async fn find_last_version(&mut self, change: &Change) -> Result<Option<Version>, Error> {
        let last_change = self.current.source.last_change(&change.key, self.current.at).await?;
        let Some(last_change) = last_change else { return Ok(None) };
        let mut written = last_change.revision;
        for _ in 0..VERSIONS_MAX {
            let version =
                unless(ErrorCode::Compacted, self.current.read(&change.id, before(written)).await)?
                    .flatten();
            let Some(version) = version.filter(|version| version.is_same_object(change.version()))
            else {
                break;
            };
            // The deletion of its Pods can make a Job fail. It should run again then, as the plan warns.
            let has_failed_since =
                version.outcome == Some(Outcome::Failed) && change.version().outcome.is_none();
            if !version.is_deleting && !has_failed_since {
                return Ok(Some(version));
            }
            written = version.record.mod_revision;
        }
        Ok(None)
    }
}

/// Returns whether the status of an object records work that is done once. Other controllers compute their status again.
fn records_work(version: &Version) -> bool {
    match version.role() {
        _ if !version.is_readable() => false,
        Role::Job | Role::CronJob => true,
        // Only a Pod without a controller.
        Role::Pod => !version.is_derived(),
        _ => {
            version.id.resource.is_custom()
                || version.id.resource.is("certificates.k8s.io", "certificatesigningrequests")
        }
    }
}

/// Returns a Pod with the status that it had at its creation. Without its Node, the scheduler finds another one.
fn as_new_pod(pod: Arc<Version>, has_lost_node: bool) -> Arc<Version> {
    // A Pod that was still waiting for a Node, its `binding`, has nothing outdated in its status.
    if pod.binding.is_none() && pod.json()["status"]["phase"] != "Running" {
        return pod;
    }
    let Some(mut draft) = Draft::open(pod.bytes()) else { return pod };
    let class = draft.get(&["status", "qosClass"]).cloned();
    draft.set(&["status"], Some(Tree::empty()));
    draft.set_text(&["status", "phase"], "Pending");
    draft.set(&["status", "qosClass"], class);
    if has_lost_node {
        draft.set(&["spec", "nodeName"], None);
    }
    Arc::new(pod.with_bytes(draft.to_bytes()))
}
