//! Generates the random operations of a client.

use bytes::Bytes;
use remex_command::{
    Base, Caller, Condition, Guard, Key, KeyRange, Op, Predicate, Proposal, Replacement,
    RequestKey, Value, Write,
};
use remex_testkit::linearizability::Op as KeyOp;

use super::transaction::to_transaction;
use super::{Client, ClientKind, ClientRequest, OpKind, Operation, origin};
use crate::environment::Environment;

const BATCH_KEYS: usize = 3;

impl Client {
    pub(super) fn generate_operation(&mut self, env: &mut Environment) -> Operation {
        match self.kind {
            ClientKind::Load => self.generate_load(env),
            ClientKind::User => self.generate_user_operation(env),
            ClientKind::LeaseHolder(_) => self.generate_lease_operation(env),
            ClientKind::Probe { writes_left: 1.., .. } => self.put(1, env),
            ClientKind::Probe { keys_left, .. } => Self::get(key_name(keys_left - 1), env),
        }
    }

    fn generate_load(&mut self, env: &Environment) -> Operation {
        let settings = &env.settings;
        if settings.sessions && self.session.is_none() {
            return self.open_session(env);
        }
        if settings.compacts && self.rng.chance(500) {
            return propose(Vec::new(), self.generate_op(OpKind::Maintenance, env), None, env);
        }
        let other_write = match self.rng.below(100) {
            0..10 if settings.transactions => Some(self.generate_op(OpKind::Transaction, env)),
            10..16 if settings.changes_settings => Some(self.generate_op(OpKind::Settings, env)),
            _ => None,
        };
        if let Some(op) = other_write {
            return self.write(Vec::new(), op, env);
        }
        let key = key_name(self.rng.below(settings.keys));
        match self.rng.below(100) {
            0..40 => Self::get(key, env),
            40..65 => self.put(1, env),
            65..72 => self.put(BATCH_KEYS.min(settings.keys), env),
            72..80 => {
                let op = Op::writes(vec![Write::Delete { key: Key::from(key.as_str()) }]);
                self.write(vec![(key, KeyOp::Delete)], op, env)
            }
            _ => self.compare_and_set(key, env),
        }
    }

    fn get(key: String, env: &Environment) -> Operation {
        let request = ClientRequest::Read(Key::from(key.as_str()));
        Operation {
            call_at: env.now_us,
            ops: vec![(key, KeyOp::Get)],
            request,
            attempts: 0,
            may_be_applied: false,
            has_request_key: false,
        }
    }

    /// Writes several keys in one batch.
    fn put(&mut self, count: usize, env: &Environment) -> Operation {
        let first = self.rng.below(env.settings.keys);
        let mut ops = Vec::new();
        let mut writes = Vec::new();
        for offset in 0..count {
            let key = key_name((first + offset) % env.settings.keys);
            let value = self.value(env);
            writes.push(put(&key, &value));
            ops.push((key, KeyOp::Put { value }));
        }
        self.write(ops, Op::writes(writes), env)
    }

    /// Writes or deletes a key if it still has the value that this client last saw.
    fn compare_and_set(&mut self, key: String, env: &Environment) -> Operation {
        let known_value = self.known_values.get(&key).cloned().flatten();
        let (expect, test) = match known_value {
            Some((value, revision)) => (Some(value), Predicate::Revision(revision)),
            None => (None, Predicate::Absent),
        };
        let name = Key::from(key.as_str());
        let value = (!self.rng.chance(2_000)).then(|| self.value(env));
        let write = value.as_ref().map_or(Write::Delete { key: name.clone() }, |it| put(&key, it));
        let ops = vec![(key, KeyOp::CompareAndSet { expect, value })];
        match test {
            // The cluster does not store the refusal of these commands. A late copy is refused too, because a key never gets
            // an earlier revision again.
            Predicate::Revision(revision) if env.settings.updates && self.rng.chance(7_000) => {
                let request_key = self.next_request_key(env);
                let op = match write {
                    Write::Put { key, value, lease } if self.rng.chance(5_000) => {
                        let put = Replacement { key, value, base: Base::Revision(revision), lease };
                        Op::Update { fingerprint: self.values, put: Some(Box::new(put)) }
                    }
                    write => {
                        let mut guard = Box::<Guard>::default();
                        (guard.range, guard.revision, guard.keys) =
                            (KeyRange::single(&name), revision, 1);
                        Op::Guarded { guard, writes: vec![write] }
                    }
                };
                propose(ops, op, request_key, env)
            }
            _ => {
                let conditions = vec![Condition { key: name, test }];
                self.write(ops, Op::Writes { conditions, writes: vec![write] }, env)
            }
        }
    }

    pub(super) fn write(
        &mut self,
        ops: Vec<(String, KeyOp)>,
        mut op: Op,
        env: &Environment,
    ) -> Operation {
        if env.settings.transactions && !ops.is_empty() && self.rng.chance(3_000) {
            op = to_transaction(op);
        }
        propose(ops, op, self.next_request_key(env), env)
    }

    /// Returns a unique value, which is long in some cases.
    pub(super) fn value(&mut self, env: &Environment) -> String {
        self.values += 1;
        let mut text = format!("c{}-{}", self.number, self.values);
        let length = self.rng.below(env.settings.value_bytes_max);
        text.push_str(&".".repeat(length.saturating_sub(text.len())));
        text
    }
}

/// Only [`ClientKind::User`] has credentials. The other clients write as a node does, whatever the rules are.
fn propose(
    ops: Vec<(String, KeyOp)>,
    op: Op,
    request_key: Option<RequestKey>,
    env: &Environment,
) -> Operation {
    let origin = env.settings.users.then(|| origin(Caller::Node));
    Operation::write(ops, Proposal { origin, request_key, message: None, op }, env)
}

fn put(key: &str, value: &str) -> Write {
    let value = Value::raw(Bytes::copy_from_slice(value.as_bytes()));
    Write::Put { key: Key::from(key), value, lease: 0 }
}

fn key_name(number: usize) -> String {
    format!("key-{number}")
}
