use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use remex_model::{Command, Consistency, Error, ErrorCode, Revision, Value, Write};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::*;
use crate::Call;
use crate::fake::{Fake, Fault, fake_call};

const WAIT: Duration = Duration::from_secs(100);

const NEW_LEASE: Lease = Lease::New(Duration::from_secs(9));

/// The leases from 1 to this id exist from the start.
const LEASES: u64 = 1_500;

type Waiter = JoinHandle<Result<Acquisition, Error>>;

/// The lock `jobs`, which the lease 1 holds.
struct Jobs {
    fake: Arc<Fake>,
    call: Call,
    reader: QueueReader,
    name: LockName,
}

impl Jobs {
    fn held() -> Self {
        let (fake, call) = fake_call();
        fake.state().store.leases.extend((1..=LEASES).map(|lease| (lease, 9_000)));
        let jobs = Self { fake, call, reader: QueueReader::default(), name: LockName::new("jobs") };
        jobs.put(1, 1);
        jobs
    }

    /// Writes the key of the lease `owner`, with that number as its value, and attaches it to `lease`.
    fn put(&self, owner: u64, lease: u64) {
        let (key, value) = (self.name.key(owner), owner.to_string().into());
        let writes = vec![Write::Put { key, value, lease }];
        self.fake.apply(Command { writes, ..Command::default() });
    }

    async fn delete(&self, lease: u64) {
        self.fake.apply(Command::delete(self.name.key(lease)));
        settle().await;
    }

    async fn wait(&self, lease: Lease) -> Waiter {
        let request = Request::new(self.name.clone(), lease, WAIT, Value::default());
        let (call, reader) = (self.call.clone(), self.reader.clone());
        let waiter =
            tokio::spawn(async move { acquire(&call, &reader, request, pending(), ()).await });
        settle().await;
        waiter
    }

    /// Counts the keys and the new leases.
    fn keys_and_leases(&self) -> (usize, usize) {
        let state = self.fake.state();
        (state.store.keys.len(), state.store.leases.range(LEASES + 1..).count())
    }
}

/// Lets all tasks run until they wait.
async fn settle() {
    sleep(Duration::from_millis(1)).await;
}

/// Returns the result of a request that has already ended.
async fn ended(waiter: Waiter) -> Result<Acquisition, Error> {
    settle().await;
    assert!(waiter.is_finished(), "the client still waits");
    waiter.await.unwrap()
}

