//! Chooses the state from which a salvage starts, and applies the readable entries to it.

use std::sync::Arc;

use remex_consensus::EntryKind;
use remex_engine::{Hole, LsmEngine, Unreadable};
use remex_log::{FileDisk, SalvagedLog};
use remex_model::{ClusterId, Index, Membership, NodeId};
use remex_replica::entry_from_log;
use remex_state::{Options, Salvage, State};

use super::Report;
use crate::disk::data_directory::Directory;
use crate::disk::replica_storage::pending_in;
use crate::offline::revisions::{find_unused_revision, skip_used_revisions};
use crate::offline::workspace::Workspace;
use crate::replica::committed::is_only_voter;
use crate::replica::rebuild::{Failure, examine_engine};

pub(super) struct Sources<'a> {
    pub(super) directory: &'a Directory,
    pub(super) workspace: &'a Workspace,
    pub(super) log: &'a SalvagedLog<FileDisk>,
    pub(super) cluster: ClusterId,
}

pub(super) struct Rebuilt {
    engine: Arc<LsmEngine>,
    state: State<LsmEngine>,
    salvage: Salvage,
}

impl Rebuilt {
    /// `founded` is the first membership, if the log has all entries since then. `fallback` replaces a lost membership.
    pub(super) fn open(
        sources: &Sources<'_>,
        founded: Option<Membership>,
        fallback: Membership,
    ) -> Result<Self, Failure> {
        let Sources { directory, workspace, log, .. } = sources;
        let examined = examine_engine(workspace.open_engine(&directory.engine()))?.ok();
        let intact =
            examined.map(|(engine, state)| Self { engine, state, salvage: Salvage::default() });
        let newest = intact
            .into_iter()
            .chain(Self::of_pending_snapshot(sources)?)
            .max_by_key(|it| it.state.applied());
        if let Some(rebuilt) = newest.filter(|it| it.reaches(log)) {
            return Ok(rebuilt);
        }
        if founded.is_some() {
            return Self::new(workspace.create_engine("empty")?, founded, Salvage::default());
        }

        let engine = workspace.create_engine("readable")?;
        let mut unreadable = engine.salvage(&directory.engine(), 0)?;
        // The newest runs repeat entries that the log may still have.
        if let Some(skipped_runs) = unreadable.damaged_runs {
            let earlier = workspace.create_engine("earlier")?;
            let unreadable = earlier.salvage(&directory.engine(), skipped_runs)?;
            let rebuilt = Self::mend(earlier, &unreadable, fallback.clone())?;
            if log.continues(rebuilt.state.applied().get()) && !log.is_end_lost() {
                return Ok(rebuilt);
            }
        }
        if unreadable.is_empty() {
            let opened = Self::new(Arc::clone(&engine), None, Salvage::default());
            if let Some(rebuilt) = opened.ok().filter(|it| it.reaches(log)) {
                return Ok(rebuilt);
            }
            // Whole files have disappeared without a trace, so any row may be missing.
            unreadable.holes.push(Hole { after: Vec::new(), before: vec![u8::MAX] });
        }
        Self::mend(engine, &unreadable, fallback)
    }

    fn new(
        engine: Arc<LsmEngine>,
        founded: Option<Membership>,
        salvage: Salvage,
    ) -> Result<Self, Failure> {
        let state = State::open(Arc::clone(&engine), Options::default(), founded)?;
        Ok(Self { engine, state, salvage })
    }

    fn mend(
        engine: Arc<LsmEngine>,
        unreadable: &Unreadable,
        fallback: Membership,
    ) -> Result<Self, Failure> {
        let salvage = Salvage::mend(&*engine, unreadable, fallback)?;
        Self::new(engine, None, salvage)
    }

    fn of_pending_snapshot(sources: &Sources<'_>) -> Result<Option<Self>, Failure> {
        let Some(path) = pending_in(&sources.directory.snapshots()) else { return Ok(None) };
        match sources.workspace.import(&path, sources.cluster) {
            Err(error) if error.is_damage() => Ok(None),
            imported => Self::new(imported?, None, Salvage::default()).map(Some),
        }
    }

    /// Returns whether the state has all entries that the log has released.
    fn reaches(&self, log: &SalvagedLog<FileDisk>) -> bool {
        self.state.applied().get() >= log.released_index().max(1)
    }

    /// Applies the log of `node`, and skips the used revisions. Clients may have seen all entries up to `seen`.
    pub(super) fn replay(
        mut self,
        log: &SalvagedLog<FileDisk>,
        node: NodeId,
        seen: Index,
    ) -> Result<(Arc<LsmEngine>, State<LsmEngine>, Report), Failure> {
        let mut report = Report::default();
        let unused = find_unused_revision(&self.state)?;
        let stored = self.state.applied();
        for entries in log.read_after(stored.get()) {
            for entry in entries? {
                let entry = entry_from_log(entry)?;
                // Such an entry is from before a snapshot, and was never committed.
                if entry.term < self.state.applied_term() {
                    continue;
                }
                self.skip_through(Index(entry.index.get() - 1), log, &mut report)?;
                let Self { state, salvage, .. } = &mut self;
                // Another leader may have used the revisions of an unconfirmed entry for other writes.
                let is_confirmed = entry.index.get() <= log.hard_state().commit
                    || is_only_voter(&state.membership(), node);
                if !is_confirmed {
                    salvage.diverge();
                }
                match entry.kind {
                    EntryKind::Data => salvage.apply(state, entry.term, entry.data, unused)?,
                    EntryKind::Membership => {
                        drop(state.apply_membership(entry.index, entry.term, entry.data)?)
                    }
                }
                if state.should_flush() {
                    state.flush()?;
                }
            }
        }
        let last = seen.max(stored).max(Index(log.last_index()));
        self.skip_through(last, log, &mut report)?;
        if log.is_end_lost() || log.last_index() < last.get() {
            report.unknown_after = Some((last, self.state.time_ms()));
        }
        let Self { engine, mut state, salvage } = self;
        skip_used_revisions(&mut state)?;
        report.losses = salvage.finish(&mut state);
        Ok((engine, state, report))
    }

    /// Reports the entries up to `last` that the state lacks, and continues after them.
    fn skip_through(
        &mut self,
        last: Index,
        log: &SalvagedLog<FileDisk>,
        report: &mut Report,
    ) -> Result<(), Failure> {
        let first = self.state.applied().next();
        if first > last {
            return Ok(());
        }
        // The rows have the effect of all released entries, even if the record of that is lost.
        if !self.salvage.is_position_lost() || last.get() > log.released_index() {
            report.lost_entries.push((first..=last, self.state.time_ms()));
        }
        for entry in log.read_damaged(first.get()..=last.get())? {
            self.salvage.note_lost_entry(&self.state, entry.data)?;
        }
        self.salvage.skip_entries(&mut self.state, last);
        Ok(())
    }
}
