//! Checks a transaction when a request arrives. The rules are those of etcd, with an additional limit for the total size.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::{
    Error, ErrorCode, Field, Key, KeyRange, Limits, List, Operation, ReadOptions, Transaction,
    Write,
};

/// Limit for all comparisons and operations of a transaction and its inner transactions, as a multiple of
/// [`Limits::transaction_operations_max`]. A node applies nothing else during a transaction.
const TOTAL_FACTOR: usize = 4;

impl Limits {
    /// Checks the operations, keys and values of a transaction.
    pub(crate) fn admit_transaction(&self, transaction: &Transaction) -> Result<(), Error> {
        self.admit_branches(transaction, self.transaction_operations_max, 1, "")?;
        let (total, max) = (count_all(transaction), TOTAL_FACTOR * self.transaction_operations_max);
        if total > max {
            return Err(too_large(format!(
                "the transaction has {total} conditions and operations in total, the limit is {max}"
            )));
        }
        check_branches(transaction).map(drop)
    }

    /// Checks a transaction that may have `max` operations in each branch. The operations of an outer
    /// transaction count for the limit of its inner transactions. The outermost transaction has the depth 1.
    /// `path` is the position of the transaction in the outermost one, such as `then[2].txn.`.
    fn admit_branches(
        &self,
        transaction: &Transaction,
        max: usize,
        depth: u32,
        path: &str,
    ) -> Result<(), Error> {
        if depth > Transaction::DEPTH_MAX {
            return Err(Transaction::too_deep());
        }
        let Transaction { comparisons, then, otherwise } = transaction;
        let count = comparisons.len().max(count_branch(then)).max(count_branch(otherwise));
        if count > max {
            let limit = self.transaction_operations_max;
            let detail = format!("the transaction has {count} operations, the limit is {limit}");
            let detail = if max < limit {
                format!("{detail} together with the outer transactions")
            } else {
                detail
            };
            return Err(too_large(detail));
        }
        for (position, comparison) in comparisons.iter().enumerate() {
            let admitted =
                self.admit_range(&comparison.range).and_then(|()| match &comparison.field {
                    Field::Value(value) | Field::Json { operand: value, .. } => {
                        self.admit_value_bytes(value)
                    }
                    _ => Ok(()),
                });
            admitted.map_err(|error| at(error, path, "if", position))?;
        }
        for (name, branch) in [("then", then), ("else", otherwise)] {
            for (position, operation) in branch.iter().enumerate() {
                match operation {
                    _ if *operation == Operation::ABORT => {}
                    Operation::Write(Write::Transaction(inner)) => {
                        let path = format!("{path}{name}[{position}].txn.");
                        self.admit_branches(inner, max - count, depth + 1, &path)?;
                    }
                    Operation::Write(write) => self
                        .admit_write_in_transaction(write)
                        .map_err(|error| at(error, path, name, position))?,
                    Operation::Read(list) => self
                        .admit_read_in_transaction(list)
                        .map_err(|error| at(error, path, name, position))?,
                }
            }
        }
        Ok(())
    }

    fn admit_read_in_transaction(&self, list: &List) -> Result<(), Error> {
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

    fn admit_write_in_transaction(&self, write: &Write) -> Result<(), Error> {
        match write {
            Write::DeleteRange { range } => self.admit_range(range),
            Write::GrantLease { .. }
            | Write::RenewLease { .. }
            | Write::RevokeLease { .. }
            | Write::Set { .. }
            | Write::SetFirst { .. }
            | Write::Auth(_)
            | Write::Admin(_) => {
                let detail =
                    "a transaction cannot change a setting, or grant, renew or revoke a lease";
                Err(Error::new(ErrorCode::BadRequest, detail)
                    .hint("send this change as a separate request"))
            }
            write => self.admit_write(write),
        }
    }

    /// Checks the keys at the bounds of a range.
    fn admit_range(&self, range: &KeyRange) -> Result<(), Error> {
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
        check_branches(self).is_err()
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

/// Counts comparisons and operations, including those of inner transactions.
fn count_all(transaction: &Transaction) -> usize {
    let operations = transaction.operations().map(|operation| match operation {
        Operation::Write(Write::Transaction(inner)) => 1 + count_all(inner),
        Operation::Write(_) | Operation::Read(_) => 1,
    });
    transaction.comparisons.len() + operations.sum::<usize>()
}

fn too_large(detail: String) -> Error {
    Error::new(ErrorCode::RequestTooLarge, detail)
        .hint("split the transaction, or raise the cluster setting max-txn-ops")
}

/// Adds the position of a comparison or operation to its error.
fn at(mut error: Error, path: &str, list: &str, position: usize) -> Error {
    error.detail = format!("{path}{list}[{position}]: {}", error.detail);
    error
}

/// The keys and ranges that a branch writes.
#[derive(Debug, Default)]
struct Written {
    puts: BTreeSet<Bytes>,
    deletes: Vec<KeyRange>,
}

impl Written {
    fn put(&mut self, key: &Bytes) -> Result<(), Error> {
        if self.deletes.iter().any(|range| range.contains(key)) || !self.puts.insert(key.clone()) {
            let key = String::from_utf8_lossy(key);
            let detail = format!("the transaction writes the key `{key}` more than once");
            return Err(Error::new(ErrorCode::BadRequest, detail)
                .hint("write each key at most once in a transaction"));
        }
        Ok(())
    }
}

/// Checks that no key is written twice. The two branches of an inner transaction may write the same key,
/// because only one of them is applied.
fn check_branches(transaction: &Transaction) -> Result<[Written; 2], Error> {
    Ok([check_branch(&transaction.then)?, check_branch(&transaction.otherwise)?])
}

fn check_branch(operations: &[Operation]) -> Result<Written, Error> {
    let writes = || {
        operations.iter().filter_map(|operation| match operation {
            Operation::Write(write) => Some(write),
            Operation::Read(_) => None,
        })
    };
    let mut written = Written::default();
    for write in writes() {
        match write {
            Write::Delete { key } => written.deletes.push(KeyRange::single(key)),
            Write::DeleteRange { range } => written.deletes.push(range.clone()),
            _ => {}
        }
    }
    for write in writes() {
        let Write::Transaction(inner) = write else { continue };
        let [then, otherwise] = check_branches(inner)?;
        for key in then.puts.union(&otherwise.puts) {
            written.put(key)?;
        }
        written.deletes.extend(then.deletes.into_iter().chain(otherwise.deletes));
    }
    for write in writes() {
        if let Write::Put { key, .. } | Write::SetLease { key, .. } = write {
            written.put(key.bytes())?;
        }
    }
    Ok(written)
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
