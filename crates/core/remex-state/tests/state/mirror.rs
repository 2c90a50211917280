//! A store that follows etcd.

use std::sync::Arc;

use bytes::Bytes;
use remex_command::{Applied, Declined};
use remex_engine::MemoryEngine;
use remex_model::mirror::{Claim, MirrorChange, MirrorWrite, StepKind};
use remex_model::{
    BatchBuilder, BatchTime, ClusterId, ClusterVersion, Command, ExtendedCommand, Import,
    ImportedChange, ImportedLease, KeyRange, MaintenanceWrite, Membership, Proposal, ProposalId,
    Record, Revision, SESSION_ID_MIN, Setting, Term, Value, Write,
};
use remex_state::{Options, ReadError, State, snapshot};

/// A mirror, and its importer with the id 1.
struct Store {
    engine: Arc<MemoryEngine>,
    state: State<MemoryEngine>,
    number: u64,
    time_ms: u64,
}

impl Store {
    /// Returns a store with the keys `a` and `b` at revision 10. `b` has the lease 7, which lives 2 seconds.
    fn copied(is_read_only: bool) -> Self {
        let engine = Arc::<MemoryEngine>::default();
        let members = Some(Membership::initial([crate::member(1)]));
        let state = State::open(Arc::clone(&engine), Options::default(), members).unwrap();
        let mut store = Self { engine, state, number: 0, time_ms: 1 };
        let claim = Claim { source: "etcd".into(), is_read_only, start: Some(Revision(1)) };
        assert!(store.write(1, MirrorChange::Claim(claim)));
        let mut leased = put("b", 5);
        leased.record.as_mut().unwrap().lease = 7;
        let mut copy = import(10, vec![put("a", 4), leased]);
        copy.is_copy = true;
        copy.leases.push(ImportedLease::new(7, 2000, 2000));
        assert!(store.write(1, MirrorChange::Step(StepKind::LastCopy, copy)));
        store
    }

    fn apply(&mut self, command: impl Into<ExtendedCommand>) -> Applied {
        let time = BatchTime { wall_ms: self.time_ms, steady_ms: self.time_ms };
        let mut batch = BatchBuilder::new(ClusterVersion::MIRRORS, time, 0);
        let id = ProposalId::new(1, 1);
        batch.push(&Proposal { id, command: command.into().to_bytes() });
        let entry = self.state.apply(self.state.applied().next(), Term(1), batch.finish().into());
        entry.unwrap().receipts.remove(0).1.applied
    }

    fn write(&mut self, importer: u64, change: MirrorChange) -> bool {
        self.number += 1;
        let write = MirrorWrite { importer, number: self.number, change };
        self.apply(ExtendedCommand::mirror(write)).has_taken_effect()
    }

    fn step(&mut self, kind: StepKind, revision: u64, changes: Vec<ImportedChange>) -> bool {
        self.write(1, MirrorChange::Step(kind, import(revision, changes)))
    }

    fn wait(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.time_ms += 1000;
            self.apply(Command::default());
        }
    }

    /// Continues with a copy of the state, as a member does that has received a snapshot.
    fn reopen(&mut self) {
        self.state.flush().unwrap();
        let mut file = Vec::new();
        snapshot::export(&*self.engine, ClusterId(1), &mut file).unwrap();
        self.engine = Arc::default();
        snapshot::import(&*self.engine, snapshot::Reader::new(&file[..]).unwrap(), None).unwrap();
        self.state = State::open(Arc::clone(&self.engine), Options::default(), None).unwrap();
    }

    /// Returns the revision that has written a key, as it was at a revision.
    fn read(&self, key: &'static str, at: u64) -> Result<Option<u64>, ReadError> {
        let found = self.state.get(&key.into(), Some(Revision(at)))?;
        Ok(found.record.map(|record| record.mod_revision.get()))
    }

    fn watch(&self, after: u64) -> Result<Vec<u64>, ReadError> {
        let page = self.state.changes_within(&[KeyRange::all()], Revision(after), 100, true)?;
        Ok(page.changes.iter().map(|change| change.revision.get()).collect())
    }
}

fn import(revision: u64, changes: Vec<ImportedChange>) -> Import {
    let mut import = Import::default();
    import.revision = Revision(revision);
    import.changes = changes;
    import
}

fn put(key: &'static str, revision: u64) -> ImportedChange {
    let record = Record {
        create_revision: Revision(2),
        mod_revision: Revision(revision),
        version: revision,
        lease: 0,
        owner: 0,
        time_ms: 0,
        value: Value::raw(revision.to_string()),
    };
    ImportedChange::new(key.into(), Revision(revision), Some(record))
}

fn delete(key: &'static str, revision: u64) -> ImportedChange {
    ImportedChange::new(key.into(), Revision(revision), None)
}

fn command(write: Write) -> ExtendedCommand {
    Command { writes: vec![write], ..Command::default() }.into()
}

