//! [`Reader`]: the objects of one moment, in the store or in a backup.

use std::collections::BTreeMap;
use std::sync::Arc;

use remex_model::{
    Consistency, Error, ErrorCode, Get, Item, Key, KeyRange, List, ListResponse, ReadOptions,
    Record, Revision,
};
use remex_ops::{Call, compute};

use super::version::{Owner, Role, Version, defined_resource};
use super::{Backup, Change};
use crate::names::definitions;
use crate::{ObjectId, Part, Registry, Resource, Selection};

/// Number of keys in one read.
const PAGE_KEYS: usize = 500;
/// Maximum size of the objects that one reader decodes. Each counts with [`OBJECT_BYTES`] more than its value.
const BYTES_MAX: usize = 256 << 20;
const OBJECT_BYTES: usize = 2048;
pub(super) const OBJECTS_MAX: usize = BYTES_MAX / OBJECT_BYTES;

#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    Store(&'a Call),
    Backup(&'a dyn Backup),
}

impl Source<'_> {
    async fn list(self, list: &List) -> Result<ListResponse, Error> {
        match self {
            Self::Store(call) => call.list(list.clone(), Consistency::Stale).await,
            Self::Backup(backup) => backup.list(list),
        }
    }

    pub(super) async fn get(self, key: &Key, at: Revision) -> Result<Option<Record>, Error> {
        // A read from memory never waits, so other requests need this chance to run.
        tokio::task::coop::consume_budget().await;
        let list = list(KeyRange::single(key), at);
        Ok(match self {
            Self::Store(call) => {
                call.get(Get { key: key.clone(), options: list.options }, Consistency::Stale)
                    .await?
                    .record
            }
            Self::Backup(backup) => backup.list(&list)?.items.pop().map(|item| item.record),
        })
    }

    /// Reads a page, and moves `rest` to the next one. Returns `None` after the last page.
    async fn next_page(self, rest: &mut Option<List>) -> Result<Option<Vec<Item>>, Error> {
        let Some(list) = rest.take() else { return Ok(None) };
        let page = self.list(&list).await?;
        let last = page.items.last().filter(|_| page.more);
        *rest = last.map(|last| List { after: Some(last.key.clone()), ..list });
        Ok(Some(page.items))
    }
}

/// Reads objects, and keeps them.
pub(super) struct Reader<'a> {
    source: Source<'a>,
    pub(super) registry: &'a Registry,
    pub(super) at: Revision,
    /// Whether an object with a `deletionTimestamp` is replaced by its last version without one, if that is still stored.
    pub(super) skips_deletions: bool,
    objects: BTreeMap<ObjectId, Option<Arc<Version>>>,
    /// All existing objects of these selections are in `objects`.
    selected: Vec<Selection>,
    custom_resources: Option<Vec<Resource>>,
    bytes: usize,
}

impl<'a> Reader<'a> {
    pub(super) fn new(source: Source<'a>, registry: &'a Registry, at: Revision) -> Self {
        let (objects, selected, custom_resources) = Default::default();
        Self {
            source,
            registry,
            at,
            skips_deletions: false,
            objects,
            selected,
            custom_resources,
            bytes: 0,
        }
    }

    pub(super) fn before_deletions(self, skips_deletions: bool) -> Self {
        Self { skips_deletions, ..self }
    }

    /// Moves the moment to before the deletion of the selection's namespace or definition, during which objects are already missing.
    /// Returns the object that was being deleted.
    pub(super) async fn rewind(
        &mut self,
        selection: &Selection,
    ) -> Result<Option<ObjectId>, Error> {
        let custom = selection.parts.iter().map(|it| &it.resource).find(|it| it.is_custom());
        let namespace = selection.namespace.as_ref().map(ObjectId::namespace);
        let mut deleted = None;
        for id in [namespace, custom.map(ObjectId::definition)].into_iter().flatten() {
            if let Some(container) = self.get(&id).await?.filter(|it| it.at < self.at) {
                (self.at, deleted) = (container.at, Some(id));
            }
        }
        Ok(deleted)
    }

