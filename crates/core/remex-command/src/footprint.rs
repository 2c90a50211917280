//! [`Footprint`]: what an operation touches, as a flat sequence.
//!
//! Permissions, quotas, limits, the audit log and the bounds on work all ask which keys and leases an [`Op`](crate::Op)
//! uses, and how. They read its footprint, so none of them needs a `match` on the operation, and a new operation gets all
//! checks by describing itself once.
//!
//! Each item is a [`Touch`]: an [`Action`] with its [`Keys`]. For example, "if `a` has the version 1, put `b`, otherwise
//! delete `c`" has the footprint `Compare a`, `Branch`, `Put b`, `Delete c`.
//!
//! A footprint borrows from its operation. Every write creates several, so only nested transactions allocate memory.

#![warn(clippy::wildcard_enum_match_arm)]

use std::slice::Iter;

use bytes::Bytes;

use crate::auth::{LeaseUse, RuleChange};
use crate::{
    AdminWrite, Comparison, Condition, DeleteStep, Field, Guard, Key, KeyRange, List, Predicate,
    SettingChange, SettingId, Transaction, Value, Visit, Walk, Write,
};

/// Upper bound for the encoded size of a comparison or an operation of a transaction without its keys and values, in bytes.
const ITEM_BYTES: usize = 32;

/// One thing that an operation touches.
#[derive(Clone, Copy, Debug)]
pub struct Touch<'a> {
    /// The kind of access.
    pub action: Action<'a>,
    /// The keys that the action reads or changes.
    pub keys: Keys<'a>,
    /// The lease that a key gets, or that is granted, renewed or revoked. Otherwise 0.
    pub lease: u64,
    /// Size of the keys and values in the request. Each part of a transaction adds a constant, so that parts without data
    /// also count.
    pub bytes: usize,
    /// Whether this is a part of a transaction. The [`Action::Branch`] of the outermost transaction is not.
    pub is_nested: bool,
}

