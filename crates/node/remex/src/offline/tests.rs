//! Recovery from all combinations of engine, log and pending snapshot that a crash can leave.

#![expect(clippy::disallowed_methods, reason = "tests can access all files that they examine")]

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use remex_consensus::EntryKind;
use remex_log::{HardState, LogEntry, Position};
use remex_model::{
    BatchBuilder, BatchTime, ClusterVersion, Command, Key, List, Member, MemberChange,
    MembershipChange, Proposal, ProposalId, Value,
};

use super::*;
use crate::disk::replica_storage::SnapshotDir;
use crate::replica::snapshots::export_to;
use crate::shared::samples::member;

const CLUSTER: ClusterId = ClusterId(0xc1);

/// Terms of the entries from index 2 on. The entry at index 1 creates the cluster in term 1. Entries with
/// different terms write different values.
type Terms = &'static [u64];

/// Content of a data directory.
#[derive(Clone, Copy)]
struct Content {
    /// Log entries whose changes the engine contains. `None` if the engine does not exist.
    engine: Option<Terms>,
    /// Entries in the log, and how many of them were removed from its start.
    log: (Terms, u64),
    /// Log entries that a snapshot includes. The node has fetched this snapshot, but not installed it yet.
    snapshot: Option<Terms>,
}

fn initial_members() -> Vec<Member> {
    vec![member(1), member(2), member(3)]
}

fn data(index: u64, term: u64) -> Bytes {
    let (key, value) = (Key::new(format!("k{index}")), Value::raw(format!("{term}")));
    let command = Command::put(key, value).to_bytes();
    let mut batch =
        BatchBuilder::new(ClusterVersion::FIRST, BatchTime { wall_ms: index, steady_ms: 0 }, 0);
    let id = ProposalId::new(1, index);
    batch.push(&Proposal { id, command });
    batch.finish().into()
}

/// Creates an engine that contains these entries.
fn make_engine(path: &Path, terms: Terms) -> Arc<LsmEngine> {
    fs::create_dir_all(path).unwrap();
    let engine = Arc::new(LsmEngine::open(path, LsmOptions::default()).unwrap());
    let founded = Some(Membership::initial(initial_members()));
    let mut state = State::open(Arc::clone(&engine), Options::default(), founded).unwrap();
    for (index, term) in (2..).zip(terms) {
        state.apply(Index(index), Term(*term), data(index, *term)).unwrap();
    }
    if let Some(frozen) = state.freeze() {
        frozen.write().unwrap();
        drop(state.finish_flush(frozen));
    }
    engine
}

/// Returns the keys with their values, and the revision of the state in an engine.
fn state_of(engine: Arc<LsmEngine>) -> (Vec<(Key, Value)>, Revision) {
    let state = State::open(engine, Options::default(), None).unwrap();
    let items = state.list(&List { limit: 100, ..List::default() }).unwrap().items;
    (items.into_iter().map(|item| (item.key, item.record.value)).collect(), state.revision())
}

fn make_log(path: &Path, (terms, trimmed): (Terms, u64), hard_state: Option<HardState>) {
    let options = recovery::log_options(CLUSTER, NodeId(1), 1 << 20, 7);
    std::fs::create_dir_all(path).unwrap();
    let (mut log, _) = Log::open(FileDisk::open(path).unwrap(), options).unwrap();
    let term = |index: u64| match usize::try_from(index).unwrap() {
        1 => 1,
        index => terms[index - 2],
    };
    let base = 1 + trimmed;
    log.start_after(hard_state, Position { index: base, term: term(base) }).unwrap();
    for index in base + 1..=1 + terms.len() as u64 {
        let (term, kind) = (term(index), EntryKind::Data.to_byte());
        log.append(None, &[LogEntry { index, term, kind, data: data(index, term) }]).unwrap();
    }
    log.sync().unwrap();
}

struct TestDirectory {
    folder: tempfile::TempDir,
}

