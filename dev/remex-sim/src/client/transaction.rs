//! Generates transactions.

use remex_model::{
    Command, Comparison, Field, Key, KeyRange, List, Operation, Predicate, Relation, Transaction,
    Value, Write,
};

use super::Client;
use crate::environment::Environment;

/// The keys of random transactions. The replay of the log checks these keys, because the
/// linearizability check knows only operations on single keys.
const KEYS: [&str; 3] = ["txn/a1", "txn/a2", "txn/b"];

impl Client {
    /// Returns a random transaction with at most `depth` levels of inner transactions.
    pub(super) fn transaction(&mut self, depth: u32, env: &Environment) -> Write {
        let comparisons = (0..self.rng.below(3)).map(|_| self.comparison(env)).collect();
        let then = (0..self.rng.between(1, 3)).map(|_| self.operation(depth, env)).collect();
        let otherwise = (0..self.rng.below(3)).map(|_| self.operation(depth, env)).collect();
        Write::Transaction(Box::new(Transaction { comparisons, then, otherwise }))
    }

    fn comparison(&mut self, env: &Environment) -> Comparison {
        let revision = env.checks.replay.revision().get().saturating_sub(self.rng.between(0, 20));
        let field = match self.rng.below(4) {
            0 => Field::Value(format!("t{}", self.number).into()),
            1 => Field::CreateRevision(revision),
            2 => Field::ModRevision(revision),
            _ => Field::Version(self.rng.between(0, 3)),
        };
        let relations = [Relation::Equal, Relation::NotEqual, Relation::Less, Relation::Greater];
        Comparison { range: self.range(), relation: self.rng.pick(&relations), field }
    }

    fn operation(&mut self, depth: u32, env: &Environment) -> Operation {
        let key = Key::from(self.rng.pick(&KEYS));
        Operation::Write(match self.rng.below(10) {
            0..2 => {
                return Operation::Read(List {
                    range: self.range(),
                    limit: KEYS.len(),
                    ..List::default()
                });
            }
            2 => Write::Delete { key },
            3 => Write::DeleteRange { range: self.range() },
            4 if depth > 0 => self.transaction(depth - 1, env),
            _ => {
                self.values += 1;
                let value = format!("t{}-{}", self.number, self.values);
                Write::Put { key, value: Value::raw(value.into_bytes()), lease: 0 }
            }
        })
    }

    fn range(&mut self) -> KeyRange {
        match self.rng.chance(5_000) {
            true => KeyRange::single(&Key::from(self.rng.pick(&KEYS))),
            false => KeyRange::prefix(self.rng.pick(&["txn/", "txn/a"])),
        }
    }
}

/// Returns a transaction with the same effect as a command with conditions.
pub(super) fn to_transaction(command: Command) -> Command {
    let comparisons = command.conditions.into_iter().map(|condition| {
        let (relation, field) = match condition.test {
            Predicate::Revision(revision) => (Relation::Equal, Field::ModRevision(revision.get())),
            Predicate::Exists => (Relation::Greater, Field::Version(0)),
            Predicate::Absent => (Relation::Equal, Field::Version(0)),
            Predicate::Value(value) => (Relation::Equal, Field::Value(value)),
        };
        Comparison { range: KeyRange::single(&condition.key), relation, field }
    });
    let then = command.writes.into_iter().map(Operation::Write).collect();
    let transaction =
        Transaction { comparisons: comparisons.collect(), then, otherwise: Vec::new() };
    Command { writes: vec![Write::Transaction(Box::new(transaction))], ..Command::default() }
}
