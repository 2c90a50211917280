//! Finds the resources that are not built in, from their definitions or from their keys.

use std::collections::BTreeSet;

use remex_model::auth::Verb;
use remex_model::{
    Consistency, Error, ErrorCode, Item, Key, KeyRange, List, ReadHistory, Revision,
};
use remex_ops::{Call, compute};
use serde::Deserialize;
use tokio::time::Instant;

use super::registry::{INTERNAL_FOLDERS, ObjectId, Registry, definitions};
use super::resource::{BUILT_IN, BuiltIn, Resource, is_named};

/// Number of definitions in one read.
const STEP_ITEMS: usize = 100;

/// The only category of kinds that a user can name.
pub(super) const ALL: &str = "all";

/// A resource, and whether its objects are in namespaces.
#[derive(Clone, Debug)]
pub(super) struct Scoped {
    pub(super) resource: Resource,
    pub(super) is_namespaced: bool,
}

impl From<&BuiltIn> for Scoped {
    fn from(row: &BuiltIn) -> Self {
        Self { resource: row.resource(), is_namespaced: row.is_namespaced }
    }
}

/// The names in a CustomResourceDefinition, which is always stored as JSON. Parsing skips its large schemas.
#[derive(Deserialize)]
pub(super) struct Definition {
    spec: Spec,
}

#[derive(Deserialize)]
struct Spec {
    group: String,
    names: Names,
    scope: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Names {
    plural: String,
    singular: String,
    kind: String,
    short_names: Vec<String>,
    categories: Vec<String>,
}

impl Definition {
    /// Returns the defined resource if the word is one of its names, or if it is in the category [`ALL`].
    pub(super) fn select(&self, word: &str) -> Option<Scoped> {
        let Spec { group, names, scope } = &self.spec;
        let own_names =
            [&names.plural, &names.singular, &names.kind].into_iter().chain(&names.short_names);
        let is_selected = match word {
            ALL => names.categories.iter().any(|category| category == ALL),
            _ => is_named(word, group, own_names.map(String::as_str)),
        };
        is_selected.then(|| Scoped {
            resource: Resource::new(group, &names.plural),
            is_namespaced: scope.as_deref() != Some("Cluster"),
        })
    }
}

/// Returns the resources with a name, from the first source that has any.
pub(super) async fn find(
    call: &Call,
    registry: &Registry,
    word: &str,
    consistency: Consistency,
) -> Result<Vec<Scoped>, Error> {
    let stored = list_stored(call, registry, None, consistency).await?;
    if let Some(exact) = stored.iter().find(|it| it.resource.to_string() == word) {
        return Ok(vec![exact.clone()]);
    }
    let (mut definitions, mut found) = (Definitions::new(registry, false), Vec::new());
    while (found.is_empty() || definitions.current.is_some())
        && let Some(items) = definitions.read(call).await?
    {
        let word = word.to_owned();
        let select = move |it: Item| {
            serde_json::from_slice::<Definition>(&it.record.value.bytes).ok()?.select(&word)
        };
        found.extend(compute(move || Vec::from_iter(items.into_iter().filter_map(select))).await?);
    }
    if !found.is_empty() {
        return Ok(found);
    }
    // A definition can be encrypted or forbidden, and a new built-in resource has none.
    let has_name = |Scoped { resource, .. }: &Scoped| {
        is_named(
            word,
            resource.group(),
            [resource.plural(), resource.plural().trim_end_matches('s')],
        )
    };
    Ok(stored.into_iter().filter(has_name).collect())
}

/// Returns the resources that have a definition now, or had one in the history.
pub(super) async fn list_defined(
    call: &Call,
    registry: &Registry,
) -> Result<BTreeSet<Resource>, Error> {
    let (mut definitions, mut found) = (Definitions::new(registry, true), BTreeSet::new());
    while let Some(items) = definitions.read(call).await? {
        for id in items.iter().filter_map(|item| registry.parse(&item.key)) {
            found.extend(
                id.name.split_once('.').map(|(plural, group)| Resource::new(group, plural)),
            );
        }
    }
    Ok(found)
}

/// Reads the current definitions, and then the deleted ones, newest first.
struct Definitions {
    current: Option<List>,
    deleted: Option<ReadHistory>,
}

impl Definitions {
    fn new(registry: &Registry, keys_only: bool) -> Self {
        let (range, mut read) = (registry.range_of(&definitions(), None), ReadHistory::default());
        (read.range, read.limit) = (range.clone(), STEP_ITEMS);
        let list = List { range, limit: STEP_ITEMS, keys_only, ..List::default() };
        Self { current: Some(list), deleted: Some(read) }
    }

    /// Returns `None` at the end, and if the caller may not read definitions.
    async fn read(&mut self, call: &Call) -> Result<Option<Vec<Item>>, Error> {
        check_deadline(call).await?;
        match self.read_page(call).await {
            Err(error) if error.code == ErrorCode::Denied => Ok(None),
            result => result,
        }
    }

