//! Checks the [`Guard`] of a command.

use remex_engine::Engine;
use remex_model::auth::{Identity, Need, Verb, describe_range};
use remex_model::{Caller, Command, Error, ErrorCode, Guard};

use crate::error::Fatal;
use crate::state::State;

impl<E: Engine> State<E> {
    /// Returns the reason to reject a guarded command. A retry passes, because it gets the stored outcome.
    pub(super) fn check_guard(
        &self,
        guard: &Guard,
        command: &Command,
        identity: &Identity,
    ) -> Result<Option<Error>, Fatal> {
        let caller = command.origin.as_ref().map_or(&Caller::Anonymous, |origin| &origin.caller);
        let need = Need::Range(Verb::Read, &guard.range);
        if let Err(denial) = self.rules().authorize(caller, self.meta.time_ms, need) {
            return Ok(Some(denial));
        }
        let request_key = command.request_key.as_ref();
        if request_key.is_some_and(|key| self.knows_request(identity.user_id, key)) {
            return Ok(None);
        }
        let (mut keys, mut what) = (0, None);
        for found in self.records(&guard.range) {
            let (key, record) = found?;
            if record.mod_revision > guard.revision {
                what = Some(format!("the key `{}` was written", String::from_utf8_lossy(&key)));
            }
            keys += 1;
            if what.is_some() || keys > guard.keys {
                break;
            }
        }
        if what.is_none() && keys != guard.keys {
            let part = if guard.range.as_key().is_some() { "" } else { "a key of " };
            what = Some(format!("{part}{} was deleted", describe_range(&guard.range)));
        }
        Ok(what.map(|what| {
            let detail = format!("{what} after revision {}", guard.revision);
            Error::new(ErrorCode::RevisionMismatch, detail)
        }))
    }
}
