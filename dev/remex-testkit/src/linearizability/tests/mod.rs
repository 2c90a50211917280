//! Tests the linearizability checks with known violations, with histories of a sequential store,
//! and against a simple algorithm that tries all orders.

mod brute_force;
mod known_violations;
mod random;

use super::{Event, Op, Outcome};

/// Creates an event for the key `k`. `interval` contains the times of the request and the response.
fn event(client: u64, interval: (u64, u64), op: Op, result: Outcome) -> Event {
    let (call_at, return_at) = interval;
    Event { client, key: "k".to_owned(), op, call_at, return_at: Some(return_at), result }
}

fn put(value: &str) -> Op {
    Op::Put { value: value.to_owned() }
}

fn swap(expect: Option<&str>, value: Option<&str>) -> Op {
    Op::CompareAndSet { expect: expect.map(str::to_owned), value: value.map(str::to_owned) }
}

fn done(existed: bool) -> Outcome {
    Outcome::Written { revision: None, existed: Some(existed) }
}

const ACKED: Outcome = Outcome::Written { revision: None, existed: None };
const ABSENT: Outcome = Outcome::Read(None);

fn found(value: &str) -> Outcome {
    Outcome::found(value, None)
}
