//! The keys that `remex watch --initial` has reported as existing.

use std::collections::BTreeMap;

use remex_client::{Change, ChangeKind, Key, WatchEvent};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;

/// Finds the keys that have vanished when a watch loads the existing keys again.
#[derive(Debug)]
pub(super) struct KnownKeys {
    /// The keys by their JSON, which also distinguishes text from bytes.
    keys: BTreeMap<String, Key>,
    /// Whether the watch reports expired keys. Otherwise, keys with a lease would stay here forever.
    sees_expiry: bool,
}

impl KnownKeys {
    /// Returns `None` if a watch of these kinds of changes reports no deletes.
    pub(super) fn new(kinds: &[ChangeKind]) -> Option<Self> {
        let reports = |kind| kinds.is_empty() || kinds.contains(&kind);
        let sees_expiry = reports(ChangeKind::Expire);
        reports(ChangeKind::Delete).then(|| Self { keys: BTreeMap::new(), sees_expiry })
    }

    /// Remembers the keys of an event. If it lists the existing keys, prepends a delete for each known key that it lacks.
    pub(super) fn update(&mut self, event: &mut WatchEvent) {
        let mut vanished =
            if event.is_initial { std::mem::take(&mut self.keys) } else { BTreeMap::new() };
        for Change { kind, key, json, .. } in &event.changes {
            let text = to_json(key);
            vanished.remove(&text);
            match *kind == ChangeKind::Put && (self.sees_expiry || !has_lease(json)) {
                true => self.keys.insert(text, key.clone()),
                false => self.keys.remove(&text),
            };
        }
        let revision = event.revision;
        let deletes = vanished.into_iter().map(|(text, key)| Change {
            kind: ChangeKind::Delete,
            key,
            value: None,
            revision,
            version: 0,
            previous: None,
            json: format!(r#"{{"type":"delete","key":{text},"revision":{revision},"more":true}}"#),
        });
        event.changes.splice(..0, deletes);
    }
}

fn has_lease(event: &str) -> bool {
    #[derive(Deserialize)]
    struct Fields {
        lease: Option<IgnoredAny>,
    }
    serde_json::from_str::<Fields>(event).is_ok_and(|fields| fields.lease.is_some())
}

fn to_json(key: &Key) -> String {
    match key {
        Key::Text(text) => json!(text).to_string(),
        Key::Bytes { base64 } => json!({ "base64": base64 }).to_string(),
    }
}