    async fn read_page(&mut self, call: &Call) -> Result<Option<Vec<Item>>, Error> {
        if let Some(list) = self.current.take() {
            let page = call.list(list.clone(), Consistency::Stale).await?;
            let after = page.items.last().map(|item| item.key.clone());
            self.current = page.more.then_some(List { after, ..list });
            return Ok(Some(page.items));
        }
        let Some(mut read) = self.deleted.take() else { return Ok(None) };
        let page = call.history(read.clone(), Consistency::Stale).await?;
        read.start = page.next;
        self.deleted = read.start.is_some().then_some(read);
        let deletions = page.changes.into_iter().filter(|change| change.record.is_none());
        Ok(Some(
            deletions.filter_map(|it| Some(Item { key: it.key, record: it.previous? })).collect(),
        ))
    }
}

/// Returns the resources that are not built in, and have objects that the caller may read. It reads one key of each.
/// Where the history lacks the revision, it returns those that have objects now, or a stored change since then.
pub(super) async fn list_stored(
    call: &Call,
    registry: &Registry,
    at: Option<Revision>,
    mut consistency: Consistency,
) -> Result<Vec<Scoped>, Error> {
    let permitted = call.permitted(Verb::Read, registry.range(), consistency).await?;
    let mut unread = Vec::new();
    for gap in list_gaps(registry) {
        unread.extend(permitted.iter().map(|part| gap.intersection(part)));
    }
    let mut found = Vec::new();
    while let Some(range) = unread.pop() {
        if range.is_empty() {
            continue;
        }
        check_deadline(call).await?;
        let first = read_first_key(call, &range, at, consistency).await;
        consistency = Consistency::Stale;
        let is_compacted = first.as_ref().is_err_and(|error| error.code == ErrorCode::Compacted);
        let key = if is_compacted { find_later_key(call, &range, at).await? } else { first? };
        let Some(key) = key else { continue };
        let mut passed = KeyRange::single(&key);
        if let Some(ObjectId { resource, namespace, .. }) = registry.parse(&key) {
            passed = registry.range_of(&resource, None);
            found.push(Scoped { resource, is_namespaced: namespace.is_some() });
        }
        if is_compacted {
            unread.push(KeyRange { start: range.start, end: Some(passed.start) });
        }
        unread.extend(passed.end.map(|start| KeyRange { start, end: range.end }));
    }
    found.sort_by(|one, other| one.resource.cmp(&other.resource));
    Ok(found)
}

async fn read_first_key(
    call: &Call,
    range: &KeyRange,
    at: Option<Revision>,
    consistency: Consistency,
) -> Result<Option<Key>, Error> {
    let mut list = List { range: range.clone(), limit: 1, keys_only: true, ..List::default() };
    list.options.at = at;
    Ok(call.list(list, consistency).await?.items.pop().map(|item| item.key))
}

/// Returns any key that exists now, or has changed since a revision. Each key of that revision is one of these. Unlike a
/// list of the past, this works in a range of which one resource has a short history.
async fn find_later_key(
    call: &Call,
    range: &KeyRange,
    since: Option<Revision>,
) -> Result<Option<Key>, Error> {
    if let Some(key) = read_first_key(call, range, None, Consistency::Stale).await? {
        return Ok(Some(key));
    }
    let mut read = ReadHistory::default();
    read.range = range.clone();
    read.from = since;
    read.keys_only = true;
    loop {
        let mut page = call.history(read.clone(), Consistency::Stale).await?;
        if !page.changes.is_empty() || page.next.is_none() {
            return Ok(page.changes.pop().map(|change| change.key));
        }
        check_deadline(call).await?;
        read.start = page.next;
    }
}

/// Returns the ranges between the known folders.
fn list_gaps(registry: &Registry) -> Vec<KeyRange> {
    let folders = BUILT_IN.iter().map(|row| row.folder).chain(INTERNAL_FOLDERS);
    let mut known =
        Vec::from_iter(folders.map(|it| KeyRange::prefix(format!("{}{it}/", registry.prefix()))));
    known.sort_by(|one, other| one.start.cmp(&other.start));
    let all = registry.range();
    let starts = [all.start].into_iter().chain(known.iter().filter_map(|it| it.end.clone()));
    let ends = known.iter().map(|it| Some(it.start.clone())).chain([all.end]);
    starts.zip(ends).map(|(start, end)| KeyRange { start, end }).collect()
}

/// A read from memory never waits, so it neither times out nor lets other requests run.
async fn check_deadline(call: &Call) -> Result<(), Error> {
    tokio::task::coop::consume_budget().await;
    if Instant::now().into_std() < call.deadline() { Ok(()) } else { Err(call.late_read()) }
}
