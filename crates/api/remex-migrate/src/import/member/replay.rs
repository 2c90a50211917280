//! Applies the log entries that a database lacks, with the results that they have in etcd.
//!
//! etcd acknowledges a write once it is in the log, and commits its database only every 100 ms. The entries cannot go
//! through the API of Remex, whose limits and revisions of large deletes differ. So this is a small copy of etcd's state
//! machine, which changes an [`EtcdSnapshot`] in memory.
//!
//! - etcd checks a request only when it applies the entry, so the log also has refused requests. They have no effect here
//!   either, and are no error.
//! - A request that changes keys creates exactly one revision, however many keys it changes.
//! - An entry whose result is not certain is an error.
//!
//! `Log::applied` is the index of the last entry that the database has. As in etcd's API, the lease 0 means no lease, an empty
//! `range_end` (`&[]`) means the single key, and a read at the revision 0 reads the newest one.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::io;

use bytes::Bytes;
use remex_etcd::proto::{
    AlarmRequest, Compare, KeyValue, LeaseGrantRequest, PutRequest, RequestOp, TxnRequest,
    alarm_action, alarm_type, compare_result, compare_target,
};

use super::access::{Access, Sender, find_end, is_inverted};
use super::log::Log;
use super::request::{Action, Request};
use crate::import::EtcdSnapshot;
use crate::import::accounts::ROOT;

/// etcd refuses a longer time to live.
const TTL_MAX_S: i64 = 9_000_000_000;

/// An active alarm of etcd. It restricts the whole cluster, whichever member has raised it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Alarm {
    pub(super) kind: i32,
    pub(super) member_id: u64,
}

pub(super) type Alarms = BTreeSet<Alarm>;

/// Whether the replay knows what etcd has done with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    /// The request is applied, or etcd has refused it.
    Known,
    Unknown,
}

#[derive(Debug)]
pub(super) struct Replay<'a> {
    state: &'a mut EtcdSnapshot,
    alarms: Alarms,
    /// Whether an entry with an unknown effect counts as refused.
    pub(super) skips_unknown: bool,
    /// Whether the release of etcd is known to check every permission within a transaction.
    pub(super) checks_whole_transactions: bool,
    /// The pairs of a lease id and a key with that lease. This order finds the keys of a lease without a scan.
    leased: BTreeSet<(i64, Bytes)>,
}

impl<'a> Replay<'a> {
    pub(super) fn new(state: &'a mut EtcdSnapshot, alarms: Alarms) -> Self {
        let leased = state.leased_keys().collect();
        Self { state, alarms, skips_unknown: false, checks_whole_transactions: false, leased }
    }

    /// Applies the entry `applied` again if the keys prove that it has changed nothing. etcd 3.5.0 to 3.5.2 can store the
    /// index of an entry before its changes. An entry that really had no effect has none the second time either.
    pub(super) fn complete_applied(&mut self, log: &Log) -> io::Result<()> {
        let Some(entry) = log.entries.iter().find(|entry| entry.index == log.applied) else {
            return Ok(());
        };
        let Some(request) = Request::of(entry)? else { return Ok(()) };
        if !self.may_be_last_change(&request.operation())? {
            // An unknown effect is no error here, because the database claims to have this entry.
            self.apply(&request)?;
        }
        Ok(())
    }

