//! Applies the command that erases the earlier values of a key.

use remex_engine::Engine;
use remex_model::audit::AuditRecord;
use remex_model::auth::{Need, Verb};
use remex_model::{Caller, Key, Origin, Outcome, WriteResult, Written};

use crate::audit::Class;
use crate::error::Fatal;
use crate::state::State;

impl<E: Engine> State<E> {
    /// Erases the values if the caller is an admin of the key. Creates no revision.
    pub(super) fn apply_forget(
        &mut self,
        key: &Key,
        origin: Option<&Origin>,
    ) -> Result<Outcome, Fatal> {
        let (time_ms, revision) = (self.meta.time_ms, self.meta.revision);
        let caller = origin.map_or(&Caller::Anonymous, |origin| &origin.caller);
        let need = Need::Key(Verb::Admin, key.as_bytes());
        let identity = match self.rules().authorize(caller, time_ms, need) {
            Ok(identity) => identity,
            Err(error) => return Ok(self.reject(error)),
        };
        self.erase(key)?;
        let name = String::from_utf8_lossy(key.as_bytes());
        let detail = format!("forget the earlier values of the key `{name}`");
        let (key, sender) = (Some(key.bytes().clone()), AuditRecord::of(origin, identity.user));
        let record = AuditRecord { time_ms, revision, key, ..sender };
        let class = if identity.is_unrestricted { Class::Root } else { Class::User };
        self.append_audit(class, &record.with_action("key.forget", detail));
        Ok(Outcome::Written(Written { revision, results: vec![WriteResult::Set], repeated: false }))
    }
}
