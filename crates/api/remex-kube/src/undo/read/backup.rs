//! Takes the objects for an undo from a backup. The command line does this, so a node never opens a file for a client.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use remex_model::{Error, ErrorCode, Item, Key, List, ListResponse, Record, Revision, Value};
use remex_ops::compute;

use super::survey::Survey;
use super::{Backup, HINT_FOR_TOO_MANY, Reader, Source};
use crate::names::definitions;
use crate::undo::facts::{Version, containers};
use crate::{Object, Release, Selection, Selector};

/// The part of a backup that one undo can need. It has no history.
#[derive(Clone, Debug, Default)]
pub struct Extract {
    records: BTreeMap<Key, Record>,
}

impl Extract {
    /// Maximum size of an extract in a request.
    pub const ENCODED_BYTES_MAX: usize = 96 << 20;
    /// [`extract`] cannot return more objects.
    pub const OBJECTS_MAX: usize = super::OBJECTS_MAX;

    /// Returns the error for a request above [`Extract::ENCODED_BYTES_MAX`].
    pub fn too_large(bytes: usize) -> Error {
        let max = Self::ENCODED_BYTES_MAX;
        Error::new(
            ErrorCode::RequestTooLarge,
            format!("the request has {bytes} bytes, the limit is {max}"),
        )
        .hint(HINT_FOR_TOO_MANY)
    }

    /// Adds an object. The revision of its creation identifies it if it is encrypted.
    pub fn insert(&mut self, key: Key, value: Bytes, create_revision: Revision) {
        let record = Record {
            create_revision,
            mod_revision: create_revision,
            version: 1,
            lease: 0,
            owner: 0,
            time_ms: 0,
            value: Value::raw(value),
        };
        self.records.insert(key, record);
    }

    /// Returns the objects, as the arguments of [`Extract::insert`].
    pub fn objects(&self) -> impl Iterator<Item = (&Key, &Bytes, Revision)> {
        self.records.iter().map(|(key, record)| (key, &record.value.bytes, record.create_revision))
    }
}

impl Backup for Extract {
    fn list(&self, list: &List) -> Result<ListResponse, Error> {
        let start = match &list.after {
            Some(key) => Bound::Excluded(key.clone()),
            None => Bound::Included(Key::new(list.range.start.clone())),
        };
        let mut rest = (self.records.range((start, Bound::Unbounded)))
            .take_while(|(key, _)| list.range.contains(key.as_bytes()))
            .map(|(key, record)| Item { key: key.clone(), record: record.clone() });
        let items = rest.by_ref().take(list.limit).collect();
        let more = rest.next().is_some();
        Ok(ListResponse { revision: list.options.at.unwrap_or_default(), items, more, count: None })
    }
}

/// Reads the selected objects at a revision of a backup, with all objects that they may need or that belong to them.
///
/// The command line does not know which objects the cluster still has, so this is more than the undo will write.
///
/// # Errors
/// [`ErrorCode::KeyNotFound`] if the backup has none of the objects, because an undo from a wrong backup would delete them all.
pub async fn extract(
    backup: &dyn Backup,
    at: Revision,
    selector: &Selector,
    keeps_deleting: bool,
) -> Result<Extract, Error> {
    let selection = resolve(backup, at, selector).await?;
    crate::undo::check_selection(&selection)?;
    let mut reader = Reader::new(Source::Backup(backup), &selector.registry, at);
    reader.skips_deletions = !keeps_deleting;
    reader.rewind(&selection).await?;
    // `open` has the objects that belong in the extract, and whose needs are not yet read.
    let mut open = Vec::new();
    if selection.release.is_none() {
        // The node must also see the objects whose labels do not match. Otherwise it would take them for newer ones.
        let by_name = Selection { labels: crate::Labels::default(), ..selection.clone() };
        open = reader.select(&by_name, reader.at).await?;
    }
    // The selection of a namespace without a kind already has its contents.
    if !selection.parts.is_empty() {
        add_contents(&mut reader, &mut open).await?;
    }
    open.extend(find_belongings(&mut reader, &selection, &open).await?);
    if open.is_empty() {
        let detail = format!("the backup has no such object at revision {at}");
        return Err(Error::new(ErrorCode::KeyNotFound, detail)
            .hint("check the name and the namespace, or use an earlier moment or backup"));
    }
    // The objects of a release are known only now, and can include namespaces and definitions.
    if selection.release.is_some() {
        add_contents(&mut reader, &mut open).await?;
    }
    let mut extract = Extract::default();
    while let Some(version) = open.pop() {
        let key = reader.registry.key(&version.id);
        let is_new = extract.records.insert(key, version.record.clone()).is_none();
        if is_new {
            open.extend(find_needs(&mut reader, &version).await?);
        }
    }
    Ok(extract)
}

