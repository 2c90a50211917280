//! Disks that are lost, replaced by a backup, or damaged, and the repair of such a node.

use remex_consensus::Marks;
use remex_log::Log;
use remex_model::{Index, NodeId, Term};
use remex_replica::{Damaged, Step};

use super::{Node, SimulatedStorage};
use crate::environment::Environment;
use crate::violation::NodeError;

/// A backup of all data on a machine's disk.
#[derive(Debug)]
pub(super) struct Backup {
    of: NodeId,
    /// The last log entry that the engine in the backup contains.
    durable: Index,
    /// Term and index of the last log entry in the backup.
    end: (Term, Index),
    storage: SimulatedStorage,
    saved_marks: [Marks; 2],
}

impl Node {
    /// Makes a backup of the simulated disk, unless the node has one already. Skips damaged disks,
    /// and disks with a received snapshot that is not installed yet. After the installation of such
    /// a snapshot, the node would have the state of another node, but not its own votes.
    pub(crate) fn back_up_disk(&mut self, of: NodeId, env: &Environment) {
        let changing = {
            let files = self.storage.files();
            files.engine_corrupt || files.log_corrupt || files.snapshot.is_some()
        };
        if !self.has_log || changing || self.backup.as_ref().is_some_and(|backup| backup.of == of) {
            return;
        }
        let (storage, options) = (self.storage.crash_copy(), self.log_options(of, env));
        let Ok((log, _)) = Log::open(storage.log.fork(), options) else { return };
        let end = (Term(log.hard_state().term), Index(log.last_index()));
        let durable = self.durable();
        self.backup =
            Some(Backup { of, durable, end, storage, saved_marks: self.saved_marks.clone() });
    }

    /// Returns the position of the last entry in the backup of the Raft log, and the last entry
    /// that the backup of the engine contains.
    pub(crate) fn backup_position(&self, id: NodeId) -> Option<((Term, Index), Index)> {
        let backup = self.backup.as_ref().filter(|backup| backup.of == id)?;
        Some((backup.end, backup.durable))
    }

    /// Replaces the disk of the stopped node by its backup.
    pub(crate) fn restore_backup(&mut self) {
        let Some(backup) = self.backup.take() else { return };
        self.replace_storage(backup.storage);
        self.saved_marks = backup.saved_marks;
        self.durable_before = Index(0);
    }

    /// Whether this node refuses the connection of a peer whose log ends at this term and index.
    /// Returns true only if the node refuses the peer with both its current and its previous file
    /// of log positions. A crash can restore the previous file.
    pub(crate) fn would_refuse(&self, id: NodeId, (term, last_index): (Term, Index)) -> bool {
        let refuses = |marks: &Marks| marks.check(id, term, last_index).is_err();
        self.saved_marks.iter().all(refuses)
            && self.running.as_ref().is_none_or(|running| refuses(&running.process.vitals.marks))
    }

    /// Replaces the disk by an empty one.
    pub(crate) fn lose_disk(&mut self) {
        let engine = self.storage.files().engine.to_empty();
        let empty = SimulatedStorage::empty(engine, &mut self.rng);
        self.replace_storage(empty);
        self.reset();
    }

    fn replace_storage(&mut self, storage: SimulatedStorage) {
        storage.set_full(self.storage.files().is_full);
        self.storage = storage;
    }

    /// Forgets the old node on this machine, because a node with a new id replaces it.
    pub(crate) fn reset(&mut self) {
        self.storage.files().log_corrupt = false;
        (self.has_log, self.backup) = (false, None);
        self.saved_marks = Default::default();
        (self.applied_before, self.durable_before) = (Index(0), Index(0));
    }

    /// Whether the engine is damaged, or the node repairs its data.
    pub(crate) fn is_damaged(&self) -> bool {
        let is_repaired =
            matches!(self.step, Step::Repair(_) | Step::FetchEngine { .. } | Step::Rejoin);
        self.storage.files().engine_corrupt || is_repaired
    }

    /// Flips a bit in the log. Returns false if no part of the log may be damaged.
    pub(crate) fn corrupt_log(&mut self) -> bool {
        self.storage.corrupt_log(&mut self.rng)
    }

    /// Corrupts the engine.
    pub(crate) fn corrupt_engine(&mut self) {
        self.storage.files().engine_corrupt = true;
    }

    /// Writes a block of the log to the wrong position. Returns false if the log is too short.
    pub(crate) fn misdirect_write(&mut self) -> bool {
        self.storage.misdirect_write(&mut self.rng)
    }

    /// Selects the repair for damaged data.
    pub(crate) fn select_repair(
        &mut self,
        part: Damaged,
        env: &mut Environment,
    ) -> Result<Step, NodeError> {
        let id = env.node_ids.on_machine(self.machine).expect("a damaged node has an id");
        let options = self.log_options(id, env);
        Step::repair(part, &self.storage, options)
            .map_err(|error| self.classify_recovery_error(&error, env))
    }
}