    /// Reads the selected objects, except events and leases.
    pub(super) async fn select(
        &mut self,
        selection: &Selection,
        at: Revision,
    ) -> Result<Vec<Arc<Version>>, Error> {
        let ranges = match self.source {
            Source::Store(call) => selection.ranges(call, &[at]).await?,
            Source::Backup(_) => vec![selection.range()],
        };
        let registry = self.registry;
        let ranges = match selection.parts.first() {
            Some(_) => ranges,
            None => ranges.iter().flat_map(|range| registry.lasting(range)).collect(),
        };
        let selected = |item: Item| {
            let id = registry.parse(&item.key).filter(|id| selection.contains(id))?;
            (Role::of(&id.resource) != Role::Transient).then_some((id, item.record))
        };
        let mut found = Vec::new();
        for range in ranges {
            let mut rest = Some(list(range, at));
            while let Some(items) = self.source.next_page(&mut rest).await? {
                let records = items.into_iter().filter_map(selected).collect();
                for version in self.decode(records, at).await? {
                    found.push(self.keep(version).await?);
                }
            }
        }
        self.selected.push(selection.clone());
        Ok(found)
    }

    /// Reads all objects of a resource.
    pub(super) async fn all(&mut self, resource: Resource) -> Result<Vec<Arc<Version>>, Error> {
        self.select(&self.selection(Some(resource), None), self.at).await
    }

    /// Reads the objects in a namespace, or those of a definition.
    pub(super) async fn contents(&mut self, id: &ObjectId) -> Result<Vec<Arc<Version>>, Error> {
        let selection = match (Role::of(&id.resource), defined_resource(&id.name)) {
            (Role::Namespace, _) => self.selection(None, Some(id.name.clone())),
            (Role::Definition, Some(resource)) => self.selection(Some(resource), None),
            _ => return Ok(Vec::new()),
        };
        let at = self.get(id).await?.map_or(self.at, |container| container.at);
        self.select(&selection, at).await
    }

    pub(super) async fn get(&mut self, id: &ObjectId) -> Result<Option<Arc<Version>>, Error> {
        self.get_at(id, self.at).await
    }

    /// Reads an object at another revision, unless the reader already has it.
    pub(super) async fn get_at(
        &mut self,
        id: &ObjectId,
        at: Revision,
    ) -> Result<Option<Arc<Version>>, Error> {
        if let Some(known) = self.objects.get(id) {
            return Ok(known.clone());
        }
        if Role::of(&id.resource) != Role::Transient
            && self.selected.iter().any(|it| it.contains(id))
        {
            return Ok(None);
        }
        match self.read(id, at).await? {
            Some(version) => self.keep(version).await.map(Some),
            None => {
                self.count(0)?;
                self.objects.insert(id.clone(), None);
                Ok(None)
            }
        }
    }

    /// Reads the object of a change again. It is decoded only if it has been written since.
    pub(super) async fn refresh(&mut self, change: &Change) -> Result<Option<Arc<Version>>, Error> {
        let Some(record) = self.source.get(&change.key, self.at).await? else { return Ok(None) };
        if change.current.as_ref().is_some_and(|it| it.record.mod_revision == record.mod_revision) {
            return Ok(change.current.clone());
        }
        Ok(self.decode(vec![(change.id.clone(), record)], self.at).await?.pop().map(Arc::new))
    }

