//! [`Patch`]: a change of a JSON value.

use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use remex_model::{Error, ErrorCode, ExtendedError};

use super::number::{DIGITS_MAX, Decimal};
use super::pointer::shorten;
use super::tree::{Entry, Node, Work, failed};
use super::value::Kind;
use super::{Json, Member, Pointer, layout, operations};

const EMPTY_OBJECT: Json<'static> = Json("{}");
const ZERO: Json<'static> = Json("0");

/// A change of a JSON value. Its texts are checked when it is applied.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Patch {
    /// A JSON Merge Patch (RFC 7396).
    Merge(Bytes),
    /// A JSON Patch (RFC 6902).
    Operations(Bytes),
    /// Adds a JSON number to the number at a path. A missing number starts at 0, and its missing parents become objects.
    Increment(Pointer, String),
}

/// The result of a [`Patch`].
#[derive(Debug)]
pub(crate) struct NewValue {
    pub(crate) bytes: Bytes,
    /// The number that an increment has written.
    pub(crate) number: Option<String>,
}

impl Patch {
    /// Returns the value that the patch makes of `stored`.
    ///
    /// # Errors
    /// Fails if the patch is invalid or does not fit, or if the result has more than `bytes_max` bytes.
    pub fn preview(&self, stored: &[u8], bytes_max: usize) -> Result<Bytes, ExtendedError> {
        Ok(self.apply(Some(stored), bytes_max)?.map(|new| new.bytes).unwrap_or_default())
    }

    /// Returns the patched value, or `None` if the patch needs a value and `stored` is `None`.
    pub(crate) fn apply(
        &self,
        stored: Option<&[u8]>,
        bytes_max: usize,
    ) -> Result<Option<NewValue>, ExtendedError> {
        let parse_stored = || {
            let parsed = stored.map(Json::parse).transpose();
            parsed.map_err(|why| failed(format!("the stored value {why}")))
        };
        let sum: String;
        let mut number = None;
        let (document, root) = match self {
            Self::Merge(patch) => {
                let patch = parse_patch(patch)?;
                let Some(document) = parse_stored()? else { return Ok(None) };
                let mut root = Node::stored(document);
                merge(&mut root, patch, &mut Work::default())?;
                (Some(document), root)
            }
            Self::Operations(patch) => {
                let operations = operations::parse(parse_patch(patch)?)?;
                let Some(document) = parse_stored()? else { return Ok(None) };
                let mut root = Node::stored(document);
                operations::apply(&mut root, &operations, bytes_max)?;
                (Some(document), root)
            }
            Self::Increment(path, amount) => {
                let (amount, document) = (parse_amount(amount)?, parse_stored()?);
                let mut root = document.map_or_else(|| start_of(path, 0), Node::stored);
                let node = find_or_create(&mut root, path)?;
                sum = add(node.original(), &amount, path)?;
                *node = Node::new(Json(&sum));
                number = Some(sum.clone());
                (document, root)
            }
        };
        // The white space around the value stays, such as the line break at the end of a file.
        let stored = stored.unwrap_or_default();
        let before = &stored[..stored.len() - stored.trim_ascii_start().len()];
        let after = &stored[stored.trim_ascii_end().len()..];
        let bytes = [before, layout::write(&root, document, bytes_max)?.as_bytes(), after].concat();
        if bytes.len() > bytes_max {
            return Err(layout::too_large(bytes_max).into());
        }
        Ok(Some(NewValue { bytes: bytes.into(), number }))
    }
}

fn parse_patch(patch: &[u8]) -> Result<Json<'_>, Error> {
    Json::parse(patch).map_err(|why| {
        Error::new(ErrorCode::InvalidJson, format!("the patch {why}")).hint("correct the patch")
    })
}

fn merge<'a>(node: &mut Node<'a>, patch: Json<'a>, work: &mut Work) -> Result<(), Error> {
    if !patch.is_object() {
        // An array that the patch repeats keeps its layout.
        if node.original().compact() != patch.compact() {
            *node = Node::new(patch);
        }
        return Ok(());
    }
    if !node.original().is_object() {
        *node = Node::new(EMPTY_OBJECT);
    }
    work.add(patch.0.len())?;
    let Some(object) = node.open(work)? else { return Ok(()) };
    let names = object.entries.iter().map(|entry| entry.name.clone());
    let (positions, mut removed) = (names.zip(0..).collect::<HashMap<_, usize>>(), HashSet::new());
    for Member { name, quoted_name, value } in patch.members() {
        if value.0 == "null" {
            removed.insert(name);
        } else if let Some(position) = positions.get(&name) {
            merge(&mut object.entries[*position].node, value, work)?;
        } else {
            let mut node = Node::new(ZERO);
            merge(&mut node, value, work)?;
            object.entries.push(Entry::new(name, quoted_name, node));
        }
    }
    object.entries.retain(|entry| !removed.contains(&entry.name));
    Ok(())
}

fn parse_amount(amount: &str) -> Result<Decimal, Error> {
    let json = Json::parse(amount.strip_prefix('+').unwrap_or(amount).as_bytes()).ok();
    json.and_then(|json| Decimal::parse(json.0)).ok_or_else(|| {
        let detail = format!("the amount `{}` is not a number", shorten(amount));
        Error::new(ErrorCode::BadRequest, detail).hint("use a number such as 1, -5 or 0.25")
    })
}

/// Returns the value with which a missing part begins. The first `depth` tokens of the path select it.
fn start_of(path: &Pointer, depth: usize) -> Node<'static> {
    Node::new(if depth == path.tokens.len() { ZERO } else { EMPTY_OBJECT })
}

fn find_or_create<'a, 'b>(
    mut node: &'b mut Node<'a>,
    path: &Pointer,
) -> Result<&'b mut Node<'a>, ExtendedError> {
    let work = &mut Work::default();
    for (depth, token) in path.tokens.iter().enumerate() {
        if let Some(object) = node.open(work)?.filter(|it| it.original.is_object())
            && object.find(token, work)?.is_none()
        {
            object.insert(object.entries.len(), token, start_of(path, depth + 1), work)?;
        }
        let (container, position) = node.locate(path, depth, work)?;
        node = &mut container.entries[position].node;
    }
    Ok(node)
}

fn add(stored: Json<'_>, amount: &Decimal, path: &Pointer) -> Result<String, ExtendedError> {
    Decimal::parse(stored.0).and_then(|number| number.add(amount)).ok_or_else(|| {
        failed(match stored.kind() {
            Kind::Number => format!("the sum would have more than {DIGITS_MAX} digits"),
            other => format!("{} is {other}, not a number", path.describe()),
        })
    })
}
