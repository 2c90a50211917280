//! Checks a transaction when a request arrives. The rules are those of etcd, with an additional limit for the total size.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::at;
use crate::{
    Action, Error, ErrorCode, Footprint, Key, KeyRange, Keys, Limits, List, Operation, ReadOptions,
    Touch, Transaction, Visit, Walk, Write,
};

/// Limit for all comparisons and operations of a transaction and its inner transactions, as a multiple of
/// [`Limits::transaction_operations_max`]. A node applies nothing else during a transaction.
const TOTAL_FACTOR: usize = 4;

impl Limits {
    /// Checks the operations, keys and values of a transaction.
    pub(crate) fn admit_transaction(&self, transaction: &Transaction) -> Result<(), Error> {
        let mut walk = Walk::new(transaction);
        while let Some(visit) = walk.next() {
            let admitted = match visit {
                Visit::Begin(inner) => {
                    self.admit_level(inner, &walk)?;
                    continue;
                }
                Visit::Read(list) => self.admit_touch(Touch::of_read(list)),
                Visit::Write(write) => self.admit_write_in_transaction(Touch::of_write(write)),
                Visit::Otherwise(_) | Visit::End | Visit::Abort => continue,
            };
            admitted.map_err(|error| at(&walk.path(None), error))?;
        }
        let parts = Footprint::of_transaction(transaction).filter(|touch| touch.is_nested);
        let (total, bytes) = parts.fold((0, 0), |(total, bytes), it| (total + 1, bytes + it.bytes));
        let max = TOTAL_FACTOR * self.transaction_operations_max;
        if total > max {
            return Err(too_large(format!(
                "the transaction has {total} conditions and operations in total, the limit is {max}"
            )));
        }
        check_duplicates(transaction)?;
        self.admit_bytes("transaction", bytes)
    }

    /// Checks the size and the comparisons of the transaction that `walk` has just begun. The operations of outer transactions
    /// count for its limit.
    fn admit_level(&self, transaction: &Transaction, walk: &Walk<'_>) -> Result<(), Error> {
        if walk.outer().len() >= Transaction::DEPTH_MAX as usize {
            return Err(Transaction::too_deep());
        }
        let (count, limit) = (count_level(transaction), self.transaction_operations_max);
        let outer: usize = walk.outer().map(count_level).sum();
        if outer + count > limit {
            let shared = if outer > 0 { " together with the outer transactions" } else { "" };
            return Err(too_large(format!(
                "the transaction has {count} operations, the limit is {limit}{shared}"
            )));
        }
        for (position, comparison) in transaction.comparisons.iter().enumerate() {
            let admitted = self.admit_touch(Touch::of_comparison(comparison));
            admitted.map_err(|error| at(&walk.path(Some(position)), error))?;
        }
        Ok(())
    }

    pub(super) fn admit_read_in_transaction(&self, list: &List) -> Result<(), Error> {
        self.admit_range(&list.range)?;
        let max = self.list_keys_max;
        if list.limit > max {
            let detail = format!("the read has a limit of {} keys; at most {max}", list.limit);
            return Err(Error::new(ErrorCode::BadRequest, detail)
                .hint("lower the limit, or raise --max-list-keys on every node"));
        }
        if list.options != ReadOptions::default() || list.after.is_some() {
            let detail = "a read in a transaction returns the newest revision";
            return Err(Error::new(ErrorCode::BadRequest, detail)
                .hint("send reads of older revisions as separate requests"));
        }
        Ok(())
    }

    fn admit_write_in_transaction(&self, write: Touch<'_>) -> Result<(), Error> {
        if write.changes_keys() {
            return self.admit_touch(write.nested());
        }
        let detail = "a transaction cannot change a setting, or grant, renew or revoke a lease";
        Err(Error::new(ErrorCode::BadRequest, detail)
            .hint("send this change as a separate request"))
    }

    /// Checks the keys at the bounds of a range.
    pub(super) fn admit_range(&self, range: &KeyRange) -> Result<(), Error> {
        match range.as_key() {
            Some(key) => self.admit_key(&key),
            None => {
                let bounds = [Some(&range.start), range.end.as_ref()].into_iter().flatten();
                bounds
                    .filter(|bound| !bound.is_empty())
                    .try_for_each(|bound| self.admit_key(&Key::new(bound.clone())))
            }
        }
    }
}

