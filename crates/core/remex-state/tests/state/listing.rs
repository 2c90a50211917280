//! Tests list requests that read the state in several parts while writes are applied.

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use remex_engine::{Engine, LsmEngine, LsmOptions, MemoryEngine};
use remex_model::{Command, Key, KeyRange, List, Order, ReadOptions, Revision, Term, Value, Write};
use remex_state::{Options, ReadError, Retention, State};

use crate::batch;

/// Number of changed keys in the write buffer. A list request copies fewer keys at a time.
const CHANGED: usize = 3000;

/// Number of these keys that are not deleted. They prevent that a list skips the deleted ones.
const KEPT: usize = CHANGED / 10;

pub(crate) fn apply(state: &mut State<impl Engine>, writes: Vec<Write>) {
    let command = Command { writes, ..Command::default() };
    state.apply(state.applied().next(), Term(1), batch(0, &[command])).unwrap();
}

pub(crate) fn put(key: &str, value: &str) -> Write {
    Write::Put { key: key.into(), value: Value::raw(value.to_owned()), lease: 0 }
}

/// Returns a state with the keys `a` and `z`, and many keys with the prefix `m`, most of them deleted.
fn state(retention: Retention) -> State<MemoryEngine> {
    let options = Options { retention, ..Options::default() };
    let mut state = State::open(Arc::new(MemoryEngine::new()), options, None).unwrap();
    let names: Vec<String> = (0..CHANGED).map(|number| format!("m{number:04}")).collect();
    apply(&mut state, names.iter().map(|name| put(name, "1")).collect());
    apply(&mut state, vec![put("a", "1"), put("z", "1")]);
    let frozen = state.freeze().unwrap();
    frozen.write().unwrap();
    drop(state.finish_flush(frozen));
    let deleted = names.chunks(CHANGED / KEPT).flat_map(|names| &names[1..]);
    apply(&mut state, deleted.map(|name| Write::Delete { key: name.as_str().into() }).collect());
    state
}

fn request(order: Order) -> List {
    List {
        range: KeyRange::all(),
        after: None,
        limit: KEPT + 10,
        order,
        keys_only: false,
        count_max: KEPT as u64 + 10,
        options: ReadOptions::default(),
    }
}

/// Lists all keys. Before each access to the state, other writes are applied. Returns the keys
/// without the prefix `m`, their revision, and the number of accesses.
fn list_while_writing(retention: Retention, order: Order) -> (Vec<Key>, Revision, u32) {
    let (state, accesses) = (RefCell::new(state(retention)), Cell::new(0));
    let access = || {
        accesses.set(accesses.get() + 1);
        let value = accesses.get().to_string();
        let writes = vec![put("a", &value), put("z", &value), put(&format!("n{value}"), "1")];
        apply(&mut state.borrow_mut(), writes);
        state.borrow()
    };
    let page = remex_state::list(access, &request(order), || true).unwrap();
    assert_eq!((page.more, page.count), (false, Some(page.items.len() as u64)));
    assert!(page.items.iter().all(|item| item.record.mod_revision <= page.revision));
    let first = page.items.first().map(|item| item.record.value.clone());
    let last = page.items.last().map(|item| item.record.value.clone());
    assert_eq!(first, last, "both values were written by the same command");
    let keys = page.items.into_iter().map(|item| item.key);
    let (kept, others): (Vec<_>, _) = keys.partition(|key| key.as_bytes().starts_with(b"m"));
    assert_eq!(kept.len(), KEPT);
    (others, page.revision, accesses.get())
}

#[test]
fn list_shows_one_revision_during_writes() {
    let keys = ["a", "n1", "z"].map(Key::from).to_vec();
    let (found, revision, accesses) = list_while_writing(Retention::default(), Order::Ascending);
    assert_eq!((found, revision), (keys.clone(), Revision(5)));
    assert!(accesses > 2, "the list used only {accesses} accesses");
    let (found, revision, accesses) = list_while_writing(Retention::default(), Order::Descending);
    assert_eq!((found, revision), (keys.into_iter().rev().collect(), Revision(5)));
    assert!(accesses > 2, "the list used only {accesses} accesses");
}