impl TestDirectory {
    fn new(content: Content) -> Self {
        let dir = Self { folder: tempfile::tempdir().unwrap() };
        let directory = Directory::open(&dir.data()).unwrap();
        if let Some(terms) = content.engine {
            drop(make_engine(&directory.engine(), terms));
        }
        make_log(&directory.log(), content.log, Some(HardState { term: 9, vote: 2, commit: 2 }));
        if let Some(terms) = content.snapshot {
            drop(SnapshotDir::open(directory.snapshots()).unwrap());
            let engine = make_engine(&dir.folder.path().join("source"), terms);
            let path = directory.snapshots().join("install");
            export_to(&path, &engine, CLUSTER, None, u64::MAX, &|| Ok(())).unwrap();
        }
        let local = member(1);
        let phase = Phase::Member { cluster: CLUSTER, initial_members: initial_members() };
        let (id, incarnation, name) = (local.id, local.incarnation, local.name);
        let identity = Identity { id, incarnation, name, has_log: true, phase, claims: Vec::new() };
        directory.write_identity(&identity).unwrap();
        dir
    }

    fn data(&self) -> PathBuf {
        self.folder.path().join("data")
    }

    /// Returns all files with their content.
    fn files(&self) -> Vec<(PathBuf, Vec<u8>)> {
        let (mut folders, mut files) = (vec![self.data()], Vec::new());
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(folder).unwrap() {
                let path = entry.unwrap().path();
                if path.is_dir() {
                    folders.push(path);
                } else {
                    files.push((path.clone(), fs::read(path).unwrap()));
                }
            }
        }
        files.sort();
        files
    }

    /// Inspects the directory, and checks that the inspection changes no file.
    fn inspect(&self) -> Result<Survivor, OpenError> {
        let before = self.files();
        let survivor = inspect(&self.data()).map(|survivor| survivor.expect("not in recovery"));
        assert!(before == self.files(), "the directory was changed");
        survivor
    }

    fn force(&self) -> Result<Vec<Member>, OpenError> {
        remove_other_members(&Config::new(self.data()))
    }

    /// Appends changes of the membership that are not committed.
    fn append_changes(&self, entries: &[&[MemberChange]]) {
        let options = recovery::log_options(CLUSTER, NodeId(1), 1 << 20, 7);
        let disk = FileDisk::open(self.data().join("log")).unwrap();
        let (mut log, _) = Log::open(disk, options).unwrap();
        for changes in entries {
            let index = log.last_index() + 1;
            let id = ProposalId::new(1, index);
            let data = MembershipChange { id, changes: changes.to_vec() }.encode().into();
            let kind = EntryKind::Membership.to_byte();
            log.append(None, &[LogEntry { index, term: 9, kind, data }]).unwrap();
        }
        log.sync().unwrap();
    }

    /// Returns the last index and term after a normal start in this directory.
    fn start_node(&self) -> (u64, u64) {
        let config = Config { segment_bytes: 1 << 20, ..Config::new(self.data()) };
        let directory = Arc::new(Directory::open(&self.data()).unwrap());
        let parameters = recovery::RecoveryParameters {
            space: crate::SpaceOptions::default(),
            config: &config,
            directory: &directory,
            cluster: CLUSTER,
            node: NodeId(1),
            initial_members: &initial_members(),
            has_log: true,
            run_id: 5,
        };
        let snapshot_dir = SnapshotDir::open(directory.snapshots()).unwrap();
        let parts = recovery::open(&parameters, &snapshot_dir).unwrap();
        let log = parts.log;
        (log.last_index(), log.term(log.last_index()).unwrap())
    }

    /// Checks that the directory contains exactly the expected entries. The inspection, a normal start and a
    /// recovery must agree.
    fn holds(content: Content, expected: Terms) {
        let dir = Self::new(content);
        let survivor = dir.inspect().unwrap();
        let reference = make_engine(&dir.folder.path().join("reference"), expected);
        let (keys, revision) = state_of(reference);
        let last = (1 + expected.len() as u64, *expected.last().unwrap());
        assert_eq!((survivor.last.get(), survivor.last_term.get()), last);
        assert_eq!((survivor.revision, survivor.damage), (revision, None));
        assert_eq!(Self::new(content).start_node(), last, "a normal start has another result");

        let founded = recover(&dir.data()).unwrap();
        assert_eq!(founded.index.get(), last.0);
        assert!(founded.revision.get() > revision.get() + (1 << 40));
        let engine = LsmEngine::open(&dir.data().join("engine"), LsmOptions::default()).unwrap();
        assert_eq!(state_of(Arc::new(engine)), (keys, founded.revision));
    }
}

