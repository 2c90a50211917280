//! Runs a cleaner with a real state and engine, and a clock that the test advances.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use remex_engine::LsmOptions;
use remex_model::{
    BatchBuilder, BatchTime, ClusterVersion, Command, ExtendedCommand, Incarnation, KeyRange,
    Member, MemberChange, Membership, MembershipChange, NodeId, Proposal, ProposalId, Setting,
    SettingChange, SettingId, Term, Value, Write,
};
use remex_state::Options;
use tempfile::TempDir;

use super::*;
use crate::unpoisoned::write;

const FILLED_BYTES: usize = 320 << 10;

/// A value of the first size is stored in a table or a pack, and one of the second in a frame of its own.
const SMALL: usize = 1000;
const LARGE: usize = 16 << 10;

const TICK: Duration = Duration::from_millis(50);
const ID: ProposalId = ProposalId::new(1, 1);

struct Node {
    cleaner: Cleaner,
    folder: TempDir,
    started: Instant,
    uptime: Duration,
    pace: Pace,
    available_bytes: u64,
    rng: fastrand::Rng,
}

fn open(folder: &Path, now: Instant) -> Cleaner {
    let options = LsmOptions { table_bytes: 1 << 20, ..LsmOptions::default() };
    let engine = Arc::new(LsmEngine::open(folder, options).unwrap());
    let members = Membership::initial([Member {
        id: NodeId(1),
        incarnation: Incarnation(1),
        name: "n1".to_owned(),
        peer_address: "127.0.0.1:7481".to_owned(),
        client_url: "http://127.0.0.1:7480".to_owned(),
        promote: false,
    }]);
    // The history counts its size in steps of a thousandth of its limit.
    let options = Options { history_disk_bytes: 16 << 20, ..Options::default() };
    let state = State::open(Arc::clone(&engine), options, Some(members)).unwrap();
    Cleaner::new(&engine, &Arc::new(RwLock::new(state)), now)
}

impl Node {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let started = Instant::now();
        let cleaner = open(folder.path(), started);
        let changes = vec![MemberChange::RaiseVersion(ClusterVersion::VALUE_FILES)];
        let payload = MembershipChange { id: ID, changes }.encode().into();
        write(&cleaner.state)
            .apply_membership(Index(2), Term(1), payload)
            .unwrap()
            .accepted
            .unwrap();
        let rng = fastrand::Rng::with_seed(1);
        Self {
            cleaner,
            folder,
            started,
            uptime: Duration::ZERO,
            pace: Pace::Calm,
            available_bytes: u64::MAX,
            rng,
        }
    }

    fn restart(mut self) -> Self {
        write(&self.cleaner.state).flush().unwrap();
        drop(self.cleaner);
        self.cleaner = open(self.folder.path(), self.started + self.uptime);
        self
    }

    fn apply(&self, command: Bytes) {
        let ms = self.uptime.as_millis().try_into().unwrap();
        let mut batch = BatchBuilder::new(
            ClusterVersion::VALUE_FILES,
            BatchTime { wall_ms: ms, steady_ms: ms },
            0,
        );
        batch.push(&Proposal { id: ID, command });
        let mut state = write(&self.cleaner.state);
        let index = state.applied().next();
        state.apply(index, Term(1), batch.finish().into()).unwrap();
        state.set_applied_at(self.uptime);
    }

    fn write(&self, writes: impl Into<Vec<Write>>) {
        self.apply(Command { writes: writes.into(), ..Command::default() }.to_bytes());
    }

    fn set(&self, setting: Setting, prefix: &'static str, value: u64) {
        self.write([Write::Set { setting, prefix: prefix.into(), value: Some(value) }]);
    }

    fn put(&mut self, key: &str, bytes: usize, lease: u64) -> Bytes {
        let mut value = vec![0; bytes];
        self.rng.fill(&mut value);
        let value = Bytes::from(value);
        self.write([Write::Put { key: key.into(), value: Value::raw(value.clone()), lease }]);
        value
    }

    fn fill(&mut self, value_bytes: usize, lease: u64) {
        for key in 0..FILLED_BYTES / value_bytes {
            self.put(&format!("cache/{key}"), value_bytes, lease);
        }
        self.settle();
    }

    /// Brings all writes to the disk, and waits for their cleanup, so that it cannot hide a missing later one.
    fn settle(&mut self) {
        write(&self.cleaner.state).flush().unwrap();
        self.pass(25);
        assert!(self.disk_bytes() > FILLED_BYTES * 9 / 10);
    }

    fn delete(&self) {
        self.write([Write::DeleteRange { range: KeyRange::prefix(Bytes::from("cache/")) }]);
    }

    /// Lets time pass, and acts as the replica of a leader does. Returns the number of entries and of steps with work.
    fn pass(&mut self, seconds: u64) -> usize {
        let end = self.uptime + Duration::from_secs(seconds);
        let mut work = 0;
        while self.uptime < end {
            self.uptime += TICK;
            if read(&self.cleaner.state).needs_expiry_batch(self.uptime) {
                self.write([]);
                work += 1;
            }
            let next = self
                .cleaner
                .step(self.started + self.uptime, self.pace, self.available_bytes)
                .unwrap();
            work += usize::from(next != Next::Pause);
            let mut state = write(&self.cleaner.state);
            if next == Next::Flush
                && let Some(frozen) = state.freeze()
            {
                frozen.write().unwrap();
                state.finish_flush(frozen);
            }
        }
        work
    }

    fn files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let mut files = BTreeMap::new();
        for folder in ["tables", "values"] {
            for entry in fs::read_dir(self.folder.path().join(folder)).into_iter().flatten() {
                let path = entry.unwrap().path();
                files.insert(path.clone(), fs::read(path).unwrap());
            }
        }
        files
    }

    fn disk_bytes(&self) -> usize {
        self.files().values().map(Vec::len).sum()
    }

    fn stores(&self, value: &[u8]) -> bool {
        self.files().values().any(|file| file.windows(16).any(|part| part == &value[8..24]))
    }

    #[track_caller]
    fn expect_free_space_and_rest(&mut self) {
        self.pass(60);
        assert!(self.disk_bytes() < FILLED_BYTES / 8, "{} bytes are left", self.disk_bytes());
        assert_eq!(self.pass(60), 0);
    }
}