    /// Applies all entries after `applied`.
    pub(super) fn run(mut self, log: &Log) -> io::Result<()> {
        let mut applied = log.applied;
        for entry in log.entries.iter().filter(|entry| entry.index > log.applied) {
            // An entry is missing, which the check after the loop reports.
            if entry.index - 1 != applied {
                break;
            }
            applied = entry.index;
            let Some(request) = Request::of(entry)? else { continue };
            let revision = self.state.revision;
            let is_unknown = self.apply(&request)? == Effect::Unknown;
            self.state.has_skipped_entry |= is_unknown;
            if is_unknown && !self.skips_unknown {
                return Err(io::Error::other(format!(
                    "the entry {applied} is only in the log, and only etcd can apply it, because it \
                     concerns users and permissions or has an unknown kind"
                )));
            }
            if self.state.revision > revision {
                self.state.writing_entries.push(entry.index);
            }
        }
        if applied < log.last.index {
            let text = format!("neither the database nor the log has the entry {}", applied + 1);
            return Err(io::Error::other(text));
        }
        // etcd has found that its members have different data, so this one may be wrong.
        if self.has_alarm(alarm_type::CORRUPT) {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "etcd has raised the alarm CORRUPT; replace the member that `etcdctl alarm list` \
                 names, and run `etcdctl alarm disarm`",
            ));
        }
        Ok(())
    }

    fn apply(&mut self, request: &Request) -> io::Result<Effect> {
        // The sender is the authenticated user in the entry. Without one, it has no permissions while users are enabled.
        let sender = request.sender.clone().unwrap_or_default();
        if let Some(change) = &request.account_change {
            let has_effect = change.has_effect(&sender, &self.state.accounts);
            return Ok(if has_effect { Effect::Unknown } else { Effect::Known });
        }
        let Some(action) = &request.action else { return Ok(Effect::Unknown) };
        match action {
            Action::Put(_) | Action::Delete(_) | Action::Txn(_) => {
                return self.change_keys(&sender, &request.operation());
            }
            Action::Compact(compaction) => self.compact(compaction.revision),
            Action::Grant(lease) => self.grant(lease),
            Action::Revoke(lease) => return self.revoke(&sender, lease.id),
            Action::Alarm(alarm) => self.change_alarm(alarm),
            // These change nothing that Remex adopts.
            Action::Range(_)
            | Action::CheckpointLeases(_)
            | Action::LogIn(_)
            | Action::GetAuthStatus(_)
            | Action::GetUser(_)
            | Action::ListUsers(_)
            | Action::ListRoles(_)
            | Action::GetRole(_)
            | Action::SetVersion(_)
            | Action::PublishMember(_)
            | Action::SetDowngrade(_)
            | Action::TestDowngrade(_) => {}
        }
        Ok(Effect::Known)
    }

    /// Applies a put, a delete or a transaction, unless etcd refuses it.
    fn change_keys(&mut self, sender: &Sender, op: &RequestOp) -> io::Result<Effect> {
        // Above its quota (alarm NOSPACE), etcd accepts deletes, but no put, not even in the branch that a transaction would skip.
        let has_put = match &op.request_txn {
            Some(txn) => branches(txn).any(|inner| inner.request_put.is_some()),
            None => op.request_put.is_some(),
        };
        let is_full = self.has_alarm(alarm_type::NOSPACE);
        if has_put && is_full {
            return Ok(Effect::Known);
        }
        // Only later releases also count the puts of nested transactions.
        let may_lack_space = is_full && has_any_put(op);
        let access = Access::of(sender, &self.state.accounts);
        if self.permits(&access, op) && !may_lack_space {
            self.execute(op)?;
            return Ok(Effect::Known);
        }
        // etcd may have applied a transaction that passes the checks which it always makes.
        let mut always_checked = op.clone();
        self.remove_uncertain_checks(&mut always_checked);
        if self.permits(&access, &always_checked)
            && self.plan(op)?.into_iter().any(|planned| self.changes_a_key(planned))
        {
            return Ok(Effect::Unknown);
        }
        Ok(Effect::Known)
    }

    /// Removes the parts of a transaction whose permissions etcd may not have checked.
    fn remove_uncertain_checks(&self, op: &mut RequestOp) {
        let Some(txn) = &mut op.request_txn else { return };
        // Only the start of an inverted range must always be permitted.
        let keep_start = |key: &Bytes, range_end: &mut Bytes| {
            if is_inverted(key, range_end) {
                range_end.clear();
            }
        };
        for compare in &mut txn.compare {
            keep_start(&compare.key, &mut compare.range_end);
        }
        for inner in txn.success.iter_mut().chain(&mut txn.failure) {
            if let Some(range) = &mut inner.request_range {
                keep_start(&range.key, &mut range.range_end);
            }
            if let Some(delete) = &mut inner.request_delete_range {
                keep_start(&delete.key, &mut delete.range_end);
            }
            if self.checks_whole_transactions {
                self.remove_uncertain_checks(inner);
                continue;
            }
            // Early releases check neither nested transactions, nor the lease and the previous value of a put.
            inner.request_txn = None;
            if let Some(put) = &mut inner.request_put {
                put.lease = 0;
                put.prev_kv = false;
            }
        }
    }

    fn changes_a_key(&self, op: &RequestOp) -> bool {
        match &op.request_delete_range {
            Some(delete) => self.range(&delete.key, &delete.range_end).next().is_some(),
            None => op.request_put.is_some(),
        }
    }

    fn compact(&mut self, revision: i64) {
        // etcd refuses a revision that is in the future, or already compacted.
        if revision <= self.state.revision && revision > self.state.compacted {
            self.state.compacted = revision;
        }
    }

    fn grant(&mut self, lease: &LeaseGrantRequest) {
        let is_refused = self.has_alarm(alarm_type::NOSPACE)
            || lease.id == 0
            || lease.ttl > TTL_MAX_S
            || self.state.leases.contains_key(&lease.id);
        if !is_refused {
            self.state.leases.insert(lease.id, lease.ttl);
        }
    }

    /// Deletes a lease, and all its keys in one revision, unless etcd refuses that.
    fn revoke(&mut self, sender: &Sender, lease: i64) -> io::Result<Effect> {
        let access = Access::of(sender, &self.state.accounts);
        if !self.may_use_lease(&access, lease) {
            // The token of root is outdated, which only early releases notice in a revoke.
            let is_root = self.state.accounts.has_role(&sender.user, ROOT.as_bytes());
            return Ok(if is_root { Effect::Unknown } else { Effect::Known });
        }
        // The store reaches this revision only if a key really changes.
        let revision = self.state.revision + 1;
        let keys: Vec<Bytes> = self.keys_of(lease).cloned().collect();
        for key in keys {
            self.delete(&key, &[], revision)?;
        }
        self.state.leases.remove(&lease);
        Ok(Effect::Known)
    }

    fn change_alarm(&mut self, request: &AlarmRequest) {
        let alarm = Alarm { kind: request.alarm, member_id: request.member_id };
        if request.action == alarm_action::ACTIVATE {
            self.alarms.insert(alarm);
        } else if request.action == alarm_action::DEACTIVATE {
            self.alarms.remove(&alarm);
        }
    }

    fn has_alarm(&self, kind: i32) -> bool {
        self.alarms.iter().any(|alarm| alarm.kind == kind)
    }

    /// Returns whether the sender may do everything that an operation names.
    fn permits(&self, access: &Access<'_>, op: &RequestOp) -> bool {
        // A write that returns the previous value also reads it.
        let may_change = |key: &[u8], end: &[u8], returns_previous: bool| {
            access.may_write(key, end) && (!returns_previous || access.may_read(key, end))
        };
        if let Some(range) = &op.request_range
            && !access.may_read(&range.key, &range.range_end)
        {
            return false;
        }
        if let Some(delete) = &op.request_delete_range
            && !may_change(&delete.key, &delete.range_end, delete.prev_kv)
        {
            return false;
        }
        if let Some(put) = &op.request_put
            && !(may_change(&put.key, &[], put.prev_kv) && self.may_use_lease(access, put.lease))
        {
            return false;
        }
        let Some(txn) = &op.request_txn else { return true };
        // etcd checks both branches, before it knows which one runs.
        let may_compare =
            txn.compare.iter().all(|compare| access.may_read(&compare.key, &compare.range_end));
        may_compare && branches(txn).all(|inner| self.permits(access, inner))
    }

    /// To revoke a lease or to add a key to it, the sender must be allowed to write all its keys.
    fn may_use_lease(&self, access: &Access<'_>, lease: i64) -> bool {
        matches!(access, Access::All) || self.keys_of(lease).all(|key| access.may_write(key, &[]))
    }

    fn keys_of(&self, lease: i64) -> impl Iterator<Item = &Bytes> {
        let from = self.leased.range((lease, Bytes::new())..);
        from.take_while(move |(id, _)| *id == lease).map(|(_, key)| key)
    }

    /// Returns whether some branch of an operation may have created the current revision. If none has, the database lacks
    /// the changes of the operation, or it had none.
    fn may_be_last_change(&self, op: &RequestOp) -> io::Result<bool> {
        if let Some(put) = &op.request_put {
            let Some(stored) = self.get(&put.key)? else { return Ok(false) };
            let has_value = put.ignore_value || stored.value == put.value;
            return Ok(stored.mod_revision == self.state.revision && has_value);
        }
        // After a delete, its range is empty.
        if let Some(delete) = &op.request_delete_range {
            return Ok(self.range(&delete.key, &delete.range_end).next().is_none());
        }
        // The transaction may have changed the keys that it compares, so its branch is unknown.
        if let Some(txn) = &op.request_txn {
            for inner in branches(txn) {
                if self.may_be_last_change(inner)? {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Returns the puts, deletes and reads that etcd runs for a permitted operation.
    fn plan<'o>(&self, op: &'o RequestOp) -> io::Result<Vec<&'o RequestOp>> {
        let mut selected = Vec::new();
        self.select(op, &mut selected)?;
        // One invalid operation makes etcd refuse the whole request, so all are checked before the first change.
        for op in &selected {
            if !self.is_valid(op)? {
                return Ok(Vec::new());
            }
        }
        Ok(selected)
    }

    /// Applies a permitted operation atomically.
    fn execute(&mut self, op: &RequestOp) -> io::Result<()> {
        let revision = self.state.revision + 1;
        for op in self.plan(op)? {
            if let Some(put) = &op.request_put {
                self.put(put, revision)?;
            } else if let Some(delete) = &op.request_delete_range {
                self.delete(&delete.key, &delete.range_end, revision)?;
            }
        }
        Ok(())
    }

    /// Evaluates all comparisons before the first change, and collects the operations of the selected branches.
    fn select<'o>(&self, op: &'o RequestOp, selected: &mut Vec<&'o RequestOp>) -> io::Result<()> {
        let Some(txn) = &op.request_txn else {
            selected.push(op);
            return Ok(());
        };
        let mut all_hold = true;
        for compare in &txn.compare {
            all_hold &= self.holds(compare)?;
        }
        let branch = if all_hold { &txn.success } else { &txn.failure };
        for inner in branch {
            self.select(inner, selected)?;
        }
        Ok(())
    }

    /// Returns whether all keys in the range of a comparison satisfy it.
    fn holds(&self, compare: &Compare) -> io::Result<bool> {
        let mut found = self.range(&compare.key, &compare.range_end).peekable();
        // etcd treats a missing key as one whose numbers are all 0. But it has no value, not even an empty one.
        if found.peek().is_none() {
            return Ok(
                compare.target != compare_target::VALUE && satisfies(&KeyValue::default(), compare)
            );
        }
        let mut all_satisfy = true;
        for kv in found {
            all_satisfy &= satisfies(&kv?, compare);
        }
        Ok(all_satisfy)
    }

    /// Returns false if an operation needs a lease, a key or a revision that does not exist.
    fn is_valid(&self, op: &RequestOp) -> io::Result<bool> {
        if let Some(put) = &op.request_put {
            if put.lease != 0 && !self.state.leases.contains_key(&put.lease) {
                return Ok(false);
            }
            // With these flags, a put keeps the current value or lease.
            if put.ignore_value || put.ignore_lease {
                return Ok(self.get(&put.key)?.is_some());
            }
            return Ok(true);
        }
        // A read changes nothing, but its failure also stops the writes of its transaction.
        if let Some(range) = &op.request_range {
            let readable = self.state.compacted..=self.state.revision;
            return Ok(range.revision == 0 || readable.contains(&range.revision));
        }
        Ok(true)
    }

    fn put(&mut self, put: &PutRequest, revision: i64) -> io::Result<()> {
        // A new key continues from the version 0, as if it had been created at this revision.
        let absent = KeyValue { create_revision: revision, ..KeyValue::default() };
        let old = self.get(&put.key)?.unwrap_or(absent);
        let lease = if put.ignore_lease { old.lease } else { put.lease };
        self.leased.remove(&(old.lease, put.key.clone()));
        if lease != 0 {
            self.leased.insert((lease, put.key.clone()));
        }
        self.state.revision = revision;
        self.state.insert(KeyValue {
            key: put.key.clone(),
            create_revision: old.create_revision,
            mod_revision: revision,
            version: old.version.saturating_add(1),
            value: if put.ignore_value { old.value } else { put.value.clone() },
            lease,
        });
        Ok(())
    }

    fn delete(&mut self, key: &[u8], range_end: &[u8], revision: i64) -> io::Result<()> {
        // Each round searches anew, so that a large range is never in memory as a whole.
        loop {
            let Some(kv) = self.range(key, range_end).next() else { return Ok(()) };
            let kv = kv?;
            self.state.revision = revision;
            self.state.remove(&kv.key);
            self.leased.remove(&(kv.lease, kv.key));
        }
    }

    fn get(&self, key: &[u8]) -> io::Result<Option<KeyValue>> {
        self.range(key, &[]).next().transpose()
    }

    fn range(&self, key: &[u8], range_end: &[u8]) -> impl Iterator<Item = io::Result<KeyValue>> {
        self.state.range(key, find_end(key, range_end))
    }
}

