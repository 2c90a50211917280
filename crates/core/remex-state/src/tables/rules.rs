//! Stores users, roles and tokens. [`Rules::to_rows`] defines the rows.
//!
//! The name of a removed user is a row of `leased` for the lease 0, which never exists. Releases that know no such names
//! keep these rows, but never return them.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use remex_engine::{Engine, EngineError, RowSink};
use remex_model::Error;
use remex_model::auth::{RuleChange, Rules};

use super::lease_keys;
use super::meta::Meta;
use crate::error::Fatal;
use crate::layers::buffer::Buffer;
use crate::layers::{Layers, rows};

/// The lease whose keys are the removed users: `u64 id, name`.
const REMOVED_USERS: u64 = 0;

#[derive(Debug)]
pub(crate) struct StoredRules {
    pub(crate) current: Arc<Rules>,
    /// The rules at the last flush.
    written: Arc<Rules>,
    /// Whether a change since the last flush may have withdrawn access. A node that restarts without a quorum
    /// may not apply this change again, so the change is flushed early.
    pub(crate) needs_flush: bool,
}

impl StoredRules {
    /// Reads the rules when the store is opened.
    pub(crate) fn read(engine: &impl Engine) -> Result<Self, Fatal> {
        let mut rules = Rules::default();
        for row in rows::scan(engine, rows::RULES..=rows::RULES) {
            let (key, value) = row?;
            read_row(&mut rules, &key, value)?;
        }
        let current = Arc::new(rules);
        Ok(Self { written: Arc::clone(&current), current, needs_flush: false })
    }

    /// Applies a change, unless it is invalid.
    pub(crate) fn change(
        &mut self,
        change: &RuleChange,
        buffer: &mut Buffer,
        meta: &mut Meta,
    ) -> Result<(), Error> {
        let mut rules = Rules::clone(&self.current);
        rules.change(change, meta.time_ms, meta.membership.version())?;
        meta.digest.rules(rules.revision, &change.to_bytes());
        self.needs_flush |= rules.is_enabled && !matches!(change, RuleChange::AddToken { .. });
        if let RuleChange::RemoveUser(name) = change
            && let Some(user) = self.current.users.get(name)
        {
            // The name stays, because records and stamps have only the id.
            let key = [&user.id.to_be_bytes()[..], name.as_str().as_bytes()].concat();
            buffer.leased.insert((REMOVED_USERS, key.into()), true);
        }
        self.current = Arc::new(rules);
        Ok(())
    }

    /// Returns the name of a user, which may have been removed.
    pub(crate) fn user_name(
        &self,
        layers: &Layers<impl Engine>,
        id: u64,
    ) -> Result<Option<String>, Fatal> {
        if id == 0 {
            return Ok(None);
        }
        if let Some((name, _)) = self.current.users.iter().find(|(_, user)| user.id == id) {
            return Ok(Some(name.to_string()));
        }
        let id = Bytes::copy_from_slice(&id.to_be_bytes());
        let keys = lease_keys::read(layers, REMOVED_USERS, Bound::Included(id.clone()), 1)?;
        let name = keys.first().and_then(|key| key.strip_prefix(&id[..]));
        Ok(name.map(|name| String::from_utf8_lossy(name).into_owned()))
    }

    /// Returns the changes that the next flush must write.
    pub(crate) fn take_unwritten(&mut self) -> Self {
        let (current, written) = (Arc::clone(&self.current), Arc::clone(&self.current));
        std::mem::replace(self, Self { current, written, needs_flush: false })
    }

    /// Writes the changed rows, ordered by key.
    pub(crate) fn fill(&self, sink: &mut dyn RowSink) -> Result<(), EngineError> {
        if self.current.revision == self.written.revision {
            return Ok(());
        }
        let (old, new) = (self.written.to_rows(), self.current.to_rows());
        let changed = old.keys().chain(new.keys()).filter(|key| old.get(*key) != new.get(*key));
        let row = |key: &Vec<u8>| ([&[rows::RULES], &key[..]].concat(), new.get(key));
        let changed = changed.collect::<BTreeSet<_>>().into_iter().map(row);
        rows::fill(changed, |row, encoder| encoder.raw(row), sink)
    }
}

pub(crate) fn read_row(rules: &mut Rules, key: &Bytes, value: Bytes) -> Result<(), Fatal> {
    rows::decode_value("rules", value, |row| rules.read_row(key.slice(1..), row))
}
