//! Erasing the earlier values of a key. The model in `past` checks the reads.

use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use remex_engine::{Direction, Engine, MemoryEngine};
use remex_model::{
    BatchBuilder, BatchTime, ClusterId, ClusterVersion, ExtendedCommand, Key, KeyRange, Proposal,
    ProposalId, Revision, Setting, Term, Value,
};
use remex_state::{ReadError, State, snapshot};

use crate::history::{all_pages, apply_at, counted, delete, one, open, request, set};
use crate::listing::put;

/// Encodes a batch with one command.
pub(crate) fn batch(time: BatchTime, command: &ExtendedCommand) -> Bytes {
    let mut batch = BatchBuilder::new(ClusterVersion::UPDATES, time, 0);
    batch.push(&Proposal { id: ProposalId::new(1, 1), command: command.to_bytes() });
    batch.finish().into()
}

pub(crate) fn forget(state: &mut State<impl Engine>, key: &str) {
    let time = BatchTime { wall_ms: state.time_ms(), steady_ms: 0 };
    let batch = batch(time, &ExtendedCommand::forget(key.into()));
    state.apply(state.applied().next(), Term(1), batch).unwrap();
}

fn has_secret(bytes: &[u8]) -> bool {
    bytes.windows(6).any(|it| it == b"secret")
}

fn export(engine: &MemoryEngine) -> Vec<u8> {
    let mut file = Vec::new();
    snapshot::export(engine, ClusterId(1), &mut file).unwrap();
    file
}

#[test]
fn snapshot_and_audit_log_lose_the_erased_values() {
    let engine = Arc::new(MemoryEngine::new());
    let mut state = open(&engine);
    apply_at(&mut state, 1, [set(Setting::AuditKeys, "", 1), set(Setting::AuditValues, "", 1)]);
    apply_at(&mut state, 1, [put("a", "secret 1"), put("b", "secret 2"), put("a", "secret 3")]);
    state.flush().unwrap();
    apply_at(&mut state, 1, [put("a", "secret 4"), put("a", "public"), delete("b")]);
    assert!(has_secret(&export(&engine)));
    ["a", "b"].into_iter().for_each(|key| forget(&mut state, key));
    assert!(state.has_urgent_changes());
    state.flush().unwrap();
    let file = export(&engine);
    assert!(!has_secret(&file));

    let copy = Arc::new(MemoryEngine::new());
    snapshot::import(&*copy, snapshot::Reader::new(&file[..]).unwrap(), None).unwrap();
    assert_eq!(export(&copy), file);
    for state in [&state, &open(&copy)] {
        let records = state.read_audit(0).unwrap().records;
        let values: Vec<_> = records.iter().filter_map(|(_, it)| it.value.clone()).collect();
        assert_eq!(values, [Value::raw("public")]);
        assert_eq!(records.iter().filter(|(_, it)| it.action == "key.forget").count(), 2);
        assert_eq!(records.iter().filter(|(_, it)| it.action == "key.put").count(), 5);
        let (changes, end) = all_pages(state, request(one("b"), 9));
        assert_eq!((changes.len(), &changes[0].record, &changes[0].previous), (1, &None, &None));
        assert!(end.is_some_and(|end| end.is_forgotten && end.revision == Revision(7)));
    }
}

#[test]
fn erasure_reads_two_rows_and_compaction_removes_the_others() {
    let (mut state, rows) = counted();
    apply_at(&mut state, 1, (0..5000).map(|_| put("a", "secret")).chain([put("a", "public")]));
    state.flush().unwrap();
    rows.store(0, Ordering::Relaxed);
    forget(&mut state, "a");
    assert_eq!((rows.load(Ordering::Relaxed), state.oldest_of(&"a".into())), (2, Revision(5002)));

    let engine = Arc::new(MemoryEngine::new());
    let mut state = open(&engine);
    apply_at(&mut state, 1, [put("a", "secret"), delete("a")]);
    state.flush().unwrap();
    forget(&mut state, "a");
    state.flush().unwrap();
    engine.compact().unwrap();
    let mut rows = engine.scan(Bound::Unbounded, Bound::Unbounded, Direction::Forward);
    assert!(!rows.any(|row| has_secret(&row.unwrap().1)));
}

#[test]
fn only_readers_of_an_erased_value_fail() {
    let mut state = open(&Arc::new(MemoryEngine::new()));
    let writes = [put("b", "1"), put("a", "secret"), put("b", "2"), put("a", "2"), put("b", "3")];
    apply_at(&mut state, 1, writes);
    forget(&mut state, "a");
    let is_readable = |key: &str, at| state.get(&key.into(), Some(Revision(at))).is_ok();
    assert_eq!([2, 3, 4, 5].map(|at| is_readable("a", at)), [true, false, false, true]);
    assert!(is_readable("b", 3));
    let watch = |after, has_previous| match state.changes_within(
        &[KeyRange::all()],
        Revision(after),
        9,
        has_previous,
    ) {
        Ok(page) => Ok(page.changes.len()),
        Err(ReadError::Forgotten { oldest, .. }) => Err(oldest.get()),
        Err(error) => panic!("{error}"),
    };
    let results = [watch(2, false), watch(3, false), watch(3, true), watch(5, true)];
    assert_eq!(results, [Err(5), Ok(3), Err(5), Ok(1)]);
}

#[test]
fn erased_key_takes_space_until_its_history_expires() {
    let mut state = open(&Arc::new(MemoryEngine::new()));
    apply_at(&mut state, 1, [put("a", "1"), delete("a")]);
    forget(&mut state, "a");
    assert!(state.erased_keys().eq([(Key::from("a").bytes(), 37)]));
    state.drop_history();
    assert_eq!(state.erased_keys().count(), 0);
}
