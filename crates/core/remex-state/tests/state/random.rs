//! Compares the state with the model after random commands, flushes, crashes, compactions and
//! snapshots.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use fastrand::Rng;
use remex_engine::{Engine, LsmEngine, LsmOptions, MemoryEngine};
use remex_model::{
    BatchTime, ClusterId, ClusterVersion, Command, ExtendedCommand, Index, Key, KeyRange, List,
    MemberChange, Membership, MembershipChange, NodeId, Order, Outcome, ProposalId, ReadOptions,
    Revision, Term,
};
use remex_state::snapshot::{self, Reader};
use remex_state::{Change, FrozenBuffer, LeaseTime, Options, ReadError, Retention, State};

use crate::generate::{KEYS, command, range};
use crate::model::Model;
use crate::past::Past;
use crate::{batch_at, member};

fn options(rng: &mut Rng) -> Options {
    let retention = match rng.u8(..3) {
        0 => Retention { history_bytes_max: 4_000, ..Retention::UNLIMITED },
        1 => Retention { history_age_ms: 300, ..Retention::UNLIMITED },
        _ => Retention::default(),
    };
    // The cache is disabled, too small, or large enough for all records.
    let recent_bytes_max = [0, 20_000, 1 << 20][rng.usize(..3)];
    let bucket_keys = std::num::NonZeroU64::new(1);
    Options { retention, bucket_keys, request_keys_max: 5, recent_bytes_max, ..Options::default() }
}

/// A log entry with its term.
#[derive(Clone)]
enum Entry {
    Batch(Term, Bytes),
    Membership(Term, Bytes),
}

fn apply<E: Engine>(state: &mut State<E>, entry: &Entry) {
    let index = state.applied().next();
    match entry {
        Entry::Batch(term, payload) => drop(state.apply(index, *term, payload.clone()).unwrap()),
        Entry::Membership(term, payload) => {
            drop(state.apply_membership(index, *term, payload.clone()).unwrap());
        }
    }
}

/// The state under test, with its log, its engine and the model.
struct Run<'a, E> {
    rng: Rng,
    options: Options,
    model: Model,
    past: Past,
    membership: Membership,
    /// The term and the monotonic clock of the current leader.
    leader: (Term, u64),
    /// The last command with an idempotency key.
    last_request: Option<Command>,
    /// The log entries after the creation of the cluster.
    log: Vec<Entry>,
    state: Option<State<E>>,
    frozen: Option<FrozenBuffer<E>>,
    /// A second state with the same entries, which is never flushed or restarted.
    twin: State<MemoryEngine>,
    disk: &'a mut dyn Disk<E>,
    engine: Option<Arc<E>>,
}

trait Disk<E> {
    /// Returns the engine after a crash.
    fn crash(&mut self, engine: Arc<E>) -> Arc<E>;

    /// Creates an empty engine.
    fn empty(&mut self) -> Arc<E>;
}