#[test]
fn list_ends_without_history() {
    let nothing = Retention { history_bytes_max: 0, history_age_ms: 0, ..Retention::UNLIMITED };
    let (found, revision, accesses) = list_while_writing(nothing, Order::Ascending);
    assert!(accesses > 2 && revision > Revision(5), "the list was not restarted");
    assert_eq!(found.len() as u64, revision.get() - 2, "a, z, and one key of each write");
}

#[test]
fn later_page_has_a_count_without_history() {
    let state = RefCell::new(state(Retention {
        history_bytes_max: 0,
        history_age_ms: 0,
        ..Retention::UNLIMITED
    }));
    let accesses = Cell::new(0);
    let access = || {
        accesses.set(accesses.get() + 1);
        assert!(accesses.get() < 100, "the list restarts without end");
        apply(&mut state.borrow_mut(), vec![put("z", "2")]);
        state.borrow()
    };
    let request = List { after: Some("a".into()), ..request(Order::Ascending) };
    let page = remex_state::list(access, &request, || true).unwrap();
    let expected = (KEPT + 1, Some(KEPT as u64 + 2));
    assert_eq!((page.items.len(), page.count), expected, "with z, and a before the page");
}

#[test]
fn list_fails_if_its_revision_expires() {
    let state = RefCell::new(state(Retention {
        history_bytes_max: 0,
        history_age_ms: 0,
        ..Retention::UNLIMITED
    }));
    let at = Some(state.borrow().revision());
    let is_first = Cell::new(true);
    let access = || {
        if !is_first.replace(false) {
            apply(&mut state.borrow_mut(), vec![put("a", "2")]);
        }
        state.borrow()
    };
    let options = ReadOptions { at, ..ReadOptions::default() };
    let request = List { options, ..request(Order::Ascending) };
    let result = remex_state::list(access, &request, || true);
    assert!(matches!(result, Err(ReadError::Compacted { .. })), "{result:?}");
}

#[test]
fn caller_can_stop_a_list() {
    let state = state(Retention::default());
    let result = remex_state::list(|| &state, &request(Order::Ascending), || false);
    assert!(matches!(result, Err(ReadError::Stopped)), "{result:?}");
}

#[test]
fn short_list_has_the_whole_result_or_none() {
    let mut state = state(Retention::default());
    apply(&mut state, vec![put("x1", "1"), put("x2", "2"), put("y", &"3".repeat(70_000))]);
    let prefix = |prefix| List { range: KeyRange::prefix(prefix), ..request(Order::Ascending) };
    let first = List { limit: 1, ..prefix("x") };
    for request in [prefix("x"), List { after: Some("x1".into()), ..first.clone() }, first] {
        let page = remex_state::list_short(|| &state, &request);
        assert_eq!(page, Some(state.list(&request).unwrap()));
    }
    let options = ReadOptions { at: Some(Revision(3)), ..ReadOptions::default() };
    for (work, request) in [
        ("counting", List { limit: 1, ..request(Order::Ascending) }),
        ("history", List { options, ..prefix("x") }),
        ("a long value", List { keys_only: true, ..prefix("y") }),
    ] {
        assert_eq!(remex_state::list_short(|| &state, &request), None, "{work}");
    }
}

#[test]
fn short_list_does_not_read_many_deleted_keys_in_the_engine() {
    let directory = tempfile::tempdir().unwrap();
    let open = || {
        let engine = LsmEngine::open(directory.path(), LsmOptions::default()).unwrap();
        State::open(Arc::new(engine), Options::default(), None).unwrap()
    };
    let (mut state, names) = (open(), (0..2000).map(|number| format!("m{number:04}")));
    apply(&mut state, names.clone().map(|name| put(&name, "1")).collect());
    state.flush().unwrap();
    apply(&mut state, names.map(|name| Write::Delete { key: name.into() }).collect());
    state.flush().unwrap();
    drop(state);
    // After a start, the engine does not know yet where it can skip.
    let (state, request) = (open(), request(Order::Ascending));
    assert_eq!(remex_state::list_short(|| &state, &request), None);
    assert_eq!(state.list(&request).unwrap().items, []);
}
