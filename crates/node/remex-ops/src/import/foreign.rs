//! Reads the output of `consul kv export` and of `etcdctl get -w json`. Each is one JSON document of any size.
//! The HTTP APIs of both stores return the same data with other spellings.

use std::cell::Cell;
use std::fmt;
use std::io::{self, Read};
use std::marker::PhantomData;

use remex_model::{Error, ErrorCode, Key, Value};
use serde::Deserialize;
use serde::de::{
    self, DeserializeOwned, DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor,
};
use serde_json::value::RawValue;

use super::entry::{Content, Entry, invalid, located, without_position};
use super::value::{by_content, decode};

/// Maximum size of the JSON for one key. The line of an export can have three times the size of its value.
pub(super) const ENTRY_BYTES_MAX: u64 = 32 << 20;

/// What a reader has found besides the keys.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// Whether keys are missing at the end.
    pub(super) is_cut: bool,
    pub(super) warnings: Vec<String>,
}

pub(super) type Add<'a> = &'a mut dyn FnMut(Entry) -> Result<(), Error>;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with `key`, `flags` and `value`")]
struct ConsulKey {
    #[serde(alias = "Key")]
    key: String,
    #[serde(default, alias = "Flags")]
    flags: u64,
    #[serde(alias = "Value", deserialize_with = "Option::deserialize")]
    value: Option<String>,
    #[serde(rename = "Session")]
    session: Option<String>,
    #[serde(rename = "namespace", alias = "Namespace")]
    _namespace: Option<IgnoredAny>,
    #[serde(rename = "partition", alias = "Partition")]
    _partition: Option<IgnoredAny>,
    #[serde(rename = "LockIndex")]
    _lock_index: Option<IgnoredAny>,
    #[serde(rename = "CreateIndex")]
    _create_index: Option<IgnoredAny>,
    #[serde(rename = "ModifyIndex")]
    _modify_index: Option<IgnoredAny>,
}

/// etcd leaves out empty fields.
#[derive(Deserialize)]
#[serde(expecting = "an object with `key` and `value`")]
struct EtcdKey {
    key: String,
    #[serde(default)]
    value: String,
    /// A number, which etcd's JSON gateway puts into a string.
    lease: Option<Box<RawValue>>,
}

/// Passes each object of a list to `visit`, with the number of its first line. `command` writes such lists.
pub(super) fn read_list<T: DeserializeOwned>(
    input: impl Read,
    command: &str,
    mut visit: impl FnMut(T, u64) -> Result<(), Error>,
) -> Result<(), Error> {
    let place = Place::default();
    let each = |found: T| {
        let number = place.object_line.get();
        visit(found, number).map_err(|error| located(error, format_args!("line {number}")))
    };
    let mut parser = serde_json::Deserializer::from_reader(Counted { input, place: &place });
    let list = Elements { place: &place, each, element: PhantomData };
    place.explain(list.deserialize(&mut parser).and_then(|()| parser.end()), command)
}

pub(super) fn read_consul(input: impl Read, add: Add<'_>) -> Result<Findings, Error> {
    let (mut folders, mut flags, mut sessions) = (0_u64, 0_u64, 0_u64);
    read_list(input, "consul kv export", |found: ConsulKey, number| {
        let value = decode_field("value", &found.value.unwrap_or_default())?;
        if found.key.ends_with('/') && value.is_empty() {
            folders += 1;
            return Ok(());
        }
        flags += u64::from(found.flags != 0);
        sessions += u64::from(found.session.is_some_and(|id| !id.is_empty()));
        let content = Content::without_lease(by_content(value));
        add(Entry { key: Key::new(found.key), content, number })
    })?;
    let warnings = [
        (folders, "folders of Consul were skipped, because keys need no folders"),
        (flags, "flags of Consul were dropped, because Remex has no flags"),
        (sessions, "keys that a session of Consul holds become ordinary keys"),
    ];
    let warnings = warnings.iter().filter(|(count, _)| *count > 0);
    let warnings = warnings.map(|(count, text)| format!("{text}: {count}")).collect();
    Ok(Findings { is_cut: false, warnings })
}

