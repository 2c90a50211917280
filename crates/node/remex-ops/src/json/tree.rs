//! [`Node`]: a JSON value while a patch changes it.
//!
//! A node stays a slice of its text until the patch needs its children. So the parts that a patch does not touch cost no
//! memory, and keep their bytes.

use std::borrow::Cow;

use remex_model::{Error, ErrorCode, ExtendedError, Reason};

use super::pointer::{READ_HINT, index};
use super::scan::{self, children, split_head};
use super::value::unquote;
use super::{Json, Pointer};

/// Limit for the work of one patch. The unit is the time to scan one byte, so this is a fraction of a second.
const WORK_MAX: usize = 256 << 20;
/// Work to create an [`Entry`]. It is high, so that [`WORK_MAX`] also limits the memory.
const ENTRY_WORK: usize = 256;
/// Work to pass an [`Entry`] in a search, or to shift it.
const STEP_WORK: usize = 4;

/// The work that a patch has done.
#[derive(Debug, Default)]
pub(super) struct Work(usize);

impl Work {
    /// Counts work before it is done.
    pub(super) fn add(&mut self, work: usize) -> Result<(), Error> {
        self.0 = self.0.saturating_add(work);
        if self.0 <= WORK_MAX {
            return Ok(());
        }
        let detail = "the patch needs too much work for a value of this size";
        Err(Error::new(ErrorCode::RequestTooLarge, detail)
            .hint("split the patch, or write the whole value"))
    }
}

/// Returns the error for a valid patch that does not fit the value.
pub(super) fn failed(detail: String) -> ExtendedError {
    Reason::PatchFailed.error(detail).hint(READ_HINT)
}

#[derive(Clone, Debug)]
pub(super) struct Node<'a> {
    pub(super) state: State<'a>,
    /// Whether the white space comes from the patch or from another place, and must be adapted to the document.
    pub(super) needs_layout: bool,
}

#[derive(Clone, Debug)]
pub(super) enum State<'a> {
    Text(Json<'a>),
    Open(Box<Container<'a>>),
}

/// An array or an object.
#[derive(Clone, Debug)]
pub(super) struct Container<'a> {
    /// The text before the patch, from which new entries take their white space.
    pub(super) original: Json<'a>,
    pub(super) entries: Vec<Entry<'a>>,
}

/// An item or a member.
#[derive(Clone, Debug)]
pub(super) struct Entry<'a> {
    /// Empty in an array.
    pub(super) name: Cow<'a, str>,
    /// See [`scan::Child::head`]. A new entry has only its quoted name, or nothing.
    pub(super) head: &'a str,
    /// See [`scan::Child::tail`].
    pub(super) tail: &'a str,
    pub(super) origin: Origin,
    pub(super) node: Node<'a>,
}

/// Where an [`Entry`] comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// The first entry of the original, which has the white space after the bracket.
    First,
    /// Another entry of the original.
    Later,
    /// The patch.
    New,
}

impl<'a> Node<'a> {
    /// Returns a node for a part of the document.
    pub(super) fn stored(json: Json<'a>) -> Self {
        Self { state: State::Text(json), needs_layout: false }
    }

    /// Returns a node for a part of the patch.
    pub(super) fn new(json: Json<'a>) -> Self {
        Self { state: State::Text(json), needs_layout: true }
    }

