//! Tests how folders share the history.

use std::sync::Arc;

use remex_engine::{Engine, MemoryEngine};
use remex_model::expendable::{ExpendableFolder, ExpendableKeys};
use remex_model::{
    ClusterId, ClusterVersion, Command, Key, KeyRange, MemberChange, Membership, Revision, Setting,
    Term, Write,
};
use remex_state::{HistoryLimit, Options, ReadError, State, revision_at, snapshot};

use crate::listing::put;

const BYTES_MAX: u64 = 100_000;

pub(crate) static KEYS: ExpendableKeys = ExpendableKeys {
    default_root: "/app/",
    markers: &["beats/hosts/"],
    groups: &["group/"],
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
        Self::open_with(engine, version, Some(&KEYS))
    }

    fn open_with(
        engine: Arc<MemoryEngine>,
        version: ClusterVersion,
        keys: Option<&'static ExpendableKeys>,
    ) -> Self {
        let mut members = Membership::initial([crate::member(1)]);
        members.apply(&[MemberChange::RaiseVersion(version)]).unwrap();
        let mut options = Options::default();
        (options.retention.history_bytes_max, options.space.expendable) = (BYTES_MAX, keys);
        Self { state: State::open(Arc::clone(&engine), options, Some(members)).unwrap(), engine }
    }

    fn restart(mut self, keys: Option<&'static ExpendableKeys>) -> Self {
        self.state.flush().unwrap();
        self.engine.compact().unwrap();
        Self::open_with(self.engine, ClusterVersion::LEASES, keys)
    }

    fn set(&mut self, setting: Setting, prefix: &'static str, value: Option<u64>) {
        self.apply(Write::Set { setting, prefix: prefix.into(), value });
    }

    fn pause(&mut self, minutes: u64) {
        for _ in 0..minutes {
            let batch = crate::batch(self.state.time_ms() + 60_000, &[]);
            self.state.apply(self.state.applied().next(), Term(1), batch).unwrap();
        }
    }

    fn count_kept(&self, prefix: &'static str) -> usize {
        self.count_changes(prefix, self.oldest(prefix)).unwrap()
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
fn heartbeats_get_a_quarter_of_the_space_of_other_busy_folders() {
    let mut store = Store::new();
    for _ in 0..1000 {
        for key in ["/app/config", "/app/beats/a", "/app/hosts/a"] {
            store.write(key, 1);
        }
    }
    let counts = ["/app/beats/", "/app/hosts/", "/app/config"].map(|it| store.count_kept(it));
    assert!(matches!(counts, [25..40, 115..155, 115..155]), "{counts:?}");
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

#[test]
fn noisy_folder_loses_only_its_own_history() {
    let keys = [
        "/app/pods/a",
        "/app/secrets/a",
        "/app/a.b/one/a",
        "/app/a.b/two/a",
        "/app/group/one/a",
        "/app/group/two/a",
        "/app/inner/pods/a",
        "/app/inner/secrets/a",
        "/app/key",
        "limited/a",
        "plain",
    ];
    for noisy in keys {
        let mut store = Store::new();
        store.set(Setting::HistoryAge, "limited/", Some(3_600_000));
        store.write("/app/inner/beats/hosts/a", 1);
        for key in keys {
            store.write(key, 3);
        }
        // A restore opens the state without the description of the keys.
        for described in [Some(&KEYS), None, Some(&KEYS)] {
            store = store.restart(described);
            store.write(noisy, 400);
        }
        for key in keys {
            let expected = if key == noisy { 250..370 } else { 3..4 };
            assert!(expected.contains(&store.count_kept(key)), "{key} beside {noisy}");
        }
        let end = store.state.history_end(&KeyRange::prefix(noisy));
        assert_eq!((end.setting, end.prefix), (Some("history-bytes"), None));
        let short = store.state.short_histories(store.state.time_ms());
        assert!(short.len() == 1 && noisy.as_bytes().starts_with(&short[0].folder), "{short:?}");
    }
}

#[test]
fn resources_beyond_the_limit_share_the_folder_of_their_root() {
    let mut store = Store::new();
    for number in 0..2100 {
        store.write(&format!("/app/{number:04}/a"), 1);
    }
    store.write("/app/2099/a", 200);
    assert_eq!(store.oldest("/app/2000/"), Revision(1));
    assert!(store.oldest("/app/2098/") > Revision(1));
    // Expired folders make space for others.
    store.pause(25 * 60);
    assert_eq!(store.state.history_bytes(), 0);
    store.write("/app/2098/a", 2);
    store.write("/app/2099/a", 500);
    assert_eq!(store.count_kept("/app/2098/"), 2);
}

#[test]
fn recent_revisions_get_more_space_than_old_ones() {
    let mut store = Store::new();
    store.write("/app/old/a", 300);
    store.pause(6);
    store.write("/app/new/a", 1000);
    let counts = ["/app/old/", "/app/new/"].map(|it| store.count_kept(it));
    assert!(matches!(counts, [60..75, 260..290]), "{counts:?}");
}

#[test]
fn resources_share_the_size_limit_of_their_prefix() {
    let mut store = Store::new();
    store.set(Setting::HistoryBytes, "/app/", Some(20_000));
    for key in ["/app/secrets/a", "/app/secrets/b"] {
        store.write(key, 2);
        store.write("/app/pods/a", 100);
        store.write("/app/jobs/a", 100);
    }
    assert!(store.state.history_bytes() < 21_000);
    assert_eq!(store.count_kept("/app/secrets/"), 4);
    let end = store.state.history_end(&KeyRange::prefix("/app/pods/"));
    assert_eq!((end.setting, end.prefix), (Some("history-bytes"), Some("/app/".into())));
}

#[test]
fn new_age_limit_applies_to_earlier_changes() {
    let mut store = Store::new();
    store.write("/app/secrets/a", 3);
    store.pause(10);
    store.set(Setting::HistoryAge, "/app/", Some(60_000));
    assert_eq!(store.count_kept("/app/secrets/"), 0);
}

#[test]
fn kept_revisions_of_a_noisy_folder_have_exact_times() {
    let mut store = Store::new();
    store.write("/app/pods/a", 1000);
    let range = KeyRange::prefix("/app/pods/");
    for writes in 1..200 {
        let found = revision_at(|| &store.state, &range, store.state.time_ms() - writes * 10);
        assert_eq!(found.unwrap().unwrap(), Revision(1001 - writes));
    }
}

#[test]
fn full_disk_drops_the_requested_part_of_all_folders() {
    let mut store = Store::new();
    store.write("/app/pods/a", 200);
    store.state.shorten_history(4);
    assert!((145..155).contains(&store.count_kept("/app/")));
}

#[test]
fn readable_revisions_are_right_while_folders_come_and_go() {
    const KEYS_USED: [&str; 7] =
        ["/app/a/1", "/app/a/2", "/app/b/1", "/app/c", "/app/a/beats/hosts/1", "/other", "plain"];
    let mut random = 1_usize;
    let mut pick = |count: usize| {
        random = (random * 75 + 74) % 65_537;
        random % count
    };
    let mut store = Store::new();
    let mut written = Vec::new();
    for _ in 0..600 {
        let before = KEYS_USED.map(|key| store.oldest(key));
        let prefix = ["/", "/app/", "/app/a", "/app/a/", "/app/a/1", "p"][pick(6)];
        let setting = [Setting::HistoryBytes, Setting::HistoryRevisions][pick(2)];
        match pick(12) {
            0 => store = store.restart([Some(&KEYS), None][pick(2)]),
            1 => store.set(setting, prefix, Some([5, 100, 9000][pick(3)])),
            2..=4 => store.set(setting, prefix, None),
            5 => store.pause(120),
            _ => {
                let key = KEYS_USED[pick(KEYS_USED.len())];
                let count = pick(100);
                store.write(key, count);
                written.extend([key].repeat(count));
            }
        }
        for (key, before) in KEYS_USED.into_iter().zip(before) {
            let oldest = store.oldest(key);
            assert!(before <= oldest && oldest <= store.oldest(&key[..2]), "{key}");
            let (dropped, kept) = written.split_at(usize::try_from(oldest.get()).unwrap() - 1);
            let count = |keys: &[&str]| keys.iter().filter(|it| **it == key).count();
            let record = store.state.get(&Key::from(key), Some(oldest)).unwrap().record;
            assert_eq!(record.map_or(0, |it| it.version), count(dropped) as u64, "{key}");
            assert_eq!(store.count_kept(key), count(kept), "{key}");
        }
    }
}

#[test]
fn root_that_is_revealed_early_gets_its_folders_with_the_cluster_version() {
    let mut store = Store::open(Arc::default(), ClusterVersion(2));
    store.write("/k/beats/hosts/a", 1);
    let raise = crate::membership::change(1, &[MemberChange::RaiseVersion(ClusterVersion::LEASES)]);
    store.state.apply_membership(store.state.applied().next(), Term(1), raise).unwrap();
    store.write("/k/pods/a", 500);
    assert_eq!(store.oldest("/k/secrets/"), Revision(1));
}
