//! The row format of version 1. `format-1.hex` contains one row per line: key and value in
//! hexadecimal. The current code must write exactly these rows, and must be able to read them.
//!
//! The format is released, so the file never changes. Other rows need a new version and a new file.

use std::fmt::Write as _;
use std::ops::Bound;
use std::sync::Arc;

use remex_engine::{Direction, Engine, MemoryEngine};
use remex_model::{
    Command, Condition, Index, Key, KeyRange, Membership, Outcome, Predicate, RequestKey, Revision,
    Term, Value, Write,
};
use remex_state::{Options, State};

use crate::{batch, member};

/// Returns entries that create one row of each kind, with all fields in use.
pub(crate) fn entries() -> Vec<bytes::Bytes> {
    let put = |key: &'static [u8], value| Write::Put { key: Key::new(key), value, lease: 0 };
    let first = Command {
        writes: vec![
            put(b"a\0b", Value::json("{\"n\": 1}")),
            put(b"c", Value::raw("text")),
            put(b"d", Value::default()),
        ],
        ..Command::default()
    };
    let second = Command {
        request_key: Some(RequestKey::Text("written".into())),
        writes: vec![
            put(b"a\0b", Value::json("2")),
            Write::DeleteRange { range: KeyRange { start: "c".into(), end: None } },
        ],
        ..Command::default()
    };
    let refused = Command {
        request_key: Some(RequestKey::Text("refused".into())),
        conditions: vec![Condition { key: Key::new(&b"a\0b"[..]), test: Predicate::Absent }],
        writes: vec![Write::Delete { key: "x".into() }],
        ..Command::default()
    };
    vec![batch(1_700_000_000_000, &[first]), batch(1_700_000_000_500, &[second, refused])]
}

/// Returns whether a row has the time and the user of revisions. The fixtures are older than these rows.
pub(crate) fn is_stamp(row: &[u8]) -> bool {
    row.starts_with(&[2, 0, 0])
}

/// Leaves the rows that a release without stamps would have written. Returns the removed rows.
pub(crate) fn remove_stamps(engine: &MemoryEngine) -> Vec<(bytes::Bytes, bytes::Bytes)> {
    let rows = engine.scan(Bound::Unbounded, Bound::Unbounded, Direction::Forward);
    let stamps: Vec<_> = rows.map(Result::unwrap).filter(|(key, _)| is_stamp(key)).collect();
    engine.ingest(&mut |sink| stamps.iter().try_for_each(|(key, _)| sink.delete(key))).unwrap();
    stamps
}

#[test]
fn rows_of_version_1_are_unchanged() {
    let engine = Arc::new(MemoryEngine::new());
    let initial_members = Membership::initial([member(1), member(2)]);
    let mut state =
        State::open(Arc::clone(&engine), Options::default(), Some(initial_members)).unwrap();
    for payload in entries() {
        state.apply(state.applied().next(), Term(3), payload).unwrap();
    }
    let frozen = state.freeze().unwrap();
    frozen.write().unwrap();
    drop(state.finish_flush(frozen));
    let (key, value) = remove_stamps(&engine).remove(1);
    assert_eq!(format!("{key:x}"), "0200000000000000000003");
    let numbers = [3, 3, 0, 0, 1_700_000_000_500].map(u64::to_le_bytes);
    assert_eq!(value, [&[1, 0], numbers.as_flattened()].concat());
    let mut actual = String::new();
    for row in engine.scan(Bound::Unbounded, Bound::Unbounded, Direction::Forward) {
        let (key, value) = row.unwrap();
        writeln!(actual, "{key:x} {value:x}").unwrap();
    }
    assert_eq!(actual, include_str!("format-1.hex"));
}

fn unhex(text: &str) -> Vec<u8> {
    let digits = text.as_bytes().chunks(2).map(|pair| std::str::from_utf8(pair).unwrap());
    digits.map(|pair| u8::from_str_radix(pair, 16).unwrap()).collect()
}

#[test]
fn rows_of_version_1_are_readable() {
    let engine = MemoryEngine::new();
    let mut fill = |sink: &mut dyn remex_engine::RowSink| {
        for line in include_str!("format-1.hex").lines() {
            let (key, value) = line.split_once(' ').unwrap();
            sink.put(&unhex(key), &unhex(value))?;
        }
        Ok(())
    };
    engine.ingest(&mut fill).unwrap();
    let mut state = State::open(Arc::new(engine), Options::default(), None).unwrap();
    assert_eq!((state.applied(), state.applied_term()), (Index(3), Term(3)));
    assert_eq!(state.revision(), Revision(3));
    assert_eq!(*state.membership(), Membership::initial([member(1), member(2)]));
    let get = |state: &State<_>, key: &[u8], at| {
        state.get(&Key::new(key.to_vec()), Some(Revision(at))).unwrap().record
    };
    let old = get(&state, b"a\0b", 2).unwrap();
    assert_eq!(old.value, Value::json("{\"n\": 1}"));
    let new = get(&state, b"a\0b", 3).unwrap();
    assert_eq!((new.value, new.version, new.time_ms), (Value::json("2"), 2, 1_700_000_000_500));
    assert_eq!(get(&state, b"c", 2).unwrap().value, Value::raw("text"));
    assert_eq!(get(&state, b"c", 3), None);
    assert_eq!(
        state.changes_within(&[KeyRange::all()], Revision(1), 100, false).unwrap().changes.len(),
        6
    );
    // The repeated request returns the stored outcomes.
    let again = state.apply(Index(4), Term(3), entries()[1].clone()).unwrap();
    let outcomes: Vec<Outcome> =
        again.receipts.into_iter().map(|(_, it)| it.into_outcome()).collect();
    assert!(matches!(&outcomes[0], Outcome::Written(it) if it.repeated && it.results.len() == 2));
    assert!(matches!(&outcomes[1], Outcome::Refused(it) if it.current == Some(Revision(3))));
    assert_eq!(state.revision(), Revision(3));
}
