//! [`Op`]: the operations in the log, and [`Applied`]: their results.
//!
//! Every change of the store is an `Op`. The node that receives a request checks the operation against its limits, and
//! proposes it. Once its log entry is committed, every node applies it and computes the same `Applied`.
//!
//! An operation answers three questions about itself, each with a `match` that a new variant must extend:
//!
//! - [`Op::footprint`]: which keys and leases does it touch? Permissions, quotas and the audit log follow from that.
//! - [`Op::since`]: which cluster version does it need? A member of an older release could not apply it.
//! - `Op::admit`: is it within the limits for requests? Only the receiving node asks, because nodes may have different
//!   limits, but must apply the same entries.
//!
//! A client can give its request an *idempotency key*. A retry with the same key gets the stored result, and is not applied again.

#![warn(clippy::wildcard_enum_match_arm)]

use crate::auth::RuleChange;
use crate::backup::BackupWrite;
use crate::mirror::MirrorWrite;
use crate::{
    Action, AdminWrite, ClusterVersion, Condition, DeleteStep, Error, Failure, Footprint, Guard,
    Import, Key, KeyRange, Limits, MaintenanceWrite, Put, Replacement, Revision, SettingChange,
    Touch, Transaction, TransactionResult, Value, Write, WriteResult,
};

/// The operation of a [`Proposal`](crate::Proposal). An enum is as large as its largest variant, so rare ones are boxed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    /// Changes keys and leases at one revision.
    Writes {
        /// Nothing is written unless all of them hold.
        conditions: Vec<Condition>,
        /// The writes are applied in order. The log format allows any mix, so apply must handle every kind.
        writes: Vec<Write>,
    },
    /// Deletes some keys of a large range.
    DeleteStep {
        /// The request to which the step belongs.
        step: Box<DeleteStep>,
        /// A delete for each key.
        writes: Vec<Write>,
    },
    /// Queues the delete of all keys that a range has now, for `Op::ContinueDelete`. Its encoding has no idempotency key.
    QueueDelete(Box<KeyRange>),
    /// Deletes the next keys of the oldest queued delete. Its encoding has no idempotency key.
    ContinueDelete {
        /// The step ends after this number of keys, including those that it keeps.
        keys_max: u32,
    },
    /// Applies the branch that the comparisons select.
    Transaction(Box<Transaction>),
    /// One attempt to write a value that was computed from the stored one: see [`Update`](crate::Update).
    Update {
        /// A hash of the request, which all attempts share.
        fingerprint: u64,
        /// The new value. `None` ends a failed request, so that no delayed attempt is applied.
        put: Option<Box<Replacement>>,
    },
    /// Changes keys at one revision if a range has not changed.
    Guarded {
        /// The range and its expected state.
        guard: Box<Guard>,
        /// Puts and deletes.
        writes: Vec<Write>,
    },
    /// Changes one or more settings of the cluster.
    Settings(Vec<SettingChange>),
    /// Changes users, roles or tokens. It ignores an idempotency key.
    Auth(Box<RuleChange>),
    /// Changes a quota, or adds an audit record.
    Admin(Box<AdminWrite>),
    /// Changes an alarm, or the compaction mark: the revision at which clients have compacted the history. Its encoding has no
    /// idempotency key.
    Maintenance(MaintenanceWrite),
    /// Adds keys and leases from another store.
    Import(Box<Import>),
    /// Advances or ends a mirror of etcd. Its encoding has no idempotency key.
    Mirror(Box<MirrorWrite>),
    /// Erases the earlier values of a key. Its encoding has no idempotency key.
    Forget(Key),
    /// Changes the schedule or a job of the backups. Its encoding has no idempotency key.
    Backup(Box<BackupWrite>),
    /// A combination that no API sends, but that the log format allows.
    Irregular(Box<Irregular>),
}

