//! Tests of the limits of commands, and of the reads in transactions.

use std::sync::Arc;

use remex_command::{Applied, Declined};
use remex_engine::MemoryEngine;
use remex_model::{
    ClusterVersion, Command, Comparison, Failure, Field, KeyRange, LEASES_MAX, List, ListResponse,
    MemberChange, Membership, Operation, OperationResult, Outcome, Relation, SESSION_ID_MIN,
    SESSIONS_MAX, Term, Transaction, Value, Write, WriteResult,
};
use remex_state::{Options, State};

use crate::batch_of;

fn state(options: Options) -> State<MemoryEngine> {
    State::open(Arc::new(MemoryEngine::new()), options, None).unwrap()
}

fn receipt_of(state: &mut State<MemoryEngine>, writes: Vec<Write>) -> remex_command::Receipt {
    let command = Command { writes, ..Command::default() };
    let batch = batch_of(ClusterVersion::LEASES, 0, &[command]);
    let mut applied = state.apply(state.applied().next(), Term(1), batch).unwrap();
    let (_, receipt) = applied.receipts.pop().unwrap();
    receipt
}

fn apply(state: &mut State<MemoryEngine>, writes: Vec<Write>) -> Outcome {
    receipt_of(state, writes).into_outcome()
}

fn put(key: &str, bytes: usize) -> Write {
    Write::Put { key: key.into(), value: Value::raw(vec![b'v'; bytes]), lease: 0 }
}

fn read(prefix: &str) -> Operation {
    let range = KeyRange::prefix(prefix.to_owned());
    Operation::Read(List { range, limit: 1000, ..List::default() })
}

fn transaction(then: Vec<Operation>) -> Transaction {
    Transaction { then, ..Transaction::default() }
}

/// Returns the results of all operations. The outcome must be the one of a transaction.
fn results(outcome: Outcome) -> Vec<OperationResult> {
    let Outcome::Written(mut written) = outcome else { panic!("{outcome:?}") };
    let Some(WriteResult::Transaction(result)) = written.results.pop() else {
        panic!("{written:?}")
    };
    result.results
}

fn pages(results: Vec<OperationResult>) -> Vec<ListResponse> {
    let page = |result| match result {
        OperationResult::Read(page) => page,
        OperationResult::Write(_) => None,
    };
    results.into_iter().filter_map(page).collect()
}

fn aborting() -> Write {
    Write::Transaction(Box::new(transaction(vec![Operation::Write(put("a", 1)), Operation::ABORT])))
}

#[test]
fn abort_differs_from_a_missing_lease_except_in_the_released_outcome() {
    let mut state = state(Options::default());
    let revision = state.revision();
    let abort = receipt_of(&mut state, vec![aborting()]);
    let renewal = receipt_of(&mut state, vec![Write::RenewLease { lease: 0 }]);
    assert_eq!(abort.applied, Applied::Declined(Declined::Aborted));
    assert_eq!(renewal.applied, Applied::Declined(Declined::Failed(Failure::LeaseNotFound(0))));
    let released = Outcome::Failed { revision, failure: Failure::LeaseNotFound(0) };
    assert_eq!(abort.into_outcome(), released);
    assert_eq!(renewal.into_outcome(), released);
}

#[test]
fn abort_renews_the_lease_0_if_a_program_has_granted_it_as_in_earlier_releases() {
    let mut state = state(Options::default());
    let grant = Write::GrantLease { lease: 0, ttl_ms: 60_000 };
    assert!(matches!(apply(&mut state, vec![grant.clone(), aborting()]), Outcome::Written(_)));
    // A lease that is granted together with other writes ends if it gets no key.
    assert!(matches!(apply(&mut state, vec![grant]), Outcome::Written(_)));
    assert!(matches!(apply(&mut state, vec![aborting()]), Outcome::Written(_)));
}

#[test]
fn all_reads_of_a_transaction_share_one_size_limit() {
    let mut state = state(Options::default());
    for number in 0..10 {
        apply(&mut state, vec![put(&format!("a{number}"), 500_000)]);
    }
    apply(&mut state, vec![put("b", 1)]);
    let reads = || vec![read("b"), read("a"), read("a1"), read("b"), read("missing")];
    let read_only = state.read_transaction(transaction(reads())).unwrap().into_outcome();
    let writing = [vec![Operation::Write(put("c", 1))], reads()].concat();
    let writing = apply(&mut state, vec![Write::Transaction(Box::new(transaction(writing)))]);
    for outcome in [read_only, writing] {
        let found: Vec<_> =
            pages(results(outcome)).into_iter().map(|page| (page.items.len(), page.more)).collect();
        assert_eq!(found, [(1, false), (8, true), (0, true), (0, true), (0, false)]);
    }
}

