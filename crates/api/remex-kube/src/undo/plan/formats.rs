//! Leaves out the objects that today's API server may be unable to read.
//!
//! One unreadable object makes every list of its kind fail, in the whole cluster. Remex cannot ask the API server what it can
//! read, so it looks for evidence in the store: the versions of a definition, and the formats of the current objects of the same
//! kind. Without evidence, the object is left out.
//!
//! A *definition* is a CustomResourceDefinition. Each `check_` function returns the reason for leaving an object out, if there is one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use remex_model::{Consistency, Error, ErrorCode, KeyRange, List};

use super::Planner;
use crate::undo::facts::{Encoding, Role, Version, defined_resource};
use crate::undo::read::{Source, Stored, unless};
use crate::undo::warnings::Warning;
use crate::undo::{Action, Change};
use crate::{ObjectId, Resource};

/// The end of a reason that the user can overrule.
const OVERRIDE: &str = "if the API server can read it, add --assume-readable";
/// More API servers than any cluster has.
const API_SERVERS_MAX: usize = 1000;

/// A property of a stored value that the API server must support.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Format {
    Encoding(Encoding),
    ApiVersion(String),
}

/// What the current objects of a kind say about a format.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Evidence {
    /// One of them has it.
    InUse,
    /// All of them have other formats.
    Replaced,
    /// The kind has no object.
    NoObjects,
}

/// The results of the searches for evidence.
#[derive(Default)]
pub(super) struct Formats {
    evidence: BTreeMap<(Resource, Format), Evidence>,
}