/// An operation with conditions or a delete step for which its variant has no field.
///
/// The released [`Command`](crate::Command) can combine any writes with conditions and a step. So a program that embeds a
/// node can propose such a combination, and all releases must apply it alike.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Irregular {
    /// Conditions that must hold. [`Op::Auth`], [`Op::Update`] and [`Op::Import`] ignore them, but their sender still needs
    /// the permission to read their keys.
    pub conditions: Vec<Condition>,
    /// The range delete of which the operation is a step. The same three operations ignore it.
    pub step: Option<DeleteStep>,
    /// The operation itself, without conditions or a step of its own.
    pub op: Op,
}

/// What an [`Op`] has done. All nodes compute the same result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Applied {
    /// Keys or leases were written, with one result for each write.
    Written(Vec<WriteResult>),
    /// The number of keys that the steps of a range delete or of a revoke have deleted so far.
    Deleted(u64),
    /// The delete was queued with this number.
    DeleteQueued(u64),
    /// A branch of the transaction was applied.
    Transaction(TransactionResult),
    /// The number of settings that were changed.
    SettingsChanged(usize),
    /// Users, roles or tokens were changed.
    RulesChanged,
    /// A quota was set or removed.
    QuotaChanged,
    /// A record was added to the audit log.
    Audited,
    /// The compaction mark or the alarm has the requested state.
    Maintained {
        /// False if it had this state before.
        has_changed: bool,
    },
    /// The step of the import, or the change of the mirror, was applied.
    Imported,
    /// The earlier values of the key were erased.
    Forgotten,
    /// The change of the backups was recorded.
    BackupsChanged,
    /// An earlier attempt of the request was applied, and has stored these results.
    Repeated(Vec<WriteResult>),
    /// Nothing was written.
    Declined(Declined),
}

/// Why an [`Op`] has written nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Declined {
    /// A condition did not hold, or the key of an update no longer has the state from which the value was computed.
    Condition {
        /// Position of the first such condition, from 0.
        position: usize,
        /// Revision of the last write to its key, if the key exists.
        current: Option<Revision>,
    },
    /// Another request has used the same idempotency key.
    KeyReused,
    /// The selected branch of a transaction has an [`Action::Abort`].
    Aborted,
    /// A write is impossible, or the rules of the cluster forbid it.
    Failed(Failure),
}

impl Op {
    /// Writes nothing. Its entry advances the clock of the leases, and shows that the cluster can commit.
    pub const NOTHING: Self = Self::writes(Vec::new());

    /// Returns writes of keys and leases without conditions.
    pub const fn writes(writes: Vec<Write>) -> Self {
        Self::Writes { conditions: Vec::new(), writes }
    }

    /// Returns the put of one key without a lease.
    pub fn put(key: Key, value: Value) -> Self {
        Self::writes(vec![Write::Put { key, value, lease: 0 }])
    }

