//! Applies the log entries that a database lacks, with the results that they have in etcd.
//!
//! etcd acknowledges a write once it is in the log, and commits its database only every 100 ms. The entries cannot go
//! through the API of Remex, whose limits and revisions of large deletes differ. An entry whose result is not certain is an
//! error.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::io;

use bytes::Bytes;
use prost::{Message, Oneof};

use super::access::{Access, Sender, find_end};
use super::log::{Entry, Log, MEMBERSHIP_CHANGE};
use crate::import::EtcdSnapshot;
use crate::import::bolt::decode;
use crate::proto::{
    AlarmRequest, CompactionRequest, Compare, DeleteRangeRequest, Empty, KeyValue,
    LeaseGrantRequest, LeaseId, PutRequest, RequestOp, TxnRequest, alarm_action, alarm_type,
    compare_result, compare_target,
};

/// etcd refuses a longer time to live.
const TTL_MAX_S: i64 = 9_000_000_000;

/// The kind and the member of each active alarm.
pub(super) type Alarms = BTreeSet<(i32, u64)>;

/// A request of the API v2, with which members before etcd 3.6 also publish their URLs.
#[derive(Clone, Message)]
struct OldRequest {
    #[prost(bytes = "bytes", optional, tag = 2)]
    method: Option<Bytes>,
}

#[derive(Clone, Message)]
pub(super) struct Request {
    #[prost(message, optional, tag = 100)]
    pub(super) sender: Option<Sender>,
    /// `None` for a change of users or roles, and for requests of later releases.
    #[prost(
        oneof = "Action",
        tags = "4, 5, 6, 7, 8, 9, 10, 11, 1000, 1012, 1013, 1102, 1106, 1107, 1202, 1300, 1301, 1302"
    )]
    pub(super) action: Option<Action>,
}

#[derive(Clone, Oneof)]
pub(super) enum Action {
    #[prost(message, tag = 4)]
    Put(PutRequest),
    #[prost(message, tag = 5)]
    Delete(DeleteRangeRequest),
    #[prost(message, tag = 6)]
    Txn(TxnRequest),
    #[prost(message, tag = 7)]
    Compact(CompactionRequest),
    #[prost(message, tag = 8)]
    Grant(LeaseGrantRequest),
    #[prost(message, tag = 9)]
    Revoke(LeaseId),
    #[prost(message, tag = 10)]
    Alarm(AlarmRequest),
    #[prost(message, tag = 1000)]
    EnableUsers(Empty),
    // The other actions change nothing that Remex adopts.
    #[prost(message, tag = 11)]
    CheckpointLeases(Empty),
    #[prost(message, tag = 1012)]
    LogIn(Empty),
    #[prost(message, tag = 1013)]
    GetAuthStatus(Empty),
    #[prost(message, tag = 1102)]
    GetUser(Empty),
    #[prost(message, tag = 1106)]
    ListUsers(Empty),
    #[prost(message, tag = 1107)]
    ListRoles(Empty),
    #[prost(message, tag = 1202)]
    GetRole(Empty),
    #[prost(message, tag = 1300)]
    SetVersion(Empty),
    #[prost(message, tag = 1301)]
    PublishMember(Empty),
    #[prost(message, tag = 1302)]
    SetDowngrade(Empty),
}

impl Request {
    fn of(entry: &Entry) -> io::Result<Option<Self>> {
        let has_no_effect = entry.kind == MEMBERSHIP_CHANGE
            || entry.data.is_empty()
            || decode::<OldRequest>(&entry.data)?.method.is_some();
        if has_no_effect { Ok(None) } else { decode(&entry.data).map(Some) }
    }

    /// Returns the request as an operation of a transaction, which is empty unless the request names keys.
    fn operation(&self) -> RequestOp {
        let mut op = RequestOp::default();
        match self.action.clone() {
            Some(Action::Put(put)) => op.request_put = Some(put),
            Some(Action::Delete(delete)) => op.request_delete_range = Some(delete),
            Some(Action::Txn(txn)) => op.request_txn = Some(txn),
            _ => {}
        }
        op
    }
}

