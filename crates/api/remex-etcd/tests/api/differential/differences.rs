//! Recognizes the intended differences between etcd and Remex. `dev/acceptance/differences.toml` has the reason for each.

use bytes::Bytes;
use remex_etcd::proto::{
    DeleteRangeRequest, KeyValue, LeaseId, PutRequest, RangeRequest, RangeResponse, RequestOp,
    TxnRequest, TxnResponse, permission_type, sort_order, sort_target,
};
use remex_etcd::{Code, Status, convert};

use super::programs::{Request, Step};
use super::server::Response;
use super::users::{Owners, User};

/// A request with different results.
pub(super) struct Case<'a> {
    pub(super) step: &'a Step,
    pub(super) etcd: &'a Result<Response, Status>,
    pub(super) remex: &'a Result<Response, Status>,
    pub(super) owners: &'a Owners,
}

/// The name of a difference, and whether it explains a case.
type Difference = (&'static str, fn(&Case<'_>) -> bool);

pub(super) const OF_KEYS: [Difference; 5] = [
    ("put and delete of one key", writes_key_twice),
    ("put without its key and its lease", names_key_instead_of_lease),
    ("sort with a limit but no order", sorts_after_limit),
    ("sort in RangeStream", sorts_stream),
    ("leases with keys_only", shows_leases_of_keys),
];

pub(super) const OF_USERS: [Difference; 8] = [
    ("lease of another user", uses_foreign_lease),
    ("lease without a permission to write", uses_lease_as_reader),
    ("list of leases", lists_own_leases),
    ("ignore_lease without the permission to read", keeps_lease_of_unreadable_key),
    ("prev_kv without the permission to read", returns_previous_beside_unreadable_key),
    ("inverted range with several permissions", permits_start_of_inverted_range),
    ("invalid request with an invalid token", checks_token_first),
    ("leases of a deleted user", ends_leases_of_deleted_user),
];

/// The difference that the module `watches` finds.
pub(super) const OF_WATCHES: &str = "watch of a deleted user";

impl Case<'_> {
    pub(super) fn explain(&self) -> Option<&'static str> {
        OF_KEYS.iter().chain(&OF_USERS).find(|(_, explains)| explains(self)).map(|(name, _)| *name)
    }

    fn is_denied_by_remex(&self) -> bool {
        *self.remex == Err(Status::PERMISSION_DENIED)
    }

    /// Returns the reads, puts, deletes and inner transactions of the request, from all branches.
    fn operations(&self) -> Vec<RequestOp> {
        let mut first = RequestOp::default();
        match self.step.request.clone() {
            Request::Range(range) | Request::Stream(range) => first.request_range = Some(range),
            Request::Put(put) => first.request_put = Some(put),
            Request::Delete(delete) => first.request_delete_range = Some(delete),
            Request::Txn(txn) => first.request_txn = Some(txn),
            _ => {}
        }
        with_inner(&first)
    }

    fn reads(&self) -> impl Iterator<Item = RangeRequest> {
        self.operations().into_iter().filter_map(|operation| operation.request_range)
    }

    fn puts(&self) -> impl Iterator<Item = PutRequest> {
        self.operations().into_iter().filter_map(|operation| operation.request_put)
    }

    fn deletes(&self) -> impl Iterator<Item = DeleteRangeRequest> {
        self.operations().into_iter().filter_map(|operation| operation.request_delete_range)
    }

    fn may_read(&self, key: &Bytes) -> bool {
        let permissions = self.step.user.permissions();
        let mut readable = permissions.iter().filter(|it| it.perm_type != permission_type::WRITE);
        self.step.user == User::Root
            || readable.any(|it| convert::range(&it.key, &it.range_end).contains(key))
    }

    /// Returns whether both have responded, and differ only in what `change` removes from the results of reads.
    fn differs_only_in(&self, change: fn(&mut RangeResponse)) -> bool {
        let [Ok(mut etcd), Ok(mut remex)] = [self.etcd.clone(), self.remex.clone()] else {
            return false;
        };
        for response in [&mut etcd, &mut remex] {
            match response {
                Response::Range(range) => change(range),
                Response::Txn(txn) => change_reads(txn, change),
                _ => {}
            }
        }
        etcd == remex
    }
}

fn with_inner(operation: &RequestOp) -> Vec<RequestOp> {
    let branches =
        operation.request_txn.iter().flat_map(|txn| txn.success.iter().chain(&txn.failure));
    [operation.clone()].into_iter().chain(branches.flat_map(with_inner)).collect()
}

fn change_reads(txn: &mut TxnResponse, change: fn(&mut RangeResponse)) {
    for response in &mut txn.responses {
        response.response_range.iter_mut().for_each(change);
        response.response_txn.iter_mut().for_each(|inner| change_reads(inner, change));
    }
}

fn writes_key_twice(case: &Case<'_>) -> bool {
    // A put and a delete in the two branches of one transaction are allowed.
    let in_one_branch = |branch: &Vec<RequestOp>| {
        let parts: Vec<_> = branch.iter().map(with_inner).collect();
        let deletes = |part: &[RequestOp], key: &Bytes| {
            let mut deletes = part.iter().flat_map(|it| &it.request_delete_range);
            deletes.any(|it| convert::range(&it.key, &it.range_end).contains(key))
        };
        parts.iter().enumerate().any(|(position, part)| {
            let others = [&parts[..position], &parts[position + 1..]].concat().concat();
            part.iter().flat_map(|it| &it.request_put).any(|put| deletes(&others, &put.key))
        })
    };
    let mut transactions = case.operations().into_iter().filter_map(|it| it.request_txn);
    *case.remex == Err(Status::DUPLICATE_KEY)
        && transactions.any(|TxnRequest { success, failure, .. }| {
            in_one_branch(&success) || in_one_branch(&failure)
        })
}

