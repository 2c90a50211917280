//! Reads objects as `kubectl get` shows them.

use std::collections::BTreeSet;
use std::sync::Arc;

use remex_model::{Consistency, Error, Item, Key, KeyRange, List, Revision};
use remex_ops::{Call, compute};
use serde_json::value::{RawValue, to_raw_value};

use crate::Selection;
use crate::object::{Object, State, View};
use crate::yaml::to_yaml;

/// A page ends after its JSON and YAML have reached this size.
const PAGE_BYTES_MAX: usize = 2 << 20;

/// An object, ready for a user.
#[derive(Debug)]
pub struct Shown {
    /// Where the object is stored.
    pub key: Key,
    /// The last write.
    pub mod_revision: Revision,
    /// See [`Object::kind`].
    pub kind: Option<String>,
    /// See [`Object::state`].
    pub state: State,
    /// Whether the value is in no format of Kubernetes.
    pub is_foreign: bool,
    /// Whether values of a Secret are replaced.
    pub is_masked: bool,
    /// The object, with its `resourceVersion`.
    pub json: Box<RawValue>,
    /// The same as YAML.
    pub yaml: String,
}

impl Shown {
    /// Returns `None` if the object does not match the selection.
    fn select(Item { key, record }: Item, request: &Request) -> Option<Self> {
        let view = request.view;
        let decoded = Object::decode(&record.value.bytes);
        let is_foreign = decoded.is_none();
        let object = decoded.unwrap_or_else(|| Object::describe_foreign(&record.value.bytes));
        if let Some(id) = request.selection.registry.parse(&key)
            && !request.selection.matches(&id, object.json())
        {
            return None;
        }
        let object = object.with_version_of(&record);
        let mut json = object.show(view);
        if object.state() != State::Decoded {
            // Without metadata, nothing else tells the items of a list apart.
            json["storedAt"] = String::from_utf8_lossy(key.as_bytes()).into();
        }
        Some(Self {
            key,
            mod_revision: record.mod_revision,
            kind: object.kind().map(str::to_owned),
            state: object.state(),
            is_foreign,
            is_masked: object.is_masked(view),
            yaml: to_yaml(&json),
            json: to_raw_value(&json).expect("a tree of JSON can be written"),
        })
    }
}

/// Which objects to read.
#[derive(Debug, Default)]
pub struct Request {
    /// The keys, in order and without overlaps.
    pub ranges: Vec<KeyRange>,
    /// Only objects that [match](Selection::matches) are returned.
    pub selection: Selection,
    /// The earlier pages have covered the keys up to this one.
    pub after: Option<Key>,
    /// `None` stands for the newest revision.
    pub at: Option<Revision>,
    /// Maximum number of keys that are read.
    pub limit: usize,
    /// The parts of an object that are shown.
    pub view: View,
    /// Consistency of the read.
    pub consistency: Consistency,
}

/// Objects in the order of their keys.
#[derive(Debug, Default)]
pub struct Page {
    /// The revision that was read.
    pub revision: Revision,
    /// With labels or several kinds, a page can be empty and still have a successor.
    pub objects: Vec<Shown>,
    /// The last key that was read, unless this is the last page.
    pub next: Option<Key>,
    /// Names the kinds that are left out, because only the others still have the revision.
    pub notes: BTreeSet<String>,
    bytes: usize,
}

impl Page {
    /// Decodes keys until the page is full. `has_more` says whether their range has further keys.
    fn add(mut self, items: Vec<Item>, has_more: bool, request: &Request) -> Self {
        let mut last = None;
        for item in items {
            if self.bytes >= PAGE_BYTES_MAX {
                self.next = last.or(self.objects.last().map(|object| object.key.clone()));
                return self;
            }
            last = Some(item.key.clone());
            if let Some(object) = Shown::select(item, request) {
                self.bytes += object.json.get().len() + object.yaml.len();
                self.objects.push(object);
            }
        }
        if has_more {
            self.next = last;
        }
        self
    }
}

/// Reads and decodes one page of keys.
///
/// # Errors
/// See [`Call::list`].
pub async fn page(call: &Call, mut request: Request) -> Result<Page, Error> {
    let mut notes = BTreeSet::new();
    if let Some(at) = request.at
        && request.selection.parts.len() > 1
    {
        let coverage = request.selection.cover(call, request.ranges, &[at]).await?;
        request.ranges = coverage.ranges;
        notes = coverage.notes;
    }
    let request = Arc::new(request);
    let start = request.after.as_ref().and_then(|key| KeyRange::single(key).end);
    let unread = KeyRange { start: start.unwrap_or_default(), end: None };
    let mut ranges = Vec::from_iter(request.ranges.iter().map(|it| it.intersection(&unread)));
    ranges.retain(|range| !range.is_empty());
    let mut page = Page { revision: request.at.unwrap_or_default(), notes, ..Page::default() };
    let mut list = List { limit: request.limit, ..List::default() };
    list.options.at = request.at;
    let mut call = call.clone();
    let mut consistency = request.consistency;
    let count = ranges.len();
    for (index, range) in ranges.into_iter().enumerate() {
        let found = call.list(List { range, ..list.clone() }, consistency).await?;
        // All ranges are read at the revision of the first one.
        page.revision = *list.options.at.get_or_insert(found.revision);
        call = call.with_follow_up(true);
        consistency = Consistency::Stale;
        list.limit = list.limit.saturating_sub(found.items.len());
        let has_more = found.more || (list.limit == 0 && index + 1 < count);
        let request = Arc::clone(&request);
        page = compute(move || page.add(found.items, has_more, &request)).await?;
        if page.next.is_some() {
            break;
        }
    }
    Ok(page)
}
