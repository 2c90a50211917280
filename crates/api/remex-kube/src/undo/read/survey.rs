//! Looks at the whole cluster for objects that may belong to those of an undo.
//!
//! An object does not name its dependents, and the parts of a Helm release can be anywhere. So a survey reads every object that
//! has changed since the earlier moment, but keeps only a small [`Sketch`] of it.

use std::collections::BTreeSet;

use remex_model::{Consistency, Error, ErrorCode, KeyRange, Revision};
use remex_ops::diff::{Comparison, compare};

use super::{Budget, Reader, Source, Stored, unless};
use crate::undo::facts::{Role, Version};
use crate::{Labels, ObjectId, Release};

/// Number of keys in one comparison.
const COMPARED_MAX: usize = 500;
/// The approximate size of a sketch, and of each of its references.
const SKETCH_BYTES: usize = 512;
const REFERENCE_BYTES: usize = 128;
/// The label with which charts, Kustomize and Argo CD mark the parts of one application.
const INSTANCE_LABEL: &str = "app.kubernetes.io/instance";

/// The ties of an object to others.
#[derive(Debug)]
pub(in crate::undo) struct Sketch {
    pub(in crate::undo) id: ObjectId,
    pub(in crate::undo) uid: Option<String>,
    pub(in crate::undo) is_readable: bool,
    /// Whether a built-in controller makes it from its owner.
    pub(in crate::undo) is_derived: bool,
    /// The UIDs of its owners.
    pub(in crate::undo) owners: Vec<String>,
    pub(in crate::undo) references: Vec<ObjectId>,
    pub(in crate::undo) release: Option<Release>,
    /// The value of [`INSTANCE_LABEL`].
    pub(in crate::undo) instance: Option<String>,
    /// The Pods for which a Service or a PodDisruptionBudget exists.
    pub(in crate::undo) selector: Option<Labels>,
}

impl Sketch {
    pub(in crate::undo) fn of(version: &Version) -> Self {
        let serves_pods = version.role() == Role::Service
            || version.id.resource.is("policy", "poddisruptionbudgets");
        Self {
            id: version.id.clone(),
            uid: version.uid.clone(),
            is_readable: version.is_readable(),
            is_derived: version.is_derived(),
            owners: version.owners.iter().map(|owner| owner.uid.clone()).collect(),
            references: version
                .references
                .iter()
                .map(|reference| reference.target.clone())
                .collect(),
            release: version.release.clone(),
            instance: version.labels[INSTANCE_LABEL].as_str().map(str::to_owned),
            selector: if serves_pods { version.selector.clone() } else { None },
        }
    }
}

/// The sketches of the objects that an undo may have to add, or to name in a warning.
#[derive(Default)]
pub(in crate::undo) struct Survey {
    /// Each object has its earlier version here, or its current one if it is new.
    pub(in crate::undo) sketches: Vec<Sketch>,
    /// Whether the caller may not read a part of the cluster.
    pub(in crate::undo) is_incomplete: bool,
    budget: Budget,
}

impl Survey {
    /// Sketches the objects that differ between the moment of `earlier` and `current`. Of a backup, it sketches all objects.
    ///
    /// Most changes in a cluster are those of Pods, so these are sketched only in `namespaces`.
    pub(in crate::undo) async fn take(
        earlier: &Reader<'_>,
        current: Revision,
        namespaces: &BTreeSet<String>,
    ) -> Result<Self, Error> {
        let registry = earlier.registry;
        let readable = earlier.source.readable(registry.range()).await?;
        let mut survey = Self { is_incomplete: readable != [registry.range()], ..Self::default() };
        for range in readable.iter().flat_map(|range| registry.lasting(range)) {
            match earlier.source {
                Source::Store(call) => {
                    let mut rest = Some(Comparison::new(range, earlier.at, current));
                    while let Some(comparison) = rest {
                        let page =
                            compare(call, &comparison, COMPARED_MAX, Consistency::Stale).await?;
                        rest = page.next;
                        let changed = page.keys.into_iter().filter_map(|changed| {
                            let record = changed.old.or(changed.new)?;
                            Some(Stored { id: registry.parse(&changed.key)?, record })
                        });
                        survey.add(changed.collect(), earlier.at, namespaces).await?;
                    }
                }
                Source::Backup(_) => survey.add_range(earlier, range, namespaces).await?,
            }
        }
        // These objects were deleted just before the earlier moment, so the comparison does not show their deletion.
        for (id, at) in &earlier.deleted_before {
            let record =
                unless(ErrorCode::Compacted, earlier.source.get(&registry.key(id), *at).await)?
                    .flatten();
            let deleted = Vec::from_iter(record.map(|record| Stored { id: id.clone(), record }));
            survey.add(deleted, *at, namespaces).await?;
        }
        Ok(survey)
    }

    async fn add_range(
        &mut self,
        reader: &Reader<'_>,
        range: KeyRange,
        namespaces: &BTreeSet<String>,
    ) -> Result<(), Error> {
        let mut pages = reader.source.pages(reader.registry, range, reader.at);
        while let Some(page) = pages.next().await? {
            self.add(page, reader.at, namespaces).await?;
        }
        Ok(())
    }

    /// Sketches the objects of a page, except those that the undo does not look for in a survey.
    async fn add(
        &mut self,
        mut page: Vec<Stored>,
        at: Revision,
        namespaces: &BTreeSet<String>,
    ) -> Result<(), Error> {
        page.retain(|stored| match Role::of(&stored.id.resource) {
            // These follow their Service, or are never undone.
            Role::Transient | Role::Endpoints | Role::EndpointSlice | Role::IpAddress => false,
            Role::Pod => {
                stored.id.namespace.as_ref().is_some_and(|namespace| namespaces.contains(namespace))
            }
            _ => true,
        });
        let sketch = |id, record, at| Sketch::of(&Version::decode(id, record, at));
        for sketch in Stored::decode_page(page, at, sketch).await? {
            let references = sketch.references.len() + sketch.owners.len();
            self.budget.count_bytes(SKETCH_BYTES + references * REFERENCE_BYTES)?;
            self.sketches.push(sketch);
        }
        Ok(())
    }

    /// Returns the objects that have one of these owners, directly or through other owners.
    pub(in crate::undo) fn dependents(&self, mut owners: BTreeSet<String>) -> Vec<&Sketch> {
        let mut found = Vec::new();
        let mut rest =
            Vec::from_iter(self.sketches.iter().filter(|sketch| !sketch.owners.is_empty()));
        // Each pass finds one more level of owners. The limit ends a very long chain.
        for _ in 0..crate::undo::OWNER_LEVELS_MAX {
            let is_owned =
                |sketch: &mut &Sketch| sketch.owners.iter().any(|uid| owners.contains(uid));
            let level = Vec::from_iter(rest.extract_if(.., is_owned));
            owners.extend(level.iter().filter_map(|sketch| sketch.uid.clone()));
            found.extend(level);
        }
        found
    }
}
