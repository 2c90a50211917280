//! [`Lookup`]: the functions `key` and `keys` of a template.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use minijinja::{Error, ErrorKind, Value};

use super::json;
use crate::commands::data::export::values::Values;

type Results = Mutex<BTreeMap<String, Value>>;

/// Keeps its results, because a loop often repeats a call, and the limit of steps does not count the work in it.
pub(super) struct Lookup {
    values: Arc<Values>,
    keys: Results,
    folders: Results,
}

impl Lookup {
    pub(super) fn new(values: Arc<Values>) -> Self {
        Self { values, keys: Results::default(), folders: Results::default() }
    }

    pub(super) fn key(&self, name: &str, default: &[Value]) -> Result<Value, Error> {
        if default.len() > 1 {
            return Err(ErrorKind::TooManyArguments.into());
        }
        if let Some(value) = self.values.by_name.get(name) {
            return remember(&self.keys, name, || convert(name, value));
        }
        self.refuse_mistake(name)?;
        default.first().cloned().ok_or_else(|| {
            let keys = self.values.describe(name);
            json::invalid(format!(
                "the key {keys} does not exist; for an optional key, write key(NAME, DEFAULT)"
            ))
        })
    }

    /// Returns the keys below a folder, under the rest of their names.
    pub(super) fn keys(&self, folder: &str) -> Result<Value, Error> {
        let start = if folder.is_empty() || folder.ends_with('/') {
            folder.to_owned()
        } else {
            format!("{folder}/")
        };
        remember(&self.folders, &start, || {
            let mut found = BTreeMap::new();
            for (name, _) in self.values.by_name.range(start.clone()..) {
                let Some(rest) = name.strip_prefix(&start) else { break };
                found.insert(rest.to_owned(), self.key(name, &[])?);
            }
            if found.is_empty() {
                self.refuse_mistake(&start)?;
            }
            Ok(found.into())
        })
    }

    /// Refuses the spellings of other tools, which would otherwise give a default or an empty list.
    fn refuse_mistake(&self, name: &str) -> Result<(), Error> {
        let trimmed = name.trim_start_matches('/').trim_end_matches("*/");
        let meant = self
            .values
            .prefixes
            .iter()
            .find_map(|prefix| trimmed.strip_prefix(prefix))
            .unwrap_or(trimmed);
        // A name can come from a value, so only existing keys show that it is a mistake.
        let next = self.values.by_name.range(meant.to_owned()..).next();
        let exists = next.is_some_and(|(key, _)| {
            key == meant || (meant.ends_with('/') && key.starts_with(meant))
        });
        if meant != name && exists {
            return Err(json::invalid(format!(
                "nothing has the name `{name}`; write a key without its prefix, a leading slash or `*`"
            )));
        }
        Ok(())
    }
}

fn remember(
    results: &Results,
    name: &str,
    compute: impl FnOnce() -> Result<Value, Error>,
) -> Result<Value, Error> {
    let mut results = results.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = results.get(name) {
        return Ok(known.clone());
    }
    let value = compute()?;
    results.insert(name.to_owned(), value.clone());
    Ok(value)
}

fn convert(name: &str, value: &remex_model::Value) -> Result<Value, Error> {
    match str::from_utf8(&value.bytes) {
        Ok(text) if value.json => json::parse(text),
        Ok(text) => Ok(text.into()),
        Err(_) => Err(json::invalid(format!("the value of `{name}` is not text"))),
    }
}