pub(super) fn read_etcd(input: impl Read, add: Add<'_>) -> Result<Findings, Error> {
    let (mut number, mut has_values, place) = (0, false, Place::default());
    let each = |found: EtcdKey| {
        number += 1;
        has_values |= !found.value.is_empty();
        let mut add = || {
            let key = Key::new(decode_field("key", &found.key)?);
            let value = Value::raw(decode_field("value", &found.value)?);
            let id = found.lease.as_ref().map_or("0", |id| id.get().trim_matches('"'));
            let lease =
                id.parse::<i64>().ok().and_then(|id| id.try_into().ok()).ok_or_else(|| {
                    invalid("the id of the lease is negative, or not a whole number")
                        .hint("remove the field `lease`")
                })?;
            add(Entry { key, content: Content::Value { value, lease, ttl_ms: 0 }, number })
        };
        add().map_err(|error| located(error, format_args!("entry {number}")))
    };
    let mut parser = serde_json::Deserializer::from_reader(Counted { input, place: &place });
    let response = EtcdResponse(Elements { place: &place, each, element: PhantomData });
    let parsed = de::Deserializer::deserialize_map(&mut parser, response);
    let is_cut = place
        .explain(parsed.and_then(|more| parser.end().map(|()| more)), "etcdctl get -w json")?;
    if number > 1 && !has_values {
        return Err(invalid("no key has a value, so the import would empty all of them")
            .hint("run etcdctl get without --keys-only"));
    }
    Ok(Findings { is_cut, warnings: Vec::new() })
}

fn decode_field(name: &str, base64: &str) -> Result<Vec<u8>, Error> {
    decode(base64).map_err(|mut error| {
        error.detail = format!("`{name}` is not Base64");
        error
    })
}

/// The position of the parser, which reads byte by byte.
#[derive(Default)]
struct Place {
    line_breaks: Cell<u64>,
    /// The line in which the current element begins, or 0 before it.
    object_line: Cell<u64>,
    element_bytes: Cell<u64>,
    /// The error that has stopped the parser, if the JSON was valid.
    error: Cell<Option<Error>>,
}

impl Place {
    fn explain<T>(&self, parsed: serde_json::Result<T>, command: &str) -> Result<T, Error> {
        parsed.map_err(|error| {
            self.error.take().unwrap_or_else(|| {
                let reason = match error.is_eof() {
                    true => "the input ends in the middle of its JSON".to_owned(),
                    false => without_position(&error),
                };
                let line = self.line_breaks.get() + 1;
                let place = match error.line() {
                    0 => format!("line {line}"),
                    line => format!("line {line}, column {}", error.column()),
                };
                Error::new(ErrorCode::InvalidJson, format!("{place}: {reason}"))
                    .hint(format!("import the complete, unchanged output of `{command}`"))
            })
        })
    }
}

struct Counted<'a, R> {
    input: R,
    place: &'a Place,
}

impl<R: Read> Read for Counted<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let (read, place) = (self.input.read(buffer)?, self.place);
        for byte in &buffer[..read] {
            match byte {
                b'\n' => place.line_breaks.update(|count| count + 1),
                b'{' if place.object_line.get() == 0 => {
                    place.object_line.set(place.line_breaks.get() + 1);
                }
                _ => {}
            }
        }
        place.element_bytes.update(|bytes| bytes + read as u64);
        if place.element_bytes.get() > ENTRY_BYTES_MAX {
            return Err(io::Error::other(format!(
                "an entry has more than {ENTRY_BYTES_MAX} bytes"
            )));
        }
        Ok(read)
    }
}

/// Passes each element of a list to a function.
struct Elements<'a, T, F> {
    place: &'a Place,
    each: F,
    element: PhantomData<T>,
}

impl<'de, T: DeserializeOwned, F: FnMut(T) -> Result<(), Error>> DeserializeSeed<'de>
    for Elements<'_, T, F>
{
    type Value = ();

    fn deserialize<D: de::Deserializer<'de>>(self, input: D) -> Result<(), D::Error> {
        input.deserialize_seq(self)
    }
}

impl<'de, T: DeserializeOwned, F: FnMut(T) -> Result<(), Error>> Visitor<'de>
    for Elements<'_, T, F>
{
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a list of keys")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<(), A::Error> {
        while let Some(element) = list.next_element()? {
            if let Err(error) = (self.each)(element) {
                self.place.error.set(Some(error));
                return Err(de::Error::custom("the element is refused"));
            }
            self.place.object_line.set(0);
            self.place.element_bytes.set(0);
        }
        Ok(())
    }
}

/// Reads the keys of a response, and returns its field `more`.
struct EtcdResponse<S>(S);

impl<'de, S: DeserializeSeed<'de, Value = ()>> Visitor<'de> for EtcdResponse<S> {
    type Value = bool;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object with `header` and `kvs`")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<bool, A::Error> {
        const FIELDS: &[&str] = &["header", "kvs", "more", "count"];
        let (mut keys, mut more) = (Some(self.0), false);
        while let Some(name) = map.next_key::<String>()? {
            match name.as_str() {
                "kvs" => map.next_value_seed(
                    keys.take().ok_or_else(|| de::Error::duplicate_field("kvs"))?,
                )?,
                "more" => more = map.next_value()?,
                "header" | "count" => {
                    map.next_value::<IgnoredAny>()?;
                }
                other => return Err(de::Error::unknown_field(other, FIELDS)),
            }
        }
        Ok(more)
    }
}