    /// Returns the text before the patch, which has the type of the node.
    pub(super) fn original(&self) -> Json<'a> {
        match &self.state {
            State::Text(json) => *json,
            State::Open(container) => container.original,
        }
    }

    /// Prepares the node for another place. A single line fits everywhere.
    pub(super) fn relocated(self) -> Self {
        Self { needs_layout: self.needs_layout || self.original().0.contains('\n'), ..self }
    }

    /// Returns the depth, and a lower bound for the size.
    pub(super) fn measure(&self, work: &mut Work) -> Result<scan::Extent, Error> {
        work.add(self.original().0.len())?;
        let State::Open(container) = &self.state else {
            return Ok(scan::measure(self.original().0));
        };
        let mut extent = scan::Extent { bytes: 1, depth: 1 };
        for Entry { name, node, .. } in &container.entries {
            work.add(ENTRY_WORK + name.len())?;
            let inner = node.measure(work)?;
            extent.bytes += name.len() + inner.bytes + 1;
            extent.depth = extent.depth.max(inner.depth + 1);
        }
        Ok(extent)
    }

    /// Returns the entries of an array or an object. `None` for other types.
    pub(super) fn open(&mut self, work: &mut Work) -> Result<Option<&mut Container<'a>>, Error> {
        if let State::Text(original) = self.state
            && (original.is_array() || original.is_object())
        {
            work.add(original.0.len())?;
            let mut entries = Vec::new();
            for scan::Child { head, value, tail } in children(original.0) {
                work.add(ENTRY_WORK)?;
                let name = unquote(split_head(head).1);
                let origin = if entries.is_empty() { Origin::First } else { Origin::Later };
                let node = Self { state: State::Text(Json(value)), ..*self };
                entries.push(Entry { name, head, tail, origin, node });
            }
            // The white space before the closing bracket does not move with the last entry.
            if let Some(last) = entries.last_mut() {
                last.tail = "";
            }
            self.state = State::Open(Box::new(Container { original, entries }));
        }
        Ok(match &mut self.state {
            State::Text(_) => None,
            State::Open(container) => Some(container),
        })
    }

    /// Returns the node that the first `depth` tokens of a pointer select.
    pub(super) fn descend(
        &mut self,
        pointer: &Pointer,
        depth: usize,
        work: &mut Work,
    ) -> Result<&mut Self, ExtendedError> {
        let mut node = self;
        for depth in 0..depth {
            let (container, position) = node.locate(pointer, depth, work)?;
            node = &mut container.entries[position].node;
        }
        Ok(node)
    }

    /// Returns the position of the entry that the token at `depth` selects in this node.
    pub(super) fn locate(
        &mut self,
        pointer: &Pointer,
        depth: usize,
        work: &mut Work,
    ) -> Result<(&mut Container<'a>, usize), ExtendedError> {
        let parent = self.original().kind();
        let missing = || failed(pointer.explain_missing(depth, parent));
        let container = self.open(work)?.ok_or_else(missing)?;
        let position = container.find(&pointer.tokens[depth], work)?.ok_or_else(missing)?;
        Ok((container, position))
    }
}

impl<'a> Container<'a> {
    /// Returns the position of the entry that a token selects.
    pub(super) fn find(&self, token: &str, work: &mut Work) -> Result<Option<usize>, Error> {
        if self.original.is_array() {
            return Ok(index(token).filter(|index| *index < self.entries.len()));
        }
        work.add(self.entries.len().saturating_mul(STEP_WORK + token.len() / 16))?;
        Ok(self.entries.iter().rposition(|entry| entry.name == token))
    }

    /// Inserts an entry. The name of an item is ignored.
    pub(super) fn insert(
        &mut self,
        position: usize,
        name: &str,
        node: Node<'a>,
        work: &mut Work,
    ) -> Result<(), Error> {
        work.add(ENTRY_WORK + (self.entries.len() - position) * STEP_WORK)?;
        let name = if self.original.is_object() { name.to_owned() } else { String::new() };
        self.entries.insert(position, Entry::new(name.into(), "", node));
        Ok(())
    }

    /// Removes an entry. Earlier members with the same name are removed too, because they would become visible.
    pub(super) fn remove(&mut self, position: usize, work: &mut Work) -> Result<Node<'a>, Error> {
        work.add((self.entries.len() - position) * STEP_WORK)?;
        let Entry { name, node, .. } = self.entries.remove(position);
        if self.original.is_object() {
            self.entries.retain(|entry| entry.name != name);
        }
        Ok(node)
    }
}

impl<'a> Entry<'a> {
    /// Returns an entry that the patch adds. `quoted_name` may be empty.
    pub(super) fn new(name: Cow<'a, str>, quoted_name: &'a str, node: Node<'a>) -> Self {
        Self { name, head: quoted_name, tail: "", origin: Origin::New, node }
    }
}
