//! [`Values`]: the keys of all prefixes in memory, from which documents and templates are made.

use std::collections::BTreeMap;

use remex_document::{Format, Leaf};
use remex_model::Value;
use remex_ops::export::ExportedKey;

use crate::terminal::exit::Failure;
use crate::terminal::output;

const BYTES_MAX: usize = 32 << 20;
/// The memory that a key needs beside its name and its value.
const KEY_OVERHEAD_BYTES: usize = 128;

#[derive(Debug)]
pub(super) struct Values {
    pub(super) prefixes: Vec<String>,
    /// The values, under their keys without the prefix.
    pub(super) by_name: BTreeMap<String, Value>,
    /// The position of the prefix from which each value comes. The prefixes can arrive in any order.
    layers: BTreeMap<String, usize>,
    bytes: usize,
}

impl Values {
    pub(super) fn new(prefixes: Vec<String>) -> Self {
        Self { prefixes, by_name: BTreeMap::new(), layers: BTreeMap::new(), bytes: 0 }
    }

    /// Adds a key of the prefix at position `layer`. It overrides the key with the same name of an earlier prefix.
    pub(super) fn add(&mut self, layer: usize, exported: &ExportedKey) -> Result<(), Failure> {
        if exported.is_lock() {
            return Ok(());
        }
        let Some(name) =
            exported.key.as_text().and_then(|key| key.strip_prefix(&self.prefixes[layer]))
        else {
            let message =
                format!("the key `{}` is not text", exported.key.as_bytes().escape_ascii());
            return Err(Failure::usage(message)
                .hint("move the key, or use a prefix that does not include it"));
        };
        self.bytes += name.len() + exported.value.bytes.len() + KEY_OVERHEAD_BYTES;
        if self.bytes > BYTES_MAX {
            let message = format!(
                "the keys for --join or --template exceed {}",
                output::size(BYTES_MAX as u64)
            );
            return Err(Failure::usage(message)
                .hint("use a longer prefix; to find large keys: remex tree --size"));
        }
        if self.layers.get(name).is_none_or(|other| *other < layer) {
            self.layers.insert(name.to_owned(), layer);
            self.by_name.insert(name.to_owned(), exported.value.clone());
        }
        Ok(())
    }

    /// Returns the keys that could provide a name, for a message.
    pub(super) fn describe(&self, name: &str) -> String {
        let keys: Vec<String> =
            self.prefixes.iter().map(|prefix| format!("`{prefix}{name}`")).collect();
        keys.join(" or ")
    }

    pub(super) fn join(&self, format: Format) -> Result<String, Failure> {
        let leaf = |(name, value): (&String, &Value)| Leaf {
            path: name.clone(),
            value: value.bytes.to_vec(),
            is_json: value.json,
        };
        let leaves: Vec<Leaf> = self.by_name.iter().map(leaf).collect();
        remex_document::join(format, &leaves).map_err(|error| match error.hint() {
            Some(hint) => Failure::usage(&error).hint(hint),
            None => Failure::usage(&error),
        })
    }
}
