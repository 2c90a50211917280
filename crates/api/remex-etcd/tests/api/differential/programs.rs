//! Random programs: requests that work on the same few keys and leases.

use bytes::Bytes;
use fastrand::Rng;
use remex_etcd::proto::{
    CompactionRequest, Compare, DeleteRangeRequest, LeaseGrantRequest, LeaseId,
    LeaseTimeToLiveRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, WatchCreateRequest,
    compare_target, sort_target, watch_filter,
};

use crate::cluster::bytes;

/// With more than six keys, the sort of etcd changes the order of equal ones.
const KEYS: [&[u8]; 6] = [b"a", b"b", b"b\0", b"b/1", b"b0", b"\xc3\xff"];

/// A program contains at most this many requests.
const REQUESTS_MAX: usize = 100;

/// Each program with a number divisible by this one waits until a lease has expired.
const EXPIRY_INTERVAL: u64 = 60;

pub(super) const EXPIRING_LEASE: i64 = 9;

/// Positive revisions count from the start of the program, at which the store has the revision 2 and is compacted.
#[derive(Clone, Debug)]
pub(super) enum Request {
    Range(RangeRequest),
    Put(PutRequest),
    Delete(DeleteRangeRequest),
    Txn(TxnRequest),
    Compact(CompactionRequest),
    Watch(WatchCreateRequest),
    Grant(LeaseGrantRequest),
    Renew(LeaseId),
    Revoke(LeaseId),
    TimeToLive(LeaseTimeToLiveRequest),
    Leases,
    /// Grants [`EXPIRING_LEASE`], executes the puts, and waits until the lease has expired.
    Expire(TxnRequest),
}

impl Request {
    /// Returns the request for a program that starts at this revision.
    pub(super) fn after_revision(&self, start: i64) -> Self {
        let mut request = self.clone();
        let revisions = match &mut request {
            Self::Range(range) => range_revisions(range),
            Self::Txn(txn) => txn_revisions(txn),
            Self::Compact(compact) => vec![&mut compact.revision],
            Self::Watch(watch) => vec![&mut watch.start_revision],
            _ => Vec::new(),
        };
        revisions.into_iter().filter(|it| **it > 0).for_each(|revision| *revision += start - 2);
        request
    }
}

fn range_revisions(range: &mut RangeRequest) -> Vec<&mut i64> {
    vec![
        &mut range.revision,
        &mut range.min_mod_revision,
        &mut range.max_mod_revision,
        &mut range.min_create_revision,
        &mut range.max_create_revision,
    ]
}

fn txn_revisions(txn: &mut TxnRequest) -> Vec<&mut i64> {
    let compared =
        txn.compare.iter_mut().flat_map(|it| [&mut it.create_revision, &mut it.mod_revision]);
    let operations = txn.success.iter_mut().chain(&mut txn.failure).flat_map(|operation| {
        let inner = operation.request_txn.as_mut().map(txn_revisions);
        inner.or(operation.request_range.as_mut().map(range_revisions)).unwrap_or_default()
    });
    compared.chain(operations).collect()
}

pub(super) fn program(number: u64) -> Vec<Request> {
    let mut random = Generator { rng: Rng::with_seed(number), position: 0 };
    let count = random.rng.usize(5..REQUESTS_MAX);
    let mut requests: Vec<Request> = (0..count).map(|_| random.request()).collect();
    if number.is_multiple_of(EXPIRY_INTERVAL) {
        let first = random.rng.usize(..4);
        let puts = put_all(&KEYS[first..first + 3], EXPIRING_LEASE);
        requests.insert(random.rng.usize(..count), Request::Expire(puts));
    }
    requests
}

/// Returns the requests that end each program. They put and delete every key, so that each watch gets a last event.
pub(super) fn last_requests() -> [Request; 2] {
    let all = DeleteRangeRequest { key: bytes("a"), range_end: bytes("\0"), prev_kv: true };
    [Request::Txn(put_all(&KEYS, 0)), Request::Delete(all)]
}

