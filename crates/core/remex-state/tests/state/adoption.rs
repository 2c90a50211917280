//! A state that is loaded from another store.

use std::sync::Arc;

use remex_engine::MemoryEngine;
use remex_model::{
    Command, Import, ImportedChange, Index, Key, KeyRange, Membership, Record, Revision, Term,
    Value,
};
use remex_state::{FirstTables, Options, State, revision_at};

use crate::{batch, member};

const SWAP_MS: u64 = 1_000_000;

/// Loads the revisions from 2 to 500 in steps of this size, and then writes once every second.
fn adopt_and_write(step_changes: usize) -> State<MemoryEngine> {
    let mut state = State::open(Arc::default(), Options::default(), None).unwrap();
    let put = |number| {
        let record = Record {
            create_revision: Revision(2),
            mod_revision: Revision(number),
            version: number - 1,
            lease: 0,
            owner: 0,
            time_ms: 0,
            value: Value::from("old"),
        };
        ImportedChange::new(Key::new("a"), Revision(number), Some(record))
    };
    for changes in Vec::from_iter((2..=500).map(put)).chunks(step_changes) {
        let mut step = Import::default();
        step.changes = changes.to_vec();
        state.load(&step).unwrap();
        state.flush().unwrap();
    }
    state.set_hash(7);
    let membership = Membership::initial([member(1)]);
    let first = FirstTables {
        index: Index(9),
        term: Term(3),
        time_ms: SWAP_MS,
        membership,
        ..FirstTables::default()
    };
    state.found(first).unwrap();
    for second in 1..=300 {
        let put = Command::put(Key::new("a"), Value::from("new"));
        state.apply(Index(9 + second), Term(3), batch(SWAP_MS + second * 1000, &[put])).unwrap();
    }
    state
}

#[test]
fn members_that_load_in_different_steps_get_the_same_state() {
    let states = [7, 1000].map(adopt_and_write);
    assert_eq!(states[0].hash(), states[1].hash());
    let read = |state: &State<MemoryEngine>| state.get(&Key::new("a"), Some(Revision(77))).unwrap();
    assert_eq!(read(&states[0]), read(&states[1]));
    assert_eq!(read(&states[0]).record.unwrap().version, 76);
}

#[test]
fn no_adopted_revision_stands_for_a_time_before_the_swap() {
    let mut state = adopt_and_write(100);
    for _ in ["in memory", "in the engine"] {
        let at = |time_ms| revision_at(|| &state, &KeyRange::all(), time_ms).unwrap();
        assert_eq!(at(SWAP_MS + 500), Ok(Revision(500)));
        assert_eq!(at(SWAP_MS + 2500), Ok(Revision(502)));
        let end = at(SWAP_MS - 1).unwrap_err();
        assert_eq!((end.revision, end.time_ms), (Revision(500), Some(SWAP_MS)));
        state.flush().unwrap();
    }
}
