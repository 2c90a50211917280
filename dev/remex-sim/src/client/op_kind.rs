//! The generator of every kind of [`Op`].
//!
//! A new variant fails to compile here until it has a kind and a generator. The test of the coverage then requires that the
//! cluster applies it. The checks assume that it needs the role root and changes no key, and fail if that is wrong.

#![warn(clippy::wildcard_enum_match_arm)]

use remex_command::mirror::{MirrorChange, MirrorWrite};
use remex_command::{
    Base, Condition, Guard, Irregular, KeyRange, Op, Predicate, Replacement, Value, Write,
};

use super::transaction::KEYS;
use super::{Client, administration, users};
use crate::environment::Environment;

listed_enum! {
    /// A variant of [`Op`].
    enum OpKind {
        Writes,
        DeleteStep,
        Transaction,
        Update,
        Guarded,
        Settings,
        Auth,
        Admin,
        Maintenance,
        Import,
        Mirror,
        Forget,
        Backup,
        Irregular,
        QueueDelete,
        ContinueDelete,
    }
}

impl OpKind {
    pub(crate) fn of(op: &Op) -> Self {
        match op {
            Op::Writes { .. } => Self::Writes,
            Op::DeleteStep { .. } => Self::DeleteStep,
            Op::Transaction(_) => Self::Transaction,
            Op::Update { .. } => Self::Update,
            Op::Guarded { .. } => Self::Guarded,
            Op::Settings(_) => Self::Settings,
            Op::Auth(_) => Self::Auth,
            Op::Admin(_) => Self::Admin,
            Op::Maintenance(_) => Self::Maintenance,
            Op::Import(_) => Self::Import,
            Op::Mirror(_) => Self::Mirror,
            Op::Forget(_) => Self::Forget,
            Op::Backup(_) => Self::Backup,
            Op::Irregular(_) => Self::Irregular,
            Op::QueueDelete(_) => Self::QueueDelete,
            Op::ContinueDelete { .. } => Self::ContinueDelete,
        }
    }
}

impl Client {
    /// Returns a random operation of a kind. It changes only keys that the replay of the log checks.
    pub(super) fn generate_op(&mut self, kind: OpKind, env: &Environment) -> Op {
        let (rng, checks) = (&mut self.rng, &env.checks);
        match kind {
            OpKind::Writes => {
                let conditions = (0..rng.below(2)).map(|_| self.condition()).collect();
                Op::Writes { conditions, writes: vec![self.put_or_delete()] }
            }
            OpKind::DeleteStep => self.deletion.next_step(rng, checks.replay.revision()),
            OpKind::QueueDelete => Op::QueueDelete(Box::new(KeyRange::prefix("txn/"))),
            OpKind::ContinueDelete => Op::ContinueDelete { keys_max: rng.pick(&[1, 1, 2, 1000]) },
            OpKind::Transaction => Op::Transaction(self.transaction(1, env)),
            OpKind::Update => self.update(env),
            OpKind::Guarded => self.guarded(env),
            OpKind::Settings => administration::change_setting(rng),
            OpKind::Auth => users::change_rules(rng, checks.authorization.rules()),
            OpKind::Admin => administration::change_quota(rng),
            OpKind::Maintenance => administration::compact(rng, checks.replay.revision()),
            OpKind::Import => administration::import(rng, env),
            // A running mirror would refuse the writes that all other checks need.
            OpKind::Mirror => {
                Op::Mirror(MirrorWrite { importer: 1, number: 1, change: MirrorChange::End }.into())
            }
            // Only root may forget the last two keys. The last one has the most values and watchers.
            OpKind::Forget => Op::Forget(rng.pick(&[KEYS[0], KEYS[2], "key-0"]).into()),
            OpKind::Backup => administration::change_backups(rng, checks.backups.next_job()),
            OpKind::Irregular => {
                let (conditions, op) =
                    (vec![self.condition()], Op::Transaction(self.transaction(0, env)));
                Op::Irregular(Box::new(Irregular { conditions, step: None, op }))
            }
        }
    }

    fn condition(&mut self) -> Condition {
        let test = if self.rng.chance(7_000) { Predicate::Exists } else { Predicate::Absent };
        Condition { key: self.replayed_key(), test }
    }

    fn put_or_delete(&mut self) -> Write {
        let key = self.replayed_key();
        match self.rng.chance(7_000) {
            true => Write::Put { key, value: self.short_value(), lease: 0 },
            false => Write::Delete { key },
        }
    }

    fn update(&mut self, env: &Environment) -> Op {
        let (key, value) = (self.replayed_key(), self.short_value());
        let record = env.checks.replay.records().get(&key);
        let base = record.map_or(Base::Absent, |record| Base::Revision(record.mod_revision));
        let put =
            self.rng.chance(9_000).then(|| Box::new(Replacement { key, value, base, lease: 0 }));
        Op::Update { fingerprint: self.values, put }
    }

    fn guarded(&mut self, env: &Environment) -> Op {
        let (mut guard, replay) = (Box::<Guard>::default(), &env.checks.replay);
        (guard.range, guard.revision) = (self.range(), replay.revision());
        guard.keys = replay.within(&guard.range).count() as u64;
        Op::Guarded { guard, writes: vec![self.put_or_delete()] }
    }

    /// Returns a unique value.
    pub(super) fn short_value(&mut self) -> Value {
        self.values += 1;
        Value::raw(format!("t{}-{}", self.number, self.values).into_bytes())
    }
}