fn names_key_instead_of_lease(case: &Case<'_>) -> bool {
    matches!(case.step.request, Request::Txn(_))
        && case.puts().any(|put| put.ignore_value && put.lease != 0)
        && (case.etcd, case.remex) == (&Err(Status::LEASE_NOT_FOUND), &Err(Status::KEY_NOT_FOUND))
}

fn sorts_without_order(read: &RangeRequest) -> bool {
    read.sort_order == sort_order::NONE && read.sort_target != sort_target::KEY
}

fn sorts_after_limit(case: &Case<'_>) -> bool {
    case.reads().any(|read| sorts_without_order(&read) && read.limit > 0)
        && case.differs_only_in(|range| range.kvs.fill(KeyValue::default()))
}

fn sorts_stream(case: &Case<'_>) -> bool {
    matches!(&case.step.request, Request::Stream(read) if sorts_without_order(read))
        && case.remex.as_ref().is_err_and(|status| status.code() == Code::Unimplemented)
}

fn shows_leases_of_keys(case: &Case<'_>) -> bool {
    let hide_leases = |range: &mut RangeResponse| {
        range.kvs.iter_mut().filter(|kv| kv.value.is_empty()).for_each(|kv| kv.lease = 0);
    };
    case.reads().any(|read| read.keys_only) && case.differs_only_in(hide_leases)
}

fn uses_foreign_lease(case: &Case<'_>) -> bool {
    let owner = |lease| case.owners.get(&lease).copied();
    let is_foreign = |lease| owner(lease).flatten().is_some_and(|owner| owner != case.step.user);
    let names_one = match &case.step.request {
        Request::Revoke(lease) => is_foreign(lease.id),
        // Here, the lease of a deleted user is foreign too.
        Request::TimeToLive(read) => owner(read.id).is_some_and(|it| it != Some(case.step.user)),
        _ => case.puts().any(|put| is_foreign(put.lease)),
    };
    names_one && case.step.user != User::Root && case.is_denied_by_remex()
}

fn uses_lease_as_reader(case: &Case<'_>) -> bool {
    matches!(case.step.request, Request::Grant(_) | Request::Renew(_) | Request::Revoke(_))
        && case.step.user == User::Reader
        && case.is_denied_by_remex()
}

fn lists_own_leases(case: &Case<'_>) -> bool {
    let Ok(Response::Leases(listed)) = case.remex else { return false };
    let is_own = |lease: &LeaseId| case.owners.get(&lease.id) == Some(&Some(case.step.user));
    matches!(case.step.request, Request::Leases)
        && case.step.user != User::Root
        && listed.leases.iter().all(is_own)
}

fn keeps_lease_of_unreadable_key(case: &Case<'_>) -> bool {
    case.puts().any(|put| put.ignore_lease && !case.may_read(&put.key)) && case.is_denied_by_remex()
}

fn returns_previous_beside_unreadable_key(case: &Case<'_>) -> bool {
    let puts = case.puts().map(|put| (put.key, put.prev_kv));
    let writes: Vec<_> = puts.chain(case.deletes().map(|it| (it.key, it.prev_kv))).collect();
    writes.iter().any(|(_, returns_previous)| *returns_previous)
        && writes.iter().any(|(key, _)| !case.may_read(key))
        && case.is_denied_by_remex()
}

fn permits_start_of_inverted_range(case: &Case<'_>) -> bool {
    let transactions = case.operations().into_iter().filter_map(|it| it.request_txn);
    let compared = transactions.flat_map(|txn| txn.compare).map(|it| (it.key, it.range_end));
    let mut ranges = compared
        .chain(case.reads().map(|it| (it.key, it.range_end)))
        .chain(case.deletes().map(|it| (it.key, it.range_end)));
    ranges.any(|(key, end)| !convert::range(&key, &end).contains(&key))
        && case.step.user == User::Mixed
        && *case.etcd == Err(Status::PERMISSION_DENIED)
}

fn checks_token_first(case: &Case<'_>) -> bool {
    let is_invalid =
        |status: &Status| matches!(status.code(), Code::InvalidArgument | Code::Unimplemented);
    *case.remex == Err(Status::INVALID_TOKEN) && case.etcd.as_ref().is_err_and(is_invalid)
}

fn ends_leases_of_deleted_user(case: &Case<'_>) -> bool {
    let (Ok(Response::Leases(etcd)), Ok(Response::Leases(remex))) = (case.etcd, case.remex) else {
        return false;
    };
    let mut ended = etcd.leases.iter().filter(|lease| !remex.leases.contains(lease));
    matches!(case.step.request, Request::DeleteUser)
        && remex.leases.iter().all(|lease| etcd.leases.contains(lease))
        && ended.all(|lease| case.owners.get(&lease.id) == Some(&Some(case.step.user)))
}

#[test]
fn each_difference_has_its_reason() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../dev/acceptance/differences.toml");
    let reasons = std::fs::read_to_string(path).unwrap();
    let listed = reasons.lines().zip(reasons.lines().skip(1));
    let listed = listed.filter(|(heading, _)| *heading == "[[differential]]").map(|(_, line)| line);
    let names = OF_KEYS.iter().chain(&OF_USERS).map(|(name, _)| *name).chain([OF_WATCHES]);
    let lines: Vec<String> = names.map(|name| format!("checks = [{name:?}]")).collect();
    assert_eq!(Vec::from_iter(listed), lines);
}
