//! [`Object`]: a stored value as the JSON that the API server would send.
//!
//! The API server stores built-in kinds as `k8s\0` and a protobuf envelope, custom resources as JSON, and encrypted
//! values after `k8s:enc:`.
//!
//! Invariants:
//! - Decoding never fails: unknown fields and kinds appear by number, and a damaged value becomes a description of it.
//! - Time, memory and depth are bounded for any bytes.
//! - Nothing of the content of a damaged value is shown, because it may be a Secret.
//!
//! Missing: CBOR, and the defaults that a newer API server adds when it reads an old object.

#![cfg_attr(not(test), warn(clippy::indexing_slicing))]

mod budget;
mod draft;
mod mask;
mod protobuf;
mod schema;
mod served;
#[cfg(test)]
mod tests;
mod tree;
pub(crate) mod wire;

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use remex_model::Record;
use remex_ops::browse::Decoded;
use serde_json::{Map, Value, json};

pub(crate) use self::draft::Draft;
pub(crate) use self::mask::LAST_APPLIED;
use self::protobuf::Message;
pub(crate) use self::tree::Tree;
use self::wire::{Damage, Fields, Wire};
use crate::yaml::to_yaml;

/// The start of a value in protobuf.
pub(crate) const MAGIC: &[u8] = b"k8s\0";
/// Maximum length of the name of a kind, a version, or a key for encryption.
const NAME_BYTES_MAX: usize = 320;

/// An object of Kubernetes. Decoding and showing a large one takes too long for an async thread.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    json: Value,
    state: State,
    /// Distinguishes values that are not decoded.
    hash: Option<u64>,
    unnamed_field: Option<String>,
}

/// Whether the content of an object is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The JSON is the object.
    Decoded,
    /// Only the API server has the key. The JSON names the provider of the encryption.
    Encrypted,
    /// The JSON has the reason, and the kind if it is known.
    Damaged,
}

impl State {
    /// Returns the name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Decoded => "decoded",
            Self::Encrypted => "encrypted",
            Self::Damaged => "damaged",
        }
    }
}

/// The optional parts of an object that are shown. The default hides all of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct View {
    /// The values of a Secret.
    pub secrets: bool,
    /// `status` and `metadata.generation`.
    pub status: bool,
    /// `metadata.managedFields`.
    pub managed_fields: bool,
}

impl View {
    /// Returns the parts that `kubectl get` shows, with or without the values of Secrets.
    pub fn of_kubectl(secrets: bool) -> Self {
        Self { secrets, status: true, managed_fields: false }
    }
}

impl Object {
    /// Decodes a stored value. Returns `None` if it does not look like a value of Kubernetes.
    pub fn decode(stored: &[u8]) -> Option<Self> {
        if let Some(rest) = stored.strip_prefix(b"k8s:enc:") {
            return Some(Self::describe_encrypted(stored, rest));
        }
        let Message { mut members, unnamed_field, mut budget } = match stored.strip_prefix(MAGIC) {
            Some(envelope) => match decode_envelope(envelope) {
                Ok(message) => message,
                Err(damage) => {
                    return Some(Self::describe_damaged(stored, read_type(envelope), damage));
                }
            },
            None => decode_json(stored).ok()?,
        };
        served::convert(&mut members, &mut budget);
        Some(Self { json: members.into(), state: State::Decoded, hash: None, unnamed_field })
    }

    /// Describes a value that should be an object, but for which [`Object::decode`] returns `None`.
    pub fn describe_foreign(stored: &[u8]) -> Self {
        let damage = match decode_json(stored) {
            Err(limit @ (Damage::TooLarge | Damage::TooDeep)) => limit,
            _ => Damage::Foreign,
        };
        Self::describe_damaged(stored, Map::new(), damage)
    }

