//! [`Store`]: the reads and the conditional writes of an undo, with one revision for each object.
//!
//! A client of Kubernetes resumes its watch after the last resource version that it has seen. If objects shared a revision, a
//! controller could miss some of them permanently.
//!
//! Each write also puts the *mark*, whose history is the [`Journal`] of the undo.

use remex_model::auth::Verb;
use remex_model::{
    Command, Condition, Consistency, Error, ErrorCode, Key, KeyRange, Outcome, Predicate, Revision,
    Value, Write,
};
use remex_ops::Call;

use crate::Registry;
use crate::journal::{Journal, Mark, UndoId};
use crate::undo::read::{Reader, Source, unless};
use crate::undo::{Plan, newest_revision};

/// The largest command has a condition and a write for a Service and for the three bitmaps of used node ports and cluster IPs,
/// and the write of the mark.
const COMMAND_ITEMS_MAX: usize = 9;

#[derive(Debug)]
pub(super) struct Store<'a> {
    pub(super) call: Call,
    registry: &'a Registry,
    /// `None` if no journal can be kept.
    undo: Option<UndoId>,
    /// The newest revision that was read or written.
    pub(super) revision: Revision,
    /// The number of writes so far.
    pub(super) writes: usize,
}

/// The replacement of one key.
pub(super) struct Replacement {
    pub(super) key: Key,
    /// The write takes place only if the key still has this `mod_revision`. For `None`, the key must be absent.
    pub(super) old: Option<Revision>,
    /// `None` deletes the key.
    pub(super) new: Option<Value>,
}

/// Returns whether the permissions of the caller and the limits allow the additional write of the mark.
pub(in crate::undo) async fn can_keep_journal(
    call: &Call,
    registry: &Registry,
) -> Result<bool, Error> {
    let mark = KeyRange::single(&registry.undo_mark());
    for verb in [Verb::Read, Verb::Write] {
        let permitted = unless(
            ErrorCode::Denied,
            call.permitted(verb, mark.clone(), Consistency::Stale).await,
        )?;
        if permitted.unwrap_or_default().is_empty() {
            return Ok(false);
        }
    }
    Ok(call.service().limits().batch_writes_max >= COMMAND_ITEMS_MAX)
}

impl<'a> Store<'a> {
    pub(super) async fn open(call: &Call, plan: &'a Plan) -> Result<Self, Error> {
        let call = call.clone().with_follow_up(true);
        let registry = &plan.selection().registry;
        let undo = UndoId { planned: plan.revision.get(), digest: plan.digest() };
        let undo = can_keep_journal(&call, registry).await?.then_some(undo);
        Ok(Self { call, registry, undo, revision: plan.revision, writes: 0 })
    }

    /// Returns a reader that has all acknowledged writes. `key` is any key that the caller may read.
    pub(super) async fn read_newest(&mut self, key: &Key) -> Result<Reader<'_>, Error> {
        self.revision = newest_revision(&self.call, KeyRange::single(key)).await?;
        Ok(self.reader())
    }

    /// Returns a reader for [`Store::revision`].
    pub(super) fn reader(&self) -> Reader<'_> {
        Reader::new(Source::Store(&self.call), self.registry, self.revision)
    }

    /// Replaces an object and its bitmaps in one revision. Returns false if one of them has changed since it was read.
    pub(super) async fn replace(
        &mut self,
        object: Replacement,
        bitmaps: Vec<Replacement>,
    ) -> Result<bool, Error> {
        let mut command = Command::default();
        if let Some(undo) = self.undo {
            let mark = Mark { undo, key: object.key.as_text().unwrap_or_default().to_owned() };
            let value = Value::json(serde_json::json!(mark).to_string());
            command.writes.push(Write::Put { key: self.registry.undo_mark(), value, lease: 0 });
        }
        for Replacement { key, old, new } in [object].into_iter().chain(bitmaps) {
            let test = old.map_or(Predicate::Absent, Predicate::Revision);
            command.conditions.push(Condition { key: key.clone(), test });
            command.writes.push(match new {
                // The lease 0 means that the key does not expire.
                Some(value) => Write::Put { key, value, lease: 0 },
                None => Write::Delete { key },
            });
        }
        match self.call.write(command).await? {
            Outcome::Written(written) => {
                self.revision = written.revision;
                self.writes += 1;
                Ok(true)
            }
            Outcome::Failed { failure, .. } => Err(failure.into()),
            Outcome::Refused(_) | Outcome::KeyReused { .. } => Ok(false),
        }
    }

    /// Deletes the mark, and returns the first revision of the undo, which an interrupted attempt may have written.
    pub(super) async fn close_journal(&mut self) -> Result<Option<Revision>, Error> {
        let Some(undo) = self.undo else { return Ok(None) };
        let key = self.registry.undo_mark();
        self.call.write_all(vec![Write::Delete { key }]).await?;
        let journal = Journal::read(&self.call, self.registry, undo, self.revision).await?;
        Ok(journal.writes.first().map(|write| write.revision))
    }
}
