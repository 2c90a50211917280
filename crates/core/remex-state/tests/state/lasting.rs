//! Tests prefixes with a longer history than the store, and the messages of their changes.

use std::sync::Arc;

use remex_engine::{Engine, MemoryEngine};
use remex_model::{
    BatchBuilder, BatchTime, ClusterId, ClusterVersion, Command, ExtendedCommand, Key, KeyRange,
    MaintenanceWrite, Membership, Message, PastChange, Proposal, ProposalId, ReadHistory, Revision,
    Setting, Term, Write,
};
use remex_state::{Options, ReadError, State, history, revision_at, snapshot};

use crate::listing::put;

/// The age of the store's history, which 200 writes take.
const SHORT_MS: u64 = 2000;
const LONG_MS: u64 = 1_000_000;

struct Store {
    engine: Arc<MemoryEngine>,
    state: State<MemoryEngine>,
    options: Options,
}

impl Store {
    fn new(options: Options) -> Self {
        let mut members = Membership::initial([crate::member(1)]);
        members.raise_version(ClusterVersion::MESSAGES);
        let engine = Arc::new(MemoryEngine::new());
        let state = State::open(Arc::clone(&engine), options, Some(members)).unwrap();
        let mut store = Self { engine, state, options };
        store.set(Setting::HistoryAge, "", Some(SHORT_MS));
        store.set(Setting::HistoryAge, "app/", Some(LONG_MS));
        store
    }

    fn apply(&mut self, command: &ExtendedCommand) -> Revision {
        let time_ms = self.state.time_ms() + 10;
        let time = BatchTime { wall_ms: time_ms, steady_ms: time_ms };
        let mut batch = BatchBuilder::new(ClusterVersion::MESSAGES, time, 0);
        batch.push(&Proposal { id: ProposalId::new(1, 1), command: command.to_bytes() });
        self.state.apply(self.state.applied().next(), Term(1), batch.finish().into()).unwrap();
        self.state.revision()
    }

    fn write(&mut self, write: Write, message: &str) -> Revision {
        let command = ExtendedCommand::from(Command { writes: vec![write], ..Command::default() });
        self.apply(&command.with_message(Message::parse(message).unwrap()))
    }

    fn set(&mut self, setting: Setting, prefix: &'static str, value: Option<u64>) {
        self.write(Write::Set { setting, prefix: prefix.into(), value }, "");
    }

    fn repeat(&mut self, key: &str, count: usize) {
        for _ in 0..count {
            self.write(put(key, "value"), "noise");
        }
    }

    /// Continues with a snapshot of the state, and returns its size.
    fn reload(&mut self) -> usize {
        self.state.flush().unwrap();
        let mut files = [Vec::new(), Vec::new()];
        for file in &mut files {
            snapshot::export(&*self.engine, ClusterId(1), file).unwrap();
            self.engine.compact().unwrap();
        }
        assert!(files[0] == files[1], "a compaction removes only what a snapshot omits");
        self.engine = Arc::default();
        snapshot::import(&*self.engine, snapshot::Reader::new(&files[0][..]).unwrap(), None)
            .unwrap();
        self.state = State::open(Arc::clone(&self.engine), self.options, None).unwrap();
        files[0].len()
    }

    fn oldest(&self, key: &str) -> Revision {
        self.state.oldest_of(&Key::from(key))
    }

    fn changes(&self) -> Vec<PastChange> {
        let mut read = ReadHistory::default();
        read.range = KeyRange::prefix("app/");
        read.limit = 1000;
        history(|| &self.state, &read, || true).unwrap().changes
    }
}

#[test]
fn prefix_keeps_times_and_messages_while_other_keys_leave_nothing() {
    let mut store = Store::new(Options::default());
    let mut sizes = Vec::new();
    for _ in 0..5 {
        store.write(put("app/a", "1"), "why");
        store.repeat("other", 1000);
        store.write(Write::Delete { key: "app/a".into() }, "why");
        store.repeat("other", 1000);
        let oldest = store.state.oldest_revision();
        sizes.push(store.reload());
        assert_eq!([store.state.oldest_revision(), store.oldest("other")], [oldest; 2]);
    }
    assert!(sizes[4] < sizes[0] + 10_000, "{sizes:?}");
    store.apply(&MaintenanceWrite::Compact(store.state.revision()).into());
    store.state.drop_compacted_history();
    store.reload();
    assert_eq!(store.oldest("other"), store.state.revision());
    assert_eq!(store.changes().len(), 10);
    let range = KeyRange::prefix("app/");
    let at = |time_ms| revision_at(|| &store.state, &range, time_ms).unwrap().unwrap();
    for change in store.changes() {
        assert_eq!(change.message.unwrap().as_str(), "why");
        let time_ms = change.time_ms.unwrap();
        assert!(at(time_ms - 1) < change.revision);
        assert_eq!([at(time_ms), at(time_ms + 5000)], [change.revision; 2]);
    }
}

