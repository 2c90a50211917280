//! [`Draft`]: a stored object whose fields can be replaced. All other fields keep their bytes, including unknown ones.
//!
//! An [`Object`] cannot be stored again, because decoding drops empty fields and converts others. A draft only splits the
//! value into a [`Tree`], whose leaves are the stored bytes. So the same edit works for protobuf and for JSON.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::value::RawValue;

use super::schema::{self, Content, Field, Shape};
use super::tree::Tree;
use super::wire::{Fields, Wire, encode};
use super::{MAGIC, Object, State};

/// The numbers of the type and of the object in the envelope of a protobuf value.
const ENVELOPE_TYPE: u64 = 1;
const ENVELOPE_OBJECT: u64 = 2;
/// The numbers of the key and of the value in an entry of a map.
const ENTRY_KEY: u64 = 1;
const ENTRY_VALUE: u64 = 2;

/// An object that can be edited. A *path* is the list of the JSON names that lead to a field.
#[derive(Clone, Debug)]
pub(crate) struct Draft<'a> {
    tree: Tree,
    encoding: Encoding<'a>,
}

/// In protobuf, an envelope wraps the object and names its API version and kind. The schema lists the known fields of that kind.
#[derive(Clone, Debug)]
enum Encoding<'a> {
    Json,
    Protobuf { envelope: Fields<'a>, schema: &'static [Field] },
}

impl<'a> Draft<'a> {
    /// Returns `None` for an encrypted or damaged value, and for protobuf that would not get the same bytes again.
    pub(crate) fn open(stored: &'a [u8]) -> Option<Self> {
        // The decoder limits the size and the depth of a value, so the recursion below needs no limits of its own.
        if Object::decode(stored)?.state() != State::Decoded {
            return None;
        }
        let Some(envelope) = stored.strip_prefix(MAGIC) else {
            let tree = split_json(serde_json::from_slice(stored).ok()?)?;
            return Some(Self { tree, encoding: Encoding::Json });
        };
        let envelope = Fields::parse(envelope).ok()?;
        let names = Fields::parse(envelope.get_bytes(ENVELOPE_TYPE)).ok()?;
        let api_version = str::from_utf8(names.get_bytes(1)).ok()?;
        let kind = str::from_utf8(names.get_bytes(2)).ok()?;
        // Of an unknown kind, only the metadata gets names. The other fields are kept under their numbers.
        let schema = schema::find_kind(api_version, kind).unwrap_or(&[schema::METADATA]);
        let tree = split_message(envelope.get_bytes(ENVELOPE_OBJECT), schema)?;
        let draft = Self { tree, encoding: Encoding::Protobuf { envelope, schema } };
        (draft.to_bytes() == stored).then_some(draft)
    }

