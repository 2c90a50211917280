//! Random commands. Many operands come from the model, so that both results of a condition are frequent.

use bytes::Bytes;
use fastrand::Rng;
use remex_model::{
    Command, Comparison, Condition, DeleteStep, Field, Key, KeyRange, Limits, List, Operation,
    Order, Predicate, Record, Relation, RequestKey, Revision, SessionRequest, Setting, Transaction,
    Value, Write,
};

use crate::model::Model;

/// Keys that test the order of rows: prefixes of each other, and bytes that need escaping.
pub(crate) const KEYS: [&[u8]; 14] = [
    b"a",
    b"a\0",
    b"a\0\0",
    b"a\0\x01",
    b"a\0\xff",
    b"a\x01",
    b"a/1",
    b"a/2",
    b"a/2/x",
    b"b",
    b"\0",
    b"\xff",
    b"\xff\xff",
    b"hot",
];

/// Number of different leases.
const LEASES: u64 = 5;

pub(crate) fn key(rng: &mut Rng) -> Key {
    // One key gets so many versions that reads skip some of its rows.
    let key = if rng.u8(..3) == 0 { KEYS[13] } else { KEYS[rng.usize(..KEYS.len())] };
    Key::new(key)
}

pub(crate) fn range(rng: &mut Rng) -> KeyRange {
    match rng.u8(..4) {
        0 => KeyRange::all(),
        1 => KeyRange::prefix(key(rng).bytes().clone()),
        2 => KeyRange { start: key(rng).bytes().clone(), end: None },
        _ => KeyRange { start: key(rng).bytes().clone(), end: Some(key(rng).bytes().clone()) },
    }
}

pub(crate) fn command(rng: &mut Rng, model: &Model) -> Command {
    let mut command = match rng.u8(..20) {
        0 | 1 => delete_step(rng, model),
        2..=7 => transaction_command(rng, model),
        8..=11 => Command { writes: vec![separate_write(rng)], ..Command::default() },
        _ => batch(rng, model),
    };
    match rng.u8(..12) {
        0 | 1 if command.delete_step.is_none() => {
            command.request_key = Some(RequestKey::Text(Bytes::from(vec![rng.u8(..8)])));
        }
        2 | 3 => command.request_key = Some(session_request(rng, model)),
        _ => {}
    }
    command
}

/// Creates the next request of a session, or another one with a similar number.
fn session_request(rng: &mut Rng, model: &Model) -> RequestKey {
    let number = model.revision.get() + rng.u64(..5);
    let first_open = number.saturating_sub(rng.u64(..12));
    RequestKey::Session(SessionRequest { lease: rng.u64(1..=LEASES), number, first_open })
}

/// Creates a step of a range delete. It has one of few ranges and idempotency keys, so that several
/// steps belong to the same request.
fn delete_step(rng: &mut Rng, model: &Model) -> Command {
    let request_key = RequestKey::Text(Bytes::from(vec![rng.u8(..3)]));
    let step = DeleteStep {
        range: if rng.u8(..8) == 0 { KeyRange::prefix("b") } else { KeyRange::all() },
        through: Revision(model.revision.get().saturating_sub(rng.u64(..8))),
        is_last: rng.u8(..4) == 0,
    };
    Command {
        request_key: (rng.u8(..8) > 0).then_some(request_key),
        writes: (0..rng.usize(..4)).map(|_| Write::Delete { key: key(rng) }).collect(),
        delete_step: Some(step),
        ..Command::default()
    }
}

/// Creates a command with conditions and several writes, which may write a key repeatedly.
fn batch(rng: &mut Rng, model: &Model) -> Command {
    let mut command = Command::default();
    for _ in 0..rng.usize(..6).saturating_sub(3) {
        let key = key(rng);
        let current = model.get(key.bytes(), model.revision);
        let test = match rng.u8(..5) {
            0 => Predicate::Exists,
            1 => Predicate::Absent,
            2 => Predicate::Value(current.map_or_else(Bytes::new, |record| record.value.bytes)),
            _ => Predicate::Revision(current.map_or(Revision(3), |record| record.mod_revision)),
        };
        command.conditions.push(Condition { key, test });
    }
    for _ in 0..1 + rng.usize(..6).saturating_sub(3) {
        command.writes.push(write(rng, model));
    }
    command
}

fn write(rng: &mut Rng, model: &Model) -> Write {
    match rng.u8(..14) {
        0..=2 => Write::Delete { key: key(rng) },
        3 => Write::DeleteRange { range: range(rng) },
        4 => Write::SetLease { key: key(rng), lease: lease(rng, model) },
        _ => Write::Put { key: key(rng), value: value(rng), lease: lease(rng, model) },
    }
}