    fn describe_encrypted(stored: &[u8], rest: &[u8]) -> Self {
        let mut parts = rest
            .split_inclusive(|byte| *byte == b':')
            .map(|it| it.strip_suffix(b":").and_then(to_name));
        let (provider, key) = (parts.next().flatten(), parts.nth(1).flatten());
        let json =
            json!({ "encrypted": { "provider": provider, "key": key, "bytes": stored.len() } });
        Self::undecoded(stored, json, State::Encrypted)
    }

    fn describe_damaged(stored: &[u8], mut known: Map<String, Value>, damage: Damage) -> Self {
        known.insert(
            "damaged".to_owned(),
            json!({ "reason": damage.describe(), "bytes": stored.len() }),
        );
        Self::undecoded(stored, known.into(), State::Damaged)
    }

    fn undecoded(stored: &[u8], json: Value, state: State) -> Self {
        Self {
            json,
            state,
            hash: Some(BuildHasherDefault::<DefaultHasher>::new().hash_one(stored)),
            unnamed_field: None,
        }
    }

    /// Adds `metadata.resourceVersion`, which the API server takes from the record.
    #[must_use]
    pub fn with_version_of(mut self, record: &Record) -> Self {
        if let Some(Value::Object(metadata)) = self.json.get_mut("metadata") {
            metadata.insert("resourceVersion".to_owned(), record.mod_revision.to_string().into());
        }
        self
    }

    /// Returns all fields, **without masks**. Users get [`Object::show`].
    pub fn json(&self) -> &Value {
        &self.json
    }

    /// Like [`Object::json`].
    pub(crate) fn into_json(self) -> Value {
        self.json
    }

    /// Returns the string at a JSON Pointer, without a mask.
    pub fn text(&self, pointer: &str) -> Option<&str> {
        self.json.pointer(pointer)?.as_str()
    }

    /// Returns a name such as `Deployment`.
    pub fn kind(&self) -> Option<&str> {
        self.json.get("kind")?.as_str()
    }

    /// Returns whether the content is known.
    pub fn state(&self) -> State {
        self.state
    }

    /// Returns the first field outside of `status` that appears by its number, because the table lacks the field, its
    /// kind or its version. The path has no indexes of lists, as in `spec.containers.99`.
    pub fn unnamed_field(&self) -> Option<String> {
        self.unnamed_field.clone()
    }

    /// Returns whether [`Object::show`] replaces values.
    pub fn is_masked(&self, view: View) -> bool {
        // A custom resource can have the same kind, but its version has a group.
        let has_group = || self.text("/apiVersion").is_some_and(|it| it.contains('/'));
        !view.secrets
            && self.state == State::Decoded
            && self.kind() == Some("Secret")
            && !has_group()
    }

    /// Returns the object as a user may see it.
    pub fn show(&self, view: View) -> Value {
        self.show_beside(None, "", view)
    }

    /// Like [`Object::show`], but adds a remark to each mask whose value differs in `other`.
    pub(crate) fn show_beside(&self, other: Option<&Self>, remark: &str, view: View) -> Value {
        let mut json = self.json.clone();
        let parts = [
            (view.status, "", "status"),
            (view.status, "/metadata", "generation"),
            (view.managed_fields, "/metadata", "managedFields"),
        ];
        for (is_shown, parent, name) in parts {
            if !is_shown && let Some(Value::Object(parent)) = json.pointer_mut(parent) {
                parent.remove(name);
            }
        }
        if self.is_masked(view) {
            mask::apply(&mut json, other.map(Self::json), remark);
        }
        json
    }

    /// Returns whether two stored values are the same apart from `status` and `managedFields`. It is much faster than
    /// decoding, but recognizes only built-in kinds.
    pub fn differ_only_in_status(old: &[u8], new: &[u8]) -> bool {
        list_stable_fields(old).zip(list_stable_fields(new)).is_some_and(|(old, new)| old.eq(new))
    }

