//! The history of keys and ranges, and the revision at a time. The model in `past` checks the results; these tests have
//! the costs and the cases that it lacks.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use remex_engine::{Engine, MemoryEngine};
use remex_model::{
    Command, HistoryEnd, HistoryPosition, Key, KeyRange, PastChange, ReadHistory, Revision,
    Setting, Term, Write,
};
use remex_state::{Options, State, history, revision_at};

use crate::deleted_keys::Counting;
use crate::listing::put;

/// Reads all pages. Returns their changes, and the end of the history.
pub(crate) fn all_pages(
    state: &State<impl Engine>,
    mut request: ReadHistory,
) -> (Vec<PastChange>, Option<HistoryEnd>) {
    let mut changes = Vec::new();
    loop {
        let page = history(|| state, &request, || true).unwrap();
        assert!(page.changes.len() <= request.limit);
        changes.extend(page.changes);
        if page.next.is_none() {
            return (changes, page.end);
        }
        assert!(page.end.is_none() && page.next != request.start);
        request.start = page.next;
    }
}

pub(crate) fn request(range: KeyRange, limit: usize) -> ReadHistory {
    let mut request = ReadHistory::default();
    (request.range, request.limit) = (range, limit);
    request
}

pub(crate) fn one(key: &str) -> KeyRange {
    KeyRange::single(&key.into())
}

pub(crate) fn delete(key: &str) -> Write {
    Write::Delete { key: key.into() }
}

pub(crate) fn set(setting: Setting, prefix: &'static str, value: u64) -> Write {
    Write::Set { setting, prefix: prefix.into(), value: Some(value) }
}

/// Applies one entry, with a command for each write.
pub(crate) fn apply_at(
    state: &mut State<impl Engine>,
    time_ms: u64,
    writes: impl IntoIterator<Item = Write>,
) {
    let command = |write| Command { writes: vec![write], ..Command::default() };
    let commands: Vec<_> = writes.into_iter().map(command).collect();
    state.apply(state.applied().next(), Term(1), crate::batch(time_ms, &commands)).unwrap();
}

pub(crate) fn open<E: Engine>(engine: &Arc<E>) -> State<E> {
    State::open(Arc::clone(engine), Options::default(), None).unwrap()
}

pub(crate) fn counted() -> (State<Counting>, Arc<AtomicUsize>) {
    let engine = Arc::new(Counting::default());
    (open(&engine), Arc::clone(&engine.rows))
}

fn revisions(changes: &[PastChange]) -> Vec<u64> {
    changes.iter().map(|change| change.revision.get()).collect()
}

fn at(state: &State<impl Engine>, time_ms: u64) -> Option<u64> {
    revision_at(|| state, &KeyRange::all(), time_ms).unwrap().ok().map(Revision::get)
}

#[test]
fn cost_of_a_page_does_not_depend_on_the_store() {
    let (mut state, rows) = counted();
    apply_at(&mut state, 1, [put("quiet/a", "1"), put("quiet/b", "1"), delete("quiet/a")]);
    apply_at(&mut state, 2, (0..10_000).map(|_| put("hot", "1")));
    apply_at(&mut state, 3, (0..20_000).map(|number| put(&format!("many/{number}"), "1")));
    state.flush().unwrap();
    let cases = [
        (one("quiet/a"), 30_004, &[4, 2][..], 20),
        (one("hot"), 30_004, &[10_004, 10_003, 10_002], 60),
        (one("hot"), 5_000, &[5_000, 4_999, 4_998], 100),
        (KeyRange::prefix("quiet/"), 30_004, &[4, 3, 2], 20),
        (KeyRange::prefix("ho"), 30_004, &[10_004, 10_003, 10_002], 60),
        (KeyRange::prefix("many/"), 30_004, &[30_004, 30_003, 30_002], 600),
        (KeyRange::all(), 15_000, &[15_000, 14_999, 14_998], 600),
    ];
    for (range, start, expected, rows_max) in cases {
        let mut request = request(range, 3);
        request.start = Some(HistoryPosition { revision: Revision(start), after: None });
        rows.store(0, Ordering::Relaxed);
        let page = history(|| &state, &request, || true).unwrap();
        assert_eq!(revisions(&page.changes), expected, "{request:?}");
        assert!(rows.load(Ordering::Relaxed) <= rows_max, "{rows:?} rows for {request:?}");
    }
}

#[test]
fn search_that_ends_early_continues_on_the_next_page() {
    let (mut state, rows) = counted();
    for (prefix, is_flushed) in [("quiet", true), ("busy", true), ("busy", false)] {
        apply_at(&mut state, 1, (0..2000).map(|number| put(&format!("{prefix}/{number}"), "1")));
        if is_flushed {
            state.flush().unwrap();
        }
    }
    let (mut request, mut changes, mut pages) =
        (request(KeyRange::prefix("quiet/"), 100), Vec::new(), 0);
    while pages == 0 || request.start.is_some() {
        rows.store(0, Ordering::Relaxed);
        let page = history(|| &state, &request, || false).unwrap();
        assert!(rows.load(Ordering::Relaxed) < 1000);
        changes.extend(page.changes);
        (request.start, pages) = (page.next, pages + 1);
    }
    assert_eq!(revisions(&changes), (2..2002).rev().collect::<Vec<_>>());
}

