//! Adds the objects that are still intact, but that Kubernetes is about to delete.
//!
//! While the user reads the preview, Kubernetes goes on emptying a terminating namespace or definition, and collecting the
//! dependents of a deleted owner. Only a row lets the writer bring back an object that disappears in this time.

use std::collections::BTreeSet;
use std::sync::Arc;

use remex_model::{Error, ErrorCode};

use super::Planner;
use crate::undo::Change;
use crate::undo::facts::{Role, Version};
use crate::undo::read::unless;
use crate::undo::warnings::Warning;

impl Planner<'_> {
    pub(super) async fn add_doomed(&mut self) -> Result<(), Error> {
        if self.goal.options.is_for_kubectl {
            return Ok(());
        }
        let revived = self.rows(|change| change.role().is_container() && change.cancels_deletion());
        for container in revived.into_iter().map(|change| change.id) {
            let Some(contents) =
                unless(ErrorCode::Denied, self.current.contents(&container).await)?
            else {
                self.warnings.add(Warning::UnseenParts, &container);
                continue;
            };
            for version in contents {
                if !self.is_replaceable(&version).await? {
                    self.keep(version, format!("only if it disappears with {container}"));
                }
            }
        }

        let recreated = self.changes.values().filter(|change| change.current.is_none());
        let owners =
            BTreeSet::from_iter(recreated.filter_map(|change| change.version().identity.clone()));
        if owners.is_empty() {
            return Ok(());
        }
        for sketch in self.neighbors().await?.dependents(owners) {
            let is_replaceable = sketch.is_derived && Role::of(&sketch.id.resource) == Role::Pod;
            if !is_replaceable && let Some(version) = self.current.get(&sketch.id).await? {
                self.keep(version, "it still exists, but its owner was deleted".to_owned());
            }
        }
        Ok(())
    }

    /// Adds a row that wants an object as it is now.
    fn keep(&mut self, version: Arc<Version>, reason: String) {
        let id = version.id.clone();
        if version.is_deleting || self.changes.contains_key(&id) || self.goal.selection.excepts(&id)
        {
            return;
        }
        // Its kubelet may have begun to stop a Pod by the time of the write.
        let is_stopping = version.role() == Role::Pod && version.binding.is_some();
        let change =
            Change::new(&id, self.current.registry, Some(Arc::clone(&version)), Some(version));
        self.changes
            .insert(id, Change { reason: Some(reason), is_doomed: true, is_stopping, ..change });
    }
}