#[derive(Debug)]
pub(super) struct Replay<'a> {
    state: &'a mut EtcdSnapshot,
    alarms: Alarms,
    /// The keys that have a lease, ordered by it.
    leased: BTreeSet<(i64, Bytes)>,
}

impl<'a> Replay<'a> {
    pub(super) fn new(state: &'a mut EtcdSnapshot, alarms: Alarms) -> Self {
        Self { leased: state.leased_keys().collect(), state, alarms }
    }

    /// Applies the entry `applied` again if the keys prove that it has changed nothing. etcd 3.5.0 to 3.5.2 can store the
    /// index of an entry before its changes. An entry that really had no effect has none the second time either.
    pub(super) fn complete_applied(&mut self, log: &Log) -> io::Result<()> {
        let entry = log.entries.iter().find(|entry| entry.index == log.applied);
        let Some(request) = entry.map(Request::of).transpose()?.flatten() else { return Ok(()) };
        if self.may_be_last_change(&request.operation())? {
            return Ok(());
        }
        self.apply(&request).map(drop)
    }

    /// Applies all entries after `applied`.
    pub(super) fn run(mut self, log: &Log) -> io::Result<()> {
        let mut applied = log.applied;
        for entry in log.entries.iter().filter(|entry| entry.index > log.applied) {
            if entry.index - 1 != applied {
                break;
            }
            applied = entry.index;
            if let Some(request) = Request::of(entry)?
                && !self.apply(&request)?
            {
                return Err(io::Error::other(format!(
                    "the entry {applied} is only in the log, and only etcd can apply it, because it \
                     concerns users and permissions or has an unknown kind"
                )));
            }
        }
        if applied < log.last.1 {
            let text = format!("neither the database nor the log has the entry {}", applied + 1);
            return Err(io::Error::other(text));
        }
        match self.has_alarm(alarm_type::CORRUPT) {
            true => Err(io::Error::other("etcd has raised the alarm CORRUPT")),
            false => Ok(()),
        }
    }

    /// Returns false if the result is not certain.
    fn apply(&mut self, request: &Request) -> io::Result<bool> {
        let Some(action) = &request.action else { return Ok(false) };
        let access = Access::of(&request.sender.clone().unwrap_or_default(), &self.state.accounts);
        let is_full = self.has_alarm(alarm_type::NOSPACE);
        match action {
            Action::Put(_) if is_full => {}
            Action::Txn(txn) if is_full && branches(txn).any(|op| op.request_put.is_some()) => {}
            Action::Put(_) | Action::Delete(_) | Action::Txn(_) => {
                let op = request.operation();
                if !self.permits(&access, &op) {
                    // Some releases check fewer permissions within a transaction.
                    return Ok(op.request_txn.is_none());
                }
                self.execute(&op)?;
            }
            Action::Compact(compaction) if compaction.revision <= self.state.revision => {
                self.state.compacted = self.state.compacted.max(compaction.revision);
            }
            Action::Grant(lease) if !is_full && lease.id != 0 && lease.ttl <= TTL_MAX_S => {
                self.state.leases.entry(lease.id).or_insert(lease.ttl);
            }
            Action::Revoke(lease) if self.may_use_lease(&access, lease.id) => {
                self.revoke(lease.id)?;
            }
            Action::Alarm(it) if it.action == alarm_action::ACTIVATE => {
                self.alarms.insert((it.alarm, it.member_id));
            }
            Action::Alarm(it) if it.action == alarm_action::DEACTIVATE => {
                self.alarms.remove(&(it.alarm, it.member_id));
            }
            // etcd 3.4 applies this entry without storing its index.
            Action::EnableUsers(_) => return Ok(self.state.accounts.is_enabled),
            _ => {}
        }
        Ok(true)
    }

    fn has_alarm(&self, kind: i32) -> bool {
        self.alarms.iter().any(|(active, _)| *active == kind)
    }