impl<E: Engine> Run<'_, E> {
    fn state(&mut self) -> &mut State<E> {
        self.state.as_mut().unwrap()
    }

    fn step(&mut self) {
        match self.rng.u8(..22) {
            0..=8 => self.append(),
            9 => {
                let frozen = self.state().freeze();
                self.frozen = frozen.or(self.frozen.take());
            }
            10 | 11 => {
                if let Some(frozen) = &self.frozen {
                    frozen.write().unwrap();
                }
            }
            12 => {
                if let Some(frozen) = self.frozen.take() {
                    frozen.write().unwrap();
                    let applied = frozen.applied();
                    drop(self.state().finish_flush(frozen));
                    assert_eq!(self.state().durable(), applied);
                }
            }
            13 => self.reopen(),
            14 => {
                self.engine.as_ref().unwrap().maintain().unwrap();
            }
            15 if self.rng.u8(..4) == 0 => self.engine.as_ref().unwrap().compact().unwrap(),
            16 => self.check_changes(),
            17 => self.check_list(),
            18 => self.change_members(),
            19 if self.rng.u8(..4) == 0 => self.copy_with_snapshot(),
            20 => self.past.check(&mut self.rng, self.state.as_ref().unwrap(), &self.model),
            21 if self.rng.u8(..4) == 0 => self.forget(),
            _ => {
                self.check_gets();
                self.check_leases();
            }
        }
    }

    fn append(&mut self) {
        // Some batches have a time that is minutes ahead.
        let ahead_ms = if self.rng.u8(..20) == 0 { 100_000 } else { 0 };
        // The time 0 would mean "unknown".
        let wall_ms = 1 + self.log.len() as u64 * 10 + self.rng.u64(..60) + ahead_ms;
        let (term, steady_ms) = &mut self.leader;
        if self.rng.u8(..10) == 0 {
            term.0 += 1;
            *steady_ms = self.rng.u64(1..1_000_000);
        }
        *steady_ms += self.rng.u64(..200) + if self.rng.u8(..50) == 0 { 100_000 } else { 0 };
        let (term, time) = (*term, BatchTime { wall_ms, steady_ms: *steady_ms });
        let before = self.model.revision;
        // The first entry of a term has no commands and no time.
        let has_time = self.rng.u8(..20) > 0;
        if has_time {
            self.model.begin(term, time);
        }
        let (mut commands, mut expected) = (Vec::new(), Vec::new());
        let count = if has_time { self.rng.usize(..5) } else { 0 };
        for _ in 0..count {
            let retried = self.last_request.take().filter(|_| self.rng.u8(..3) == 0);
            let command = retried.unwrap_or_else(|| command(&mut self.rng, &self.model));
            expected.push(self.model.apply(&command));
            if command.request_key.is_some() {
                self.last_request = Some(command.clone());
            }
            commands.push(command);
        }
        let payload = match has_time {
            true => batch_at(ClusterVersion::LEASES, time, &commands),
            false => Bytes::new(),
        };
        self.log.push(Entry::Batch(term, payload.clone()));
        let index = self.twin.applied().next();
        let needs_previous = index.get().is_multiple_of(2);
        self.state().set_needs_previous(needs_previous);
        let applied = self.state().apply(index, term, payload.clone()).unwrap();
        let complete = self.twin.apply(index, term, payload).unwrap();
        let applied = if needs_previous { applied } else { complete };
        let outcomes: Vec<Outcome> =
            applied.receipts.into_iter().map(|(_, it)| it.into_outcome()).collect();
        assert_eq!(outcomes, expected, "outcomes of {commands:?}");
        assert_eq!(applied.changes, self.model.changes(before));
        assert_eq!(applied.revision, self.model.revision);
        self.past.note_times(before, &self.twin);
        self.check_equal();
    }

    fn forget(&mut self) {
        let key = Key::new(KEYS[self.rng.usize(..KEYS.len())]);
        let ((term, steady_ms), before) = (self.leader, self.model.revision);
        let time = BatchTime { wall_ms: self.twin.time_ms(), steady_ms };
        self.model.begin(term, time);
        self.past.forget(&key, &self.model);
        let entry = Entry::Batch(term, crate::forget::batch(time, &ExtendedCommand::forget(key)));
        apply(self.state(), &entry);
        apply(&mut self.twin, &entry);
        self.log.push(entry);
        self.past.note_times(before, &self.twin);
        self.check_equal();
    }

    /// Compares the leases and their keys with the model.
    fn check_leases(&mut self) {
        let found: BTreeMap<u64, LeaseTime> =
            self.state().leases().map(|lease| (lease.lease, lease)).collect();
        let expected = self.model.leases.iter().map(|(&lease, &(ttl_ms, remaining_ms))| {
            let remaining_ms = u64::try_from(remaining_ms).unwrap();
            (lease, LeaseTime { lease, ttl_ms, remaining_ms })
        });
        assert_eq!(found, expected.collect());
        let records = self.model.list(&KeyRange::all(), self.model.revision);
        for lease in 0..10 {
            let attached = records.iter().filter(|(_, record)| record.lease == lease && lease > 0);
            let attached: BTreeSet<Bytes> = attached.map(|(key, _)| key.clone()).collect();
            assert_eq!(
                self.state().first_lease_keys(lease, usize::MAX).unwrap(),
                attached,
                "lease {lease}"
            );
        }
    }

    fn check_equal(&mut self) {
        let (state, twin) = (self.state.as_ref().unwrap(), &self.twin);
        assert_eq!(state.applied(), twin.applied());
        assert_eq!(state.revision(), twin.revision());
        assert_eq!(state.hash(), twin.hash());
        assert_eq!(state.oldest_revision(), twin.oldest_revision());
        assert_eq!(
            (state.membership(), &*twin.membership()),
            (twin.membership(), &self.membership)
        );
    }

    fn change_members(&mut self) {
        let mut change = || {
            let id = self.rng.u64(1..6);
            match self.rng.u8(..5) {
                0 => MemberChange::Add(member(id)),
                1 => MemberChange::Promote(NodeId(id)),
                2 => MemberChange::Demote(NodeId(id)),
                3 => MemberChange::RaiseVersion(ClusterVersion::VALUE_FILES),
                _ => MemberChange::Remove(NodeId(id)),
            }
        };
        let mut changes = vec![change(), change()];
        changes.truncate(self.rng.usize(..3));
        let id = ProposalId::new(7, self.log.len() as u64);
        let payload = Bytes::from(MembershipChange { id, changes: changes.clone() }.encode());
        let expected = self.membership.apply(&changes);
        let index = self.twin.applied().next();
        let term = self.leader.0;
        let entry = Entry::Membership(term, payload.clone());
        let applied = self.state().apply_membership(index, term, payload).unwrap();
        assert_eq!((applied.id, &applied.accepted), (id, &expected));
        assert_eq!(*applied.membership, self.membership);
        apply(&mut self.twin, &entry);
        self.log.push(entry);
        self.check_equal();
    }

    /// Exports and imports a snapshot, and continues with the imported copy.
    fn copy_with_snapshot(&mut self) {
        let engine = self.engine.take().unwrap();
        let export = |engine: &E| {
            let mut out = Vec::new();
            let summary = snapshot::export(engine, ClusterId(9), &mut out).unwrap();
            assert_eq!(summary.bytes, out.len() as u64);
            (out, summary)
        };
        let (bytes, summary) = export(&engine);
        // Compaction must not change the snapshot.
        engine.compact().unwrap();
        assert_eq!(export(&engine), (bytes.clone(), summary.clone()));
        assert_eq!(Reader::new(&bytes[..]).unwrap().verify().unwrap(), summary);
        let copy = self.disk.empty();
        let imported = snapshot::import(&*copy, Reader::new(&bytes[..]).unwrap(), None).unwrap();
        assert_eq!(imported, summary);
        assert_eq!(export(&copy), (bytes, summary));
        (self.engine, self.frozen) = (Some(copy), None);
        self.reopen();
    }

    /// Crashes and restarts: memory is lost, but the engine keeps its contents.
    fn reopen(&mut self) {
        if self.rng.bool()
            && let Some(frozen) = &self.frozen
        {
            frozen.write().unwrap();
        }
        self.frozen = None;
        self.state = None;
        let engine = self.engine.take().unwrap();
        let engine = self.disk.crash(engine);
        let mut state =
            State::open(Arc::clone(&engine), self.options, Some(initial_members())).unwrap();
        assert_eq!(state.applied(), state.durable());
        // The first entry of the log has the index 2.
        while let Some(entry) = self.log.get(usize::try_from(state.applied().get()).unwrap() - 1) {
            apply(&mut state, entry);
        }
        self.state = Some(state);
        self.engine = Some(engine);
        self.check_equal();
    }

    /// Returns a readable revision, or `None` for the newest one.
    fn at(&mut self) -> Option<Revision> {
        let (oldest, newest) = (self.past.oldest(&self.twin), self.twin.revision());
        (self.rng.u8(..4) > 0).then(|| Revision(self.rng.u64(oldest.get()..=newest.get())))
    }

    fn check_gets(&mut self) {
        let at = self.at();
        for key in KEYS {
            let found = self.state().get(&Key::new(key), at).unwrap();
            let revision = at.unwrap_or(self.model.revision);
            assert_eq!(found.revision, revision);
            let expected = self.model.get(&Bytes::from_static(key), revision);
            assert_eq!(found.record, expected, "{key:?} at {at:?}");
        }
        let oldest = self.state().oldest_revision();
        let too_old = self.state().get(&Key::from("a"), Some(Revision(oldest.get() - 1)));
        assert!(matches!(too_old, Err(ReadError::Compacted { oldest: it, .. }) if it == oldest));
        let future = Some(self.model.revision.next());
        assert!(matches!(self.state().get(&"a".into(), future), Err(ReadError::Future { .. })));
    }

    /// Lists a range page by page.
    fn check_list(&mut self) {
        remex_state::extend_count_index(|| self.state.as_ref().unwrap()).unwrap();
        let at = self.at();
        let range = range(&mut self.rng);
        let order = if self.rng.bool() { Order::Ascending } else { Order::Descending };
        let revision = at.unwrap_or(self.model.revision);
        let mut expected: Vec<_> = self.model.list(&range, revision).into_iter().collect();
        if order == Order::Descending {
            expected.reverse();
        }
        let keys_only = self.rng.u8(..4) == 0;
        let limit = 1 + self.rng.usize(..5);
        let total = expected.len() as u64;
        let mut after = None;
        let mut expected = expected.into_iter().peekable();
        loop {
            let list = List {
                range: range.clone(),
                after: after.clone(),
                limit,
                order,
                keys_only,
                count_max: self.rng.u64(..6),
                options: ReadOptions { at, ..ReadOptions::default() },
            };
            let page = self.state().list(&list).unwrap();
            assert_eq!(page.revision, revision);
            let counted = list.count_max > 0 && total <= list.count_max;
            assert_eq!(page.count, counted.then_some(total), "{list:?}");
            for item in page.items {
                let (key, mut record) = expected.next().unwrap();
                if keys_only {
                    record.value.bytes = Bytes::new();
                }
                assert_eq!((item.key.bytes(), &item.record), (&key, &record), "{list:?}");
                after = Some(item.key);
            }
            assert_eq!(page.more, expected.peek().is_some(), "{list:?}");
            if !page.more {
                return;
            }
        }
    }

    fn check_changes(&mut self) {
        let (oldest, newest) = (self.past.oldest(&self.twin), self.twin.revision());
        let after = Revision(self.rng.u64(oldest.get()..=newest.get()));
        let expected = self.model.changes(after);
        let max = 1 + self.rng.usize(..30);
        let found =
            self.state().changes_within(&[KeyRange::all()], after, max, true).unwrap().changes;
        assert!(found.len() >= max.min(expected.len()));
        assert_eq!(found, expected[..found.len()]);
        let cut = expected.get(found.len()).map(|change| change.revision);
        assert!(cut.is_none_or(|cut| found.last().is_none_or(|last| last.revision < cut)));
        self.check_changes_within(after, max, &expected);
    }

    /// Reads the changes of some keys page by page. The result must contain all changes of these
    /// keys.
    fn check_changes_within(&mut self, after: Revision, max: usize, all: &[Change]) {
        let range = range(&mut self.rng);
        let expected: Vec<_> =
            all.iter().filter(|it| range.contains(it.key.as_bytes())).cloned().collect();
        let (mut found, mut through) = (Vec::new(), after);
        while through < self.state().revision() {
            let page = self
                .state()
                .changes_within(std::slice::from_ref(&range), through, max, true)
                .unwrap();
            assert!(page.through > through, "each page must advance");
            let within =
                |change: &Change| through < change.revision && change.revision <= page.through;
            assert!(page.changes.iter().all(within));
            through = page.through;
            found.extend(page.changes);
        }
        assert_eq!(found, expected);
    }
}