async fn granted(waiter: Waiter) -> LockKey {
    match ended(waiter).await {
        Ok(Acquisition::Granted { key, .. }) => key,
        other => panic!("the lock was not granted: {other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn clients_get_the_lock_in_their_order_and_only_the_next_one_wakes_up() {
    let jobs = Jobs::held();
    let (second, third) =
        (jobs.wait(Lease::Existing(9)).await, jobs.wait(Lease::Existing(2)).await);
    jobs.fake.state().lists.clear();
    jobs.delete(1).await;
    let second = granted(second).await;
    assert_eq!((second.lease, second.revision), (9, Revision(3)));
    assert_eq!(jobs.fake.state().lists.len(), 1);
    release(&jobs.call, &jobs.name, Release::Key(second.key)).await.unwrap();
    assert_eq!(granted(third).await.revision, Revision(4));
}

#[tokio::test(start_paused = true)]
async fn client_gets_the_lock_if_the_key_of_the_holder_loses_its_lease() {
    let jobs = Jobs::held();
    let waiter = jobs.wait(Lease::Existing(2)).await;
    jobs.put(1, 1);
    settle().await;
    assert!(!waiter.is_finished(), "a new value does not release the lock");
    jobs.put(1, 0);
    assert_eq!(granted(waiter).await.lease, 2);
}

#[tokio::test(start_paused = true)]
async fn refusal_names_the_holder_at_the_end_of_the_wait() {
    let jobs = Jobs::held();
    jobs.put(2, 2);
    jobs.put(3, 3);
    let waiter = jobs.wait(NEW_LEASE).await;
    jobs.delete(1).await;
    let Ok(Acquisition::Held { holder, value }) = waiter.await.unwrap() else { panic!("not held") };
    assert_eq!((holder.lease, value), (2, "2".into()));
    assert_eq!(jobs.keys_and_leases(), (2, 0), "the refused client leaves nothing");
}

#[tokio::test(start_paused = true)]
async fn client_without_its_key_stops_waiting_when_the_lock_is_free() {
    let jobs = Jobs::held();
    let waiter = jobs.wait(Lease::Existing(2)).await;
    jobs.delete(2).await;
    jobs.delete(1).await;
    assert_eq!(ended(waiter).await, Ok(Acquisition::KeyLost { lease: 2 }));
}

#[tokio::test(start_paused = true)]
async fn dropped_request_leaves_no_key_and_no_lease_despite_errors() {
    for lease in [NEW_LEASE, Lease::Existing(2)] {
        let jobs = Jobs::held();
        let waiter = jobs.wait(lease).await;
        assert_eq!(jobs.keys_and_leases().0, 2);
        jobs.fake.fail_writes([Fault::Error(ErrorCode::NoLeader), Fault::NoResponse]);
        waiter.abort();
        sleep(Duration::from_secs(8)).await;
        assert_eq!(jobs.keys_and_leases(), (1, 0), "{lease:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn dropped_request_keeps_the_key_of_a_later_request_with_its_lease() {
    let jobs = Jobs::held();
    let (first, retry) = (jobs.wait(Lease::Existing(2)).await, jobs.wait(Lease::Existing(2)).await);
    first.abort();
    settle().await;
    jobs.delete(1).await;
    assert_eq!(granted(retry).await.revision, Revision(3));
}

#[tokio::test(start_paused = true)]
async fn key_of_a_client_that_has_lost_its_access_is_removed() {
    let jobs = Jobs::held();
    let waiter = jobs.wait(NEW_LEASE).await;
    jobs.fake.fail_writes([Fault::Error(ErrorCode::Denied); 2]);
    assert_eq!(waiter.await.unwrap().unwrap_err().code, ErrorCode::Denied);
    assert_eq!(jobs.keys_and_leases().0, 1);
}

#[tokio::test(start_paused = true)]
async fn new_lease_is_renewed_during_the_wait_and_when_the_lock_is_granted() {
    let jobs = Jobs::held();
    let waiter = jobs.wait(NEW_LEASE).await;
    sleep(Duration::from_secs(7)).await;
    jobs.delete(1).await;
    granted(waiter).await;
    assert_eq!(jobs.fake.state().store.renewal_seconds, [3, 6, 7]);
}

#[tokio::test(start_paused = true)]
async fn wait_continues_if_a_watch_cannot_report_its_changes() {
    for code in [ErrorCode::Compacted, ErrorCode::Overloaded] {
        let jobs = Jobs::held();
        jobs.fake.state().watch_error = Some(code);
        let waiter = jobs.wait(Lease::Existing(2)).await;
        jobs.delete(1).await;
        assert_eq!(granted(waiter).await.lease, 2, "{code}");
    }
}

#[tokio::test(start_paused = true)]
async fn shutdown_ends_the_wait_and_the_permit_lasts_until_the_key_is_removed() {
    let jobs = Jobs::held();
    let request = Request::new(jobs.name.clone(), NEW_LEASE, WAIT, Value::default());
    let shutdown = {
        let fake = Arc::clone(&jobs.fake);
        async move {
            fake.fail_writes([Fault::Error(ErrorCode::NoLeader); 2]);
            Error::new(ErrorCode::Draining, "shutdown")
        }
    };
    let permit = Arc::new(());
    let result = acquire(&jobs.call, &jobs.reader, request, shutdown, Arc::clone(&permit)).await;
    assert_eq!(result.unwrap_err().code, ErrorCode::Draining);
    assert_eq!((jobs.keys_and_leases(), Arc::strong_count(&permit)), ((2, 1), 2));
    sleep(Duration::from_secs(2)).await;
    assert_eq!((jobs.keys_and_leases(), Arc::strong_count(&permit)), ((1, 0), 1));
}

#[tokio::test(start_paused = true)]
async fn long_queue_is_read_in_pages_without_values() {
    let jobs = Jobs::held();
    (1_400..=LEASES).rev().for_each(|lease| jobs.put(lease, lease));
    // The end of the queue is one command, because the fake store copies all keys for each.
    let put = |lease| Write::Put { key: jobs.name.key(lease), value: "late".into(), lease };
    jobs.fake.apply(Command { writes: (2..1_400).map(put).collect(), ..Command::default() });
    let Jobs { call, reader, name, .. } = &jobs;
    let observed = wait_for_holder(call, reader, name, Revision(0), WAIT, pending());
    let (queue, value) = observed.await.unwrap();
    assert_eq!(value, Some("1".into()));
    assert!(queue.waiters().map(|key| key.lease).eq((1_402..=LEASES).rev()));
    let lists = &jobs.fake.state().lists;
    assert!(lists.iter().all(|list| list.keys_only));
    assert_eq!(lists.last().unwrap().options.at, Some(queue.revision()));
}

#[tokio::test(start_paused = true)]
async fn holder_has_its_value_also_if_the_lock_passes_on_during_the_read() {
    let jobs = Jobs::held();
    jobs.put(2, 2);
    jobs.put(3, 3);
    let Jobs { call, reader, name, fake } = &jobs;
    fake.state().delete_after_list = Some(name.key(1));
    let item = holder(call, reader, name, Consistency::Linearizable).await.unwrap().unwrap();
    assert_eq!((item.key, item.record.value), (name.key(2), "2".into()));
    fake.state().delete_after_list = Some(name.key(2));
    let observed = wait_for_holder(call, reader, name, Revision(0), Duration::ZERO, pending());
    let (queue, value) = observed.await.unwrap();
    assert_eq!((queue.holder().unwrap().lease, value), (3, Some("3".into())));
}

#[tokio::test(start_paused = true)]
async fn holder_notices_without_a_quorum_that_its_key_has_left_the_queue() {
    for is_deleted in [false, true] {
        let jobs = Jobs::held();
        let key = granted(jobs.wait(Lease::Existing(1)).await).await;
        jobs.fake.state().lacks_quorum = true;
        let call = jobs.call.clone();
        let loss = tokio::spawn(async move { wait_for_loss(&call, &key).await });
        jobs.put(1, 1);
        settle().await;
        assert!(!loss.is_finished(), "a new value does not release the lock");
        if is_deleted {
            jobs.delete(1).await;
        } else {
            jobs.put(1, 0);
        }
        assert_eq!(tokio::time::timeout(WAIT, loss).await.unwrap().unwrap(), Ok(()));
    }
}

#[tokio::test(start_paused = true)]
async fn release_removes_only_keys_of_the_lock() {
    let jobs = Jobs::held();
    jobs.put(2, 3);
    for other in [Release::Lease(3), Release::Key(jobs.name.key(2))] {
        let error = release(&jobs.call, &jobs.name, other).await.unwrap_err();
        assert_eq!(error.code, ErrorCode::KeyNotFound);
    }
    release(&jobs.call, &jobs.name, Release::Lease(1)).await.unwrap();
    assert!(jobs.fake.state().store.keys.keys().eq([&jobs.name.key(2)]));
}