    fn permits(&self, access: &Access<'_>, op: &RequestOp) -> bool {
        let may_change = |key: &[u8], end: &[u8], reads: bool| {
            access.may_write(key, end) && (!reads || access.may_read(key, end))
        };
        op.request_range.iter().all(|it| access.may_read(&it.key, &it.range_end))
            && op
                .request_delete_range
                .iter()
                .all(|it| may_change(&it.key, &it.range_end, it.prev_kv))
            && op.request_put.iter().all(|it| {
                may_change(&it.key, &[], it.prev_kv) && self.may_use_lease(access, it.lease)
            })
            && op.request_txn.iter().all(|txn| {
                txn.compare.iter().all(|it| access.may_read(&it.key, &it.range_end))
                    && branches(txn).all(|op| self.permits(access, op))
            })
    }

    fn may_use_lease(&self, access: &Access<'_>, lease: i64) -> bool {
        matches!(access, Access::All) || self.keys_of(lease).all(|key| access.may_write(key, &[]))
    }

    fn keys_of(&self, lease: i64) -> impl Iterator<Item = &Bytes> {
        let from = self.leased.range((lease, Bytes::new())..);
        from.take_while(move |(id, _)| *id == lease).map(|(_, key)| key)
    }

    /// Returns whether some branch of an operation may have created the current revision.
    fn may_be_last_change(&self, op: &RequestOp) -> io::Result<bool> {
        if let Some(put) = &op.request_put {
            let last = self.get(&put.key)?.filter(|kv| kv.mod_revision == self.state.revision);
            return Ok(last.is_some_and(|kv| put.ignore_value || kv.value == put.value));
        }
        if let Some(delete) = &op.request_delete_range {
            return Ok(self.range(&delete.key, &delete.range_end).next().is_none());
        }
        let mut inner = op.request_txn.iter().flat_map(branches);
        inner.try_fold(false, |found, op| Ok(found || self.may_be_last_change(op)?))
    }

    fn execute(&mut self, op: &RequestOp) -> io::Result<()> {
        let mut selected = Vec::new();
        self.select(op, &mut selected)?;
        for op in &selected {
            if !self.is_valid(op)? {
                return Ok(());
            }
        }
        let revision = self.state.revision + 1;
        for op in selected {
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
        let mut holds = true;
        for compare in &txn.compare {
            let mut found = self.range(&compare.key, &compare.range_end).peekable();
            if found.peek().is_none() {
                holds &= compare.target != compare_target::VALUE
                    && satisfies(&KeyValue::default(), compare);
            }
            for kv in found {
                holds &= satisfies(&kv?, compare);
            }
        }
        let branch = if holds { &txn.success } else { &txn.failure };
        branch.iter().try_for_each(|op| self.select(op, selected))
    }

    fn is_valid(&self, op: &RequestOp) -> io::Result<bool> {
        if let Some(put) = &op.request_put {
            let needs_key = put.ignore_value || put.ignore_lease;
            return Ok((put.lease == 0 || self.state.leases.contains_key(&put.lease))
                && (!needs_key || self.get(&put.key)?.is_some()));
        }
        let readable = self.state.compacted..=self.state.revision;
        Ok(op.request_range.iter().all(|it| it.revision == 0 || readable.contains(&it.revision)))
    }

    fn put(&mut self, put: &PutRequest, revision: i64) -> io::Result<()> {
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
        loop {
            let Some(kv) = self.range(key, range_end).next().transpose()? else { return Ok(()) };
            self.state.revision = revision;
            self.state.remove(&kv.key);
            self.leased.remove(&(kv.lease, kv.key));
        }
    }

    fn revoke(&mut self, lease: i64) -> io::Result<()> {
        let revision = self.state.revision + 1;
        for key in self.keys_of(lease).cloned().collect::<Vec<_>>() {
            self.delete(&key, &[], revision)?;
        }
        self.state.leases.remove(&lease);
        Ok(())
    }

    fn get(&self, key: &[u8]) -> io::Result<Option<KeyValue>> {
        self.range(key, &[]).next().transpose()
    }

    fn range(&self, key: &[u8], range_end: &[u8]) -> impl Iterator<Item = io::Result<KeyValue>> {
        self.state.range(key, find_end(key, range_end))
    }
}

fn branches(txn: &TxnRequest) -> impl Iterator<Item = &RequestOp> {
    txn.success.iter().chain(&txn.failure)
}

/// etcd accepts unknown targets and results, and treats them as below.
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