#[test]
fn log_that_continues_after_engine_is_applied_completely() {
    let snapshot = None;
    TestDirectory::holds(
        Content { engine: Some(&[1, 1]), log: (&[1, 1, 2, 2], 0), snapshot },
        &[1, 1, 2, 2],
    );
    TestDirectory::holds(
        Content { engine: Some(&[1, 1]), log: (&[1, 1, 2, 2], 2), snapshot },
        &[1, 1, 2, 2],
    );
    TestDirectory::holds(Content { engine: Some(&[1, 2]), log: (&[1, 2], 2), snapshot }, &[1, 2]);
}

fn check_old_log_and_newer_snapshot(engine: Option<Terms>) {
    let snapshot: Option<Terms> = Some(&[1, 2, 2]);
    // The log is longer than the snapshot, equally long or shorter.
    for terms in [&[1, 1, 1, 1, 1][..], &[1, 1, 1], &[1, 1], &[1]] {
        TestDirectory::holds(Content { engine, log: (terms, 0), snapshot }, &[1, 2, 2]);
    }
    // The crash came after the node had emptied its log, and before it deleted the snapshot.
    TestDirectory::holds(Content { engine, log: (&[1, 2, 2], 3), snapshot }, &[1, 2, 2]);
}

#[test]
fn old_log_is_not_applied_to_newer_snapshot_without_engine() {
    check_old_log_and_newer_snapshot(None);
}

#[test]
fn old_log_is_not_applied_to_newer_snapshot_beside_old_engine() {
    check_old_log_and_newer_snapshot(Some(&[1]));
}

#[test]
fn old_log_is_not_applied_to_newer_snapshot_that_the_engine_contains() {
    check_old_log_and_newer_snapshot(Some(&[1, 2, 2]));
}

#[test]
fn log_that_contains_end_of_snapshot_continues_after_it() {
    let snapshot: Option<Terms> = Some(&[1, 2]);
    for engine in [None, Some(&[1][..]), snapshot, Some(&[1, 2, 2])] {
        let log = (&[1, 2, 2, 3][..], 0);
        TestDirectory::holds(Content { engine, log, snapshot }, &[1, 2, 2, 3]);
    }
}

#[test]
fn engine_newer_than_snapshot_is_kept() {
    let (engine, snapshot): (Option<Terms>, Option<Terms>) = (Some(&[1, 2, 2]), Some(&[1, 2]));
    TestDirectory::holds(Content { engine, log: (&[1, 2, 2, 2], 2), snapshot }, &[1, 2, 2, 2]);
}

#[test]
fn commit_index_includes_applied_entries() {
    let dir = TestDirectory::new(Content {
        engine: Some(&[1, 1, 2]),
        log: (&[1, 1, 2, 2], 0),
        snapshot: None,
    });
    let survivor = dir.inspect().unwrap();
    assert_eq!((survivor.term, survivor.commit, survivor.last), (Term(9), Index(4), Index(5)));
    fs::remove_dir_all(dir.data().join("log")).unwrap();
    make_log(&dir.data().join("log"), (&[1, 1, 2, 2], 0), None);
    let survivor = dir.inspect().unwrap();
    assert_eq!((survivor.term, survivor.commit, survivor.last), (Term(2), Index(4), Index(5)));
}

#[test]
fn only_entries_that_another_leader_may_have_replaced_get_new_revisions() {
    let revisions = |term, vote| {
        let log: (Terms, u64) = (&[1, 2, 2], 0);
        let dir = TestDirectory::new(Content { engine: None, log, snapshot: None });
        fs::remove_dir_all(dir.data().join("log")).unwrap();
        make_log(&dir.data().join("log"), log, Some(HardState { term, vote, commit: 3 }));
        recover(&dir.data()).unwrap();
        let engine = LsmEngine::open(&dir.data().join("engine"), LsmOptions::default()).unwrap();
        let state = State::open(Arc::new(engine), Options::default(), None).unwrap();
        let record = |key: &str| state.get(&key.into(), None).unwrap().record.unwrap();
        let is_readable = state.get(&"k4".into(), Some(Revision(4))).is_ok();
        (record("k3").mod_revision, record("k4").mod_revision == Revision(4), is_readable)
    };
    assert_eq!(
        revisions(2, 2),
        (Revision(3), true, true),
        "a follower and its leader are a quorum"
    );
    assert_eq!(revisions(2, 1), (Revision(3), false, false), "a leader may have been alone");
    assert_eq!(revisions(3, 2), (Revision(3), false, false), "a later term has begun");
}

