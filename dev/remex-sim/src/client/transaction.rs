//! Generates transactions.

use remex_command::{
    Comparison, Field, Key, KeyRange, List, Op, Operation, Predicate, Relation, Transaction, Write,
};

use super::Client;
use crate::environment::Environment;

/// The keys of random transactions and of users. The replay of the log checks these keys, because the
/// linearizability check knows only operations on single keys.
pub(super) const KEYS: [&str; 3] = ["txn/a1", "txn/a2", "txn/b"];

impl Client {
    /// Returns a random transaction with at most `depth` levels of inner transactions.
    pub(super) fn transaction(&mut self, depth: u32, env: &Environment) -> Box<Transaction> {
        let comparisons = (0..self.rng.below(3)).map(|_| self.comparison(env)).collect();
        let then = (0..self.rng.between(1, 3)).map(|_| self.operation(depth, env)).collect();
        let otherwise = (0..self.rng.below(3)).map(|_| self.operation(depth, env)).collect();
        Box::new(Transaction { comparisons, then, otherwise })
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
        let key = self.replayed_key();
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
            4 if depth > 0 => Write::Transaction(self.transaction(depth - 1, env)),
            _ => Write::Put { key, value: self.short_value(), lease: 0 },
        })
    }

    pub(super) fn replayed_key(&mut self) -> Key {
        Key::from(self.rng.pick(&KEYS))
    }

    pub(super) fn range(&mut self) -> KeyRange {
        match self.rng.chance(5_000) {
            true => KeyRange::single(&self.replayed_key()),
            false => KeyRange::prefix(self.rng.pick(&["txn/", "txn/a"])),
        }
    }
}

/// Returns a transaction with the same effect as writes with conditions.
pub(super) fn to_transaction(op: Op) -> Op {
    let Op::Writes { conditions, writes } = op else { return op };
    let comparisons = conditions.into_iter().map(|condition| {
        let (relation, field) = match condition.test {
            Predicate::Revision(revision) => (Relation::Equal, Field::ModRevision(revision.get())),
            Predicate::Exists => (Relation::Greater, Field::Version(0)),
            Predicate::Absent => (Relation::Equal, Field::Version(0)),
            Predicate::Value(value) => (Relation::Equal, Field::Value(value)),
        };
        Comparison { range: KeyRange::single(&condition.key), relation, field }
    });
    let then = writes.into_iter().map(Operation::Write).collect();
    let transaction =
        Transaction { comparisons: comparisons.collect(), then, otherwise: Vec::new() };
    Op::Transaction(Box::new(transaction))
}
