//! [`Store`]: the reads and the conditional writes of an undo, with one revision for each object.
//!
//! A client of Kubernetes resumes its watch after the last resource version that it has seen. If objects shared a revision, a
//! controller could miss some of them permanently.
//!
//! Each write also puts the *mark*, a key by which `remex kube log` recognizes the writes of an undo.

use remex_model::auth::Verb;
use remex_model::{
    Command, Condition, Consistency, Error, Key, KeyRange, Outcome, Predicate, Record, Revision,
    Value, Write,
};
use remex_ops::Call;

use crate::Registry;
use crate::undo::newest_revision;
use crate::undo::read::{Reader, Source};

/// The largest command has a condition and a write for a Service and for the three bitmaps of used node ports and cluster IPs,
/// and the write of the mark.
const COMMAND_ITEMS_MAX: usize = 9;

#[derive(Debug)]
pub(super) struct Store<'a> {
    pub(super) call: Call,
    registry: &'a Registry,
    /// See [`Registry::undo_mark`]. `None` if the caller or the limits do not allow this additional write.
    mark: Option<Key>,
    /// The newest revision that was read or written.
    pub(super) revision: Revision,
    /// The number of writes so far.
    pub(super) writes: usize,
}

/// The replacement of one key.
pub(super) struct Replacement<'a> {
    pub(super) key: Key,
    /// The write takes place only if the key still has this record. For `None`, the key must be absent.
    pub(super) old: Option<&'a Record>,
    /// `None` deletes the key.
    pub(super) new: Option<Value>,
}

impl<'a> Store<'a> {
    /// Starts at `revision`, and decides whether the writes include the mark.
    pub(super) async fn open(
        call: &Call,
        registry: &'a Registry,
        revision: Revision,
    ) -> Result<Self, Error> {
        let call = call.clone().with_follow_up(true);
        let writable = call.permitted(Verb::Write, registry.range(), Consistency::Stale).await?;
        let mark = registry.undo_mark();
        let is_permitted = writable.iter().any(|range| range.contains(mark.as_bytes()));
        let fits = call.service().limits().batch_writes_max >= COMMAND_ITEMS_MAX;
        let mark = (is_permitted && fits).then_some(mark);
        Ok(Self { call, registry, mark, revision, writes: 0 })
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

    /// Replaces keys in one revision. Returns false if one of them has changed since it was read.
    pub(super) async fn replace(
        &mut self,
        replacements: Vec<Replacement<'_>>,
    ) -> Result<bool, Error> {
        let mut command = Command::default();
        for Replacement { key, old, new } in replacements {
            let test = old.map_or(Predicate::Absent, |old| Predicate::Revision(old.mod_revision));
            command.conditions.push(Condition { key: key.clone(), test });
            command.writes.push(match new {
                // The lease 0 means that the key does not expire.
                Some(value) => Write::Put { key, value, lease: 0 },
                None => Write::Delete { key },
            });
        }
        if let Some(key) = self.mark.clone() {
            command.writes.push(Write::Put { key, value: Value::json("{}"), lease: 0 });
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

    /// Deletes the mark. The log needs only its history.
    pub(super) async fn remove_mark(&mut self) -> Result<(), Error> {
        let Some(key) = self.mark.take() else { return Ok(()) };
        self.call.write_all(vec![Write::Delete { key }]).await?;
        Ok(())
    }
}
