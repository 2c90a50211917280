//! How long the state remembers outcomes with the limits that every node has.

use std::sync::Arc;

use remex_command::Applied;
use remex_engine::MemoryEngine;
use remex_model::{
    ClusterVersion, Command, MemberChange, Membership, RequestKey, SESSION_ID_MIN, SessionRequest,
    Term, Value, Write, WriteResult,
};
use remex_state::{Options, State};

/// Applies the commands in one entry, and returns the version in the result of each put.
fn apply(state: &mut State<MemoryEngine>, commands: &[Command]) -> Vec<u64> {
    let batch = crate::batch_of(ClusterVersion::LEASES, 1, commands);
    let entry = state.apply(state.applied().next(), Term(1), batch).unwrap();
    let results = entry.receipts.into_iter().flat_map(|(_, receipt)| match receipt.applied {
        Applied::Written(results) | Applied::Repeated(results) => results,
        other => panic!("{other:?}"),
    });
    let version = |result| match result {
        WriteResult::Put { version, .. } => Some(version),
        _ => None,
    };
    results.filter_map(version).collect()
}

#[test]
fn session_remembers_outcome_after_plain_idempotency_key_is_forgotten() {
    let members = Membership::initial([crate::member(1)]);
    let members = members.after(&[MemberChange::RaiseVersion(ClusterVersion::LEASES)]).unwrap();
    let state = &mut State::open(Arc::default(), Options::default(), Some(members)).unwrap();
    let lease = SESSION_ID_MIN;
    let writes = vec![Write::GrantLease { lease, ttl_ms: 3_600_000 }];
    apply(state, &[Command { writes, ..Command::default() }]);
    let session = RequestKey::Session(SessionRequest { lease, number: 1, first_open: 1 });
    let puts = [session, RequestKey::Text("plain".into())].map(|key| Command {
        request_key: Some(key),
        ..Command::put("a".into(), Value::json("1"))
    });
    assert_eq!(apply(state, &puts), [1, 2]);

    let other = |number: u32| Command {
        request_key: Some(RequestKey::Text(number.to_string().into())),
        ..Command::delete("b".into())
    };
    apply(state, &Vec::from_iter((1..65_536).map(other)));
    assert_eq!(apply(state, &puts), [1, 2]);
    apply(state, &[other(0)]);
    assert_eq!(apply(state, &puts), [1, 3]);
}