#[test]
fn node_skips_reads_of_other_runs() {
    // The proposals of these tests have the run id 1.
    for (run_id, reads) in [(Some(1), 1), (Some(2), 0), (None, 1)] {
        let mut state = state(Options { run_id, ..Options::default() });
        let then = vec![Operation::Write(put("a", 1)), read("a")];
        let outcome = apply(&mut state, vec![Write::Transaction(Box::new(transaction(then)))]);
        let results = results(outcome);
        assert_eq!(results.len(), 2);
        assert_eq!(pages(results).len(), reads, "run id {run_id:?}");
    }
}

fn failure(outcome: Outcome) -> Option<Failure> {
    if let Outcome::Failed { failure, .. } = outcome { Some(failure) } else { None }
}

#[test]
fn json_comparisons_share_one_size_limit() {
    let mut state = state(Options::default());
    apply(&mut state, vec![put("a", 1 << 20)]);
    for range in [KeyRange::single(&"a".into()), KeyRange::all()] {
        let field = Field::Json { pointer: String::new(), operand: "1".into() };
        let comparison = Comparison { range, relation: Relation::NotEqual, field };
        for (count, expected) in [(15, None), (16, Some(Failure::TooMuchJson))] {
            let comparisons = vec![comparison.clone(); count];
            let transaction = Transaction { comparisons, ..Transaction::default() };
            assert_eq!(
                failure(state.read_transaction(transaction).unwrap().into_outcome()),
                expected
            );
        }
    }
}

#[test]
fn range_in_both_write_buffers_has_each_key_once() {
    let mut state = state(Options::default());
    apply(&mut state, (0..1000).map(|number| put(&format!("m{number}"), 1)).collect());
    let _flush = state.freeze().unwrap();
    apply(&mut state, vec![put("a", 1), put("z", 1)]);
    for order in [remex_model::Order::Ascending, remex_model::Order::Descending] {
        let list = List { limit: 1, count_max: 2000, order, ..List::default() };
        assert_eq!(state.list(&list).unwrap().count, Some(1002));
    }
    let delete = transaction(vec![Operation::Write(Write::DeleteRange { range: KeyRange::all() })]);
    let outcome = apply(&mut state, vec![Write::Transaction(Box::new(delete))]);
    let deleted = WriteResult::Deleted { count: 1002, previous: None };
    assert_eq!(results(outcome), [OperationResult::Write(deleted)]);
}

/// Grants `max` leases with ids from `first` on, and checks that another one fits only after a revoke.
fn check_lease_limit(state: &mut State<MemoryEngine>, first: u64, max: usize, expected: Failure) {
    let mut run = |writes| failure(apply(state, writes));
    let grant = |lease| Write::GrantLease { lease, ttl_ms: 2_000 };
    let end = first + max as u64;
    for lease in first..end {
        assert_eq!(run(vec![grant(lease)]), None);
    }
    assert_eq!(run(vec![grant(end)]), Some(expected));
    assert_eq!(run(vec![Write::RenewLease { lease: first }]), None);
    assert_eq!(run(vec![Write::RevokeLease { lease: first }]), None);
    assert_eq!(run(vec![grant(end)]), None);
}

#[test]
fn limit_of_sessions_does_not_apply_to_leases() {
    let mut state = state(Options::default());
    check_lease_limit(&mut state, SESSION_ID_MIN, SESSIONS_MAX, Failure::TooManySessions);
    let grant = Write::GrantLease { lease: 1, ttl_ms: 2_000 };
    assert_eq!(failure(apply(&mut state, vec![grant])), None);
}

#[test]
#[ignore = "slow"]
fn sessions_and_leases_have_separate_limits() {
    let mut state = state(Options::default());
    check_lease_limit(&mut state, SESSION_ID_MIN, SESSIONS_MAX, Failure::TooManySessions);
    check_lease_limit(&mut state, 1, LEASES_MAX, Failure::TooManyLeases);
}

#[test]
fn limit_for_the_keys_of_ranges_depends_on_the_cluster_version() {
    for (version, expected) in
        [(ClusterVersion::LEASES, Some(Failure::TooManyKeys)), (ClusterVersion::LARGE_LEASES, None)]
    {
        let members = Membership::initial([crate::member(1)]);
        let members = members.after(&[MemberChange::RaiseVersion(version)]).unwrap();
        let mut state = State::open(Arc::default(), Options::default(), Some(members)).unwrap();
        let numbers = 0..=Write::DELETE_RANGE_KEYS_MAX;
        apply(&mut state, numbers.map(|number| put(&number.to_string(), 1)).collect());
        let delete = vec![Operation::Write(Write::DeleteRange { range: KeyRange::all() })];
        let outcome = apply(&mut state, vec![Write::Transaction(Box::new(transaction(delete)))]);
        assert_eq!(failure(outcome), expected);
        assert_eq!(state.list(&List::default()).unwrap().items.is_empty(), expected.is_none());
    }
}