fn initial_members() -> Membership {
    Membership::initial([member(1), member(2)])
}

fn run<E: Engine>(seed: u64, steps: usize, disk: &mut dyn Disk<E>) -> Revision {
    let mut rng = Rng::with_seed(seed);
    let options = options(&mut rng);
    let engine = disk.empty();
    let state = State::open(Arc::clone(&engine), options, Some(initial_members())).unwrap();
    assert_eq!((state.applied(), state.durable()), (Index(1), Index(1)));
    let twin =
        State::open(Arc::new(MemoryEngine::new()), options, Some(initial_members())).unwrap();
    let model = Model::new(options.request_keys_max);
    let mut run = Run {
        rng,
        options,
        model,
        past: Past::default(),
        membership: initial_members(),
        leader: (Term(1), 1),
        last_request: None,
        log: Vec::new(),
        state: Some(state),
        frozen: None,
        twin,
        disk,
        engine: Some(engine),
    };
    for _ in 0..steps {
        run.step();
    }
    run.copy_with_snapshot();
    run.check_gets();
    run.check_leases();
    run.state().oldest_revision()
}

struct Memory;

impl Disk<MemoryEngine> for Memory {
    fn crash(&mut self, engine: Arc<MemoryEngine>) -> Arc<MemoryEngine> {
        Arc::new(engine.image())
    }