#[test]
fn prefix_ends_with_its_own_age_and_not_with_a_higher_one_of_the_store() {
    let mut store = Store::new(Options::default());
    store.set(Setting::HistoryAge, "app/", Some(5 * SHORT_MS));
    store.set(Setting::HistoryBytes, "app/inner/", Some(1000));
    store.repeat("app/a", 1500);
    store.set(Setting::HistoryAge, "", Some(LONG_MS));
    store.repeat("app/a", 200);
    let end = store.state.history_end(&KeyRange::prefix("app/"));
    assert!((690..710).contains(&end.revision.get()), "{end:?}");
    assert_eq!((end.setting, end.prefix), (Some("history-age"), Some("app/".into())));
}

#[test]
fn gaps_and_erasures_last_as_long_as_the_prefix() {
    let mut store = Store::new(Options::default());
    store.repeat("app/secret", 2);
    store.repeat("app/a", 2);
    store.state.skip_revisions(Revision(1000)).unwrap();
    store.repeat("other", 500);
    for key in ["app/secret", "other"] {
        store.apply(&ExtendedCommand::forget(key.into()));
    }
    store.reload();
    let get = |key: &str, at| store.state.get(&key.into(), Some(Revision(at)));
    assert!(matches!(get("app/secret", 2), Err(ReadError::Forgotten { .. })));
    assert!(matches!(get("app/a", 500), Err(ReadError::RolledBack { .. })));
    assert_eq!(get("app/a", 4).unwrap().record.unwrap().version, 1);
}

#[test]
fn lack_of_space_shortens_a_lasting_prefix_only_if_it_is_large() {
    let mut store = Store::new(Options::default());
    store.set(Setting::HistoryBytes, "", Some(10_000));
    store.repeat("app/a", 3);
    store.repeat("other", 1000);
    store.state.shorten_history(2);
    assert_eq!(store.oldest("app/a"), Revision(1));
    store.repeat("app/a", 1000);
    assert!(store.state.history_bytes() <= 10_000 && store.changes().len() < 100);
}

#[test]
fn readable_revisions_are_right_while_ages_change() {
    const KEYS: [&str; 5] = ["app/a", "app/in/b", "/app/pods/c", "/app/beats/d", "other"];
    let mut random = 1_usize;
    let mut pick = |count: usize| {
        random = (random * 75 + 74) % 65_537;
        random % count
    };
    let mut options = Options::default();
    options.space.expendable = Some(&crate::folders::KEYS);
    let mut store = Store::new(options);
    store.repeat(KEYS[2], 1);
    let mut written = vec![KEYS[2]];
    for _ in 0..1500 {
        let before = KEYS.map(|key| store.oldest(key));
        let prefix = ["", "app/", "app/in/", "/", "/app/pods/"][pick(5)];
        match pick(40) {
            0..=2 => drop(store.reload()),
            3..=9 => store.set(Setting::HistoryAge, prefix, Some([500, 3000, 20_000][pick(3)])),
            10..=12 => store.set(Setting::HistoryAge, prefix, None),
            13..=14 => store.set(Setting::HistoryBytes, prefix, [Some(9000), None][pick(2)]),
            15 => store.state.shorten_history(4),
            16 if pick(4) == 0 => store.state.drop_history(),
            _ => {
                let key = KEYS[pick(KEYS.len())];
                let count = pick(60);
                store.repeat(key, count);
                written.extend([key].repeat(count));
            }
        }
        for (key, before) in KEYS.into_iter().zip(before) {
            let oldest = store.oldest(key);
            assert!(before <= oldest, "{key}");
            let dropped = &written[..usize::try_from(oldest.get()).unwrap() - 1];
            let version = dropped.iter().filter(|it| **it == key).count() as u64;
            let record = store.state.get(&key.into(), Some(oldest)).unwrap().record;
            assert_eq!(record.map_or(0, |it| it.version), version, "{key}");
        }
    }
}

#[test]
fn limits_of_an_outer_prefix_do_not_shorten_an_inner_one_with_its_own() {
    let mut store = Store::new(Options::default());
    store.set(Setting::HistoryRevisions, "app/inner/", Some(1000));
    let first = store.write(put("app/inner/a", "1"), "");
    store.repeat("app/inner/a", 10);
    store.set(Setting::HistoryRevisions, "app/", Some(1));
    store.reload();
    assert_eq!(store.oldest("app/other"), store.state.revision());
    assert!(store.oldest("app/inner/a") <= first);
}
