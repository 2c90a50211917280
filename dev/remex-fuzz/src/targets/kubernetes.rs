//! Objects of Kubernetes in protobuf and in JSON: decoding, printing, comparing and reverting them.

use std::collections::BTreeMap;
use std::fs;
use std::hint::black_box;

use anyhow::{Context, Result, ensure};
use remex_kube::{Object, ObjectDifference, State, View, to_yaml};

use crate::fixtures::in_crates;
use crate::input::{Input, Part, part};
use crate::protobuf::{bytes, message, number};

/// A whole value.
const STORED: u8 = b'S';
/// The API version and the kind of the following objects.
const TYPE: u8 = b'T';
/// An object in protobuf, without its envelope.
const OBJECT: u8 = b'O';

/// The seeds have no deeper fields, because the fuzzer is slow with large inputs.
const SEED_DEPTH: usize = 3;

/// The text of the fields of each message in `schema.txt`.
type Schema<'a> = BTreeMap<&'a str, &'a str>;

pub(super) fn run(input: &[u8]) -> Result<()> {
    let values = build_values(&Input::split(input));
    let old_value = values.first().context("the input has no value")?;
    let new_value = values.get(1).unwrap_or(old_value);
    let old = decode(old_value);
    let new = decode(new_value);
    let everything = View { secrets: true, status: true, managed_fields: true };
    black_box(to_yaml(&old.show(everything)));
    black_box(Object::decode_for_search(new_value, View::default()));
    black_box(Object::differ_only_in_status(old_value, new_value));
    black_box(ObjectDifference::between(Some(&old), Some(&new), View::default()));
    black_box(remex_kube::fuzzing::revert(old_value, new_value));
    ensure!(old.state() != State::Damaged, "{}", old.json());
    Ok(())
}

fn decode(stored: &[u8]) -> Object {
    Object::decode(stored).unwrap_or_else(|| Object::describe_foreign(stored))
}

fn build_values(input: &Input<'_>) -> Vec<Vec<u8>> {
    let mut values = Vec::new();
    let mut names = Vec::new();
    for &Part { kind, data } in &input.parts {
        match kind {
            STORED => values.push(data.to_vec()),
            TYPE => names = bytes(1, data),
            OBJECT => values.push([&b"k8s\0"[..], &names, &bytes(2, data)].concat()),
            _ => {}
        }
    }
    values
}

/// Creates two versions of each stable kind, in both encodings.
pub(super) fn seeds() -> Result<Vec<Vec<u8>>> {
    let table = fs::read_to_string(in_crates("api/remex-kube/src/object/schema.txt"))?;
    let schema: Schema<'_> = table.lines().filter_map(|line| line.split_once(' ')).collect();
    let mut seeds = vec![part(STORED, b"k8s:enc:aescbc:v1:key:data")];
    for (name, fields) in &schema {
        let Some((version, kind)) = name.split_once('.') else { continue };
        let is_stable = !version.contains("alpha") && !version.contains("beta");
        if !is_stable || !fields.contains("meta/v1.ObjectMeta") {
            continue;
        }
        let names = [bytes(1, version.trim_start_matches("core/")), bytes(2, kind)];
        let mut protobuf = part(TYPE, &names.concat());
        for depth in [SEED_DEPTH, 1] {
            protobuf.extend(part(OBJECT, &sample_message(&schema, name, depth)?));
        }
        let mut json = Vec::new();
        for value in build_values(&Input::split(&protobuf)) {
            json.extend(part(STORED, decode(&value).json().to_string().as_bytes()));
        }
        seeds.extend([protobuf, json]);
    }
    Ok(seeds)
}

/// Encodes a message in which each field has a value.
fn sample_message(schema: &Schema<'_>, name: &str, depth: usize) -> Result<Vec<u8>> {
    let mut out = Vec::new();
    for field in schema.get(name).unwrap_or(&"").split_whitespace() {
        let words = Vec::from_iter(field.split(':'));
        let [tag, _name, content] = words[..].try_into()?;
        let tag = tag.parse()?;
        out.extend(match content.strip_prefix("{}") {
            Some(value) => message(tag, &[bytes(1, "key"), sample_field(schema, 2, value, depth)?]),
            None => sample_field(schema, tag, content.trim_start_matches(['*', '[', ']']), depth)?,
        });
    }
    Ok(out)
}

fn sample_field(schema: &Schema<'_>, tag: u32, content: &str, depth: usize) -> Result<Vec<u8>> {
    Ok(match content {
        "bool" | "int" => number(tag, 1),
        "string" | "bytes" => bytes(tag, format!("a{depth}")),
        "strings" | "quantity" => message(tag, &[bytes(1, "1Gi")]),
        "time" | "microtime" => message(tag, &[number(1, 1 << 35), number(2, 1 << 28)]),
        "int-or-string" => message(tag, &[number(1, 1), number(2, 80), bytes(3, "http")]),
        "json" => message(tag, &[bytes(1, r#"{"a":[1]}"#)]),
        _ if depth == 0 => Vec::new(),
        name => bytes(tag, sample_message(schema, name, depth - 1)?),
    })
}