/// For each namespace or CustomResourceDefinition among `objects`, adds the objects that are in it or of its kind.
async fn add_contents(
    reader: &mut Reader<'_>,
    objects: &mut Vec<Arc<Version>>,
) -> Result<(), Error> {
    for version in objects.clone() {
        objects.extend(reader.contents(&version.id).await?);
    }
    Ok(())
}

/// Reads the dependents of the selected objects, and all objects of their Helm releases.
async fn find_belongings(
    reader: &mut Reader<'_>,
    selection: &Selection,
    selected: &[Arc<Version>],
) -> Result<Vec<Arc<Version>>, Error> {
    let mut releases = BTreeSet::from_iter(selection.release.clone());
    releases.extend(selected.iter().filter_map(|version| version.release.clone()));
    let mut namespaces =
        BTreeSet::from_iter(selected.iter().filter_map(|version| version.id.namespace.clone()));
    namespaces.extend(releases.iter().filter_map(|release| release.namespace.clone()));
    // The survey has a sketch of the objects in the backup: a short summary with their owners and their release.
    let survey = Survey::of_changes(reader, reader.at, &namespaces).await?;

    let is_included = |release: &Release| releases.iter().any(|wanted| wanted.includes(release));
    let members =
        survey.sketches.iter().filter(|sketch| sketch.release.as_ref().is_some_and(is_included));
    let mut sketches = Vec::from_iter(members);
    let mut owners =
        BTreeSet::from_iter(selected.iter().filter_map(|version| version.identity.clone()));
    owners.extend(sketches.iter().filter_map(|sketch| sketch.identity.clone()));
    sketches.extend(survey.dependents(owners));
    let mut found = Vec::new();
    for sketch in sketches {
        found.extend(reader.get(&sketch.id).await?);
    }
    Ok(found)
}

/// Reads what an object needs: its namespace and definition, its volume, addresses or Endpoints, what it uses, and its owners.
async fn find_needs(
    reader: &mut Reader<'_>,
    version: &Version,
) -> Result<Vec<Arc<Version>>, Error> {
    let used = reader.used_by(version).await?;
    let mut found = Vec::new();
    for id in [containers(&version.id), version.attachments(), used].concat() {
        found.extend(reader.get_at(&id, version.at).await?);
    }
    for owner in &version.owners {
        found.extend(reader.owner(&version.id, owner, version.at).await?);
    }
    Ok(found)
}

/// Finds the kinds of a selector among the built-in kinds and the definitions in a backup.
pub(in crate::undo) async fn resolve(
    backup: &dyn Backup,
    at: Revision,
    selector: &Selector,
) -> Result<Selection, Error> {
    let mut reader = Reader::new(Source::Backup(backup), &selector.registry, at);
    let definitions = reader.all(definitions(), None).await?;
    let selector = selector.clone();
    let resolve = move || {
        selector
            .resolve_among(definitions.iter().filter_map(|version| Object::decode(version.bytes())))
    };
    compute(resolve).await?
}
