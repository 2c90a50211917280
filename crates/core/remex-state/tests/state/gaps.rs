//! A store that has skipped revisions.

use std::sync::Arc;

use remex_engine::MemoryEngine;
use remex_model::{
    ClusterVersion, Command, Key, List, Membership, Revision, Setting, Term, Value, Write,
};
use remex_state::{Options, ReadError, State};

use crate::{batch_of, member};

fn apply(state: &mut State<MemoryEngine>, command: Command) {
    let batch = batch_of(ClusterVersion::LEASES, 1000, &[command]);
    state.apply(state.applied().next(), Term(1), batch).unwrap();
}

#[test]
fn limit_of_a_prefix_counts_no_skipped_revisions_after_a_restart() {
    let (engine, key) = (Arc::new(MemoryEngine::new()), Key::from("p/key"));
    let founded = Some(Membership::initial([member(1)]));
    let mut state = State::open(Arc::clone(&engine), Options::default(), founded).unwrap();
    let limit =
        Write::Set { setting: Setting::HistoryRevisions, prefix: "p/".into(), value: Some(3) };
    apply(&mut state, Command { writes: vec![limit], ..Command::default() });
    for value in ["2", "3", "4"] {
        apply(&mut state, Command::put(key.clone(), Value::raw(value)));
    }
    state.skip_revisions(Revision(1000)).unwrap();
    drop(state);

    let mut state = State::open(engine, Options::default(), None).unwrap();
    assert_eq!(state.revision(), Revision(1000));
    assert_eq!(state.list(&List::default()).unwrap().revision, Revision(4));
    apply(&mut state, Command::put(key.clone(), Value::raw("1001")));
    assert_eq!(state.list(&List::default()).unwrap().revision, Revision(1001));
    let read = |at| state.get(&key, Some(Revision(at))).map(|found| found.record.unwrap().value);
    assert!(matches!(read(2), Err(ReadError::Compacted { oldest: Revision(3), .. })));
    assert_eq!(read(3).unwrap(), Value::raw("3"));
    assert!(matches!(read(5), Err(ReadError::RolledBack { next: Revision(1000), .. })));
    assert_eq!(read(1000).unwrap(), Value::raw("4"));
}
