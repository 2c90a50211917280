//! Checks the conditions of a command before its writes.

use std::collections::BTreeMap;

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::{Condition, Record, Refusal};

use crate::error::Fatal;
use crate::state::State;

/// Records of keys with a condition. The writes of the same command use them, so that no key is read
/// twice. Keys in the active write buffer are not included.
pub(super) type Fetched = BTreeMap<Bytes, Option<Record>>;

impl<E: Engine> State<E> {
    /// Returns the first condition that is false, if there is one. Also returns the records that
    /// were read.
    pub(super) fn check(
        &self,
        conditions: &[Condition],
    ) -> Result<(Option<Refusal>, Fetched), Fatal> {
        let mut fetched = Fetched::new();
        for (position, condition) in conditions.iter().enumerate() {
            let record = self.current(condition.key.bytes(), &mut fetched)?;
            let current = record.map(|record| record.mod_revision);
            if !condition.test.holds(record) {
                let revision = self.meta.revision;
                return Ok((Some(Refusal { revision, condition: position, current }), fetched));
            }
        }
        Ok((None, fetched))
    }

    /// Returns the newest record of a key.
    pub(super) fn current<'a>(
        &'a self,
        key: &Bytes,
        fetched: &'a mut Fetched,
    ) -> Result<Option<&'a Record>, Fatal> {
        if let Some(chain) = self.active.chain(key) {
            return Ok(chain.latest.record());
        }
        if !fetched.contains_key(key) {
            fetched.insert(key.clone(), self.lower.base(key)?);
        }
        Ok(fetched[key].as_ref())
    }
}