#[test]
fn mirror_refuses_writes_of_keys_and_leases_but_keeps_its_own_settings() {
    let mut store = Store::copied(true);
    store.reopen();
    for refused in [
        Command::put("c".into(), Value::raw("1")).into(),
        command(Write::Delete { key: "a".into() }),
        command(Write::GrantLease { lease: 8, ttl_ms: 5000 }),
        command(Write::RenewLease { lease: 7 }),
        command(Write::RevokeLease { lease: 7 }),
        ExtendedCommand::queued_delete(KeyRange::all()),
        ExtendedCommand::import(import(20, Vec::new()), None),
        MaintenanceWrite::Compact(Revision(10)).into(),
    ] {
        let applied = store.apply(refused.clone());
        let Applied::Declined(Declined::Failed(failure)) = applied else { panic!("{refused:?}") };
        assert!(remex_model::Error::from(failure).detail.contains("read-only mirror"));
    }
    let setting = Write::Set { setting: Setting::HistoryAge, prefix: Bytes::new(), value: Some(9) };
    for allowed in [setting, Write::GrantLease { lease: SESSION_ID_MIN, ttl_ms: 5000 }] {
        assert!(store.apply(command(allowed)).has_taken_effect());
    }
    assert_eq!(store.state.revision(), Revision(10));
}

#[test]
fn leases_expire_only_after_the_end_of_the_mirror() {
    let mut store = Store::copied(true);
    store.wait(9);
    assert_eq!(store.state.revision(), Revision(10));
    assert!(store.write(2, MirrorChange::End));
    assert_eq!(store.state.lease(7).unwrap().remaining_ms, 2000);
    store.wait(2);
    assert_eq!(store.read("b", 10 + Import::REVISION_MARGIN + 1).unwrap(), None);
    assert_eq!(store.read("b", 10).unwrap(), Some(5));
}

#[test]
fn only_the_last_importer_writes_and_only_the_next_revision() {
    let mut store = Store::copied(true);
    assert!(!store.step(StepKind::Revisions, 10, vec![put("a", 10)]));
    assert!(!store.step(StepKind::Revisions, 12, vec![put("a", 12)]));
    store.number = 0;
    assert!(!store.step(StepKind::Revisions, 11, vec![put("a", 11)]), "a delayed write");
    let claim = Claim { source: "etcd".into(), is_read_only: true, start: None };
    assert!(!store.write(2, MirrorChange::Claim(Claim { is_read_only: false, ..claim.clone() })));
    assert!(store.write(2, MirrorChange::Claim(claim)));
    assert!(!store.step(StepKind::Revisions, 11, vec![put("a", 11)]));
    assert!(
        store.write(2, MirrorChange::Step(StepKind::Revisions, import(11, vec![put("a", 11)])))
    );
}

#[test]
fn revision_in_parts_appears_at_once() {
    let mut store = Store::copied(true);
    assert!(store.step(StepKind::Part, 11, vec![delete("a", 11)]));
    store.reopen();
    assert!(store.step(StepKind::Part, 11, vec![delete("b", 11)]));
    assert_eq!((store.state.revision(), store.watch(10).unwrap()), (Revision(10), vec![]));
    assert!(store.step(StepKind::Revisions, 12, vec![put("c", 11), put("c", 12)]));
    store.reopen();
    assert!(store.step(StepKind::Revisions, 13, vec![put("c", 13)]));
    assert_eq!(store.watch(10).unwrap(), [11, 11, 11, 12, 13]);
}

#[test]
fn interrupted_copy_leaves_one_gap_and_the_history_before_it() {
    let mut store = Store::copied(true);
    assert!(store.step(StepKind::Revisions, 11, vec![put("a", 11)]));
    assert!(store.step(StepKind::Gap, 20, vec![put("a", 15)]));
    store.reopen();
    assert!(!store.step(StepKind::Revisions, 16, vec![put("a", 16)]));
    assert!(store.step(StepKind::LastGap, 30, vec![put("c", 25), delete("b", 30)]));
    assert!(store.step(StepKind::Revisions, 31, vec![put("a", 31)]));
    assert!(store.write(1, MirrorChange::End));
    for _ in 0..2 {
        let read = |key| [10, 11, 30, 31].map(|at| store.read(key, at).unwrap());
        assert_eq!(read("a"), [4, 11, 15, 31].map(Some));
        assert_eq!(read("b"), [Some(5), Some(5), None, None]);
        for at in [12, 15, 20, 29] {
            assert!(matches!(store.read("a", at), Err(ReadError::NotMirrored(_))), "{at}");
        }
        assert_eq!((store.watch(10).unwrap(), store.watch(30).unwrap()), (vec![11], vec![31]));
        assert!(matches!(store.watch(11), Err(ReadError::NotMirrored(_))));
        let first = store.state.changed_keys_of_oldest(&[KeyRange::all()], Revision(30)).unwrap();
        assert_eq!(first.unwrap().read(|| &store.state, false).unwrap().changes.len(), 1);
        store.reopen();
    }
}

#[test]
fn restore_or_another_write_ends_the_mirror() {
    let mut restored = Store::copied(true);
    restored.state.skip_revisions(Revision(1000)).unwrap();
    for mut store in [restored, Store::copied(false)] {
        assert!(store.apply(Command::put("c".into(), Value::raw("1"))).has_taken_effect());
        assert_eq!(store.state.maintenance().get().mirror, None);
        assert!(!store.step(StepKind::Revisions, 11, vec![put("a", 11)]));
    }
}