/// The verb of a [`Touch`].
#[derive(Clone, Copy, Debug)]
pub enum Action<'a> {
    /// Checks a condition on a key.
    Check(&'a Predicate),
    /// Checks that a range has not changed.
    Guard(&'a Guard),
    /// Compares a range for the next [`Action::Branch`].
    Compare(&'a Comparison),
    /// Marks the point at which a transaction has made all its comparisons, and selects a branch. See [`Footprint::select`].
    Branch,
    /// Fails the whole transaction, so that nothing is written.
    Abort,
    /// Returns the keys of a range.
    Read(&'a List),
    /// Sets the value and the lease of a key.
    Put(&'a Value),
    /// Sets the lease of a key, and keeps its value.
    SetLease,
    /// Deletes a key or a range.
    Delete,
    /// Names the whole range of a delete in steps. The deletes of this step follow.
    DeleteInSteps,
    /// Creates a lease.
    Grant,
    /// Restarts the time to live of a lease.
    Renew,
    /// Ends a lease, and deletes its keys.
    Revoke,
    /// Stores the value of a setting for a prefix, or removes it with `None`. The empty prefix stands for all keys.
    Configure(SettingId, &'a Bytes, Option<u64>),
    /// Stores the value of a setting unless it already has one.
    Initialize(SettingId, u64),
    /// Changes users, roles or tokens.
    ChangeRules(&'a RuleChange),
    /// Changes a quota, or adds an audit record.
    Admin(&'a AdminWrite),
    /// Writes any keys and leases, without regard to quotas.
    Import,
    /// Any other administration. It needs the permission `admin` for its keys, or the role root if it has no keys.
    Manage,
}

/// The keys of a [`Touch`]. One key is not a range here, because the end of that range would need an allocation.
#[derive(Clone, Copy, Debug)]
pub enum Keys<'a> {
    /// The action names no key.
    None,
    /// One key.
    One(&'a Key),
    /// A range, which may cover only one key.
    Range(&'a KeyRange),
}

/// A value that an operation stores.
#[derive(Clone, Copy, Debug)]
pub struct Put<'a> {
    /// The key that gets the value.
    pub key: &'a Key,
    /// The new value.
    pub value: &'a Value,
    /// The lease that the key gets, or 0.
    pub lease: u64,
}

impl<'a> Keys<'a> {
    pub(crate) fn contain(self, key: &[u8]) -> bool {
        match self {
            Self::None => false,
            Self::One(own) => own.as_bytes() == key,
            Self::Range(range) => range.contains(key),
        }
    }

    /// Returns the key, or the start of the range.
    pub fn start(self) -> Option<&'a Bytes> {
        match self {
            Self::None => None,
            Self::One(key) => Some(key.bytes()),
            Self::Range(range) => Some(&range.start),
        }
    }
}

impl<'a> Touch<'a> {
    /// Returns whether the action permanently needs disk space. Deletes free it.
    pub fn needs_disk_space(self) -> bool {
        let imports_data = matches!(self.action, Action::Import) && self.bytes > 0;
        imports_data || matches!(self.action, Action::Put(_) | Action::SetLease)
    }

    /// Returns whether the action replaces or deletes the records of its keys.
    pub fn changes_keys(self) -> bool {
        matches!(self.action, Action::Put(_) | Action::SetLease | Action::Delete)
    }

    /// Returns whether the action changes settings, users or quotas, or adds an audit record.
    pub fn is_administrative(self) -> bool {
        use Action::{Admin, ChangeRules, Configure};
        !self.is_nested && matches!(self.action, Configure(..) | ChangeRules(_) | Admin(_))
    }

    /// Returns whether the audit log records the action, whatever the settings are.
    pub fn is_audited(self) -> bool {
        self.is_administrative() || matches!(self.action, Action::Manage)
    }

    /// Returns the lease for which the sender needs a permission, and what the action does with it.
    pub(crate) fn lease_use(self) -> Option<(u64, LeaseUse)> {
        // The log stores an abort as a renewal, so earlier releases check it like one, and all nodes must decide alike.
        if matches!(self.action, Action::Renew | Action::Revoke | Action::Abort) {
            return Some((self.lease, LeaseUse::Control));
        }
        if self.changes_keys() && self.lease != 0 {
            return Some((self.lease, LeaseUse::Attach));
        }
        None
    }

    pub(crate) fn as_put(self) -> Option<Put<'a>> {
        let Self { action: Action::Put(value), keys: Keys::One(key), lease, .. } = self else {
            return None;
        };
        Some(Put { key, value, lease })
    }

    pub(crate) fn new(action: Action<'a>) -> Self {
        Self { action, keys: Keys::None, lease: 0, bytes: 0, is_nested: false }
    }

    pub(crate) fn key(action: Action<'a>, key: &'a Key) -> Self {
        Self { keys: Keys::One(key), bytes: key.bytes().len(), ..Self::new(action) }
    }

    pub(crate) fn range(action: Action<'a>, range: &'a KeyRange) -> Self {
        Self { keys: Keys::Range(range), bytes: range.data_bytes(), ..Self::new(action) }
    }

    pub(crate) fn put(key: &'a Key, value: &'a Value, lease: u64) -> Self {
        let touch = Self::key(Action::Put(value), key).plus_bytes(value.bytes.len());
        Self { lease, ..touch }
    }

    pub(crate) fn plus_bytes(self, bytes: usize) -> Self {
        Self { bytes: self.bytes + bytes, ..self }
    }

    /// Marks the touch as a part of a transaction.
    pub(crate) fn nested(self) -> Self {
        Self { is_nested: true, ..self.plus_bytes(ITEM_BYTES) }
    }

    fn of_condition(Condition { key, test }: &'a Condition) -> Self {
        let bytes = if let Predicate::Value(value) = test { value.len() } else { 0 };
        Self::key(Action::Check(test), key).plus_bytes(bytes)
    }

    pub(crate) fn of_comparison(comparison: &'a Comparison) -> Self {
        let bytes = match &comparison.field {
            Field::Value(value) => value.len(),
            Field::Json { pointer, operand } => pointer.len() + operand.len(),
            Field::CreateRevision(_)
            | Field::ModRevision(_)
            | Field::Version(_)
            | Field::Lease(_) => 0,
        };
        Self::range(Action::Compare(comparison), &comparison.range).plus_bytes(bytes).nested()
    }

    pub(crate) fn of_read(list: &'a List) -> Self {
        Self::range(Action::Read(list), &list.range).nested()
    }

    #[inline]
    pub(crate) fn of_write(write: &'a Write) -> Self {
        match *write {
            Write::Put { ref key, ref value, lease } => Self::put(key, value, lease),
            Write::SetLease { ref key, lease } => {
                Self { lease, ..Self::key(Action::SetLease, key) }
            }
            Write::Delete { ref key } => Self::key(Action::Delete, key),
            Write::DeleteRange { ref range } => Self::range(Action::Delete, range),
            Write::Transaction(_) => Self::new(Action::Branch),
            Write::GrantLease { lease, .. } => Self { lease, ..Self::new(Action::Grant) },
            Write::RenewLease { lease } => Self { lease, ..Self::new(Action::Renew) },
            Write::RevokeLease { lease } => Self { lease, ..Self::new(Action::Revoke) },
            Write::Set { setting, ref prefix, value } => {
                Self::new(Action::Configure(setting.id(), prefix, value))
            }
            Write::SetFirst { setting, value } => {
                Self::new(Action::Initialize(setting.id(), value))
            }
            Write::Auth(ref change) => Self::new(Action::ChangeRules(change)),
            Write::Admin(ref write) => Self::new(Action::Admin(write)),
        }
    }
}

/// Iterates over the touches of an operation in the order of their execution. It visits both branches of each transaction,
/// unless the caller [selects](Self::select) one.
///
/// Each field is one source of touches. An operation fills those that it needs, and the iterator empties them in this order.
#[derive(Clone, Debug, Default)]
pub struct Footprint<'a> {
    conditions: Iter<'a, Condition>,
    step: Option<&'a DeleteStep>,
    settings: Iter<'a, SettingChange>,
    /// The remaining comparisons of the transaction that has just begun.
    comparisons: Iter<'a, Comparison>,
    /// The [`Action::Branch`] after these comparisons, a guard, or the only touch of a simple operation.
    single: Option<Touch<'a>>,
    /// The position in the current transaction.
    walk: Walk<'a>,
    writes: Iter<'a, Write>,
}

impl<'a> Footprint<'a> {
    /// Returns the part of a footprint that these writes make up.
    #[inline]
    pub fn of_writes(writes: &'a [Write]) -> Self {
        Self { writes: writes.iter(), ..Self::default() }
    }

    /// Returns the footprint of a transaction.
    pub fn of_transaction(transaction: &'a Transaction) -> Self {
        Self { walk: Walk::new(transaction), ..Self::default() }
    }

    pub(crate) fn of_guarded(guard: &'a Guard, writes: &'a [Write]) -> Self {
        let single = Some(Touch::range(Action::Guard(guard), &guard.range));
        Self { single, writes: writes.iter(), ..Self::default() }
    }

    pub(crate) fn of_settings(changes: &'a [SettingChange]) -> Self {
        Self { settings: changes.iter(), ..Self::default() }
    }

    /// Puts conditions and the range of a step first, so that a denial names the range and not an existing key.
    #[inline]
    pub(crate) fn after(self, conditions: &'a [Condition], step: Option<&'a DeleteStep>) -> Self {
        Self { conditions: conditions.iter(), step, ..self }
    }

    /// Continues with only one branch of a transaction. Call it directly after an [`Action::Branch`].
    pub fn select(&mut self, succeeded: bool) {
        self.walk.select(succeeded);
    }

    /// Makes the comparisons of a transaction the next touches, followed by its [`Action::Branch`].
    fn begin_transaction(&mut self, transaction: &'a Transaction) {
        let branch = Touch::new(Action::Branch);
        let is_inner = self.walk.outer().len() > 0;
        self.comparisons = transaction.comparisons.iter();
        self.single = Some(if is_inner { branch.nested() } else { branch });
    }
}

impl<'a> From<Touch<'a>> for Footprint<'a> {
    fn from(touch: Touch<'a>) -> Self {
        Self { single: Some(touch), ..Self::default() }
    }
}

impl<'a> Iterator for Footprint<'a> {
    type Item = Touch<'a>;

    #[inline]
    fn next(&mut self) -> Option<Touch<'a>> {
        if let Some(condition) = self.conditions.next() {
            return Some(Touch::of_condition(condition));
        }
        if let Some(step) = self.step.take() {
            return Some(Touch::range(Action::DeleteInSteps, &step.range));
        }
        if let Some(SettingChange { setting, prefix, value, .. }) = self.settings.next() {
            return Some(Touch::new(Action::Configure(*setting, prefix, *value)));
        }
        // The start of a transaction refills earlier sources, so the search begins again until it finds a touch.
        loop {
            if let Some(comparison) = self.comparisons.next() {
                return Some(Touch::of_comparison(comparison));
            }
            if self.single.is_some() {
                return self.single.take();
            }
            match self.walk.next() {
                Some(Visit::Begin(transaction)) => self.begin_transaction(transaction),
                Some(Visit::Otherwise(_) | Visit::End) => {}
                Some(Visit::Read(list)) => return Some(Touch::of_read(list)),
                Some(Visit::Write(write)) => return Some(Touch::of_write(write).nested()),
                Some(Visit::Abort) => return Some(Touch::new(Action::Abort).nested()),
                // No transaction is open, so the next write follows. It may begin another one.
                None => {
                    let write = self.writes.next()?;
                    let Write::Transaction(transaction) = write else {
                        return Some(Touch::of_write(write));
                    };
                    self.walk = Walk::new(transaction);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Operation, Relation};

    #[test]
    fn footprint_has_both_branches_unless_one_is_selected() {
        let delete = |key: &str| Write::Delete { key: key.into() };
        let nest = |key: &'static str, then: Vec<Write>, otherwise| {
            let range = KeyRange::prefix(key);
            let field = Field::Version(0);
            Write::Transaction(Box::new(Transaction {
                comparisons: vec![Comparison { range, relation: Relation::Equal, field }],
                then: then.into_iter().map(Operation::Write).collect(),
                otherwise: vec![Operation::Write(otherwise)],
            }))
        };
        let inner = nest("b", vec![delete("c")], delete("d"));
        let writes = [nest("a", vec![inner, delete("e")], delete("f")), delete("g")];
        for (branches, expected) in
            [(&[][..], "abcdefg"), (&[true, false], "abdeg"), (&[false], "afg")]
        {
            let mut footprint = Footprint::of_writes(&writes);
            let mut branches = branches.iter();
            let mut keys: Vec<u8> = Vec::new();
            while let Some(touch) = footprint.next() {
                keys.extend(touch.keys.start().into_iter().flatten());
                if let Action::Branch = touch.action
                    && let Some(succeeded) = branches.next()
                {
                    footprint.select(*succeeded);
                }
            }
            assert_eq!(keys, expected.as_bytes());
        }
    }
}