fn value(rng: &mut Rng) -> Value {
    match rng.u8(..3) {
        0 => Value::json(json(rng)),
        _ => Value::raw(vec![rng.u8(..); rng.usize(..40)]),
    }
}

fn json(rng: &mut Rng) -> &'static str {
    const TEXTS: [&str; 8] =
        ["1", "2.5", "\"x\"", "null", "{\"a\":1}", "{\"a\":\"x\"}", "{\"a\":{\"b\":[2]}}", "[7]"];
    TEXTS[rng.usize(..TEXTS.len())]
}

/// Returns no lease, an existing lease, or rarely a lease that may not exist.
fn lease(rng: &mut Rng, model: &Model) -> u64 {
    let existing: Vec<u64> = model.leases.keys().copied().collect();
    match rng.u8(..40) {
        0 => rng.u64(1..=LEASES),
        1..20 if !existing.is_empty() => existing[rng.usize(..existing.len())],
        _ => 0,
    }
}

/// Creates a write that must be the only one of its command.
fn separate_write(rng: &mut Rng) -> Write {
    let lease = rng.u64(1..=LEASES);
    match rng.u8(..9) {
        0..5 => Write::GrantLease { lease, ttl_ms: rng.u64(..2_000) },
        5 | 6 => Write::RenewLease { lease },
        7 => Write::RevokeLease { lease },
        _ => {
            let value = rng.bool().then(|| rng.u64(1..100));
            Write::Set { setting: Setting::KeyChars, prefix: Bytes::new(), value }
        }
    }
}

/// Creates a transaction that a node accepts.
fn transaction_command(rng: &mut Rng, model: &Model) -> Command {
    let commands = std::iter::repeat_with(|| Command {
        writes: vec![Write::Transaction(Box::new(transaction(rng, model, 0)))],
        ..Command::default()
    });
    let limits = Limits::default();
    let mut accepted = commands.filter(|command| limits.admit_command(command).is_ok());
    accepted.next().expect("an empty transaction is accepted")
}

fn transaction(rng: &mut Rng, model: &Model, depth: u32) -> Transaction {
    let branch = |rng: &mut Rng| {
        let count = rng.usize(..5);
        (0..count).map(|_| operation(rng, model, depth)).collect()
    };
    let (then, otherwise) = (branch(rng), branch(rng));
    let comparisons = (0..rng.usize(..3)).map(|_| comparison(rng, model)).collect();
    Transaction { comparisons, then, otherwise }
}

fn operation(rng: &mut Rng, model: &Model, depth: u32) -> Operation {
    match rng.u8(..10) {
        0..3 => Operation::Read(List {
            range: range(rng),
            limit: rng.usize(..6),
            order: if rng.bool() { Order::Ascending } else { Order::Descending },
            keys_only: rng.bool(),
            count_max: rng.u64(..6),
            ..List::default()
        }),
        3 | 4 if depth < 3 => {
            let inner = transaction(rng, model, depth + 1);
            Operation::Write(Write::Transaction(Box::new(inner)))
        }
        _ => Operation::Write(write(rng, model)),
    }
}

fn comparison(rng: &mut Rng, model: &Model) -> Comparison {
    let key = key(rng);
    let current = model.get(key.bytes(), model.revision);
    let near = |rng: &mut Rng, number: fn(&Record) -> u64| {
        let number = current.as_ref().map_or(0, number);
        if rng.bool() { number } else { (number + rng.u64(..3)).saturating_sub(1) }
    };
    let field = match rng.u8(..8) {
        0 | 1 => Field::Value(match current.as_ref().filter(|_| rng.bool()) {
            Some(record) => record.value.bytes.clone(),
            None => value(rng).bytes,
        }),
        2 | 3 => {
            let pointer = ["/a", "/a/b", "/a/b/0", "/0"][rng.usize(..4)].to_owned();
            Field::Json { pointer, operand: json(rng).into() }
        }
        4 => Field::CreateRevision(near(rng, |record| record.create_revision.get())),
        5 => Field::ModRevision(near(rng, |record| record.mod_revision.get())),
        6 => Field::Version(near(rng, |record| record.version)),
        _ => Field::Lease(near(rng, |record| record.lease)),
    };
    let relations = [Relation::Equal, Relation::NotEqual, Relation::Less, Relation::Greater];
    let relation = relations[rng.usize(..4)];
    let range = if rng.u8(..3) == 0 { range(rng) } else { KeyRange::single(&key) };
    Comparison { range, relation, field }
}