impl Transaction {
    /// Returns whether a branch puts a key twice, or puts and deletes it. A node refuses such a transaction.
    pub fn has_duplicate_key(&self) -> bool {
        check_duplicates(self).is_err()
    }

    /// Returns the error for a transaction with more than [`Transaction::DEPTH_MAX`] levels.
    pub fn too_deep() -> Error {
        let max = Self::DEPTH_MAX;
        let detail = format!("the transaction has more than {max} levels of nested transactions");
        Error::new(ErrorCode::BadRequest, detail)
            .hint("nest fewer transactions, or send several of them")
    }
}

/// Counts the operations of a branch. A delete of a range counts once together with the read of its previous records.
fn count_branch(operations: &[Operation]) -> usize {
    let is_pair = |pair: &&[Operation]| {
        matches!(pair, [Operation::Read(read), Operation::Write(Write::DeleteRange { range })]
            if read.range == *range)
    };
    operations.len() - operations.windows(2).filter(is_pair).count()
}

/// Returns the number of comparisons, or of operations in the longer branch, whichever is larger.
fn count_level(Transaction { comparisons, then, otherwise }: &Transaction) -> usize {
    comparisons.len().max(count_branch(then)).max(count_branch(otherwise))
}

fn too_large(detail: String) -> Error {
    Error::new(ErrorCode::RequestTooLarge, detail)
        .hint("split the transaction, or raise the cluster setting max-txn-ops")
}

/// The keys and ranges that a branch writes.
struct Branch<'a> {
    operations: &'a [Operation],
    puts: BTreeSet<&'a Bytes>,
    deletes: Vec<Keys<'a>>,
}

impl<'a> Branch<'a> {
    /// Begins with the branch's own deletes. Its inner transactions come next, and its own puts last.
    fn open(operations: &'a [Operation]) -> Self {
        let deletes = own_writes(operations).filter(|it| matches!(it.action, Action::Delete));
        Self { operations, puts: BTreeSet::new(), deletes: deletes.map(|it| it.keys).collect() }
    }

    /// Adds an inner transaction. Its two branches may write the same key, because only one of them is applied.
    fn add_inner(&mut self, then: Self, otherwise: Self) -> Result<(), Error> {
        let deletes: Vec<_> = then.deletes.into_iter().chain(otherwise.deletes).collect();
        // etcd overlooks a delete after the put of an earlier inner transaction. Remex keeps one change of a key for each
        // revision, so watches would miss the put.
        if let Some(key) = self.puts.iter().find(|key| is_deleted(key, &deletes)) {
            return Err(written_twice(key));
        }
        then.puts.union(&otherwise.puts).try_for_each(|key| self.put(key))?;
        self.deletes.extend(deletes);
        Ok(())
    }

    fn close(&mut self) -> Result<(), Error> {
        own_writes(self.operations)
            .filter(|it| matches!(it.action, Action::Put(_) | Action::SetLease))
            .filter_map(|it| it.keys.start())
            .try_for_each(|key| self.put(key))
    }

    fn put(&mut self, key: &'a Bytes) -> Result<(), Error> {
        if is_deleted(key, &self.deletes) || !self.puts.insert(key) {
            return Err(written_twice(key));
        }
        Ok(())
    }
}

fn is_deleted(key: &[u8], deletes: &[Keys<'_>]) -> bool {
    deletes.iter().any(|keys| keys.contain(key))
}

fn written_twice(key: &[u8]) -> Error {
    let key = String::from_utf8_lossy(key);
    let detail = format!("the transaction writes the key `{key}` more than once");
    Error::new(ErrorCode::BadRequest, detail).hint("write each key at most once in a transaction")
}

fn own_writes(operations: &[Operation]) -> impl Iterator<Item = Touch<'_>> {
    operations.iter().filter_map(|operation| match operation {
        Operation::Write(write) => Some(Touch::of_write(write)),
        Operation::Read(_) => None,
    })
}

