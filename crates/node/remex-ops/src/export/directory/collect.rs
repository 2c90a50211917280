//! [`DirectoryExport`]: collects the keys of one or several prefixes under the names of their files.

use std::path::{Path, PathBuf};

use remex_input::shell;
use remex_model::{Error, ErrorCode, Key, Value};

use super::plan::DirectoryPlan;
use super::rules::FileRules;
use crate::import::entry::{Content, Entry, invalid, quoted};
use crate::import::files;
use crate::import::spool::{Sorted, Spool};
use crate::side_effects::{SideEffect, SideEffects, is_lock};

const RENAME_HINT: &str =
    "rename or delete such keys, choose a longer prefix, or export NDJSON, which takes any key";

/// The content of one line of an export.
#[derive(Debug)]
pub struct ExportedKey {
    /// The key with its prefix.
    pub key: Key,
    /// The value as it is stored.
    pub value: Value,
    lease: u64,
}

impl ExportedKey {
    /// Reads one line.
    ///
    /// # Errors
    /// Fails if the line is not a key with its value.
    pub fn parse(line: &[u8]) -> Result<Self, Error> {
        let (entry, _) = Entry::parse(line, 0)?;
        match entry.content {
            Content::Value { value, lease, .. } => Ok(Self { key: entry.key, value, lease }),
            Content::File(_) | Content::Delete => Err(invalid("a line of the export has no value")),
        }
    }

    /// Returns whether the key belongs to a lock or an election.
    pub fn is_lock(&self) -> bool {
        is_lock(&self.key, self.lease)
    }
}

/// Collects the files for a directory.
#[derive(Debug)]
pub struct DirectoryExport {
    root: PathBuf,
    prefixes: Vec<Key>,
    rules: FileRules,
    /// The values, under the names of their files. The number of an entry is 0 for a generated file, 1 for the last prefix,
    /// and so on. So the first entry with a name overrides the others.
    spool: Spool,
    /// The error of the first key that cannot be a file.
    refusal: Option<Error>,
    refused_keys: u64,
    effects: SideEffects,
}

impl DirectoryExport {
    /// Begins an export. The name of a file is its key without the prefix, and a later prefix overrides an earlier one.
    pub fn new(root: &Path, prefixes: Vec<Key>, rules: FileRules) -> Self {
        Self {
            root: root.to_owned(),
            prefixes,
            rules,
            spool: Spool::default(),
            refusal: None,
            refused_keys: 0,
            effects: SideEffects::default(),
        }
    }

    /// Adds a key of the prefix at position `layer`.
    ///
    /// # Errors
    /// Fails if a temporary file cannot be written.
    pub fn add(&mut self, layer: usize, exported: &ExportedKey) -> Result<(), Error> {
        let key = &exported.key;
        // An import would turn the file into a permanent key, for which the clients of etcd wait forever.
        if exported.is_lock() {
            self.effects.add(SideEffect::SkipsLock, key);
            return Ok(());
        }
        if exported.lease != 0 {
            self.effects.add(SideEffect::FileLacksLease, key);
        }
        match self.file_name(&self.prefixes[layer], key) {
            Ok(name) => {
                let content = Content::File(exported.value.bytes.clone());
                let number = (self.prefixes.len() - layer) as u64;
                self.spool.push(&Entry { key: name, content, number })?;
            }
            Err(error) => self.refuse(error),
        }
        Ok(())
    }

    /// Adds a file that was made from the keys. Its name must have passed [`FileRules::check_chosen`].
    ///
    /// # Errors
    /// Fails if a temporary file cannot be written.
    pub fn add_generated(&mut self, name: &str, content: Vec<u8>) -> Result<(), Error> {
        self.spool.push(&Entry {
            key: name.into(),
            content: Content::File(content.into()),
            number: 0,
        })
    }

    /// Returns what the files do not preserve.
    pub fn warnings(&self) -> Vec<String> {
        self.effects.warnings()
    }

    /// Compares the keys with the directory.
    ///
    /// # Errors
    /// Fails if a key cannot be a file, if something is in the way of its file, or if an empty export would prune.
    pub fn plan(mut self) -> Result<DirectoryPlan, Error> {
        let files = std::mem::take(&mut self.spool).finish()?;
        self.refuse_collisions(&files)?;
        if let Some(mut error) = self.refusal {
            if self.refused_keys > 1 {
                error.detail += &format!("; {} keys cannot be files", self.refused_keys);
            }
            return Err(error);
        }
        DirectoryPlan::new(self.root, files, self.rules)
    }

    fn file_name(&self, prefix: &Key, key: &Key) -> Result<Key, Error> {
        let Some(name) = key.as_bytes().strip_prefix(prefix.as_bytes()) else {
            return Err(no_file(key, "it does not begin with the prefix"));
        };
        files::check_path(name).map_err(|reason| match name {
            [b'/', ..] => no_file(key, reason)
                .hint("export the keys under this slash by adding it to the prefix"),
            _ => no_file(key, reason),
        })?;
        if self.rules.hides(name) {
            let error = no_file(key, files::HIDDEN);
            let option = shell::quoted(&String::from_utf8_lossy(name));
            return Err(match FileRules::check_chosen(name) {
                Ok(()) => error.hint(format!("to allow this file, add --hidden {option}")),
                Err(_) => error,
            });
        }
        let name = Key::new(name.to_vec());
        // The next export would run the value as a template.
        if self.rules.templates.contains(&name) {
            return Err(no_file(key, "it would replace the template with this name"));
        }
        Ok(name)
    }

    /// Refuses the keys that need another file as their directory, or the name of a generated file.
    fn refuse_collisions(&mut self, files: &Sorted) -> Result<(), Error> {
        // The earlier files with whose names the current name begins.
        let mut starts: Vec<Entry> = Vec::new();
        let mut cursor = files.cursor()?;
        while let Some(file) = cursor.next()? {
            let name = file.key.as_bytes();
            starts.retain(|start| name.starts_with(start.key.as_bytes()));
            let collides = |start: &&Entry| match name.get(start.key.as_bytes().len()) {
                Some(next) => *next == b'/',
                None => start.number == 0,
            };
            if let Some(other) = starts.iter().find(collides) {
                let other_key = quoted(&self.key_of(other));
                let reason = match other.number {
                    0 => format!("{other_key} is the name of a generated file"),
                    _ => format!("the key {other_key} is a file, so it cannot also be a directory"),
                };
                self.refuse(no_file(&self.key_of(&file), &reason));
            }
            starts.push(Entry { content: Content::Delete, ..file });
        }
        Ok(())
    }

    fn key_of(&self, file: &Entry) -> Key {
        let mut layers = (1..).zip(self.prefixes.iter().rev());
        match layers.find(|(number, _)| *number == file.number) {
            Some((_, prefix)) => Key::new([prefix.as_bytes(), file.key.as_bytes()].concat()),
            None => file.key.clone(),
        }
    }

    fn refuse(&mut self, error: Error) {
        self.refusal.get_or_insert(error);
        self.refused_keys += 1;
    }
}

fn no_file(key: &Key, reason: &str) -> Error {
    let detail = format!("the key {} cannot be a file: {reason}", quoted(key));
    Error::new(ErrorCode::InvalidKey, detail).hint(RENAME_HINT)
}
