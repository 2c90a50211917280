//! Stores users, roles and tokens. [`Rules::to_rows`] defines the rows.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use remex_engine::{Direction, Engine, EngineError, RowSink};
use remex_model::auth::Rules;

use crate::error::Fatal;
use crate::rows;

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
        let (start, end) = ([rows::RULES], [rows::RULES + 1]);
        for row in
            engine.scan(Bound::Included(&start[..]), Bound::Excluded(&end[..]), Direction::Forward)
        {
            let (key, value) = row?;
            read_row(&mut rules, &key, value)?;
        }
        let current = Arc::new(rules);
        Ok(Self { written: Arc::clone(&current), current, needs_flush: false })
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
        let (old, new, mut value) = (self.written.to_rows(), self.current.to_rows(), Vec::new());
        let changed = old.keys().chain(new.keys()).filter(|key| old.get(*key) != new.get(*key));
        for key in changed.collect::<BTreeSet<_>>() {
            let row_key = [&[rows::RULES], &key[..]].concat();
            match new.get(key) {
                Some(row) => {
                    rows::value_encoder(&mut value).raw(row);
                    sink.put(&row_key, &value)?;
                }
                None => sink.delete(&row_key)?,
            }
        }
        Ok(())
    }
}

pub(crate) fn read_row(rules: &mut Rules, key: &Bytes, value: Bytes) -> Result<(), Fatal> {
    rows::decode_value("rules", value, |row| rules.read_row(key.slice(1..), row))
}
