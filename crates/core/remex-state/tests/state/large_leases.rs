//! The end of leases whose keys are too large for one log entry.

use std::sync::Arc;

use bytes::Bytes;
use remex_engine::MemoryEngine;
use remex_model::{
    ClusterVersion, Command, Failure, MemberChange, Membership, Outcome, RequestKey, Term, Value,
    Write, WriteResult,
};
use remex_state::{AppliedEntry, Options, State};

const LARGE: u64 = 1;
const TTL_MS: u64 = 60_000;

/// Two states that apply the same entries. The second one restarts after each entry.
struct Store {
    state: State<MemoryEngine>,
    engine: Arc<MemoryEngine>,
    now_ms: u64,
}

impl Store {
    /// Creates a store in which the lease [`LARGE`] has `count` values of 1 MiB.
    fn new(version: ClusterVersion, count: usize) -> Self {
        let members = Membership::initial([crate::member(1)]);
        let members = members.after(&[MemberChange::RaiseVersion(version)]).unwrap();
        let open = |engine| State::open(engine, Options::default(), Some(members.clone())).unwrap();
        let engine = Arc::new(MemoryEngine::new());
        drop(open(Arc::clone(&engine)));
        let mut store = Self { state: open(Arc::default()), engine, now_ms: 1 };
        store.grant(LARGE, count, 1 << 20);
        store
    }

    fn grant(&mut self, lease: u64, count: usize, value_bytes: usize) {
        self.write(Write::GrantLease { lease, ttl_ms: TTL_MS });
        let value = Value::raw(Bytes::from(vec![7; value_bytes]));
        let put = |number| Write::Put {
            key: format!("{lease}/{number:06}").into(),
            value: value.clone(),
            lease,
        };
        self.apply(Command { writes: (0..count).map(put).collect(), ..Command::default() });
    }

    fn apply(&mut self, command: Command) -> AppliedEntry {
        let index = self.state.applied().next();
        let batch = crate::batch_of(ClusterVersion::LEASES, self.now_ms, &[command]);
        let applied = self.state.apply(index, Term(1), batch.clone()).unwrap();
        let mut restarted =
            State::open(Arc::clone(&self.engine), Options::default(), None).unwrap();
        assert_eq!(restarted.apply(index, Term(1), batch).unwrap().changes, applied.changes);
        assert_eq!(restarted.hash(), self.state.hash());
        restarted.freeze().unwrap().write().unwrap();
        applied
    }

    fn write(&mut self, write: Write) -> AppliedEntry {
        self.apply(Command { writes: vec![write], ..Command::default() })
    }

    fn pass(&mut self, ms: u64) -> AppliedEntry {
        self.now_ms += ms;
        self.apply(Command::default())
    }

    /// Applies the steps that the leader proposes. Returns the number of keys in each, and whether they expired.
    fn finish(&mut self) -> Vec<(usize, bool)> {
        let step = || {
            let lease = self.state.next_unfinished_lease()?;
            let changes = self.write(Write::RevokeLease { lease }).changes;
            Some((changes.len(), changes.iter().all(|change| change.is_expired)))
        };
        std::iter::from_fn(step).collect()
    }

    /// Revokes [`LARGE`] with an idempotency key. Returns the count, and whether the outcome is repeated.
    fn revoke(&mut self) -> (u64, bool) {
        let request_key = Some(RequestKey::Text("revoke".into()));
        let writes = vec![Write::RevokeLease { lease: LARGE }];
        match self
            .apply(Command { request_key, writes, ..Command::default() })
            .receipts
            .remove(0)
            .1
            .into_outcome()
        {
            Outcome::Written(written) => match written.results[..] {
                [WriteResult::Deleted { count, .. }] => (count, written.repeated),
                ref other => panic!("{other:?}"),
            },
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn version_3_deletes_all_keys_of_a_lease_at_once() {
    assert_eq!(Store::new(ClusterVersion::LEASES, 22).pass(TTL_MS).changes.len(), 22);
    assert_eq!(Store::new(ClusterVersion::LEASES, 22).revoke(), (22, false));
}

#[test]
fn large_lease_ends_at_once_and_loses_its_keys_in_steps() {
    let mut store = Store::new(ClusterVersion::LARGE_LEASES, 22);
    store.grant(2, 3, 10);
    store.grant(3, 31, 100_000);
    assert!(store.pass(TTL_MS).changes.is_empty());
    assert_eq!(store.pass(0).changes.len(), 3, "a small lease does not wait for the large one");

    assert_eq!(store.state.lease(LARGE), None);
    let attach = Write::Put { key: "late".into(), value: Value::raw("v"), lease: LARGE };
    for write in [Write::RenewLease { lease: LARGE }, attach] {
        let outcome = store.write(write).receipts.remove(0).1.into_outcome();
        assert!(matches!(outcome, Outcome::Failed { failure: Failure::LeaseNotFound(LARGE), .. }));
    }
    store.write(Write::Put { key: "1/000021".into(), value: Value::raw("kept"), lease: 0 });

    assert_eq!(store.finish(), [4, 4, 4, 4, 4, 1, 31].map(|count| (count, true)));
    assert_eq!(store.state.lease_count(), 0);
    assert!(store.state.get(&"1/000021".into(), None).unwrap().record.is_some());
}

#[test]
#[ignore = "slow"]
fn lease_with_many_small_keys_ends_in_steps() {
    let mut store = Store::new(ClusterVersion::LARGE_LEASES, 0);
    store.grant(2, 21_000, 1);
    assert_eq!(store.write(Write::RevokeLease { lease: 2 }).changes.len(), 4061);
    assert_eq!(store.finish(), [4061, 4061, 4061, 4061, 695].map(|count| (count, false)));
}

#[test]
fn leases_that_expire_together_are_spread_over_batches() {
    let mut store = Store::new(ClusterVersion::LARGE_LEASES, 0);
    (2..12).for_each(|lease| store.grant(lease, 1, 100_000));
    assert_eq!([TTL_MS, 0, 0, 0].map(|ms| store.pass(ms).changes.len()), [3, 3, 3, 1]);
}

#[test]
fn steps_of_a_revoke_count_as_one_request() {
    let mut store = Store::new(ClusterVersion::LARGE_LEASES, 22);
    let outcomes = [(); 6].map(|()| store.revoke());
    assert_eq!(outcomes, [4, 8, 12, 16, 20, 22].map(|count| (count, false)));
    assert_eq!(store.revoke(), (22, true));
}

#[test]
fn leader_completes_an_abandoned_revoke_and_its_retry_keeps_a_new_lease() {
    let mut store = Store::new(ClusterVersion::LARGE_LEASES, 22);
    assert_eq!(store.revoke(), (4, false));
    assert_eq!(store.finish(), []);
    assert!(store.state.needs_lease_batch(Term(1), store.now_ms + 5_000));
    store.pass(5_000);
    assert_eq!(store.finish(), [4, 4, 4, 4, 2].map(|count| (count, false)));

    store.grant(LARGE, 1, 1);
    assert_eq!(store.revoke(), (4, false));
    assert!(store.state.lease(LARGE).is_some());
}