    /// Returns everything that the operation touches. `after` puts the conditions and the range of a delete step before the writes.
    #[inline]
    pub fn footprint(&self) -> Footprint<'_> {
        match self {
            Self::Writes { conditions, writes } => {
                Footprint::of_writes(writes).after(conditions, None)
            }
            Self::DeleteStep { step, writes } => {
                Footprint::of_writes(writes).after(&[], Some(step))
            }
            Self::QueueDelete(range) => Touch::range(Action::DeleteInSteps, range).into(),
            Self::Transaction(transaction) => Footprint::of_transaction(transaction),
            Self::Update { put: None, .. } => Footprint::default(),
            Self::Update { put: Some(put), .. } => {
                Touch::put(&put.key, &put.value, put.lease).into()
            }
            Self::Guarded { guard, writes } => Footprint::of_guarded(guard, writes),
            Self::Settings(changes) => Footprint::of_settings(changes),
            Self::Auth(change) => Touch::new(Action::ChangeRules(change)).into(),
            Self::Admin(write) => Touch::new(Action::Admin(write)).into(),
            Self::Maintenance(_) | Self::Backup(_) | Self::ContinueDelete { .. } => {
                Touch::new(Action::Manage).into()
            }
            Self::Import(import) => {
                Touch::new(Action::Import).plus_bytes(import.data_bytes()).into()
            }
            Self::Mirror(write) => Touch::new(Action::Import).plus_bytes(write.data_bytes()).into(),
            Self::Forget(key) => Touch::key(Action::Manage, key).into(),
            Self::Irregular(irregular) => {
                let Irregular { conditions, step, op } = &**irregular;
                op.footprint().after(conditions, step.as_ref())
            }
        }
    }

    /// Returns the values that the operation stores, in all branches. Those of a mirror are left out, because it must stay
    /// equal to etcd.
    pub fn puts(&self) -> impl Iterator<Item = Put<'_>> {
        // The footprint of an import has only its total size.
        let changes =
            if let Self::Import(import) = self.regular() { &import.changes[..] } else { &[] };
        let imported = changes.iter().filter_map(|change| {
            let record = change.record.as_ref()?;
            Some(Put { key: &change.key, value: &record.value, lease: record.lease })
        });
        self.footprint().filter_map(Touch::as_put).chain(imported)
    }

    /// Returns the first cluster version whose members all know the operation.
    pub fn since(&self) -> ClusterVersion {
        let version = self.format_since();
        if self.has_huge_values() {
            return version.max(ClusterVersion::HUGE_VALUES);
        }
        version
    }

    /// Returns whether the operation stores a value above [`Limits::VALUE_BYTES_CEILING`] in any branch, or raises a limit
    /// so that it allows one. That size, and `ordinary_max` for a setting, are the highest that need no newer cluster version.
    fn has_huge_values(&self) -> bool {
        let is_huge = |value: &Value| value.bytes.len() > Limits::VALUE_BYTES_CEILING;
        // The footprint of an import has only its total size.
        if let Self::Import(import) = self.regular() {
            let mut records = import.changes.iter().filter_map(|change| change.record.as_ref());
            return records.any(|record| is_huge(&record.value));
        }
        self.footprint().any(|Touch { action, .. }| {
            if let Action::Configure(setting, _, Some(value)) | Action::Initialize(setting, value) =
                action
            {
                return value > Limits::ordinary_max(setting);
            }
            matches!(action, Action::Put(value) if is_huge(value))
        })
    }

    /// Returns the first cluster version whose members can all decode the operation.
    fn format_since(&self) -> ClusterVersion {
        match self {
            Self::Writes { conditions, writes } => {
                newest(conditions, Condition::since).max(newest(writes, Write::since))
            }
            Self::DeleteStep { writes, .. } => newest(writes, Write::since),
            Self::QueueDelete(_) | Self::ContinueDelete { .. } => ClusterVersion::QUEUED_DELETES,
            Self::Transaction(_) => ClusterVersion::LEASES,
            Self::Admin(write) => write.since(),
            Self::Settings(changes) => {
                newest(changes, |change| ClusterVersion(change.setting.since()))
            }
            Self::Auth(change) => change.cluster_version(),
            Self::Maintenance(_) | Self::Import(_) => ClusterVersion::MAINTENANCE,
            Self::Update { .. } | Self::Guarded { .. } | Self::Forget(_) => ClusterVersion::UPDATES,
            Self::Backup(write) => write.cluster_version(),
            Self::Mirror(_) => ClusterVersion::MIRRORS,
            Self::Irregular(irregular) => {
                newest(&irregular.conditions, Condition::since).max(irregular.op.since())
            }
        }
    }

    /// Checks the operation against the limits of the node that receives it.
    ///
    /// The last argument of `admit_footprint` is the number of writes. If there are several, an error names the position of its write.
    pub(crate) fn admit(&self, limits: &Limits) -> Result<(), Error> {
        match self {
            Self::Writes { conditions, writes } => limits.admit_batch(conditions, writes),
            Self::DeleteStep { writes, .. } => limits.admit_batch(&[], writes),
            Self::QueueDelete(_) | Self::ContinueDelete { .. } => {
                limits.admit_footprint(self.footprint(), 1)
            }
            Self::Transaction(transaction) => limits.admit_transaction(transaction),
            Self::Update { .. } => limits.admit_footprint(self.footprint(), 1),
            Self::Guarded { guard, writes } => limits.admit_guarded(guard, writes),
            Self::Settings(changes) => limits.admit_settings(changes),
            Self::Import(import) => import.check(limits),
            Self::Mirror(write) => write.check(limits),
            Self::Forget(key) => limits.admit_key(key),
            // A low limit must not block the administration, which has its own limits.
            Self::Auth(_) | Self::Maintenance(_) | Self::Backup(_) => Ok(()),
            Self::Admin(write) => write.admit(),
            Self::Irregular(irregular) => limits.admit_irregular(irregular),
        }
    }

    /// Returns the operation without the additions of [`Op::Irregular`].
    pub fn regular(&self) -> &Self {
        if let Self::Irregular(irregular) = self { &irregular.op } else { self }
    }

    /// Returns the writes of [`Op::Writes`] or [`Op::DeleteStep`], and none for other operations.
    pub fn as_writes(&self) -> &[Write] {
        match self.regular() {
            Self::Writes { writes, .. } | Self::DeleteStep { writes, .. } => writes,
            Self::QueueDelete(_)
            | Self::ContinueDelete { .. }
            | Self::Transaction(_)
            | Self::Update { .. }
            | Self::Guarded { .. }
            | Self::Settings(_)
            | Self::Auth(_)
            | Self::Admin(_)
            | Self::Maintenance(_)
            | Self::Import(_)
            | Self::Mirror(_)
            | Self::Forget(_)
            | Self::Backup(_)
            | Self::Irregular(_) => &[],
        }
    }

    /// Returns a transaction without writes, which needs no log entry.
    pub fn as_read(&self) -> Option<&Transaction> {
        let Self::Transaction(transaction) = self.regular() else { return None };
        if transaction.is_read_only() { Some(transaction) } else { None }
    }
}

