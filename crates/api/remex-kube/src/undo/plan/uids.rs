//! Gives the restored owners new UIDs, and makes all rows name the UIDs that their owners have after the undo.
//!
//! The garbage collector remembers the UID of a deleted owner as absent, for as long as it runs. It deletes each dependent of
//! this UID that it examines, even if the owner exists again. It knows nothing about a new UID, so no timing matters.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use remex_model::Error;
use remex_ops::compute;

use super::Planner;
use crate::ObjectId;
use crate::object::Tree;
use crate::undo::facts::uid::Identity;
use crate::undo::facts::{MANAGED_FIELDS, OWNERS, Role, Version};
use crate::undo::warnings::Warning;
use crate::undo::{Action, Change};

/// Maps stored UIDs to those that replace them. `None` removes the reference to an owner.
type Replacements = BTreeMap<String, Option<String>>;

impl Planner<'_> {
    /// `vanished` are further deleted objects, which show who has been an owner.
    pub(super) async fn assign_uids(&mut self, vanished: &[Version]) -> Result<(), Error> {
        let renewed = self.choose_renewed(vanished).await?;
        let written = self.rows(|change| change.action() != Action::Delete);
        let by_identity = BTreeMap::from_iter(
            written.iter().filter_map(|it| Some((it.version().identity.as_ref()?, it))),
        );
        let planned = self.current.at;
        let uid_afterward = |change: &Change| match (&change.current, &change.version().identity) {
            (None, Some(identity)) if renewed.contains(identity) => Some(identity.new_uid(planned)),
            // An earlier undo may have given the object another UID than it had at the chosen moment.
            (Some(current), identity) if current.identity == *identity => current.uid.clone(),
            _ => change.version().uid.clone(),
        };
        for mut change in written.iter().cloned() {
            let version = Arc::clone(change.version());
            let mut replacements = Replacements::from_iter(
                version.uid.clone().map(|uid| (uid, uid_afterward(&change))),
            );
            for reference in &version.owners {
                let Some(owner) = by_identity.get(&reference.identity) else {
                    let existing = self.current.owner(&change.id, reference, planned).await?;
                    replacements.extend(
                        existing
                            .and_then(|it| it.uid.clone())
                            .map(|uid| (reference.uid.clone(), Some(uid))),
                    );
                    continue;
                };
                let is_known_as_absent =
                    owner.current.is_none() && !renewed.contains(&reference.identity);
                if is_known_as_absent && self.will_be_examined(&change.id) {
                    self.warnings.add(Warning::LosesOwner, &change.id);
                    replacements.insert(reference.uid.clone(), None);
                    continue;
                }
                replacements.insert(reference.uid.clone(), uid_afterward(owner));
                if owner.action() == Action::Restore && !change.owners.contains(&owner.id) {
                    change.owners.push(owner.id.clone());
                }
            }
            replacements.retain(|old, new| new.as_ref() != Some(old));
            if !replacements.is_empty() {
                change.earlier =
                    Some(Arc::new(compute(move || replace_uids(&version, &replacements)).await??));
            }
            self.changes.insert(change.id.clone(), change);
        }
        Ok(())
    }

    /// The garbage collector needs up to half a minute to watch a restored definition. Until then, it examines each of its
    /// resources that another object names as its owner.
    fn will_be_examined(&self, id: &ObjectId) -> bool {
        !self.goal.options.is_for_kubectl && self.comes_or_goes(&ObjectId::definition(&id.resource))
    }

    /// Returns the objects that get a new UID.
    async fn choose_renewed(&mut self, vanished: &[Version]) -> Result<BTreeSet<Identity>, Error> {
        let mut renewed = BTreeSet::new();
        if self.goal.options.is_for_kubectl
            || self.changes.values().all(|change| change.current.is_some())
        {
            return Ok(renewed);
        }
        let survey = self.survey().await?;
        let mut owners =
            BTreeSet::from_iter(survey.sketches.iter().flat_map(|sketch| sketch.owners.clone()));
        // EndpointSlices are made again at once, whereas a cloud finds the load balancer of a Service by its UID.
        let versions = self.changes.values().map(|change| &**change.version()).chain(vanished);
        for version in versions.filter(|version| !version.role().follows_service()) {
            owners.extend(version.owners.iter().map(|owner| owner.identity.clone()));
        }
        // The references in an encrypted object cannot be rewritten, so all its possible owners must keep their UIDs.
        let with_encrypted = self.namespaces_of_unseen_owners().await?;
        for change in self.changes.values().filter(|change| change.current.is_none()) {
            let version = change.version();
            let Some(identity) = version.identity.clone().filter(|it| owners.contains(it)) else {
                continue;
            };
            match change.role() {
                // Volumes, tokens, kubelets and the selector of a Job refer to these UIDs too.
                Role::Claim | Role::Volume | Role::ServiceAccount | Role::Node | Role::Job => {}
                _ if with_encrypted.contains(&change.id.namespace) => {
                    self.warnings.add(Warning::KeepsUid, &change.id)
                }
                _ => {
                    self.warnings.add(Warning::NewUid, &change.id);
                    renewed.insert(identity);
                }
            }
        }
        Ok(renewed)
    }
}

fn replace_uids(version: &Version, replacements: &Replacements) -> Result<Version, Error> {
    let mut draft = version.edit()?;
    let mut owners = draft.items(OWNERS);
    let mut managed_fields = draft.get(MANAGED_FIELDS).cloned();
    for (old, new) in replacements {
        let stored = draft.text(old);
        let is_replaced = |owner: &Tree| owner.get(&["uid"]) == Some(&stored);
        let Some(new) = new else {
            owners.retain(|owner| !is_replaced(owner));
            continue;
        };
        if version.uid.as_ref() == Some(old) {
            draft.set_text(&["metadata", "uid"], new);
        }
        for owner in owners.iter_mut().filter(|owner| is_replaced(owner)) {
            owner.set(&["uid"], Some(draft.text(new)));
        }
        // Server-side apply records the manager of a reference under its UID.
        if let Some(fields) = &mut managed_fields {
            fields.replace_text(old, new);
        }
    }
    draft.set(OWNERS, (!owners.is_empty()).then_some(Tree::List(owners)));
    draft.set(MANAGED_FIELDS, managed_fields);
    Ok(version.with_bytes(draft.to_bytes()))
}