fn put_all(keys: &[&'static [u8]], lease: i64) -> TxnRequest {
    let put = |key| PutRequest { key: Bytes::from_static(key), lease, ..Default::default() };
    let puts =
        keys.iter().map(|key| RequestOp { request_put: Some(put(key)), ..Default::default() });
    TxnRequest { success: puts.collect(), ..Default::default() }
}

/// Returns the program without one of its requests, comparisons or operations. Returns `None` if there is no element with
/// this number.
pub(super) fn shorten(program: &[Request], mut element: usize) -> Option<Vec<Request>> {
    let mut shorter = program.to_vec();
    let is_removed = remove(&mut shorter, &mut element)
        || shorter.iter_mut().any(|request| match request {
            Request::Txn(txn) => remove_inside(txn, &mut element),
            _ => false,
        });
    is_removed.then_some(shorter)
}

/// Removes the element with this number. Returns false if there are fewer elements, and subtracts their number.
fn remove<T>(list: &mut Vec<T>, element: &mut usize) -> bool {
    let Some(rest) = element.checked_sub(list.len()) else {
        list.remove(*element);
        return true;
    };
    *element = rest;
    false
}

fn remove_inside(txn: &mut TxnRequest, element: &mut usize) -> bool {
    remove(&mut txn.compare, element)
        || [&mut txn.success, &mut txn.failure].into_iter().any(|branch| {
            remove(branch, element)
                || branch
                    .iter_mut()
                    .flat_map(|it| &mut it.request_txn)
                    .any(|it| remove_inside(it, element))
        })
}

struct Generator {
    rng: Rng,
    /// Number of requests so far.
    position: i64,
}

impl Generator {
    fn request(&mut self) -> Request {
        self.position += 1;
        let id = self.rng.i64(1..4);
        match self.rng.u8(..60) {
            0..15 => Request::Put(self.put()),
            15..19 => Request::Delete(self.delete(true)),
            19..29 => Request::Range(self.range(2)),
            29..45 => Request::Txn(self.txn(0, true)),
            45 | 46 => {
                Request::Compact(CompactionRequest { revision: self.revision(), physical: false })
            }
            47..50 => Request::Watch(self.watch()),
            50..55 => Request::Grant(LeaseGrantRequest { id, ttl: self.rng.i64(1000..2000) }),
            55 => Request::Renew(LeaseId { id }),
            56 | 57 => Request::Revoke(LeaseId { id }),
            58 => Request::TimeToLive(LeaseTimeToLiveRequest { id, keys: self.rng.bool() }),
            _ => Request::Leases,
        }
    }

    fn put(&mut self) -> PutRequest {
        let (ignore_value, ignore_lease) = (self.one_in(10), self.one_in(10));
        let has_value = if ignore_value { self.one_in(20) } else { true };
        let has_lease = self.one_in(if ignore_lease { 20 } else { 4 });
        PutRequest {
            key: self.key(),
            value: if has_value { self.value() } else { Bytes::new() },
            lease: if has_lease { self.rng.i64(1..4) } else { 0 },
            prev_kv: self.rng.bool(),
            ignore_value,
            ignore_lease,
        }
    }

    fn delete(&mut self, may_be_endless: bool) -> DeleteRangeRequest {
        let (key, range_end) = (self.key(), self.range_end(may_be_endless));
        DeleteRangeRequest { key, range_end, prev_kv: self.rng.bool() }
    }

    /// One in `past` ranges has a revision.
    fn range(&mut self, past: u32) -> RangeRequest {
        let limit = if self.rng.bool() { self.rng.i64(-1..4) } else { 0 };
        let sort_target = self.rng.i32(0..5);
        // Without an order, etcd applies the limit before it sorts.
        let needs_order = limit > 0 && sort_target != sort_target::KEY;
        RangeRequest {
            key: self.key(),
            range_end: self.range_end(true),
            limit,
            revision: self.rare_revision(past),
            sort_order: self.rng.i32(i32::from(needs_order)..3),
            sort_target,
            serializable: self.one_in(4),
            keys_only: self.one_in(4),
            count_only: self.one_in(8),
            min_mod_revision: self.rare_revision(8),
            max_mod_revision: self.rare_revision(8),
            min_create_revision: self.rare_revision(8),
            max_create_revision: self.rare_revision(8),
        }
    }

    fn watch(&mut self) -> WatchCreateRequest {
        let filters = [watch_filter::NOPUT, watch_filter::NODELETE];
        WatchCreateRequest {
            key: self.valid_key(),
            range_end: self.range_end(true),
            // Before 3.6, etcd accepts a negative revision.
            start_revision: self.rare_revision(3).max(0),
            filters: filters.into_iter().filter(|_| self.one_in(5)).collect(),
            prev_kv: self.rng.bool(),
            watch_id: self.rng.i64(0..2),
            ..Default::default()
        }
    }

    fn txn(&mut self, depth: u32, may_delete: bool) -> TxnRequest {
        TxnRequest {
            compare: (0..self.rng.usize(..3)).map(|_| self.comparison()).collect(),
            success: self.branch(depth, may_delete),
            failure: self.branch(depth, may_delete),
        }
    }

    /// etcd overlooks that a key is written twice if the delete has no end, or is in a later inner transaction than the put.
    /// A branch has no such deletes.
    fn branch(&mut self, depth: u32, may_delete: bool) -> Vec<RequestOp> {
        let mut may_delete_inside = may_delete;
        let mut operations = vec![RequestOp::default(); self.rng.usize(..4)];
        for operation in &mut operations {
            match self.rng.u16(..400) {
                0 => {}
                1..140 => operation.request_range = Some(self.range(6)),
                140..200 if may_delete => operation.request_delete_range = Some(self.delete(false)),
                200..260 if depth < 3 => {
                    let may_delete = std::mem::take(&mut may_delete_inside);
                    operation.request_txn = Some(self.txn(depth + 1, may_delete));
                }
                _ => operation.request_put = Some(self.put()),
            }
        }
        operations
    }

    fn comparison(&mut self) -> Compare {
        let unknown = i32::from(self.one_in(10));
        let mut compare = Compare {
            key: self.key(),
            range_end: if self.one_in(3) { self.range_end(true) } else { Bytes::new() },
            result: self.rng.i32(0..4 + unknown),
            target: self.rng.i32(0..5 + unknown),
            ..Default::default()
        };
        match compare.target {
            compare_target::VERSION => compare.version = self.rng.i64(-1..4),
            compare_target::CREATE => compare.create_revision = self.revision(),
            compare_target::MOD => compare.mod_revision = self.revision(),
            compare_target::LEASE => compare.lease = self.rng.i64(-1..4),
            _ => compare.value = self.value(),
        }
        compare
    }

    fn range_end(&mut self, may_be_endless: bool) -> Bytes {
        match self.rng.u8(..4) {
            0 => self.key(),
            1 => Bytes::from_static(b"\xff"),
            2 if may_be_endless => bytes("\0"),
            _ => Bytes::new(),
        }
    }

    /// Returns a revision that probably exists. About every third request creates one.
    fn revision(&mut self) -> i64 {
        self.rng.i64(-1..5 + self.position / 3)
    }

    fn rare_revision(&mut self, rarity: u32) -> i64 {
        if self.one_in(rarity) { self.revision() } else { 0 }
    }

    /// Returns a key. It is rarely empty, which etcd refuses.
    fn key(&mut self) -> Bytes {
        if self.one_in(200) { Bytes::new() } else { self.valid_key() }
    }

    fn valid_key(&mut self) -> Bytes {
        Bytes::from_static(KEYS[self.rng.usize(..KEYS.len())])
    }

    fn value(&mut self) -> Bytes {
        bytes(["1", "2", "10", ""][self.rng.usize(..4)])
    }

    fn one_in(&mut self, count: u32) -> bool {
        self.rng.u32(..count) == 0
    }
}
