//! Large deletes that the cluster finishes by itself.

use std::sync::Arc;

use remex_command::{Applied, Op, Proposal};
use remex_engine::MemoryEngine;
use remex_model::{
    BatchBuilder, BatchTime, ClusterVersion, KeyRange, Membership, ProposalId, Revision, Term,
    Value,
};
use remex_state::{Options, State};

const STEP: Op = Op::ContinueDelete { keys_max: 1000 };

fn open(engine: &Arc<MemoryEngine>) -> State<MemoryEngine> {
    State::open(
        Arc::clone(engine),
        Options::default(),
        Some(Membership::initial([crate::member(1)])),
    )
    .unwrap()
}

/// Applies an operation between two restarts.
fn apply(engine: &Arc<MemoryEngine>, op: Op) -> Applied {
    let (mut state, time) = (open(engine), BatchTime { wall_ms: 1, steady_ms: 1 });
    let mut batch = BatchBuilder::new(ClusterVersion::QUEUED_DELETES, time, 0);
    let (id, command) = (ProposalId::new(1, 1), Proposal::from(op).to_bytes());
    batch.push(&remex_model::Proposal { id, command });
    let mut entry = state.apply(state.applied().next(), Term(1), batch.finish().into()).unwrap();
    state.flush().unwrap();
    entry.receipts.remove(0).1.applied
}

fn queue() -> Op {
    Op::QueueDelete(Box::new(KeyRange::prefix("k")))
}

/// Returns a store with the keys `k0` to `k9` of 1 MiB, after the first step of their delete.
fn begun() -> Arc<MemoryEngine> {
    let engine = Arc::default();
    for number in 0..10 {
        apply(&engine, Op::put(format!("k{number}").into(), Value::raw(vec![7; 1 << 20])));
    }
    assert_eq!(apply(&engine, queue()), Applied::DeleteQueued(1));
    assert_eq!(apply(&engine, STEP), Applied::Deleted(4));
    engine
}

fn keys(engine: &Arc<MemoryEngine>) -> Vec<u8> {
    let state = open(engine);
    (0..10)
        .filter(|it| state.get(&format!("k{it}").into(), None).unwrap().record.is_some())
        .collect()
}

#[test]
fn steps_are_bounded_in_bytes_and_keep_later_writes() {
    let engine = begun();
    for key in ["k1", "k6"] {
        apply(&engine, Op::put(key.into(), Value::raw("later")));
    }
    assert_eq!([STEP; 3].map(|step| apply(&engine, step)), [8, 9, 0].map(Applied::Deleted));
    assert_eq!(keys(&engine), [1, 6]);
}

#[test]
fn rewind_ends_a_running_delete() {
    let engine = begun();
    open(&engine).rewind(Revision(11)).unwrap();
    apply(&engine, STEP);
    assert_eq!(keys(&engine).len(), 10);
}

#[test]
fn queue_is_bounded() {
    let engine = Arc::default();
    for _ in 0..5 {
        assert_eq!((0..17).filter(|_| apply(&engine, queue()).has_taken_effect()).count(), 16);
        (0..16).for_each(|_| drop(apply(&engine, STEP)));
    }
    assert!(open(&engine).queued_deletes().map(|it| it.number).eq(17..=80));
}