/// Returns whether an operation is a put, or has one at any depth.
fn has_any_put(op: &RequestOp) -> bool {
    op.request_put.is_some() || op.request_txn.iter().flat_map(branches).any(has_any_put)
}

/// Returns the operations of both branches.
fn branches(txn: &TxnRequest) -> impl Iterator<Item = &RequestOp> {
    txn.success.iter().chain(&txn.failure)
}

/// Evaluates a comparison for one key. etcd does not refuse an unknown target or result, and the last arms do what it
/// does with them.
fn satisfies(kv: &KeyValue, compare: &Compare) -> bool {
    let order = match compare.target {
        compare_target::VERSION => kv.version.cmp(&compare.version),
        compare_target::CREATE => kv.create_revision.cmp(&compare.create_revision),
        compare_target::MOD => kv.mod_revision.cmp(&compare.mod_revision),
        compare_target::VALUE => kv.value.cmp(&compare.value),
        compare_target::LEASE => kv.lease.cmp(&compare.lease),
        _ => Ordering::Equal,
    };
    match compare.result {
        compare_result::EQUAL => order.is_eq(),
        compare_result::GREATER => order.is_gt(),
        compare_result::LESS => order.is_lt(),
        compare_result::NOT_EQUAL => order.is_ne(),
        _ => true,
    }
}