    /// Finds an owner of an object. The reference has only a kind, so each resource that can have this kind is tried.
    pub(super) async fn owner(
        &mut self,
        dependent: &ObjectId,
        owner: &Owner,
        at: Revision,
    ) -> Result<Option<Arc<Version>>, Error> {
        let is_in_group = |resource: &Resource| resource.group() == owner.group;
        let resources = match Resource::built_in(&owner.kind.to_lowercase()).filter(is_in_group) {
            Some(resource) => vec![resource],
            None => self.custom_resources().await?.into_iter().filter(is_in_group).collect(),
        };
        for resource in resources {
            for namespace in [dependent.namespace.clone(), None] {
                let id =
                    ObjectId { resource: resource.clone(), namespace, name: owner.name.clone() };
                let found = unless_compacted(self.get_at(&id, at).await)?;
                let found = found.filter(|it| it.uid.as_ref().is_none_or(|uid| *uid == owner.uid));
                if found.is_some() {
                    return Ok(found);
                }
            }
        }
        Ok(None)
    }

    async fn custom_resources(&mut self) -> Result<Vec<Resource>, Error> {
        if let Some(known) = &self.custom_resources {
            return Ok(known.clone());
        }
        let all = list(self.registry.range_of(&definitions(), None), self.at);
        let (mut rest, mut resources) = (Some(List { keys_only: true, ..all }), Vec::new());
        while let Some(items) = self.source.next_page(&mut rest).await? {
            for item in items {
                self.count(0)?;
                let id = self.registry.parse(&item.key);
                resources.extend(id.and_then(|id| defined_resource(&id.name)));
            }
        }
        Ok(self.custom_resources.insert(resources).clone())
    }

    fn selection(&self, resource: Option<Resource>, namespace: Option<String>) -> Selection {
        let parts = Vec::from_iter(resource.map(|resource| Part {
            resource,
            namespace: None,
            name: None,
            is_namespaced: true,
            is_implied: false,
        }));
        Selection { registry: self.registry.clone(), parts, namespace, ..Selection::default() }
    }

    async fn keep(&mut self, mut version: Version) -> Result<Arc<Version>, Error> {
        while self.skips_deletions && version.is_deleting {
            let written = version.record.mod_revision;
            let before = Revision(written.get().saturating_sub(1));
            match unless_compacted(self.read(&version.id, before).await)? {
                // An extract of a backup has the same record at all revisions.
                Some(older) if older.record.mod_revision < written => version = older,
                _ => break,
            }
        }
        let version = Arc::new(version);
        self.objects.insert(version.id.clone(), Some(Arc::clone(&version)));
        Ok(version)
    }

    async fn read(&mut self, id: &ObjectId, at: Revision) -> Result<Option<Version>, Error> {
        let record = self.source.get(&self.registry.key(id), at).await?;
        let records = Vec::from_iter(record.map(|record| (id.clone(), record)));
        Ok(self.decode(records, at).await?.pop())
    }

    async fn decode(
        &mut self,
        records: Vec<(ObjectId, Record)>,
        at: Revision,
    ) -> Result<Vec<Version>, Error> {
        if records.is_empty() {
            return Ok(Vec::new());
        }
        records.iter().try_for_each(|(_, record)| self.count(record.value.bytes.len()))?;
        let decode = move |(id, record)| Version::decode(id, record, at);
        compute(move || records.into_iter().map(decode).collect()).await
    }

    fn count(&mut self, value_bytes: usize) -> Result<(), Error> {
        self.bytes += OBJECT_BYTES + value_bytes;
        if self.bytes <= BYTES_MAX {
            return Ok(());
        }
        let detail = format!("the objects of the undo need more than {} MiB", BYTES_MAX >> 20);
        Err(Error::new(ErrorCode::RequestTooLarge, detail)
            .hint("undo one kind or one namespace at a time"))
    }
}

fn list(range: KeyRange, at: Revision) -> List {
    let options = ReadOptions { min_revision: None, at: Some(at) };
    List { range, limit: PAGE_KEYS, options, ..List::default() }
}

fn unless_compacted<T>(result: Result<Option<T>, Error>) -> Result<Option<T>, Error> {
    result.or_else(|error| if error.code == ErrorCode::Compacted { Ok(None) } else { Err(error) })
}
