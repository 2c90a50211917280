//! [`Request`]: the steps of a transaction, and their translation into operations of the log.

use std::ops::{Add, BitOr};

use remex_model::{
    Comparison, Error, Field, Key, KeyRange, List, Operation, OperationResult, Relation, Revision,
    Transaction, TransactionResult, Value, Write, WriteResult,
};

use crate::range::{Query, Selection};

/// A transaction with the semantics of [`Transaction`].
#[derive(Debug)]
pub struct Request {
    comparisons: Vec<Comparison>,
    then: Vec<Step>,
    otherwise: Vec<Step>,
}

/// One step of a branch.
#[derive(Debug)]
pub struct Step(pub(super) Kind);

#[derive(Debug)]
pub(super) enum Kind {
    Read {
        range: KeyRange,
        query: Query,
    },
    /// `result` is empty until the transaction is prepared.
    PastRead {
        range: KeyRange,
        at: Revision,
        query: Query,
        result: Result<Selection, Error>,
    },
    /// With `keeps_lease`, `lease` is `None` until the transaction is prepared.
    Put {
        key: Key,
        value: Option<Value>,
        lease: Option<u64>,
        keeps_lease: bool,
        wants_previous: bool,
    },
    Delete {
        range: KeyRange,
        wants_previous: bool,
    },
    Transaction(Request),
}

/// What the translation of a request contains.
#[derive(Clone, Copy, Debug)]
pub(super) struct Plan {
    /// Without this, the transaction has only comparisons and reads.
    pub(super) writes: bool,
    /// The limit of each read.
    pub(super) page_keys: usize,
    /// Whether the reads that need no values leave them out.
    pub(super) omits_values: bool,
}

impl Step {
    /// Reads a range at the revision `at`, or else as the earlier steps have left it.
    pub fn read(range: KeyRange, at: Option<Revision>, query: Query) -> Self {
        Self(match at {
            Some(at) => Kind::PastRead { range, at, query, result: Ok(Selection::default()) },
            None => Kind::Read { range, query },
        })
    }

    /// Writes a key. `None` keeps the value or the lease, and then the key must exist.
    pub fn put(key: Key, value: Option<Value>, lease: Option<u64>, wants_previous: bool) -> Self {
        Self(Kind::Put { key, value, lease, keeps_lease: lease.is_none(), wants_previous })
    }

    /// Deletes the keys of a range.
    pub fn delete(range: KeyRange, wants_previous: bool) -> Self {
        Self(Kind::Delete { range, wants_previous })
    }

    /// Executes an inner transaction.
    pub fn transaction(inner: Request) -> Self {
        Self(Kind::Transaction(inner))
    }
}

impl Request {
    /// Creates a transaction that executes `then` if all comparisons are true.
    pub fn new(comparisons: Vec<Comparison>, then: Vec<Step>, otherwise: Vec<Step>) -> Self {
        Self { comparisons, then, otherwise }
    }

    /// See [`Transaction::has_duplicate_key`].
    pub fn has_duplicate_key(&self) -> bool {
        let may_have = |steps: &[Step]| matches!(steps, [Step(Kind::Transaction(_))] | [_, _, ..]);
        (may_have(&self.then) || may_have(&self.otherwise))
            && self
                .plan(Plan { writes: true, page_keys: 1, omits_values: false })
                .has_duplicate_key()
    }

    /// Returns the size of the keys and values that the larger branch puts. `None` if no branch has a put.
    pub fn put_bytes(&self) -> Option<usize> {
        let of_step = |kind: &Kind| {
            let Kind::Put { key, value, .. } = kind else { return None };
            Some(key.bytes().len() + value.as_ref().map_or(0, |value| value.bytes.len()))
        };
        self.fold(&of_step, |a, b| a.into_iter().chain(b).reduce(Add::add), Option::max)
    }

    /// Returns the keys that any branch puts.
    pub fn put_keys(&self) -> Vec<Key> {
        let of_step = |kind: &Kind| {
            if let Kind::Put { key, .. } = kind { vec![key.clone()] } else { Vec::new() }
        };
        let append = |mut keys: Vec<Key>, others| {
            keys.extend(others);
            keys
        };
        self.fold(&of_step, append, append)
    }

    /// Returns whether a step of any branch passes the test, also in inner transactions.
    pub(super) fn any(&self, test: &impl Fn(&Kind) -> bool) -> bool {
        self.fold(test, BitOr::bitor, BitOr::bitor)
    }

    /// Combines a value of each step: with `both` within a branch, and with `either` for the two branches of a transaction.
    fn fold<T: Default>(
        &self,
        of_step: &impl Fn(&Kind) -> T,
        both: fn(T, T) -> T,
        either: fn(T, T) -> T,
    ) -> T {
        let value = |Step(kind): &Step| match kind {
            Kind::Transaction(inner) => inner.fold(of_step, both, either),
            kind => of_step(kind),
        };
        let of_branch = |steps: &[Step]| steps.iter().map(value).fold(T::default(), both);
        either(of_branch(&self.then), of_branch(&self.otherwise))
    }