#[test]
fn deleted_values_leave_the_disk_also_after_a_restart() {
    for (bytes, prefix, restarts) in
        [(SMALL, "", false), (LARGE, "cache/", false), (SMALL, "cache/", true), (LARGE, "", true)]
    {
        let mut node = Node::new();
        node.set(Setting::HistoryAge, prefix, 0);
        node.fill(bytes, 0);
        node.delete();
        if restarts {
            node = node.restart();
        }
        node.expect_free_space_and_rest();
    }
}

#[test]
fn values_of_an_expired_lease_leave_the_disk() {
    let mut node = Node::new();
    node.set(Setting::HistoryAge, "", 0);
    node.write([Write::GrantLease { lease: 7, ttl_ms: 1000 }]);
    node.fill(LARGE, 7);
    for _ in 0..3 {
        node.write([]);
        node.pass(1);
    }
    // The leader deletes the keys of such a large lease with a command.
    assert_eq!(read(&node.cleaner.state).next_unfinished_lease(), Some(7));
    node.write([Write::RevokeLease { lease: 7 }]);
    node.expect_free_space_and_rest();
}

#[test]
fn lower_limit_frees_the_history() {
    let cases = [
        (SMALL, Setting::HistoryAge, "cache/", 0),
        (LARGE, Setting::HistoryAge, "", 100),
        (SMALL, Setting::HistoryBytes, "", 1024),
        (LARGE, Setting::HistoryRevisions, "cache/", 1),
    ];
    for (bytes, setting, prefix, value) in cases {
        let mut node = Node::new();
        node.fill(bytes, 0);
        node.delete();
        node.settle();
        node.set(setting, prefix, value);
        node.expect_free_space_and_rest();
    }
}

#[test]
fn lower_limit_frees_the_audit_log_although_one_entry_removes_only_a_part() {
    let mut node = Node::new();
    node.set(Setting::HistoryAge, "", 0);
    node.set(Setting::AuditKeys, "", 1);
    node.set(Setting::AuditValues, "", 1);
    for _ in 0..4 * FILLED_BYTES / LARGE {
        node.put("audited", LARGE, 0);
    }
    node.settle();
    let change = SettingChange::new(SettingId::AUDIT_BYTES, Bytes::new(), Some(4096));
    node.apply(ExtendedCommand::change_settings(vec![change], None).to_bytes());
    node.pass(60);
    assert!(node.disk_bytes() < FILLED_BYTES);
    assert_eq!(node.pass(60), 0);
}