#[test]
fn large_revision_and_large_values_have_several_pages() {
    let mut state = open(&Arc::new(MemoryEngine::new()));
    let keys: Vec<String> = (0..3000).map(|number| format!("k{number:04}")).collect();
    crate::listing::apply(&mut state, keys.iter().rev().map(|key| put(key, "1")).collect());
    apply_at(&mut state, 1, (0..9).map(|_| put("large", &"x".repeat(1 << 20))));
    for _ in ["in the buffer", "in the engine"] {
        let (changes, _) = all_pages(&state, request(KeyRange::prefix("k"), 700));
        assert!(changes.iter().map(|it| it.key.as_text().unwrap()).eq(&keys));
        let first = history(|| &state, &request(one("large"), 100), || true).unwrap();
        assert_eq!(revisions(&first.changes), [11, 10]);
        let (changes, _) = all_pages(&state, request(one("large"), 100));
        assert_eq!(revisions(&changes), (3..=11).rev().collect::<Vec<_>>());
        state.flush().unwrap();
    }
}

#[test]
fn end_names_the_setting_that_has_removed_the_history() {
    let limits = [
        (Setting::HistoryRevisions, 3, "history-revisions"),
        (Setting::HistoryAge, 128, "history-age"),
        (Setting::HistoryBytes, 1000, "history-bytes"),
    ];
    for (setting, limit, name) in limits {
        for prefix in ["", "p/"] {
            let engine = Arc::new(MemoryEngine::new());
            let mut state = open(&engine);
            apply_at(
                &mut state,
                1,
                [set(setting, prefix, limit), put("p/old", "1"), put("q", "1")],
            );
            (2..300).for_each(|time_ms| apply_at(&mut state, time_ms, [put("p/hot", "1")]));
            state.flush().unwrap();
            for state in [&state, &open(&engine)] {
                let (changes, end) = all_pages(state, request(KeyRange::all(), 1000));
                let (end, oldest) = (end.unwrap(), state.oldest_in(&KeyRange::all()));
                assert_eq!((end.revision, end.setting), (oldest, Some(name)));
                assert_eq!(end.prefix, (!prefix.is_empty()).then(|| Key::from(prefix)));
                let expected: Vec<_> = (oldest.get()..=301).rev().chain([3, 2]).collect();
                assert_eq!(revisions(&changes), expected, "last writes stay");
                assert_eq!(all_pages(state, request(one("q"), 9)).1.is_some(), prefix.is_empty());
            }
        }
    }
}

#[test]
fn revisions_of_an_earlier_release_have_the_times_of_their_puts() {
    let engine = Arc::new(MemoryEngine::new());
    let mut state = open(&engine);
    for (time_ms, write) in [(10, put("a", "1")), (20, delete("a")), (30, put("a", "2"))] {
        apply_at(&mut state, time_ms, [write]);
    }
    state.flush().unwrap();
    crate::format::remove_stamps(&engine);
    let mut state = open(&engine);
    apply_at(&mut state, 40, [delete("a")]);
    let (changes, end) = all_pages(&state, request(one("a"), 9));
    let times: Vec<_> = changes.iter().map(|change| change.time_ms).collect();
    assert_eq!((times, end), (vec![Some(40), Some(30), None, Some(10)], None));
    let found = [9, 10, 25, 30, 39, 40].map(|time_ms| at(&state, time_ms).unwrap());
    assert_eq!(found, [1, 2, 2, 4, 4, 5]);
}

#[test]
fn history_and_times_continue_across_a_restore() {
    let mut state = open(&Arc::new(MemoryEngine::new()));
    apply_at(&mut state, 10, [put("a", "1"), put("a", "2")]);
    state.skip_revisions(Revision(1 << 50)).unwrap();
    apply_at(&mut state, 20, [delete("a")]);
    apply_at(&mut state, 30, []);
    let next = (1 << 50) + 1;
    for range in [one("a"), KeyRange::all()] {
        let (changes, _) = all_pages(&state, request(range, 1));
        assert_eq!(revisions(&changes), [next, 3, 2]);
        assert_eq!(changes[0].previous, changes[1].record);
    }
    assert_eq!([9, 19, 20].map(|time_ms| at(&state, time_ms).unwrap()), [1, 3, next]);
}

#[test]
fn search_for_a_time_is_logarithmic_and_ignores_a_wrong_clock() {
    let (mut state, rows) = counted();
    for number in 2..4000 {
        let error_ms = if (1000..3500).contains(&number) { 10_000_000 } else { 0 };
        apply_at(&mut state, 10 * number + error_ms, [put("a", "1")]);
    }
    state.flush().unwrap();
    for (time_ms, expected) in [(36_005, 3600), (20_000, 999), (25, 2), (u64::MAX, 3999)] {
        rows.store(0, Ordering::Relaxed);
        assert_eq!(at(&state, time_ms), Some(expected));
        assert!(rows.load(Ordering::Relaxed) < 30, "{rows:?}");
    }
}
