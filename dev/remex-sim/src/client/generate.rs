//! Generates the random operations of a client.

use bytes::Bytes;
use remex_model::{
    Base, Command, ExtendedCommand, Guard, Key, KeyRange, MaintenanceWrite, Predicate, Revision,
    Setting, Value, Write,
};
use remex_testkit::linearizability::Op;

use super::transaction::to_transaction;
use super::{Client, ClientKind, ClientRequest, Operation, PREFIXES};
use crate::environment::Environment;

const BATCH_KEYS: usize = 3;

impl Client {
    pub(super) fn generate_operation(&mut self, env: &mut Environment) -> Operation {
        if let ClientKind::LeaseHolder(_) = self.kind {
            return self.generate_lease_operation(env);
        }
        let settings = &env.settings;
        if let ClientKind::Probe { writes_left, keys_left, .. } = self.kind {
            return match writes_left {
                1.. => self.put(1, env),
                0 => Self::get(key_name(keys_left - 1), env),
            };
        }
        if settings.sessions && self.session.is_none() {
            return self.open_session(env);
        }
        if settings.compacts && self.rng.chance(500) {
            return self.compact(env);
        }
        let other_write = match self.rng.below(100) {
            0..10 if settings.transactions => Some(self.transaction(1, env)),
            10..16 if settings.changes_settings => Some(self.change_setting()),
            _ => None,
        };
        if let Some(write) = other_write {
            return self.write(
                Vec::new(),
                Command { writes: vec![write], ..Command::default() },
                env,
            );
        }
        let key = key_name(self.rng.below(settings.keys));
        match self.rng.below(100) {
            0..40 => Self::get(key, env),
            40..65 => self.put(1, env),
            65..72 => self.put(BATCH_KEYS.min(settings.keys), env),
            72..80 => {
                let command = Command::delete(Key::from(key.as_str()));
                self.write(vec![(key, Op::Delete)], command, env)
            }
            _ => self.compare_and_set(key, env),
        }
    }

    /// Compacts to a revision near the newest one, which may be before the mark or in the future when it is applied.
    fn compact(&mut self, env: &Environment) -> Operation {
        let revision =
            (env.checks.replay.revision().get() + 3).saturating_sub(self.rng.between(0, 12));
        let command = ExtendedCommand::from(MaintenanceWrite::Compact(Revision(revision)));
        Self::operation_of(Vec::new(), command.to_bytes(), false, env)
    }

    /// Sets or removes a limit of the history, for all keys or for a prefix.
    fn change_setting(&mut self) -> Write {
        let (setting, values) = match self.rng.below(5) {
            0 => (Setting::HistoryBytes, [0, 1_000, u64::MAX]),
            1 => (Setting::HistoryAge, [0, 1_000, 1_000_000]),
            _ => (Setting::HistoryRevisions, [1, 10, 100]),
        };
        let value = self.rng.chance(6_000).then(|| self.rng.pick(&values));
        Write::Set { setting, prefix: self.rng.pick(&PREFIXES).into(), value }
    }

    fn get(key: String, env: &Environment) -> Operation {
        let request = ClientRequest::Read(Key::from(key.as_str()));
        Operation {
            call_at: env.now_us,
            ops: vec![(key, Op::Get)],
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
        let mut command = Command::default();
        for offset in 0..count {
            let key = key_name((first + offset) % env.settings.keys);
            let value = self.value(env);
            command.writes.push(put(&key, &value));
            ops.push((key, Op::Put { value }));
        }
        self.write(ops, command, env)
    }

    /// Writes or deletes a key if it still has the value that this client last saw.
    fn compare_and_set(&mut self, key: String, env: &Environment) -> Operation {
        let known_value = self.known_values.get(&key).cloned().flatten();
        let (expect, test) = match known_value {
            Some((value, revision)) => (Some(value), Predicate::Revision(revision)),
            None => (None, Predicate::Absent),
        };
        let (value, command) = if self.rng.chance(2_000) {
            (None, Command::delete(Key::from(key.as_str())))
        } else {
            let value = self.value(env);
            let writes = vec![put(&key, &value)];
            (Some(value), Command { writes, ..Command::default() })
        };
        let (name, ops) =
            (Key::from(key.as_str()), vec![(key, Op::CompareAndSet { expect, value })]);
        match test {
            // The cluster does not store the refusal of these commands. A late copy is refused too, because a key never gets
            // an earlier revision again.
            Predicate::Revision(revision) if env.settings.updates && self.rng.chance(7_000) => {
                let request_key = self.next_request_key(env);
                let command = match &command.writes[..] {
                    [Write::Put { value, .. }] if self.rng.chance(5_000) => {
                        let base = Base::Revision(revision);
                        ExtendedCommand::update(request_key, self.values, name, value.clone(), base)
                    }
                    _ => {
                        let mut guard = Guard::default();
                        (guard.range, guard.revision, guard.keys) =
                            (KeyRange::single(&name), revision, 1);
                        ExtendedCommand::guarded(guard, command.writes, request_key)
                    }
                };
                Self::operation_of(
                    ops,
                    command.to_bytes(),
                    command.command().request_key.is_some(),
                    env,
                )
            }
            _ => self.write(ops, command.only_if(name, test), env),
        }
    }

    pub(super) fn write(
        &mut self,
        ops: Vec<(String, Op)>,
        mut command: Command,
        env: &Environment,
    ) -> Operation {
        if env.settings.transactions && !ops.is_empty() && self.rng.chance(3_000) {
            command = to_transaction(command);
        }
        command.request_key = self.next_request_key(env);
        Self::operation_of(ops, command.to_bytes(), command.request_key.is_some(), env)
    }

    fn operation_of(
        ops: Vec<(String, Op)>,
        command: Bytes,
        has_request_key: bool,
        env: &Environment,
    ) -> Operation {
        let (call_at, request) = (env.now_us, ClientRequest::Write(command));
        Operation { call_at, ops, request, attempts: 0, may_be_applied: false, has_request_key }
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

fn put(key: &str, value: &str) -> Write {
    let value = Value::raw(Bytes::copy_from_slice(value.as_bytes()));
    Write::Put { key: Key::from(key), value, lease: 0 }
}

fn key_name(number: usize) -> String {
    format!("key-{number}")
}