    /// Returns the value to store.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let Encoding::Protobuf { envelope, schema } = &self.encoding else {
            let mut json = Vec::new();
            join_json(&self.tree, &mut json);
            return json;
        };
        let object = join_message(&self.tree, schema);
        let fields = envelope.clone().map(|(number, wire)| match number {
            ENVELOPE_OBJECT => (number, Wire::Bytes(&object)),
            _ => (number, wire),
        });
        [MAGIC, &encode(&Vec::from_iter(fields))].concat()
    }

    /// Returns whether fields can be copied between two drafts. Another API version can have other numbers and names.
    pub(crate) fn has_encoding_of(&self, other: &Draft<'_>) -> bool {
        match (&self.encoding, &other.encoding) {
            (Encoding::Json, Encoding::Json) => {
                self.get(&["apiVersion"]) == other.get(&["apiVersion"])
            }
            (Encoding::Protobuf { envelope: own, .. }, Encoding::Protobuf { envelope, .. }) => {
                own.get(ENVELOPE_TYPE) == envelope.get(ENVELOPE_TYPE)
            }
            _ => false,
        }
    }

    pub(crate) fn get(&self, path: &[&str]) -> Option<&Tree> {
        self.tree.get(path)
    }

    /// Sets a field, or removes it for `None`.
    pub(crate) fn set(&mut self, path: &[&str], value: Option<Tree>) {
        self.tree.set(path, value);
    }

    /// Gives a field the value that it has in a draft with the same encoding.
    pub(crate) fn copy(&mut self, path: &[&str], from: &Draft<'_>) {
        self.set(path, from.get(path).cloned());
    }

    pub(crate) fn set_number(&mut self, path: &[&str], number: u64) {
        let leaf = match self.encoding {
            Encoding::Json => Tree::Bytes(number.to_string().into_bytes()),
            Encoding::Protobuf { .. } => Tree::Number(number),
        };
        self.set(path, Some(leaf));
    }

    pub(crate) fn set_text(&mut self, path: &[&str], text: &str) {
        self.set(path, Some(self.text(text)));
    }

    pub(crate) fn set_time(&mut self, path: &[&str], unix_seconds: i64) {
        let time = Timestamp::from_second(unix_seconds).unwrap_or_default();
        let leaf = match self.encoding {
            Encoding::Json => self.text(&time.to_string()),
            // The fields are the seconds and the nanoseconds.
            Encoding::Protobuf { .. } => Tree::Bytes(encode(&[
                (1, Wire::Number(unix_seconds.cast_unsigned())),
                (2, Wire::Number(0)),
            ])),
        };
        self.set(path, Some(leaf));
    }

    /// Returns a text as this object stores it.
    pub(crate) fn text(&self, text: &str) -> Tree {
        let stored = match self.encoding {
            Encoding::Json => serde_json::Value::from(text).to_string(),
            Encoding::Protobuf { .. } => text.to_owned(),
        };
        Tree::Bytes(stored.into_bytes())
    }

    /// Returns a copy of the items of a list. An absent list has none.
    pub(crate) fn items(&self, path: &[&str]) -> Vec<Tree> {
        self.get(path).map(|list| list.items().to_vec()).unwrap_or_default()
    }

    /// Takes back the change from `before` to `after`: see [`Tree::revert`]. The error is the name of the conflicting field.
    pub(crate) fn revert(&mut self, after: &Draft<'_>, before: &Draft<'_>) -> Result<(), String> {
        self.tree.revert(&after.tree, &before.tree)
    }
}

fn split_json(json: &RawValue) -> Option<Tree> {
    let text = json.get();
    if text.starts_with('{') {
        let members: BTreeMap<String, &RawValue> = serde_json::from_str(text).ok()?;
        let split = |(name, value)| Some((name, split_json(value)?));
        return members.into_iter().map(split).collect::<Option<_>>().map(Tree::Map);
    }
    if text.starts_with('[') {
        let items: Vec<&RawValue> = serde_json::from_str(text).ok()?;
        return items.into_iter().map(split_json).collect::<Option<_>>().map(Tree::List);
    }
    // A number stays text, so that it loses no digit.
    Some(Tree::Bytes(text.into()))
}

fn join_json(tree: &Tree, out: &mut Vec<u8>) {
    match tree {
        Tree::Number(number) => out.extend(number.to_string().bytes()),
        Tree::Bytes(text) => out.extend(text),
        Tree::List(items) => {
            out.push(b'[');
            for (position, item) in items.iter().enumerate() {
                if position > 0 {
                    out.push(b',');
                }
                join_json(item, out);
            }
            out.push(b']');
        }
        Tree::Map(members) => {
            out.push(b'{');
            for (position, (name, value)) in members.iter().enumerate() {
                if position > 0 {
                    out.push(b',');
                }
                out.extend(serde_json::Value::from(name.as_str()).to_string().bytes());
                out.push(b':');
                join_json(value, out);
            }
            out.push(b'}');
        }
    }
}

/// What the schema knows about a field. An unknown field may occur several times, so it counts as a list.
struct Layout {
    shape: Shape,
    /// The fields of its value, if that is a message.
    message: Option<&'static [Field]>,
}

