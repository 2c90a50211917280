//! Tests the deadlines and the checks of a call.

use std::sync::OnceLock;

use remex_model::{Effect, KeyRange, Retry};

use super::*;
use crate::fake::{Fault, fake_call};

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test(start_paused = true)]
async fn steps_share_the_deadline_of_their_request_until_it_is_restarted() {
    let arrival = now();
    let (_, call) = fake_call();
    let patient = call.clone().with_arrival(arrival, None);
    let hurried = call.with_arrival(arrival, Some(arrival + 2 * SECOND));
    tokio::time::advance(SECOND).await;
    let seconds = |deadline: Instant| (deadline - arrival).as_secs();
    assert_eq!([patient.deadline(), patient.deadline_in(9 * SECOND)].map(seconds), [5, 10]);
    assert_eq!([hurried.deadline(), hurried.deadline_in(Duration::MAX)].map(seconds), [2, 2]);
    assert_eq!(seconds(hurried.restarted().deadline()), 6);
}

#[test]
fn restarted_call_keeps_its_client() {
    let address = Some(([10, 0, 0, 1], 9).into());
    let caller = Caller::Password(3);
    let (_, call) = fake_call();
    let call = call.with_caller(caller).with_client(address, "r-1".into());
    let call = call.with_follow_up(true).restarted();
    let context = call.context();
    assert_eq!((context.caller, context.address, context.request_id), (caller, address, "r-1"));
    assert!(context.is_follow_up);
}

#[tokio::test(start_paused = true)]
async fn late_read_can_be_repeated_and_late_write_has_an_unknown_effect() {
    let (fake, call) = fake_call();
    fake.hold(true);
    let read = call.settings().await.unwrap_err();
    assert_eq!(read.detail, "the node did not complete the request within 5000 ms");
    assert_eq!((read.effect, read.retry), (Effect::None, Retry::After { pause_ms: 1_000 }));
    let range = Write::DeleteRange { range: KeyRange::all() };
    for (write, limit) in [(Write::Delete { key: "a".into() }, 5), (range, 6 * 3_600)] {
        fake.fail_writes([Fault::NoResponse]);
        let start = now();
        let error = call.write_all(vec![write]).await.unwrap_err();
        assert_eq!((error.code, error.effect), (ErrorCode::Timeout, Effect::Unknown));
        assert_eq!((now() - start).as_secs(), limit);
    }
}

impl WriteCheck for OnceLock<Error> {
    fn check(&self) -> Result<(), Error> {
        self.get().cloned().map_or(Ok(()), Err)
    }
}

#[tokio::test]
async fn refusal_that_begins_during_a_call_stops_its_writes() {
    let (fake, call) = fake_call();
    let refusal = Arc::new(OnceLock::new());
    let call = call.with_write_check(refusal.clone()).restarted();
    assert_eq!(call.check_writable(), Ok(()));
    let refusal = refusal.get_or_init(|| Error::new(ErrorCode::Denied, "read only"));
    let put = Write::Put { key: "a".into(), value: "1".into(), lease: 0 };
    assert_eq!(call.write_all(vec![put]).await, Err(refusal.clone()));
    assert!(fake.state().store.keys.is_empty());
}
