//! The comparison of two keys or two prefixes, in pages.

use std::collections::BTreeMap;

use remex_model::{
    Consistency, Error, ErrorCode, Item, Key, KeyRange, List, ListResponse, Moment, Revision,
};

use super::keys::ChangedKey;
use super::range::{Comparison, ComparisonPage, DifferencePage, describe_page, resolve_up_to};
use crate::import::entry::quoted;
use crate::{Call, old_writes};

/// Number of keys in one read.
const READ_KEYS: usize = 1000;

/// Two keys, or two prefixes whose keys belong together if their names end in the same way.
#[derive(Clone, Debug)]
pub struct Pair {
    /// The old side.
    old: Key,
    /// The new side.
    pub new: Key,
    /// Whether each side selects all keys that start with it.
    is_prefix: bool,
}

impl Pair {
    /// Pairs the key or the prefix of a range with another one.
    pub fn of_range(range: &KeyRange, new: Key) -> Self {
        Self { old: Key::new(range.start.clone()), new, is_prefix: range.as_key().is_none() }
    }

    /// Returns the keys of the old and of the new side.
    fn ranges(&self) -> [KeyRange; 2] {
        [&self.old, &self.new].map(|key| match self.is_prefix {
            true => KeyRange::prefix(key.bytes().clone()),
            false => KeyRange::single(key),
        })
    }

    /// Returns the name that a key of the old side has on the new side.
    pub fn new_name(&self, key: &Key) -> Key {
        rename(key, &self.old, &self.new)
    }

    /// Returns the start of a comparison. A side without a moment has the newest revision.
    ///
    /// # Errors
    /// [`ErrorCode::KeyNotFound`] if one of two keys does not exist, or if both prefixes are empty, because a name is probably
    /// misspelled. See also [`history::resolve`](crate::history::resolve).
    pub async fn begin(
        &self,
        call: &Call,
        (from, to): (Option<Moment>, Option<Moment>),
        consistency: Consistency,
    ) -> Result<Comparison, Error> {
        let [old_range, new_range] = self.ranges();
        let first_key = |range: &KeyRange, at| {
            let mut list =
                List { range: range.clone(), limit: 1, keys_only: true, ..List::default() };
            list.options.at = at;
            list
        };
        let newest = call.list(first_key(&old_range, None), consistency).await?.revision;
        let call = &call.clone().with_follow_up(true);
        let now = Moment::Revision(newest.get());
        let from = resolve_up_to(newest, call, &old_range, from.unwrap_or(now)).await?;
        let to = resolve_up_to(newest, call, &new_range, to.unwrap_or(now)).await?;
        let old =
            old_writes::list(call, first_key(&old_range, Some(from)), Consistency::Stale).await?;
        let new =
            old_writes::list(call, first_key(&new_range, Some(to)), Consistency::Stale).await?;
        let detail = match (self.is_prefix, old.items.is_empty(), new.items.is_empty()) {
            (true, true, true) => {
                format!("no key starts with {} or {}", quoted(&self.old), quoted(&self.new))
            }
            (false, true, _) => format!("the key {} does not exist", quoted(&self.old)),
            (false, _, true) => format!("the key {} does not exist", quoted(&self.new)),
            _ => return Ok(Comparison::new(old_range, from, to)),
        };
        Err(Error::new(ErrorCode::KeyNotFound, detail).hint("list the keys: remex ls"))
    }

    /// Reads a page of at most `limit` keys that differ, under their names on the old side. The old side is read at the revision
    /// [`Comparison::from`], and the new side at [`Comparison::to`]. The caller must be allowed to read both.
    ///
    /// # Errors
    /// See [`Service::list`](remex_model::Service::list).
    pub async fn page(
        &self,
        call: &Call,
        comparison: &Comparison,
        limit: usize,
        consistency: Consistency,
    ) -> Result<DifferencePage, Error> {
        let [old_range, new_range] = self.ranges();
        let old_after = comparison.after.clone();
        let new_after = old_after.as_ref().map(|key| self.new_name(key));
        let old =
            old_writes::list(call, page_at(old_range, old_after, comparison.from), consistency)
                .await?;
        // After the first read, this node has all earlier writes.
        let call = call.clone().with_follow_up(true);
        let read = page_at(new_range, new_after, comparison.to);
        let mut new = old_writes::list(&call, read, Consistency::Stale).await?;
        for item in &mut new.items {
            item.key = rename(&item.key, &self.new, &self.old);
        }
        let mut page = join(comparison, old, new);
        if page.keys.len() > limit {
            page.keys.truncate(limit.max(1));
            page.next = comparison.continued(page.keys.last().map(|last| last.key.clone()));
        }
        describe_page(comparison, page).await
    }
}

fn rename(key: &Key, from: &Key, to: &Key) -> Key {
    let rest = key.as_bytes().strip_prefix(from.as_bytes()).unwrap_or_default();
    Key::new([to.as_bytes(), rest].concat())
}

/// Returns the read of the next keys of one side.
pub(crate) fn page_at(range: KeyRange, after: Option<Key>, revision: Revision) -> List {
    let mut list = List { range, after, limit: READ_KEYS, ..List::default() };
    list.options.at = Some(revision);
    list
}

/// Returns the keys that differ between the next pages of two sides.
pub(crate) fn join(rest: &Comparison, old: ListResponse, new: ListResponse) -> ComparisonPage {
    // After the page that ends first, a missing key may only be unread.
    let end = [&old, &new].into_iter().filter_map(last_read_key).min();
    let mut sides = BTreeMap::new();
    for Item { key, record } in old.items {
        sides.insert(key.clone(), ChangedKey { key, old: Some(record), new: None });
    }
    for Item { key, record } in new.items {
        let absent = ChangedKey { key: key.clone(), old: None, new: None };
        sides.entry(key).or_insert(absent).new = Some(record);
    }
    if let Some(end) = &end {
        sides.retain(|key, _| key <= end);
    }
    let keys = sides.into_values().filter(ChangedKey::differs).collect();
    ComparisonPage { keys, next: rest.continued(end) }
}

/// Returns the last key of a page, unless the page is the last one.
fn last_read_key(page: &ListResponse) -> Option<Key> {
    if !page.more {
        return None;
    }
    page.items.last().map(|item| item.key.clone())
}