impl Planner<'_> {
    pub(super) async fn leave_out_unreadable(&mut self) -> Result<(), Error> {
        let written = self.rows(|change| change.action() != Action::Delete);
        for change in written {
            let mut obstacle = self.check_encoding(&change).await?;
            if obstacle.is_none() {
                obstacle = match change.role() {
                    Role::Definition => self.check_definition(&change).await?,
                    _ if change.id.resource.is_custom() => {
                        self.check_custom_version(change.version()).await?
                    }
                    _ => self.check_built_in_version(change.version()).await?,
                };
            }
            if obstacle.is_none() && matches!(change.role(), Role::Definition | Role::Extension) {
                obstacle = self.check_services(&change).await?;
            }
            if let Some(reason) = obstacle {
                self.leave_out_because(&change.id, reason);
            }
        }
        Ok(())
    }

    /// The part of [`Planner::leave_out_unreadable`] that needs no earlier state.
    pub(super) async fn leave_out_dropped_versions(&mut self) -> Result<(), Error> {
        for change in Vec::from_iter(self.changes.values().cloned()) {
            let obstacle = match &change.earlier {
                Some(_) if change.role() == Role::Definition => {
                    self.check_definition(&change).await?
                }
                Some(version) if change.id.resource.is_custom() && version.is_readable() => {
                    self.check_custom_version(version).await?
                }
                _ => None,
            };
            if let Some(reason) = obstacle {
                self.leave_out_because(&change.id, reason);
            }
        }
        Ok(())
    }

    /// The API server must still have the encryption of the object. For `kubectl`, Remex itself must be able to decode it.
    async fn check_encoding(&mut self, change: &Change) -> Result<Option<String>, Error> {
        let version = change.version();
        let encoding = &version.encoding;
        if self.goal.options.is_for_kubectl {
            return Ok((!version.is_readable())
                .then(|| "Remex cannot decode it, and so has no manifest".to_owned()));
        }
        let is_as_now =
            change.current.as_ref().is_some_and(|current| current.encoding == *encoding);
        if is_as_now || self.goal.options.assumes_readable {
            return Ok(None);
        }
        let is_readable = match self
            .find_evidence(&change.id.resource, Format::Encoding(encoding.clone()))
            .await?
        {
            Evidence::InUse => true,
            Evidence::Replaced => false,
            Evidence::NoObjects => {
                !matches!(encoding, Encoding::Encrypted(_))
                    || self.has_same_api_servers(change).await?
            }
        };
        if is_readable {
            return Ok(None);
        }
        let cause = match encoding {
            Encoding::Encrypted(key) => {
                format!("it is encrypted with the key {key}, which no object of its kind uses now")
            }
            Encoding::Plain => "it is not encrypted, unlike all objects of its kind now".to_owned(),
            Encoding::Unknown => {
                "it is damaged, or in a format that no object of its kind has now".to_owned()
            }
        };
        Ok(Some(format!("{cause}; {OVERRIDE}")))
    }

    /// Returns whether no API server has started since the object was deleted. A new key of encryption usually needs a restart.
    async fn has_same_api_servers(&mut self, change: &Change) -> Result<bool, Error> {
        let Source::Store(call) = self.current.source else { return Ok(false) };
        // An API server creates its key in this folder when it starts, and then only renews it.
        let range = KeyRange::prefix(format!("{}masterleases/", self.current.registry.prefix()));
        let list = List { range, limit: API_SERVERS_MAX, keys_only: true, ..List::default() };
        let Some(servers) = unless(ErrorCode::Denied, call.list(list, Consistency::Stale).await)?
        else {
            return Ok(false);
        };
        let Some(last_start) =
            servers.items.iter().map(|server| server.record.create_revision).max()
        else {
            // No API server runs, so the user can still give it any key. The plan warns about that.
            return Ok(true);
        };
        let Some(deletion) = self.current.source.last_change(&change.key, self.current.at).await?
        else {
            return Ok(false);
        };
        let Some(deleted) = deletion.previous else { return Ok(false) };
        let stored = Stored { id: change.id.clone(), record: deleted };
        let last = stored.decode(deletion.revision).await?;
        // The API servers had the encoding of the last stored version, which is evidence only if the undo writes the same one.
        Ok(last_start < deletion.revision && last.encoding == change.version().encoding)
    }

    /// Kubernetes removes alpha and beta versions, but never a stable one.
    async fn check_built_in_version(&mut self, version: &Version) -> Result<Option<String>, Error> {
        let Some(name) = &version.api_version else { return Ok(None) };
        let is_stable = !name.contains("alpha") && !name.contains("beta");
        if is_stable || self.goal.options.assumes_readable {
            return Ok(None);
        }
        if self.find_evidence(&version.id.resource, Format::ApiVersion(name.clone())).await?
            == Evidence::InUse
        {
            return Ok(None);
        }
        Ok(Some(format!(
            "it has the API version {name}, which no object of its kind has now; {OVERRIDE}"
        )))
    }

    /// A custom resource needs its version in the definition that the cluster has after the undo.
    async fn check_custom_version(&mut self, version: &Version) -> Result<Option<String>, Error> {
        let id = ObjectId::definition(&version.id.resource);
        let definition = self.afterward(&id).await?;
        let Some(definition) =
            definition.filter(|definition| !definition.defined_versions.is_empty())
        else {
            // The definition is encrypted, or another server than that for custom resources owns the kind.
            return self.check_built_in_version(version).await;
        };
        // The version of an encrypted object is one of those that its definition allowed at that time.
        let possible = match &version.api_version {
            Some(name) => BTreeSet::from([name.clone()]),
            None => self
                .earlier
                .get_at(&id, version.at)
                .await?
                .map(|old| old.stored_versions.clone())
                .unwrap_or_default(),
        };
        if let Some(name) = possible.difference(&definition.defined_versions).next() {
            return Ok(Some(format!(
                "it is stored in the version {name}, which {id} no longer has, so the API server could not read any object \
                 of this kind"
            )));
        }
        if self.goal.options.is_for_kubectl
            && let Some(name) = possible.difference(&definition.served_versions).next()
        {
            return Ok(Some(format!(
                "it is stored in the version {name}, which {id} no longer serves"
            )));
        }
        // `status.storedVersions` tells an administrator which versions are still in use, and a direct write does not update it.
        let is_recorded = definition.stored_versions.is_empty()
            || possible.is_subset(&definition.stored_versions);
        if !is_recorded && !self.goal.options.is_for_kubectl {
            self.warnings.add(Warning::UnrecordedVersion, &version.id);
        }
        Ok(None)
    }

    /// An earlier definition must have the versions of all resources that are stored now.
    async fn check_definition(&mut self, change: &Change) -> Result<Option<String>, Error> {
        let earlier = change.version();
        let Some(current) = &change.current else { return Ok(None) };
        let Some(resource) = defined_resource(&change.id.name) else { return Ok(None) };
        if current.defined_versions.is_subset(&earlier.defined_versions) {
            return Ok(None);
        }
        let lost = Vec::from_iter(current.stored_versions.difference(&earlier.defined_versions));
        let is_lost = |object: &&Arc<Version>| match &object.api_version {
            Some(name) => !earlier.defined_versions.contains(name),
            None => !lost.is_empty(),
        };
        if let Some(object) = self.current.all(resource, None).await?.iter().find(is_lost) {
            return Ok(Some(format!(
                "it lacks the version in which {} is stored now, so the API server could not read any object of this kind",
                object.id.describe()
            )));
        }
        if !lost.is_empty() {
            self.warnings.add(Warning::DropsStoredVersion, &change.id);
        }
        Ok(None)
    }

    /// The API server calls a Service for a webhook or an APIService, and fails the requests of all users without it.
    async fn check_services(&mut self, change: &Change) -> Result<Option<String>, Error> {
        for reference in &change.version().references {
            let service = &reference.target;
            let is_used_now = change
                .current
                .as_ref()
                .is_some_and(|current| current.references.contains(reference));
            let will_exist = match self.changes.get(service) {
                Some(planned) => planned.earlier.is_some(),
                None => self.current.get_alive(service).await?.is_some(),
            };
            // It counts only if the change adds the call, and if the Service existed at the earlier moment.
            if !will_exist && !is_used_now && self.earlier.get(service).await?.is_some() {
                return Ok(Some(format!(
                    "the API server would call {}, which is deleted; bring that back first",
                    service.describe()
                )));
            }
        }
        Ok(None)
    }

    /// Searches the current objects of a resource for a format. Usually the first one has it.
    async fn find_evidence(
        &mut self,
        resource: &Resource,
        format: Format,
    ) -> Result<Evidence, Error> {
        let question = (resource.clone(), format.clone());
        if let Some(known) = self.formats.evidence.get(&question) {
            return Ok(*known);
        }
        let evidence = self.search_format(resource, &format).await?;
        self.formats.evidence.insert(question, evidence);
        Ok(evidence)
    }

    async fn search_format(&self, resource: &Resource, format: &Format) -> Result<Evidence, Error> {
        let reader = &self.current;
        let mut evidence = Evidence::NoObjects;
        for range in reader.source.readable(reader.registry.range_of(resource, None)).await? {
            let mut pages = reader.source.pages(reader.registry, range, reader.at);
            while let Some(page) = pages.next().await? {
                // One at a time, because decoding takes longer than reading.
                for stored in page {
                    if format.is_that_of(&stored.decode(reader.at).await?) {
                        return Ok(Evidence::InUse);
                    }
                    evidence = Evidence::Replaced;
                }
            }
        }
        Ok(evidence)
    }
}

impl Format {
    fn is_that_of(&self, object: &Version) -> bool {
        match self {
            Self::Encoding(encoding) => object.encoding == *encoding,
            Self::ApiVersion(name) => object.api_version.as_ref() == Some(name),
        }
    }
}