#[test]
fn history_of_an_idle_store_expires_at_its_age() {
    for (prefix, is_set_first) in [("", true), ("cache/", true), ("cache/", false)] {
        let mut node = Node::new();
        if is_set_first {
            node.set(Setting::HistoryAge, prefix, 100_000);
        }
        node.fill(LARGE, 0);
        node.delete();
        node.set(Setting::HistoryAge, prefix, 100_000);
        assert!(node.pass(99) < 150);
        assert!(node.disk_bytes() > FILLED_BYTES);
        node.expect_free_space_and_rest();
    }
}

#[test]
fn auto_compaction_frees_the_history_without_an_entry() {
    let mut node = Node::new();
    node.fill(LARGE, 0);
    node.delete();
    node.settle();
    let revision = read(&node.cleaner.state).revision();
    write(&node.cleaner.state).compact_automatically(revision);
    node.expect_free_space_and_rest();
}

#[test]
fn light_writes_do_not_postpone_a_cleanup_but_heavy_ones_do() {
    let mut node = Node::new();
    node.set(Setting::HistoryAge, "", 0);
    node.fill(LARGE, 0);
    node.delete();
    node.pace = Pace::Busy;
    assert_eq!(node.pass(60), 0);
    node.pace = Pace::Calm;
    for (bytes, is_light) in [(SMALL, false), (10, true)] {
        for _ in 0..30 {
            node.put("tick", bytes, 0);
            node.pass(1);
        }
        assert_eq!(node.disk_bytes() < FILLED_BYTES / 8, is_light);
    }
}

#[test]
fn cleanup_that_heavy_writes_interrupt_is_repeated() {
    let mut node = Node::new();
    node.set(Setting::HistoryAge, "", 0);
    node.fill(LARGE, 0);
    node.delete();
    node.uptime += INTERVAL;
    for (pace, next) in
        [(Pace::Calm, Next::Flush), (Pace::Calm, Next::Pause), (Pace::Busy, Next::Pause)]
    {
        assert_eq!(node.cleaner.step(node.started + node.uptime, pace, u64::MAX).unwrap(), next);
    }
    node.expect_free_space_and_rest();
}

#[test]
fn node_with_nothing_to_free_does_no_work() {
    let mut node = Node::new();
    assert_eq!(node.pass(60), 0);
    node.fill(SMALL, 0);
    assert_eq!(node.pass(1000), 0);
    // After a start, it only reads.
    node = node.restart();
    let files = node.files();
    node.pass(20);
    assert!(node.files() == files);
    assert_eq!(node.pass(60), 0);
}

#[test]
fn erased_value_leaves_the_engine_once_a_copy_fits() {
    for bytes in [30, SMALL, LARGE] {
        let mut node = Node::new();
        // With these neighbors, the secret is too small for a cleanup, and shares its pack.
        for _ in 0..20 {
            node.put("large", LARGE, 0);
            node.put("neighbor", SMALL, 0);
            node.put("successor", SMALL, 0);
        }
        let secret = node.put("secret", bytes, 0);
        let current = node.put("secret", bytes, 0);
        node.settle();
        node.apply(ExtendedCommand::forget("secret".into()).to_bytes());
        node.available_bytes = 0;
        node.pass(60);
        assert!(node.stores(&secret), "{bytes}");
        assert_eq!(node.cleaner.warned_about, read(&node.cleaner.state).last_erasure());

        node = node.restart();
        node.available_bytes = u64::MAX;
        // The high position has the effect of a large store.
        node.cleaner.set_position(1000);
        node.pass(30);
        assert_eq!(node.cleaner.erased, Index(0), "other members rewrite first");
        node.cleaner.set_position(2);
        node.pass(60);
        assert!(!node.stores(&secret) && node.stores(&current), "{bytes}");

        node = node.restart();
        let files = node.files();
        node.pass(60);
        assert!(node.files() == files, "the next start does not repeat the work");
    }
}