/// Checks that no key is written twice.
fn check_duplicates(transaction: &Transaction) -> Result<(), Error> {
    // The branches of the open transactions that have begun.
    let mut branches = Vec::new();
    for visit in Walk::new(transaction) {
        match visit {
            Visit::Begin(inner) => branches.push(Branch::open(&inner.then)),
            Visit::Otherwise(inner) => {
                branches.last_mut().map_or(Ok(()), Branch::close)?;
                branches.push(Branch::open(&inner.otherwise));
            }
            Visit::End => {
                branches.last_mut().map_or(Ok(()), Branch::close)?;
                if let (Some(otherwise), Some(then), Some(outer)) =
                    (branches.pop(), branches.pop(), branches.last_mut())
                {
                    outer.add_inner(then, otherwise)?;
                }
            }
            Visit::Read(_) | Visit::Write(_) | Visit::Abort => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Value;

    fn put(key: &str) -> Operation {
        Operation::Write(Write::Put { key: key.into(), value: Value::raw("v"), lease: 0 })
    }

    fn delete(prefix: &'static str) -> Operation {
        Operation::Write(Write::DeleteRange { range: KeyRange::prefix(prefix) })
    }

    fn inner(then: Vec<Operation>, otherwise: Vec<Operation>) -> Operation {
        let inner = Transaction { then, otherwise, ..Transaction::default() };
        Operation::Write(Write::Transaction(Box::new(inner)))
    }

    fn check(then: Vec<Operation>) -> Result<(), ErrorCode> {
        let transaction = Transaction { then, ..Transaction::default() };
        Limits::default().admit_transaction(&transaction).map_err(|error| error.code)
    }

    #[test]
    fn key_may_be_written_only_once() {
        let refused = Err(ErrorCode::BadRequest);
        assert_eq!(check(vec![put("a"), put("b"), delete("c")]), Ok(()));
        assert_eq!(check(vec![put("a"), put("a")]), refused);
        assert_eq!(check(vec![put("ab"), delete("a")]), refused);
        assert_eq!(check(vec![delete("a"), delete("a")]), Ok(()), "deletes may overlap");
        assert_eq!(check(vec![inner(vec![put("a")], vec![put("a")])]), Ok(()));
        assert_eq!(check(vec![put("a"), inner(vec![put("a")], vec![])]), refused);
        assert_eq!(check(vec![delete("a"), inner(vec![], vec![put("a")])]), refused);
        assert_eq!(
            check(vec![inner(vec![put("a")], vec![]), inner(vec![put("a")], vec![])]),
            refused
        );
        let mut steps = vec![inner(vec![put("ab")], vec![]), inner(vec![], vec![delete("a")])];
        assert_eq!(check(steps.clone()), refused);
        steps.reverse();
        assert_eq!(check(steps), refused);
        assert_eq!(check(vec![inner(vec![put("a")], vec![delete("a")])]), Ok(()));
    }

    #[test]
    fn error_has_position_of_invalid_operation() {
        let transaction = |then| Transaction { then, ..Transaction::default() };
        let detail =
            |then| Limits::default().admit_transaction(&transaction(then)).unwrap_err().detail;
        assert_eq!(detail(vec![put("a"), put("")]), "then[1]: the key is empty");
        let nested = inner(vec![], vec![delete(""), put("")]);
        assert_eq!(detail(vec![put("a"), nested]), "then[1].txn.else[1]: the key is empty");
        let read = List { limit: 10_001, ..List::default() };
        assert!(detail(vec![Operation::Read(read)]).starts_with("then[0]: the read has a limit"));
    }

    #[test]
    fn outer_operations_count_for_limit_of_inner_transaction() {
        let puts = |prefix: &str, count| {
            (0..count).map(|number| put(&format!("{prefix}{number}"))).collect::<Vec<_>>()
        };
        assert_eq!(check(puts("a", 128)), Ok(()));
        assert_eq!(check(puts("a", 129)), Err(ErrorCode::RequestTooLarge));
        let nested = |outer, count| {
            let mut operations = puts("a", outer - 1);
            operations.push(inner(puts("b", count), vec![]));
            operations
        };
        assert_eq!(check(nested(100, 28)), Ok(()));
        assert_eq!(check(nested(100, 29)), Err(ErrorCode::RequestTooLarge));
    }

    #[test]
    fn inner_transactions_share_a_total_limit() {
        let mut operations = vec![inner(vec![delete("a"); 8], vec![delete("a"); 7]); 32];
        assert_eq!(check(operations.clone()), Ok(()));
        operations.push(put("b"));
        assert_eq!(check(operations), Err(ErrorCode::RequestTooLarge));
    }
}
