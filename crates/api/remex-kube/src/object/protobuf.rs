//! Converts a message to the JSON that the API server would send.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::{SignedDuration, civil};
use remex_ops::json::TreeBudget;
use serde_json::{Map, Value};

use super::schema::{self, Content, Field, Shape};
use super::wire::{Damage, Fields, Wire};

/// Maximum number of nested messages. Those of Kubernetes have about half as many.
const DEPTH_MAX: usize = 32;

/// The content of a stored object.
pub(super) struct Message {
    pub(super) members: Map<String, Value>,
    /// See [`Object::unnamed_field`](super::Object::unnamed_field).
    pub(super) unnamed_field: Option<String>,
    pub(super) budget: TreeBudget,
}

/// Decodes an object. `schema` is `None` for an unknown kind.
pub(super) fn decode(
    bytes: &[u8],
    schema: Option<&[Field]>,
    budget: TreeBudget,
) -> Result<Message, Damage> {
    let fields = Fields::parse(bytes)?;
    let mut decoder = Decoder { budget, depth: 0, path: Vec::new(), unnamed_field: None };
    let members = match schema {
        Some(schema) => decoder.read_message(fields, schema),
        None => (decoder.read_message(fields.clone(), &[schema::METADATA]))
            .or_else(|_| decoder.read_message(fields, &[])),
    }?;
    Ok(Message { members, unnamed_field: decoder.unnamed_field, budget: decoder.budget })
}

struct Decoder {
    budget: TreeBudget,
    depth: usize,
    /// The names of the fields around the current message. An inline field has an empty name.
    path: Vec<&'static str>,
    unnamed_field: Option<String>,
}

impl Decoder {
    fn read_message(
        &mut self,
        fields: Fields<'_>,
        schema: &[Field],
    ) -> Result<Map<String, Value>, Damage> {
        if self.depth == DEPTH_MAX {
            return Err(Damage::TooDeep);
        }
        self.budget.spend(TreeBudget::MAP_BYTES)?;
        self.depth += 1;
        let object = self.read_fields(fields, schema);
        self.depth -= 1;
        object
    }

