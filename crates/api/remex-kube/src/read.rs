//! Reads objects as `kubectl get` shows them.

use remex_model::{Consistency, Error, Item, Key, List, Revision};
use remex_ops::{Call, compute};
use serde_json::value::{RawValue, to_raw_value};

use crate::object::{Object, State, View};
use crate::yaml::to_yaml;

/// A page ends after its JSON and YAML have reached this size.
const PAGE_BYTES_MAX: usize = 2 << 20;

/// An object, ready for a user.
#[derive(Debug)]
pub struct Shown {
    /// Where the object is stored.
    pub key: Key,
    /// The last write.
    pub mod_revision: Revision,
    /// See [`Object::kind`].
    pub kind: Option<String>,
    /// See [`Object::state`].
    pub state: State,
    /// Whether the value is in no format of Kubernetes.
    pub is_foreign: bool,
    /// Whether values of a Secret are replaced.
    pub is_masked: bool,
    /// The object, with its `resourceVersion`.
    pub json: Box<RawValue>,
    /// The same as YAML.
    pub yaml: String,
}

impl Shown {
    fn new(Item { key, record }: Item, view: View) -> Self {
        let decoded = Object::decode(&record.value.bytes);
        let is_foreign = decoded.is_none();
        let object = decoded.unwrap_or_else(|| Object::describe_foreign(&record.value.bytes));
        let object = object.with_version_of(&record);
        let mut json = object.show(view);
        if object.state() != State::Decoded {
            // Without metadata, nothing else tells the items of a list apart.
            json["storedAt"] = String::from_utf8_lossy(key.as_bytes()).into();
        }
        Self {
            key,
            mod_revision: record.mod_revision,
            kind: object.kind().map(str::to_owned),
            state: object.state(),
            is_foreign,
            is_masked: object.is_masked(view),
            yaml: to_yaml(&json),
            json: to_raw_value(&json).expect("a tree of JSON can be written"),
        }
    }
}

/// Objects in the order of their keys.
#[derive(Debug)]
pub struct Page {
    /// The revision that was read.
    pub revision: Revision,
    /// Empty only on the last page.
    pub objects: Vec<Shown>,
    /// Whether more objects follow.
    pub has_more: bool,
}

/// Reads and decodes one page of keys.
///
/// # Errors
/// See [`Call::list`].
pub async fn page(
    call: &Call,
    list: List,
    view: View,
    consistency: Consistency,
) -> Result<Page, Error> {
    let found = call.list(list, consistency).await?;
    compute(move || {
        let (mut items, mut objects, mut bytes) = (found.items.into_iter(), Vec::new(), 0);
        while bytes < PAGE_BYTES_MAX
            && let Some(item) = items.next()
        {
            let object = Shown::new(item, view);
            bytes += object.json.get().len() + object.yaml.len();
            objects.push(object);
        }
        Page { revision: found.revision, objects, has_more: found.more || items.next().is_some() }
    })
    .await
}