    /// Returns the steps of all branches, with the steps of each inner transaction in its place.
    pub(super) fn leaves(&mut self) -> Vec<&mut Kind> {
        let mut leaves = Vec::new();
        for Step(kind) in self.then.iter_mut().chain(&mut self.otherwise) {
            match kind {
                Kind::Transaction(inner) => leaves.extend(inner.leaves()),
                kind => leaves.push(kind),
            }
        }
        leaves
    }

    pub(super) fn into_branch(self, succeeded: bool) -> Vec<Step> {
        if succeeded { self.then } else { self.otherwise }
    }

    pub(super) fn plan(&self, plan: Plan) -> Transaction {
        let branch = |steps: &[Step]| {
            let mut operations = Vec::with_capacity(steps.len());
            steps.iter().for_each(|Step(kind)| kind.add_operations(plan, &mut operations));
            operations
        };
        let (then, otherwise) = (branch(&self.then), branch(&self.otherwise));
        Transaction { comparisons: self.comparisons.clone(), then, otherwise }
    }

    /// Returns the revision and the error of the first failed read in the selected branches. `result` belongs to a plan
    /// without writes.
    pub(super) fn first_failed_read(
        &self,
        result: &TransactionResult,
    ) -> Option<(Revision, &Error)> {
        let mut inner_results = result.results.iter().filter_map(|result| match result {
            OperationResult::Write(WriteResult::Transaction(inner)) => Some(inner),
            _ => None,
        });
        let steps = if result.succeeded { &self.then } else { &self.otherwise };
        steps.iter().find_map(|Step(kind)| match kind {
            Kind::PastRead { at, result: Err(error), .. } => Some((*at, error)),
            Kind::Transaction(inner) => inner.first_failed_read(inner_results.next()?),
            _ => None,
        })
    }
}

impl Kind {
    pub(super) fn is_write(&self) -> bool {
        matches!(self, Self::Put { .. } | Self::Delete { .. })
    }

    pub(super) fn reads_only_keys(&self) -> bool {
        matches!(self, Self::Read { query, .. } if !query.needs_values())
    }

    pub(super) fn needs_preparation(&self) -> bool {
        matches!(self, Self::PastRead { .. } | Self::Put { keeps_lease: true, .. })
    }

    /// Returns whether the step needs the previous record in the result of its write.
    pub(super) fn needs_record(&self) -> bool {
        match self {
            Self::Put { wants_previous, .. } => *wants_previous,
            Self::Delete { range, wants_previous } => *wants_previous && range.as_key().is_some(),
            Self::Read { .. } | Self::PastRead { .. } | Self::Transaction(_) => false,
        }
    }

    fn add_operations(&self, plan: Plan, operations: &mut Vec<Operation>) {
        let read = |range: &KeyRange, keys_only| {
            let limit = if range.as_key().is_some() { 1 } else { plan.page_keys };
            Operation::Read(List { range: range.clone(), limit, keys_only, ..List::default() })
        };
        match self {
            Self::Read { range, .. } => {
                operations.push(read(range, plan.omits_values && self.reads_only_keys()))
            }
            Self::Transaction(inner) => operations.push(nest(inner.plan(plan))),
            _ if !plan.writes => {}
            Self::PastRead { result, .. } => {
                operations.extend(result.is_err().then_some(Operation::ABORT));
            }
            Self::Put { key, value, lease: known, keeps_lease, .. } => {
                let lease = known.unwrap_or_default();
                let put = Operation::Write(match value {
                    Some(value) => Write::Put { key: key.clone(), value: value.clone(), lease },
                    None => Write::SetLease { key: key.clone(), lease },
                });
                let is_guarded = *keeps_lease && known.is_some();
                operations.push(if is_guarded { if_leased(key, lease, put) } else { put });
            }
            Self::Delete { range, wants_previous } => match range.as_key() {
                Some(key) => operations.push(Operation::Write(Write::Delete { key })),
                None => {
                    operations.extend(wants_previous.then(|| read(range, false)));
                    operations.push(Operation::Write(Write::DeleteRange { range: range.clone() }));
                }
            },
        }
    }
}

/// Returns an operation that fails if the key does not exist, and aborts if the key has another lease.
fn if_leased(key: &Key, lease: u64, put: Operation) -> Operation {
    let compare = |relation, field| Comparison { range: KeyRange::single(key), relation, field };
    let require_key = Operation::Write(Write::SetLease { key: key.clone(), lease: 0 });
    nest(Transaction {
        comparisons: vec![
            compare(Relation::Greater, Field::Version(0)),
            compare(Relation::Equal, Field::Lease(lease)),
        ],
        then: vec![put],
        otherwise: vec![require_key, Operation::ABORT],
    })
}

fn nest(transaction: Transaction) -> Operation {
    Operation::Write(Write::Transaction(Box::new(transaction)))
}