#[test]
fn survivor_without_log_reports_damage_and_keeps_engine() {
    let content = Content { engine: Some(&[1, 2]), log: (&[1, 2, 2, 2], 0), snapshot: None };
    let damaged = |damage: &dyn Fn(PathBuf)| {
        let dir = TestDirectory::new(content);
        damage(dir.data().join("log"));
        let survivor = dir.inspect().unwrap();
        assert_eq!((survivor.last, survivor.last_term), (Index(3), Term(2)));
        assert!(survivor.damage.unwrap().contains("log"));
        assert!(dir.force().unwrap_err().to_string().contains("remex cluster recover"));
        assert_eq!(recover(&dir.data()).unwrap().index, Index(3));
    };
    damaged(&|log| fs::remove_dir_all(log).unwrap());
    damaged(&|log| {
        for file in fs::read_dir(log).unwrap() {
            fs::write(file.unwrap().path(), "damaged").unwrap();
        }
    });
    // The log ends before the state of the engine, or begins after it. So entries that were synced are
    // missing.
    damaged(&|log| {
        fs::remove_dir_all(&log).unwrap();
        make_log(&log, (&[1], 0), None);
    });
    damaged(&|log| {
        fs::remove_dir_all(&log).unwrap();
        make_log(&log, (&[1, 2, 2, 2], 3), None);
    });
}

#[test]
fn damaged_snapshot_is_ignored_and_damaged_engine_is_an_error() {
    let snapshot: Option<Terms> = Some(&[1, 2, 2]);
    let dir =
        TestDirectory::new(Content { engine: Some(&[1, 2]), log: (&[1, 2, 2, 2], 0), snapshot });
    let path = dir.data().join("snapshots/install");
    let mut bytes = fs::read(&path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&path, bytes).unwrap();
    assert_eq!(dir.inspect().unwrap().last, Index(5));
    fs::write(dir.data().join("engine/current"), "damaged").unwrap();
    assert!(matches!(dir.inspect(), Err(OpenError::Recovery(_))));
}

#[test]
fn recovery_ignores_snapshot_of_earlier_attempt() {
    let dir =
        TestDirectory::new(Content { engine: Some(&[1, 2]), log: (&[1, 2], 0), snapshot: None });
    let other = TestDirectory::new(Content { engine: Some(&[1]), log: (&[1], 0), snapshot: None });
    let engine = make_engine(&other.folder.path().join("old"), &[1]);
    let old = dir.data().join(RECOVERY_SNAPSHOT);
    export_to(&old, &engine, CLUSTER, None, u64::MAX, &|| Ok(())).unwrap();
    assert_eq!(recover(&dir.data()).unwrap().index, Index(3));
}

#[test]
fn interrupted_recovery_without_its_snapshot_creates_no_empty_store() {
    let dir =
        TestDirectory::new(Content { engine: Some(&[1, 2]), log: (&[1, 2], 0), snapshot: None });
    fs::rename(dir.data().join("identity"), dir.data().join(RECOVERING)).unwrap();
    for part in ["log", "engine"] {
        fs::remove_dir_all(dir.data().join(part)).unwrap();
        let error = recover(&dir.data()).unwrap_err().to_string();
        assert!(error.contains(RECOVERY_SNAPSHOT), "{error}");
    }
}