impl Applied {
    /// Returns whether this attempt of the request was applied.
    pub fn has_taken_effect(&self) -> bool {
        !matches!(self, Self::Repeated(_) | Self::Declined(_))
    }
}

/// Returns the highest cluster version that one of the parts needs.
fn newest<T>(parts: &[T], since: impl Fn(&T) -> ClusterVersion) -> ClusterVersion {
    parts.iter().map(since).max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::{ImportedChange, Operation, Record, Setting, SettingId};

    /// Returns operations that store a value of this size, or allow one.
    fn with_value_bytes(bytes: usize) -> [Op; 5] {
        let value = Value::raw(vec![0; bytes]);
        let put = Write::Put { key: "k".into(), value: value.clone(), lease: 0 };
        let otherwise = vec![Operation::Write(put.clone())];
        let record = Record {
            create_revision: Revision(2),
            mod_revision: Revision(2),
            version: 1,
            lease: 0,
            owner: 0,
            time_ms: 0,
            value,
        };
        let changes = vec![ImportedChange::new("k".into(), Revision(2), Some(record))];
        let limit = bytes as u64;
        [
            Op::writes(vec![put]),
            Op::Transaction(Box::new(Transaction { comparisons: vec![], then: vec![], otherwise })),
            Op::Import(Box::new(Import { changes, ..Import::default() })),
            Op::writes(vec![Write::SetFirst { setting: Setting::ValueBytes, value: limit }]),
            Op::Settings(vec![SettingChange::new(
                SettingId::VALUE_BYTES,
                Bytes::new(),
                Some(limit),
            )]),
        ]
    }

    #[test]
    fn only_huge_values_and_their_limits_need_their_cluster_version() {
        let needs_version = |op: Op| op.since() >= ClusterVersion::HUGE_VALUES;
        let bytes = Limits::VALUE_BYTES_CEILING;
        assert_eq!(with_value_bytes(bytes).map(needs_version), [false; 5]);
        assert_eq!(with_value_bytes(bytes + 1).map(needs_version), [true; 5]);
    }
}
