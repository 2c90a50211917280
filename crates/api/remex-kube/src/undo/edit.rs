//! Replaces single fields of stored objects. All other fields keep their bytes, including unknown ones.

use std::collections::BTreeMap;

use remex_model::Value;
use serde_json::value::{RawValue, to_raw_value};

use super::version::Version;
use crate::Object;
use crate::object::MAGIC;
use crate::object::wire::{Fields, Wire};

/// The number of the object in the envelope.
const OBJECT: u64 = 2;
/// These numbers are the same in all kinds with a `spec` and a `status`.
const METADATA: u64 = 1;
const STATUS: u64 = 3;
const GENERATION: u64 = 7;

/// Returns the value that gives an object its earlier state.
///
/// As in an update by the API server, an existing object keeps its `status` and gets the next `generation`. With the earlier
/// ones, a controller would conclude that it has already done its work.
pub(super) fn value_to_write(current: Option<&Version>, earlier: &Version) -> Value {
    let value = earlier.record.value.clone();
    match current.and_then(|current| update(current, earlier)) {
        Some(bytes) => Value { bytes: bytes.into(), ..value },
        None => value,
    }
}

fn update(current: &Version, earlier: &Version) -> Option<Vec<u8>> {
    let (now, then) = (Object::decode(current.bytes())?, Object::decode(earlier.bytes())?);
    let (now, then) = (now.json(), then.json());
    let [generation, earlier_generation] =
        [now, then].map(|it| it["metadata"]["generation"].as_u64());
    let generation = generation.filter(|_| generation != earlier_generation);
    let generation = generation.and_then(|generation| generation.checked_add(1));
    // The status of a namespace or a definition shows whether it is being deleted.
    let keeps_status = current.is_deleting == earlier.is_deleting
        && now["apiVersion"] == then["apiVersion"]
        && now["status"].is_object()
        && now["status"] != then["status"];
    if !current.is_readable || !earlier.is_readable || (generation.is_none() && !keeps_status) {
        return None;
    }
    let with_status = keeps_status.then_some(&current.bytes()[..]);
    match earlier.bytes().starts_with(MAGIC) {
        true => update_protobuf(earlier.bytes(), generation, with_status),
        false => update_json(earlier.bytes(), generation, with_status),
    }
}

fn update_protobuf(
    stored: &[u8],
    generation: Option<u64>,
    with_status: Option<&[u8]>,
) -> Option<Vec<u8>> {
    let generation = generation.map(|number| (GENERATION, Wire::Number(number)));
    let metadata = replace(object(stored)?.get_bytes(METADATA), generation.as_slice())?;
    let mut fields = vec![(METADATA, Wire::Bytes(&metadata))];
    fields.extend(with_status.and_then(|other| Some((STATUS, object(other)?.get(STATUS)?))));
    with_fields(stored, &fields)
}

fn update_json(
    stored: &[u8],
    generation: Option<u64>,
    with_status: Option<&[u8]>,
) -> Option<Vec<u8>> {
    let parse = |json: &[u8]| serde_json::from_slice::<BTreeMap<String, Box<RawValue>>>(json).ok();
    let mut object = parse(stored)?;
    if let Some(generation) = generation {
        let mut metadata = parse(object.get("metadata")?.get().as_bytes())?;
        metadata.insert("generation".to_owned(), to_raw_value(&generation).ok()?);
        object.insert("metadata".to_owned(), to_raw_value(&metadata).ok()?);
    }
    object.extend(with_status.and_then(|other| parse(other)?.remove_entry("status")));
    serde_json::to_vec(&object).ok()
}

/// Returns the fields of an object that is stored as protobuf.
pub(super) fn object(stored: &[u8]) -> Option<Fields<'_>> {
    Fields::parse(message(stored)?).ok()
}

/// Returns a stored protobuf object with other contents of some fields.
pub(super) fn with_fields(stored: &[u8], fields: &[(u64, Wire<'_>)]) -> Option<Vec<u8>> {
    let object = replace(message(stored)?, fields)?;
    let envelope = replace(stored.strip_prefix(MAGIC)?, &[(OBJECT, Wire::Bytes(&object))])?;
    Some([MAGIC, &envelope].concat())
}

fn message(stored: &[u8]) -> Option<&[u8]> {
    Some(Fields::parse(stored.strip_prefix(MAGIC)?).ok()?.get_bytes(OBJECT))
}

/// Returns `None` unless [`encode`] can reproduce the message.
fn replace(message: &[u8], new: &[(u64, Wire<'_>)]) -> Option<Vec<u8>> {
    let mut fields = Vec::from_iter(Fields::parse(message).ok()?);
    if encode(&fields) != message {
        return None;
    }
    fields.retain(|(number, _)| new.iter().all(|(replaced, _)| replaced != number));
    fields.extend(new.iter().copied());
    fields.sort_by_key(|(number, _)| *number);
    Some(encode(&fields))
}

pub(super) fn encode(fields: &[(u64, Wire<'_>)]) -> Vec<u8> {
    let mut out = Vec::new();
    for (number, wire) in fields {
        let (wire_type, first, rest) = match *wire {
            Wire::Number(value) => (0, value, &[][..]),
            Wire::Bytes(bytes) => (2, bytes.len() as u64, bytes),
        };
        for mut varint in [(number << 3) | wire_type, first] {
            while varint >= 0x80 {
                out.push(varint.to_le_bytes()[0] | 0x80);
                varint >>= 7;
            }
            out.push(varint.to_le_bytes()[0]);
        }
        out.extend_from_slice(rest);
    }
    out
}
