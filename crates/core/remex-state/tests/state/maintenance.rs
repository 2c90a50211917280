//! The compaction mark and the alarms.

use std::sync::Arc;

use bytes::Bytes;
use remex_engine::MemoryEngine;
use remex_model::{
    Alarm, AlarmKind, BatchBuilder, BatchTime, ClusterId, ClusterVersion, Command, ExtendedCommand,
    MaintenanceWrite, Membership, NodeId, Proposal, ProposalId, Revision, Term, Value,
};
use remex_state::{Options, State, snapshot};

fn apply(state: &mut State<MemoryEngine>, command: impl Into<ExtendedCommand>) {
    let mut batch =
        BatchBuilder::new(ClusterVersion::MAINTENANCE, BatchTime { wall_ms: 1, steady_ms: 1 }, 0);
    batch.push(&Proposal { id: ProposalId::new(1, 1), command: command.into().to_bytes() });
    state.apply(state.applied().next(), Term(1), Bytes::from(batch.finish())).unwrap();
}

/// Returns a store at revision 4 with a compaction mark.
fn compacted(engine: &Arc<MemoryEngine>, mark: u64) -> State<MemoryEngine> {
    let members = Membership::initial([crate::member(1)]);
    let mut state = State::open(Arc::clone(engine), Options::default(), Some(members)).unwrap();
    (0..3).for_each(|_| apply(&mut state, Command::put("a".into(), Value::raw("1"))));
    apply(&mut state, MaintenanceWrite::Compact(Revision(mark)));
    state
}

#[test]
fn mark_is_part_of_the_state_hash() {
    assert_ne!(compacted(&Arc::default(), 2).hash(), compacted(&Arc::default(), 3).hash());
}

#[test]
fn mark_and_alarms_survive_a_restore() {
    let engine = Arc::default();
    let mut state = compacted(&engine, 3);
    apply(
        &mut state,
        MaintenanceWrite::Raise(Alarm { kind: AlarmKind::NoSpace, member: NodeId(1) }),
    );
    state.flush().unwrap();
    let mut file = Vec::new();
    snapshot::export(&*engine, ClusterId(1), &mut file).unwrap();

    let (copy, members) = (MemoryEngine::new(), Membership::initial([crate::member(2)]));
    snapshot::import(&copy, snapshot::Reader::new(&file[..]).unwrap(), Some(members)).unwrap();
    let mut restored = State::open(Arc::new(copy), Options::default(), None).unwrap();
    restored.skip_revisions(Revision(1000)).unwrap();
    let maintenance = restored.maintenance().get();
    assert_eq!((maintenance.compaction_mark, maintenance.alarms.len()), (Some(Revision(3)), 1));
}

#[test]
fn dropped_history_is_flushed_without_a_new_entry() {
    let mut state = compacted(&Arc::default(), 3);
    state.flush().unwrap();
    let hash = state.hash();
    assert!(state.freeze().is_none() && state.get(&"a".into(), Some(Revision(2))).is_ok());
    state.drop_compacted_history();
    state.freeze().unwrap().write().unwrap();
    assert_eq!((state.durable_oldest_revision(), state.hash()), (Revision(3), hash));
}

#[test]
fn mark_in_a_gap_does_not_become_readable() {
    let engine = Arc::default();
    let mut state = compacted(&engine, 3);
    state.skip_revisions(Revision(1000)).unwrap();
    apply(&mut state, MaintenanceWrite::Compact(Revision(500)));
    state.drop_compacted_history();
    state.flush().unwrap();
    drop(state);

    let state = State::open(engine, Options::default(), None).unwrap();
    let is_readable = |at| state.get(&"a".into(), Some(Revision(at))).is_ok();
    assert_eq!([4, 500, 1000].map(is_readable), [false, false, true]);
}
