//! [`Walk`]: visits nested transactions without recursion.

use std::slice::Iter;

use crate::{List, Operation, Transaction, Write};

/// Visits a transaction and its inner transactions in the order of their execution. Only inner transactions allocate memory.
///
/// Use a [`Footprint`](crate::Footprint) unless the nesting itself matters.
#[derive(Clone, Debug, Default)]
pub(crate) struct Walk<'a> {
    /// The outermost transaction, until it begins.
    root: Option<&'a Transaction>,
    current: Option<Level<'a>>,
    outer: Vec<Level<'a>>,
}

/// One step of a [`Walk`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum Visit<'a> {
    /// A transaction begins, and its first branch follows.
    Begin(&'a Transaction),
    /// The second branch of this transaction follows. A transaction with a selected branch has no such step.
    Otherwise(&'a Transaction),
    /// The innermost open transaction ends.
    End,
    /// A read in the current branch.
    Read(&'a List),
    /// A write that is not a transaction.
    Write(&'a Write),
    /// The transaction fails if it selects this branch.
    Abort,
}

/// An open transaction.
#[derive(Clone, Debug)]
struct Level<'a> {
    transaction: &'a Transaction,
    /// The rest of the current branch.
    operations: Iter<'a, Operation>,
    is_last_branch: bool,
}

impl<'a> Walk<'a> {
    /// Starts before the [`Visit::Begin`] of a transaction.
    pub(crate) fn new(transaction: &'a Transaction) -> Self {
        Self { root: Some(transaction), ..Self::default() }
    }

    /// Visits only one branch of the transaction that has just begun.
    pub(crate) fn select(&mut self, succeeded: bool) {
        if let Some(Level { transaction, operations, is_last_branch }) = &mut self.current {
            *operations = if succeeded { &transaction.then } else { &transaction.otherwise }.iter();
            *is_last_branch = true;
        }
    }

    /// Returns the transactions around the current one, from the outermost.
    pub(crate) fn outer(&self) -> impl ExactSizeIterator<Item = &'a Transaction> {
        self.outer.iter().map(|level| level.transaction)
    }

    /// Returns the position of the last operation in a walk of all branches, such as `then[2].txn.else[0]`. After a
    /// [`Visit::Begin`], pass the position of a comparison.
    pub(crate) fn path(&self, comparison: Option<usize>) -> String {
        let last = comparison.map(|position| format!("if[{position}]"));
        let last = last.or_else(|| self.current.as_ref().map(Level::position));
        self.outer.iter().map(Level::position).chain(last).collect::<Vec<_>>().join(".txn.")
    }

    fn begin(&mut self, transaction: &'a Transaction) -> Visit<'a> {
        let operations = transaction.then.iter();
        let level = Level { transaction, operations, is_last_branch: false };
        self.outer.extend(self.current.replace(level));
        Visit::Begin(transaction)
    }
}

impl<'a> Iterator for Walk<'a> {
    type Item = Visit<'a>;

    #[inline]
    fn next(&mut self) -> Option<Visit<'a>> {
        let Some(level) = &mut self.current else {
            return self.root.take().map(|root| self.begin(root));
        };
        Some(match level.operations.next() {
            Some(Operation::Read(list)) => Visit::Read(list),
            Some(Operation::Write(Write::Transaction(inner))) => self.begin(inner),
            Some(&Operation::ABORT) => Visit::Abort,
            Some(Operation::Write(write)) => Visit::Write(write),
            None if level.is_last_branch => {
                self.current = self.outer.pop();
                Visit::End
            }
            None => {
                let transaction = level.transaction;
                self.select(false);
                Visit::Otherwise(transaction)
            }
        })
    }
}

impl Level<'_> {
    fn position(&self) -> String {
        let Transaction { then, otherwise, .. } = self.transaction;
        let (name, branch) = if self.is_last_branch { ("else", otherwise) } else { ("then", then) };
        format!("{name}[{}]", (branch.len() - self.operations.len()).saturating_sub(1))
    }
}
