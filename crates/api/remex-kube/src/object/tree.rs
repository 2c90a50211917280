//! [`Tree`]: the fields of a stored object, whatever their encoding, and how to take back one change of them.

use std::collections::{BTreeMap, BTreeSet};

/// A field with all that it contains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Tree {
    /// A number of protobuf.
    Number(u64),
    /// Any other leaf, as it is stored.
    Bytes(Vec<u8>),
    List(Vec<Tree>),
    Map(BTreeMap<String, Tree>),
}

impl Tree {
    pub(crate) fn empty() -> Self {
        Self::Map(BTreeMap::new())
    }

    /// Returns the field to which the names in `path` lead, through maps only.
    pub(crate) fn get(&self, path: &[&str]) -> Option<&Self> {
        let Some((name, rest)) = path.split_first() else { return Some(self) };
        let Self::Map(members) = self else { return None };
        members.get(*name)?.get(rest)
    }

    /// Sets a field and creates its parents, or removes it for `None`.
    pub(crate) fn set(&mut self, path: &[&str], value: Option<Self>) {
        let Some((name, rest)) = path.split_first() else { return };
        let Self::Map(members) = self else { return };
        match (rest.is_empty(), value) {
            (true, Some(value)) => drop(members.insert((*name).to_owned(), value)),
            (true, None) => drop(members.remove(*name)),
            (false, None) if !members.contains_key(*name) => {}
            (false, value) => {
                members.entry((*name).to_owned()).or_insert_with(Self::empty).set(rest, value);
            }
        }
    }

    /// Takes back the change from `before` to `after`, and keeps all later changes, as `git revert` does.
    ///
    /// The error is the name of a field that was changed again after `after`.
    pub(crate) fn revert(&mut self, after: &Self, before: &Self) -> Result<(), String> {
        let sides = Sides { current: Some(&*self), after: Some(after), before: Some(before) };
        let reverted = sides.revert().map_err(|path| path.trim_start_matches('.').to_owned())?;
        *self = reverted.unwrap_or_else(Self::empty);
        Ok(())
    }

    /// Replaces a text in all names and leaves. Does nothing unless both texts have the same length, because a leaf of protobuf
    /// can contain its own length.
    pub(crate) fn replace_text(&mut self, old: &str, new: &str) {
        if old.len() != new.len() {
            return;
        }
        match self {
            Self::Number(_) => {}
            Self::Bytes(bytes) => {
                for start in 0..bytes.len() {
                    if let Some(window) = bytes.get_mut(start..start + old.len())
                        && window == old.as_bytes()
                    {
                        window.copy_from_slice(new.as_bytes());
                    }
                }
            }
            Self::List(items) => items.iter_mut().for_each(|item| item.replace_text(old, new)),
            Self::Map(members) => {
                for (name, mut member) in std::mem::take(members) {
                    member.replace_text(old, new);
                    members.insert(name.replace(old, new), member);
                }
            }
        }
    }

    pub(super) fn items(&self) -> &[Self] {
        if let Self::List(items) = self { items } else { &[] }
    }

    /// Returns the stored `name` of an item in a list, by which Kubernetes identifies containers, variables and volumes.
    fn name(&self) -> Option<&[u8]> {
        if let Some(Self::Bytes(name)) = self.get(&["name"]) { Some(name) } else { None }
    }
}

/// One field in the three versions of an object. `None` stands for an absent field.
///
/// `before` and `after` enclose the change that is taken back, and `current` also has the later changes.
#[derive(Clone, Copy)]
struct Sides<'a> {
    current: Option<&'a Tree>,
    after: Option<&'a Tree>,
    before: Option<&'a Tree>,
}

/// The reverted field, or the path from it to a conflict.
type Reverted = Result<Option<Tree>, String>;

impl<'a> Sides<'a> {
    fn revert(self) -> Reverted {
        // The change has not touched this field, or it is already taken back.
        if self.after == self.before || self.current == self.before {
            return Ok(self.current.cloned());
        }
        // No later change has touched it.
        if self.current == self.after {
            return Ok(self.before.cloned());
        }
        // The change and a later one have both touched it, but perhaps in different parts.
        if self.present().all(|side| matches!(side, Tree::Map(_))) {
            return self.revert_map();
        }
        if self.present().all(|side| matches!(side, Tree::List(_))) {
            return self.revert_list();
        }
        // The conflict is in this field itself, so the path is empty. Each caller puts its own step in front.
        Err(String::new())
    }

    fn present(self) -> impl Iterator<Item = &'a Tree> {
        [self.current, self.after, self.before].into_iter().flatten()
    }

    /// Returns the same part of each side.
    fn part(self, find: impl Fn(&'a Tree) -> Option<&'a Tree>) -> Self {
        Self {
            current: self.current.and_then(&find),
            after: self.after.and_then(&find),
            before: self.before.and_then(&find),
        }
    }

    fn revert_map(self) -> Reverted {
        let mut names = BTreeSet::new();
        for side in self.present() {
            if let Tree::Map(members) = side {
                names.extend(members.keys());
            }
        }
        let mut map = Tree::empty();
        for name in names {
            let member = self.part(|side| side.get(&[name])).revert();
            map.set(&[name], member.map_err(|path| format!(".{name}{path}"))?);
        }
        Ok(Some(map))
    }

    /// Matches the items of the three lists by their names if all have one of their own, and otherwise by their positions.
    fn revert_list(self) -> Reverted {
        let by_name = [self.current, self.after, self.before].map(index_by_name);
        let [Some(current), Some(after), Some(before)] = by_name else {
            return self.revert_list_by_position();
        };
        let revert_item = |name: &[u8]| {
            let sides = Sides {
                current: current.get(name).copied(),
                after: after.get(name).copied(),
                before: before.get(name).copied(),
            };
            let shown = String::from_utf8_lossy(name);
            sides.revert().map_err(|path| format!("[{}]{path}", shown.trim_matches('"')))
        };
        let mut items = Vec::new();
        for name in names_in(self.current) {
            items.extend(revert_item(name)?);
        }
        // The order matters for variables and init containers, so a removed item returns to its position.
        for (position, name) in names_in(self.before).enumerate() {
            if !current.contains_key(name)
                && let Some(item) = revert_item(name)?
            {
                items.insert(position.min(items.len()), item);
            }
        }
        Ok(Some(Tree::List(items)))
    }

    /// Items without names correspond only if no item was added or removed.
    fn revert_list_by_position(self) -> Reverted {
        let length = |side: Option<&Tree>| side.map_or(0, |list| list.items().len());
        if length(self.current) != length(self.after) || length(self.after) != length(self.before) {
            return Err(String::new());
        }
        let mut items = Vec::new();
        for position in 0..length(self.current) {
            let item = self.part(|side| side.items().get(position)).revert();
            items.extend(item.map_err(|path| format!("[{position}]{path}"))?);
        }
        Ok(Some(Tree::List(items)))
    }
}

fn names_in(list: Option<&Tree>) -> impl Iterator<Item = &[u8]> {
    list.into_iter().flat_map(Tree::items).filter_map(Tree::name)
}

/// Returns `None` unless each item has a name of its own.
fn index_by_name(list: Option<&Tree>) -> Option<BTreeMap<&[u8], &Tree>> {
    let mut index = BTreeMap::new();
    for item in list.into_iter().flat_map(Tree::items) {
        if index.insert(item.name()?, item).is_some() {
            return None;
        }
    }
    Some(index)
}
