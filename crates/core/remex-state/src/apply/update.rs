//! Applies an [`Update`]: a put that a node has computed from the stored value.

use remex_engine::Engine;
use remex_model::auth::Identity;
use remex_model::{Command, ExtendedCommand, Key, Outcome, Refusal, Update, Write};

use super::Change;
use super::condition::Fetched;
use super::transaction::Reads;
use crate::error::Fatal;
use crate::requests::StoredResult;
use crate::state::State;

/// Returns the key of a command that is an update.
pub(super) fn updated_key(command: &ExtendedCommand) -> Option<Key> {
    let [Write::Put { key, .. }] = &command.command().writes[..] else { return None };
    command.as_update().map(|_| key.clone())
}

impl<E: Engine> State<E> {
    /// Applies an allowed update, unless another attempt of its request has ended the request.
    pub(super) fn apply_update(
        &mut self,
        Command { request_key, mut writes, .. }: Command,
        Update { fingerprint, base, .. }: Update,
        identity: &Identity,
        changes: &mut Vec<Change>,
    ) -> Result<Outcome, Fatal> {
        let revision = self.meta.revision;
        let request_key =
            request_key.map(|key| self.request_key_of(identity.user_id, key, fingerprint));
        let known = request_key.as_ref().and_then(|key| self.find(key, fingerprint));
        if let Some((number, known)) = known {
            self.meta.digest.repeat(number);
            return Ok(match known {
                StoredResult::Done(outcome) => outcome,
                StoredResult::Failed(failure) => Outcome::Failed { revision, failure },
                StoredResult::OtherCommand | StoredResult::Deleting(_) => {
                    Outcome::KeyReused { revision }
                }
            });
        }
        let mut fetched = Fetched::new();
        if let (Some(base), [Write::Put { key, lease, .. }]) = (base, &mut writes[..]) {
            let record = self.current(key.bytes(), &mut fetched)?;
            *lease = record.map_or(0, |record| record.lease);
            // The keys of an ended lease are deleted soon, so a later attempt finds no key.
            let is_ending = *lease != 0 && self.leases.live(*lease).is_none();
            if is_ending || !base.matches(record) {
                let current = record.map(|record| record.mod_revision);
                let refusal = Refusal { revision, condition: 0, current };
                self.meta.digest.refusal(&refusal);
                return Ok(Outcome::Refused(refusal));
            }
        }
        let outcome =
            self.apply_writes(writes, identity, fetched, Reads::skipped(), None, changes)?;
        if let (Some(key), Outcome::Written(_)) = (&request_key, &outcome) {
            self.store(key, fingerprint, &outcome, None);
        }
        Ok(outcome)
    }
}