#[test]
fn files_of_completed_recovery_are_ignored_after_power_failure() {
    let content = Content { engine: Some(&[1, 2]), log: (&[1, 2], 0), snapshot: None };
    let dir = TestDirectory::new(content);
    let identity = fs::read(dir.data().join("identity")).unwrap();
    let engine = make_engine(&dir.folder.path().join("old"), &[1]);
    let old = dir.data().join(RECOVERY_SNAPSHOT);
    assert_eq!(recover(&dir.data()).unwrap().index, Index(3));
    // A power failure restores the deleted files. Meanwhile, the store has later entries than the old snapshot.
    fs::write(dir.data().join(RECOVERING), identity).unwrap();
    export_to(&old, &engine, CLUSTER, None, u64::MAX, &|| Ok(())).unwrap();
    assert_eq!(dir.inspect().unwrap().last, Index(3));
    assert_eq!(recover(&dir.data()).unwrap().index, Index(3));
}

#[test]
fn failed_restore_leaves_directory_empty() {
    let folder = tempfile::tempdir().unwrap();
    let (fresh, mounted) = (folder.path().join("fresh"), folder.path().join("mounted"));
    fs::create_dir_all(mounted.join("lost+found")).unwrap();
    for data_dir in [&fresh, &mounted] {
        let failed = fill_empty_dir(data_dir, |directory| -> Result<(), CreateError> {
            fs::create_dir_all(directory.engine()).unwrap();
            fs::write(directory.engine().join("table"), "half").unwrap();
            Err(SnapshotError::Io(ErrorKind::StorageFull.into()).into())
        });
        assert!(failed.unwrap_err().is_full());
        assert!(
            !holds_anything(data_dir).unwrap(),
            "the next restore must find an empty directory"
        );
    }
    assert!(!fresh.exists() && mounted.join("lost+found").exists());
}

#[test]
fn forced_node_keeps_its_whole_log_or_its_newer_snapshot() {
    for snapshot in [None, Some(&[1, 2, 2, 2][..])] {
        let dir =
            TestDirectory::new(Content { engine: Some(&[1]), log: (&[1, 1, 1], 0), snapshot });
        let revision = dir.inspect().unwrap().revision;
        assert_eq!(dir.force().unwrap(), [member(2), member(3)]);
        dir.start_node();
        let alone = dir.inspect().unwrap();
        assert_eq!((alone.cluster, alone.node, alone.revision), (CLUSTER, NodeId(1), revision));
        assert!(alone.membership.len() == 1 && alone.membership.was_removed(NodeId(2)));
    }
}

#[test]
fn forced_node_is_the_only_voter_whatever_change_was_in_progress() {
    use MemberChange::{Add, Demote, Promote, Remove};
    let content = Content { engine: Some(&[1]), log: (&[1], 0), snapshot: None };
    for entries in [
        &[&[Add(member(4))][..], &[Promote(NodeId(4))]][..],
        &[&[Remove(NodeId(2))]],
        &[&[Remove(NodeId(2)), Remove(NodeId(3))], &[]],
        &[&[Demote(NodeId(1))]],
        &[&[Demote(NodeId(1))], &[]],
    ] {
        let dir = TestDirectory::new(content);
        dir.append_changes(entries);
        dir.force().unwrap();
        let forced = dir.inspect().unwrap();
        assert_eq!(Vec::from_iter(forced.membership.voters()), [NodeId(1)], "{entries:?}");
        assert_eq!((forced.membership.len(), forced.commit), (1, forced.last), "{entries:?}");
        // A crash before the installation, or a restart with the option, changes nothing more.
        assert_eq!(dir.force().unwrap(), []);
        assert_eq!(dir.inspect().unwrap(), forced);
    }
    let dir = TestDirectory::new(content);
    dir.append_changes(&[&[Remove(NodeId(1))]]);
    assert!(dir.force().unwrap_err().to_string().contains("its own removal"));
}

#[test]
fn node_that_has_not_fetched_its_first_snapshot_cannot_be_forced() {
    let folder = tempfile::tempdir().unwrap();
    let phase = Phase::Member { cluster: CLUSTER, initial_members: Vec::new() };
    for has_log in [false, true] {
        let identity =
            Identity { has_log, ..Identity::new("n".to_owned(), phase.clone()).unwrap() };
        Directory::open(folder.path()).unwrap().write_identity(&identity).unwrap();
        let error = remove_other_members(&Config::new(folder.path())).unwrap_err().to_string();
        assert!(error.contains("does not have the data"), "{error}");
    }
}
