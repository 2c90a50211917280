//! Tests the folders whose history is dropped first.

use std::sync::Arc;

use remex_engine::{Engine, MemoryEngine};
use remex_model::expendable::{ExpendableFolder, ExpendableKeys};
use remex_model::{
    ClusterId, ClusterVersion, Command, KeyRange, MemberChange, Membership, Revision, Setting,
    Term, Write,
};
use remex_state::{HistoryLimit, Options, ReadError, State, revision_at, snapshot};

use crate::listing::put;

const BYTES_MAX: u64 = 100_000;

static KEYS: ExpendableKeys = ExpendableKeys {
    default_root: "/app/",
    markers: &["beats/hosts/"],
    folders: &[
        ExpendableFolder { name: "beats/", is_mixed: false },
        ExpendableFolder { name: "hosts/", is_mixed: true },
    ],
};

struct Store {
    engine: Arc<MemoryEngine>,
    state: State<MemoryEngine>,
}

impl Store {
    fn new() -> Self {
        Self::open(Arc::default(), ClusterVersion::LEASES)
    }

    fn open(engine: Arc<MemoryEngine>, version: ClusterVersion) -> Self {
        let mut members = Membership::initial([crate::member(1)]);
        members.apply(&[MemberChange::RaiseVersion(version)]).unwrap();
        let mut options = Options::default();
        (options.retention.history_bytes_max, options.space.expendable) = (BYTES_MAX, Some(&KEYS));
        Self { state: State::open(Arc::clone(&engine), options, Some(members)).unwrap(), engine }
    }

    /// Applies a write 10 ms after the previous one.
    fn apply(&mut self, write: Write) {
        let command = Command { writes: vec![write], ..Command::default() };
        let batch = crate::batch(self.state.time_ms() + 10, &[command]);
        self.state.apply(self.state.applied().next(), Term(1), batch).unwrap();
        assert!(self.state.history_bytes() < BYTES_MAX + 1000);
    }

    /// Adds about 300 bytes to the history for each write.
    fn write(&mut self, key: &str, count: usize) {
        (0..count).for_each(|_| self.apply(put(key, &"v".repeat(180))));
    }

    fn oldest(&self, prefix: &'static str) -> Revision {
        self.state.oldest_in(&KeyRange::prefix(prefix))
    }

    fn export(&self) -> Vec<u8> {
        let mut file = Vec::new();
        snapshot::export_with(&*self.engine, ClusterId(1), Some(&KEYS), &mut file).unwrap();
        file
    }

    fn count_changes(&self, prefix: &'static str, after: Revision) -> Result<usize, ReadError> {
        let (ranges, mut after, mut count) = ([KeyRange::prefix(prefix)], after, 0);
        while after < self.state.revision() {
            let page = self.state.changes_within(&ranges, after, 50, true)?;
            (after, count) = (page.through, count + page.changes.len());
        }
        Ok(count)
    }
}

#[test]
fn heartbeats_leave_other_changes_readable_and_take_bounded_space() {
    let (mut store, mut written) = (Store::new(), Vec::new());
    for _ in 0..10 {
        store.write("/app/config", 1);
        written.push((store.state.revision(), store.state.time_ms()));
        store.write("/app/beats/a", 1000);
    }
    store.state.flush().unwrap();
    let file = store.export();
    store.engine.compact().unwrap();
    assert!(file == store.export() && (file.len() as u64) < BYTES_MAX * 3 / 2, "{}", file.len());
    assert_eq!(store.count_changes("/app/config", Revision(1)).unwrap(), 10);
    for (revision, time_ms) in written {
        let range = KeyRange::prefix("/app/config");
        let at = |time_ms| revision_at(|| &store.state, &range, time_ms).unwrap().unwrap();
        assert!(at(time_ms - 1) < revision && at(time_ms) >= revision);
    }
    let oldest = store.oldest("/app/beats/");
    let count = store.count_changes("/app/", oldest).unwrap() as u64;
    assert!(count > 250 && oldest.get() + count == store.state.revision().get());
    let Err(ReadError::Compacted { end, .. }) = store.count_changes("/app/", Revision(1)) else {
        panic!("a watch must not miss the dropped changes");
    };
    assert_eq!((end.revision, end.setting, end.prefix), (oldest, Some("history-bytes"), None));
    assert_eq!(store.oldest("/app/hosts/"), Revision(1));
    assert_eq!(store.state.short_histories(store.state.time_ms()), []);
}

#[test]
fn folders_lose_nothing_until_the_history_is_full() {
    let mut store = Store::new();
    store.write("/app/beats/a", 300);
    assert_eq!(store.oldest(""), Revision(1));
    store.state.drop_history();
    assert_eq!(store.state.history_bytes(), 0);
}

#[test]
fn folders_keep_a_quarter_of_a_full_history() {
    let mut store = Store::new();
    for _ in 0..1000 {
        for key in ["/app/config", "/app/beats/a", "/app/hosts/a"] {
            store.write(key, 1);
        }
    }
    let count = |prefix| store.count_changes(prefix, store.oldest(prefix)).unwrap();
    let counts = ["/app/beats/", "/app/hosts/", "/app/config"].map(count);
    assert!(matches!(counts, [15..20, 65..75, 200..260]), "{counts:?}");
    let short = store.state.short_histories(store.state.time_ms());
    assert_eq!(short[0].limit, HistoryLimit::Bytes(BYTES_MAX));
}

#[test]
fn marker_reveals_another_root_which_a_restart_keeps() {
    let mut store = Store::new();
    store.write("/a/b/beats/hosts/1", 100);
    store.state.flush().unwrap();
    let bytes = store.state.history_bytes();
    let mut store = Store::open(store.engine, ClusterVersion::LEASES);
    assert_eq!(store.state.history_bytes(), bytes);
    store.write("/a/b/hosts/1", 1000);
    assert_eq!(store.state.oldest_revision(), Revision(1));
}

#[test]
fn similar_keys_and_old_clusters_have_the_ordinary_history() {
    for (version, key) in [
        (ClusterVersion::LEASES, "/app/pods/beats/a"),
        (ClusterVersion::LEASES, "/other/beats/a"),
        (ClusterVersion::LEASES, "/heartbeats/hosts/a"),
        (ClusterVersion(2), "/app/beats/a"),
    ] {
        let mut store = Store::open(Arc::default(), version);
        store.write(key, 500);
        assert!(store.state.oldest_revision() > Revision(1), "{key}");
    }
}

#[test]
fn settings_of_a_prefix_also_apply_to_folders() {
    for prefix in ["/app/", "/app/beats/", "/app/beats/a"] {
        let (mut store, setting) = (Store::new(), Setting::HistoryRevisions);
        store.write("/app/beats/a", 1);
        store.apply(Write::Set { setting, prefix: prefix.into(), value: Some(10) });
        store.write("/app/beats/a", 999);
        let end = store.state.history_end(&KeyRange::prefix("/app/beats/"));
        assert_eq!((end.revision, end.prefix), (Revision(992), Some(prefix.into())));
        assert_eq!(store.state.oldest_revision(), Revision(1));
    }
}