    fn empty(&mut self) -> Arc<MemoryEngine> {
        Arc::new(MemoryEngine::new())
    }
}

fn check_in_memory(seeds: u64) {
    let mut expired = 0;
    for seed in 0..seeds {
        let steps = if seed < seeds / 50 { 400 } else { 40 };
        expired += u64::from(run(seed, steps, &mut Memory) > Revision(1));
    }
    assert!(expired >= seeds.div_ceil(300), "history expired in only {expired} runs");
}

#[test]
fn state_in_memory_equals_the_model_in_few_runs() {
    check_in_memory(200);
}

#[test]
#[ignore = "slow"]
fn state_in_memory_equals_the_model() {
    check_in_memory(3000);
}

/// The directory of the current engine.
struct Files(tempfile::TempDir);

impl Disk<LsmEngine> for Files {
    fn crash(&mut self, engine: Arc<LsmEngine>) -> Arc<LsmEngine> {
        drop(engine);
        Arc::new(open(self.0.path()))
    }

    fn empty(&mut self) -> Arc<LsmEngine> {
        self.0 = tempfile::tempdir().unwrap();
        Arc::new(open(self.0.path()))
    }
}

fn check_on_disk(seeds: u64) {
    for seed in 0..seeds {
        run(seed, 400, &mut Files(tempfile::tempdir().unwrap()));
    }
}

#[test]
fn state_on_disk_equals_the_model_in_one_run() {
    check_on_disk(1);
}

#[test]
#[ignore = "slow"]
fn state_on_disk_equals_the_model() {
    check_on_disk(6);
}

fn open(directory: &Path) -> LsmEngine {
    let options = LsmOptions {
        pending_tables_max: 3,
        table_bytes: 2_000,
        large_bytes_min: 8,
        ..LsmOptions::default()
    };
    LsmEngine::open(directory, options).unwrap()
}
