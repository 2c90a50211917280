//! Takes the objects for an undo from a backup. The command line does this, so a node never opens a file for a client.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use remex_model::{Error, ErrorCode, Item, Key, List, ListResponse, Record, Revision, Value};
use remex_ops::compute;

use super::reader::{Reader, Source};
use super::version::containers;
use crate::names::definitions;
use crate::{Object, Selection, Selector};

/// The keys of a backup.
pub trait Backup: Sync {
    /// Reads a page of keys in ascending order.
    ///
    /// # Errors
    /// [`ErrorCode::Compacted`] if the backup does not have the revision.
    fn list(&self, list: &List) -> Result<ListResponse, Error>;
}

/// The part of a backup that one undo can need. It has no history.
#[derive(Clone, Debug, Default)]
pub struct Extract(BTreeMap<Key, Record>);

impl Extract {
    /// Maximum size of an extract in a request.
    pub const ENCODED_BYTES_MAX: usize = 96 << 20;
    /// [`extract`] cannot return more objects.
    pub const OBJECTS_MAX: usize = super::reader::OBJECTS_MAX;

    /// Returns the error for a request above [`Extract::ENCODED_BYTES_MAX`].
    pub fn too_large(bytes: usize) -> Error {
        let max = Self::ENCODED_BYTES_MAX;
        Error::new(
            ErrorCode::RequestTooLarge,
            format!("the request has {bytes} bytes, the limit is {max}"),
        )
        .hint("take one kind or one namespace at a time from the backup")
    }

    /// Adds an object. The revision of its creation identifies it if it is encrypted.
    pub fn insert(&mut self, key: Key, value: Bytes, create_revision: Revision) {
        let (mod_revision, value) = (create_revision, Value::raw(value));
        let (version, lease, owner, time_ms) = (1, 0, 0, 0);
        let record =
            Record { create_revision, mod_revision, version, lease, owner, time_ms, value };
        self.0.insert(key, record);
    }

    /// Returns the objects, as the arguments of [`Extract::insert`].
    pub fn objects(&self) -> impl Iterator<Item = (&Key, &Bytes, Revision)> {
        self.0.iter().map(|(key, record)| (key, &record.value.bytes, record.create_revision))
    }
}

impl Backup for Extract {
    fn list(&self, list: &List) -> Result<ListResponse, Error> {
        let first = Bound::Included(Key::new(list.range.start.clone()));
        let start = list.after.clone().map_or(first, Bound::Excluded);
        let mut rest = (self.0.range((start, Bound::Unbounded)))
            .take_while(|(key, _)| list.range.contains(key.as_bytes()))
            .map(|(key, record)| Item { key: key.clone(), record: record.clone() });
        let items = rest.by_ref().take(list.limit).collect();
        let revision = list.options.at.unwrap_or_default();
        Ok(ListResponse { revision, items, more: rest.next().is_some(), count: None })
    }
}

/// Reads the selected objects at a revision of a backup, with all objects that they may need.
///
/// # Errors
/// [`ErrorCode::KeyNotFound`] if the backup has none of the objects, because an undo from a wrong backup would delete them all.
pub async fn extract(
    backup: &dyn Backup,
    at: Revision,
    selector: &Selector,
    keeps_deleting: bool,
) -> Result<Extract, Error> {
    let (selection, registry) = (resolve(backup, at, selector).await?, &selector.registry);
    super::check_selection(&selection)?;
    let mut reader =
        Reader::new(Source::Backup(backup), registry, at).before_deletions(!keeps_deleting);
    reader.rewind(&selection).await?;
    let mut open = reader.select(&selection, reader.at).await?;
    if open.is_empty() {
        let detail = format!("the backup has no such object at revision {at}");
        return Err(Error::new(ErrorCode::KeyNotFound, detail)
            .hint("check the name and the namespace, or use an earlier moment or backup"));
    }
    if !selection.parts.is_empty() {
        for version in open.clone() {
            open.extend(reader.contents(&version.id).await?);
        }
    }
    let mut extract = Extract::default();
    while let Some(version) = open.pop() {
        if extract.0.insert(registry.key(&version.id), version.record.clone()).is_some() {
            continue;
        }
        for id in [containers(&version.id), version.attachments()].concat() {
            open.extend(reader.get_at(&id, version.at).await?);
        }
        for owner in &version.owners {
            open.extend(reader.owner(&version.id, owner, version.at).await?);
        }
    }
    Ok(extract)
}

/// Finds the kind of a selector among the built-in kinds and the definitions in a backup.
pub(super) async fn resolve(
    backup: &dyn Backup,
    at: Revision,
    selector: &Selector,
) -> Result<Selection, Error> {
    let mut reader = Reader::new(Source::Backup(backup), &selector.registry, at);
    let (definitions, selector) = (reader.all(definitions()).await?, selector.clone());
    compute(move || {
        selector.resolve_among(definitions.iter().filter_map(|it| Object::decode(it.bytes())))
    })
    .await?
}