    fn read_fields(
        &mut self,
        fields: Fields<'_>,
        schema: &[Field],
    ) -> Result<Map<String, Value>, Damage> {
        let (mut by_number, mut object) = (BTreeMap::<u64, Vec<Wire<'_>>>::new(), Map::new());
        for (number, wire) in fields {
            self.budget.spend(TreeBudget::VALUE_BYTES)?;
            by_number.entry(number).or_default().push(wire);
        }
        for field in schema {
            // A field with another wire type is treated as unknown.
            let fits = |wires: &Vec<Wire<'_>>| wires.iter().all(|wire| has_type_of(field, *wire));
            let is_known = by_number.get(&field.number).is_some_and(fits);
            let wires = if is_known { by_number.remove(&field.number) } else { None };
            self.path.push(field.name);
            let value = self.read_field(field, &wires.unwrap_or_default());
            self.path.pop();
            match value? {
                Value::Object(inline) if field.name.is_empty() => object.extend(inline),
                value if field.omits_empty && is_empty(field, &value) => {}
                value => drop(object.insert(field.name.to_owned(), value)),
            }
        }
        for (number, wires) in by_number {
            if is_unset(number, &wires, schema) {
                continue;
            }
            self.note_unnamed(number);
            let value = match wires.as_slice() {
                [wire] => self.read_unknown(*wire)?,
                _ => wires.iter().map(|wire| self.read_unknown(*wire)).collect::<Result<_, _>>()?,
            };
            object.insert(number.to_string(), value);
        }
        Ok(object)
    }

    fn note_unnamed(&mut self, number: u64) {
        if self.unnamed_field.is_some() || self.path.first() == Some(&"status") {
            return;
        }
        let names = self.path.iter().filter(|name| !name.is_empty());
        let parents: String = names.flat_map(|name| [*name, "."]).collect();
        self.unnamed_field = Some(format!("{parents}{number}"));
    }

    fn read_field(&mut self, field: &Field, wires: &[Wire<'_>]) -> Result<Value, Damage> {
        match (field.shape, wires.last().copied()) {
            (Shape::Optional | Shape::List | Shape::Map, None) => Ok(Value::Null),
            (Shape::Single | Shape::Optional, last) => self.read_value(field.content, last),
            (Shape::List, _) => {
                wires.iter().map(|it| self.read_value(field.content, Some(*it))).collect()
            }
            (Shape::Map, _) => {
                self.budget.spend(TreeBudget::MAP_BYTES)?;
                wires.iter().map(|entry| self.read_entry(field.content, *entry)).collect()
            }
        }
    }

    fn read_entry(&mut self, content: Content, entry: Wire<'_>) -> Result<(String, Value), Damage> {
        let Wire::Bytes(entry) = entry else { return Err(Damage::Malformed) };
        let entry = Fields::parse(entry)?;
        let value = self.read_value(content, entry.get(2).or(Some(Wire::Bytes(&[]))))?;
        Ok((String::from_utf8_lossy(entry.get_bytes(1)).into_owned(), value))
    }

    fn read_value(&mut self, content: Content, wire: Option<Wire<'_>>) -> Result<Value, Damage> {
        let (number, bytes): (u64, &[u8]) = match wire {
            Some(Wire::Number(number)) => (number, &[]),
            Some(Wire::Bytes(bytes)) => (0, bytes),
            None => (0, &[]),
        };
        let fields = || Fields::parse(bytes);
        Ok(match content {
            Content::Bool => Value::Bool(number != 0),
            Content::Int => number.cast_signed().into(),
            Content::String => to_text(bytes),
            Content::Bytes => wire.map(|_| STANDARD.encode(bytes)).into(),
            Content::Strings => {
                self.budget.spend(fields()?.count() * TreeBudget::VALUE_BYTES)?;
                let items = fields()?.map(|(_, item)| self.read_value(Content::String, Some(item)));
                items.collect::<Result<_, _>>()?
            }
            Content::Time | Content::MicroTime if bytes.is_empty() => Value::Null,
            Content::Time => to_time(&fields()?, 0),
            Content::MicroTime => to_time(&fields()?, 6),
            Content::Quantity if bytes.is_empty() => "0".into(),
            Content::Quantity => to_text(fields()?.get_bytes(1)),
            Content::IntOrString => match fields()? {
                fields if fields.get_int(1) == 0 => fields.get_int(2).into(),
                fields => to_text(fields.get_bytes(3)),
            },
            Content::Json => match fields()?.get_bytes(1) {
                [] => Value::Null,
                raw => {
                    self.budget.parse_json(raw).or_else(|_| self.read_unknown(Wire::Bytes(raw)))?
                }
            },
            Content::Message(name) => {
                self.read_message(fields()?, schema::find_message(name).unwrap_or_default())?.into()
            }
        })
    }

    /// The wire format does not distinguish texts, messages and other bytes, so this guesses.
    fn read_unknown(&mut self, wire: Wire<'_>) -> Result<Value, Damage> {
        let bytes = match wire {
            Wire::Number(number) => return Ok(number.cast_signed().into()),
            Wire::Bytes(bytes) => bytes,
        };
        Ok(match (str::from_utf8(bytes), Fields::parse(bytes)) {
            (Ok(text), _) if !text.contains(char::is_control) => text.into(),
            (_, Ok(fields)) if self.depth < DEPTH_MAX => self.read_message(fields, &[])?.into(),
            (Ok(text), Err(_)) => text.into(),
            _ => STANDARD.encode(bytes).into(),
        })
    }
}

/// Returns whether an unknown field is stored only because the API server writes every field that is not a pointer.
fn is_unset(number: u64, wires: &[Wire<'_>], schema: &[Field]) -> bool {
    match wires {
        [Wire::Bytes([])] => !schema.is_empty(),
        // A gap in the numbers is a removed field. A later number is a new one, which is usually a pointer, so its
        // zero can be a choice such as `hostUsers: false`.
        [Wire::Number(0)] => schema.iter().any(|field| field.number > number),
        _ => false,
    }
}

fn has_type_of(field: &Field, wire: Wire<'_>) -> bool {
    let is_number =
        field.shape != Shape::Map && matches!(field.content, Content::Bool | Content::Int);
    is_number == matches!(wire, Wire::Number(_))
}

fn is_empty(field: &Field, value: &Value) -> bool {
    match value {
        Value::Null => true,
        _ if field.shape != Shape::Single => false,
        Value::Bool(value) => !value,
        Value::Number(number) => number.as_i64() == Some(0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(members) => members.is_empty(),
    }
}

fn to_text(bytes: &[u8]) -> Value {
    String::from_utf8_lossy(bytes).into()
}

/// Formats a time with `digits` after the seconds. A time outside of the calendar stays a number.
fn to_time(fields: &Fields<'_>, digits: usize) -> Value {
    let (seconds, nanoseconds) = (fields.get_int(1), fields.get_int(2).clamp(0, 999_999_999));
    // Unlike a `Timestamp`, a civil time reaches the last day of 9999, which often stands for "never".
    let since_epoch =
        SignedDuration::from_secs(seconds).saturating_add(SignedDuration::from_nanos(nanoseconds));
    let time = civil::date(1970, 1, 1).at(0, 0, 0, 0).checked_add(since_epoch);
    time.map_or(seconds.into(), |time| format!("{time:.digits$}Z").into())
}