impl Layout {
    fn of(field: Option<&Field>) -> Self {
        let Some(field) = field else { return Self { shape: Shape::List, message: None } };
        let message = match field.content {
            Content::Message(name) => schema::find_message(name),
            _ => None,
        };
        Self { shape: field.shape, message }
    }
}

/// Returns a map with the fields of a message. A field without a known name has its number as its name.
fn split_message(message: &[u8], schema: &[Field]) -> Option<Tree> {
    let mut members = BTreeMap::new();
    for (number, wire) in Fields::parse(message).ok()? {
        let field = schema.iter().find(|field| field.number == number);
        let layout = Layout::of(field);
        let name = match field {
            Some(field) if !field.name.is_empty() => field.name.to_owned(),
            _ => number.to_string(),
        };
        match layout.shape {
            Shape::Single | Shape::Optional => {
                members.insert(name, split_value(wire, layout.message)?);
            }
            Shape::List => {
                let list = members.entry(name).or_insert(Tree::List(Vec::new()));
                let Tree::List(items) = list else { return None };
                items.push(split_value(wire, layout.message)?);
            }
            Shape::Map => {
                let Wire::Bytes(entry) = wire else { return None };
                let entry = Fields::parse(entry).ok()?;
                let key = str::from_utf8(entry.get_bytes(ENTRY_KEY)).ok()?;
                let value = split_value(entry.get(ENTRY_VALUE)?, layout.message)?;
                members.entry(name).or_insert(Tree::empty()).set(&[key], Some(value));
            }
        }
    }
    Some(Tree::Map(members))
}

fn split_value(wire: Wire<'_>, message: Option<&[Field]>) -> Option<Tree> {
    match (wire, message) {
        (Wire::Number(number), _) => Some(Tree::Number(number)),
        (Wire::Bytes(bytes), Some(schema)) => split_message(bytes, schema),
        (Wire::Bytes(bytes), None) => Some(Tree::Bytes(bytes.to_vec())),
    }
}

/// The reverse of [`split_message`]. Like the API server, it writes the fields in the order of their numbers.
fn join_message(tree: &Tree, schema: &[Field]) -> Vec<u8> {
    let Tree::Map(members) = tree else { return Vec::new() };
    let mut by_number = BTreeMap::new();
    for (name, member) in members {
        let named = schema.iter().find(|field| field.name == name).map(|field| field.number);
        let Some(number) = named.or(name.parse().ok()) else { continue };
        let layout = Layout::of(schema.iter().find(|field| field.number == number));
        by_number.insert(number, join_field(number, member, &layout));
    }
    by_number.into_values().flatten().collect()
}

/// Encodes one field of a message. Protobuf stores a map as a repeated field of entries, each with a key and a value.
fn join_field(number: u64, member: &Tree, layout: &Layout) -> Vec<u8> {
    let (Shape::Map, Tree::Map(entries)) = (layout.shape, member) else {
        return join_value(number, member, layout.message);
    };
    let mut out = Vec::new();
    for (key, value) in entries {
        let mut entry = encode(&[(ENTRY_KEY, Wire::Bytes(key.as_bytes()))]);
        entry.extend(join_value(ENTRY_VALUE, value, layout.message));
        out.extend(encode(&[(number, Wire::Bytes(&entry))]));
    }
    out
}

fn join_value(number: u64, value: &Tree, message: Option<&[Field]>) -> Vec<u8> {
    match value {
        Tree::Number(value) => encode(&[(number, Wire::Number(*value))]),
        Tree::Bytes(bytes) => encode(&[(number, Wire::Bytes(bytes))]),
        Tree::List(items) => {
            items.iter().flat_map(|item| join_value(number, item, message)).collect()
        }
        Tree::Map(_) => {
            let bytes = join_message(value, message.unwrap_or_default());
            encode(&[(number, Wire::Bytes(&bytes))])
        }
    }
}