    /// Returns the YAML in which a search looks. `None` for JSON without masks, which is searched as it is stored.
    pub fn decode_for_search(stored: &[u8], view: View) -> Option<Decoded> {
        let is_json = stored.starts_with(b"{");
        if is_json && !str::from_utf8(stored).ok()?.contains("\"Secret\"") {
            return None;
        }
        let object = Self::decode(stored)?;
        let may_be_secret =
            object.state == State::Damaged && object.kind().is_none_or(|it| it == "Secret");
        let hides_bytes = object.is_masked(view) || (may_be_secret && !view.secrets);
        (hides_bytes || !is_json)
            .then(|| Decoded { text: to_yaml(&object.show(view)), hides_bytes })
    }
}

/// Returns `apiVersion` and `kind` of an envelope, as far as they are readable.
fn read_type(envelope: &[u8]) -> Map<String, Value> {
    let fields = Fields::parse_start(Fields::parse_start(envelope).get_bytes(1));
    let read = |(number, name): (u64, &str)| {
        Some((name.to_owned(), to_name(fields.get_bytes(number))?.into()))
    };
    [(1, "apiVersion"), (2, "kind")].into_iter().filter_map(read).collect()
}

fn to_name(bytes: &[u8]) -> Option<&str> {
    let is_name =
        (1..=NAME_BYTES_MAX).contains(&bytes.len()) && !bytes.iter().any(u8::is_ascii_control);
    str::from_utf8(bytes).ok().filter(|_| is_name)
}

fn decode_envelope(envelope: &[u8]) -> Result<Message, Damage> {
    let budget = budget::for_value(envelope)?;
    let fields = Fields::parse(envelope)?;
    let names = read_type(envelope);
    let name = |field| names.get(field).and_then(Value::as_str).ok_or(Damage::Malformed);
    let schema = schema::find_kind(name("apiVersion")?, name("kind")?);
    let Some(Wire::Bytes(message)) = fields.get(2) else { return Err(Damage::Malformed) };
    let mut object = protobuf::decode(message, schema, budget)?;
    object.members.extend(names);
    Ok(object)
}

/// Returns the type, the metadata without `managedFields`, and the other fields without `status`.
fn list_stable_fields(stored: &[u8]) -> Option<impl Iterator<Item = (u64, Wire<'_>)>> {
    const MANAGED_FIELDS: u64 = 17;
    let envelope = Fields::parse(stored.strip_prefix(MAGIC)?).ok()?;
    let names = Fields::parse(envelope.get_bytes(1)).ok()?;
    let schema = schema::find_kind(to_name(names.get_bytes(1))?, to_name(names.get_bytes(2))?)?;
    let status = schema.iter().find(|field| field.name == "status")?.number;
    let fields = Fields::parse(envelope.get_bytes(2)).ok()?;
    let metadata = Fields::parse(fields.get_bytes(schema::METADATA.number)).ok()?;
    let rest =
        fields.filter(move |(number, _)| ![schema::METADATA.number, status].contains(number));
    Some(names.chain(metadata.filter(|(number, _)| *number != MANAGED_FIELDS)).chain(rest))
}

fn decode_json(stored: &[u8]) -> Result<Message, Damage> {
    // Most other JSON is recognized without parsing it.
    let has_version = || str::from_utf8(stored).is_ok_and(|text| text.contains("\"apiVersion\""));
    if !stored.starts_with(b"{") || !has_version() {
        return Err(Damage::Foreign);
    }
    let mut budget = budget::for_value(stored)?;
    let json = budget.parse_json(stored)?;
    let is_typed =
        ["apiVersion", "kind"].iter().all(|name| json.get(name).is_some_and(Value::is_string));
    let has_metadata = json.get("metadata").is_some_and(Value::is_object);
    match json {
        Value::Object(members) if is_typed && has_metadata => {
            Ok(Message { members, unnamed_field: None, budget })
        }
        _ => Err(Damage::Foreign),
    }
}
