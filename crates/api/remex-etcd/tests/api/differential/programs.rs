//! Random programs: requests that work on the same few keys and leases.

use bytes::Bytes;
use fastrand::Rng;
use remex_etcd::proto::{
    CompactionRequest, Compare, DeleteRangeRequest, LeaseGrantRequest, LeaseId,
    LeaseTimeToLiveRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, WatchCreateRequest,
    compare_target, sort_target, watch_filter,
};

use super::users::User;
use crate::cluster::bytes;

/// With more than six keys, the sort of etcd changes the order of equal ones.
const KEYS: [&[u8]; 6] = [b"a", b"b", b"b\0", b"b/1", b"b0", b"\xc3\xff"];

/// A program contains at most this many requests.
const REQUESTS_MAX: usize = 100;

/// Each program with a number divisible by this one waits until a lease has expired.
const EXPIRY_INTERVAL: u64 = 60;

pub(super) const EXPIRING_LEASE: i64 = 9;

/// A request with its sender.
#[derive(Clone, Debug)]
pub(super) struct Step {
    pub(super) user: User,
    pub(super) request: Request,
}

/// Positive revisions count from the start of the program, at which the store has the revision 2 and is compacted.
#[derive(Clone, Debug)]
pub(super) enum Request {
    Range(RangeRequest),
    Stream(RangeRequest),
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
    /// Root deletes the user of the step, and lists the remaining leases. The user keeps sending its old token.
    DeleteUser,
    /// Root adds the user of the step again if it is deleted, and the user logs in.
    AddUser,
}

impl Step {
    /// Returns the step for a program that starts at this revision.
    pub(super) fn after_revision(&self, start: i64) -> Self {
        let mut step = self.clone();
        let revisions = match &mut step.request {
            Request::Range(range) | Request::Stream(range) => range_revisions(range),
            Request::Txn(txn) => txn_revisions(txn),
            Request::Compact(compact) => vec![&mut compact.revision],
            Request::Watch(watch) => vec![&mut watch.start_revision],
            _ => Vec::new(),
        };
        revisions.into_iter().filter(|it| **it > 0).for_each(|revision| *revision += start - 2);
        step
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

/// Returns a program in which the `users` take turns.
pub(super) fn program(number: u64, users: &[User]) -> Vec<Step> {
    let mut random = Generator { rng: Rng::with_seed(number), position: 0 };
    let count = random.rng.usize(5..REQUESTS_MAX);
    let mut steps: Vec<Step> = (0..count).map(|_| random.step(users)).collect();
    if number.is_multiple_of(EXPIRY_INTERVAL) {
        let first = random.rng.usize(..4);
        let request = Request::Expire(put_all(&KEYS[first..first + 3], EXPIRING_LEASE));
        steps.insert(random.rng.usize(..count), Step { user: User::Root, request });
    }
    let user = users[random.rng.usize(..users.len())];
    if user != User::Root && random.one_in(2) {
        let position = random.rng.usize(count / 2..count);
        let steps_without_user = random.rng.usize(..=count - position).min(8);
        steps.insert(position + steps_without_user, Step { user, request: Request::AddUser });
        steps.insert(position, Step { user, request: Request::DeleteUser });
    }
    steps
}

/// Returns the steps that end each program. They put and delete every key, so that each watch gets a last event.
pub(super) fn last_steps() -> [Step; 4] {
    let (key, range_end) = (bytes("a"), bytes("\0"));
    let all = DeleteRangeRequest { key: key.clone(), range_end: range_end.clone(), prev_kv: true };
    // Random ranges rarely have enough keys to show whether the limit applies before the sort.
    let oldest = RangeRequest {
        key,
        range_end,
        limit: 1,
        sort_target: sort_target::MOD,
        ..Default::default()
    };
    let steps = [
        Request::Txn(put_all(&KEYS, 0)),
        Request::Txn(put_all(&KEYS[..2], 0)),
        Request::Range(oldest),
        Request::Delete(all),
    ];
    steps.map(|request| Step { user: User::Root, request })
}

fn put_all(keys: &[&'static [u8]], lease: i64) -> TxnRequest {
    let put = |key| PutRequest { key: Bytes::from_static(key), lease, ..Default::default() };
    let puts =
        keys.iter().map(|key| RequestOp { request_put: Some(put(key)), ..Default::default() });
    TxnRequest { success: puts.collect(), ..Default::default() }
}

/// Returns the program without one of its requests, comparisons or operations. Returns `None` if there is no element with
/// this number.
pub(super) fn shorten(program: &[Step], mut element: usize) -> Option<Vec<Step>> {
    let mut shorter = program.to_vec();
    let is_removed = remove(&mut shorter, &mut element)
        || shorter.iter_mut().any(|step| match &mut step.request {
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
    fn step(&mut self, users: &[User]) -> Step {
        Step { user: users[self.rng.usize(..users.len())], request: self.request() }
    }

    fn request(&mut self) -> Request {
        self.position += 1;
        let id = self.rng.i64(1..4);
        match self.rng.u8(..60) {
            0..15 => Request::Put(self.put()),
            15..19 => Request::Delete(self.delete()),
            19..26 => Request::Range(self.range(2)),
            26..29 => Request::Stream(self.streamed_range()),
            29..45 => Request::Txn(self.txn(0)),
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

    fn delete(&mut self) -> DeleteRangeRequest {
        DeleteRangeRequest {
            key: self.key(),
            range_end: self.range_end(),
            prev_kv: self.rng.bool(),
        }
    }

    /// One in `past` ranges has a revision.
    fn range(&mut self, past: u32) -> RangeRequest {
        let limit = if self.rng.bool() { self.rng.i64(-1..4) } else { 0 };
        let unknown = i32::from(self.one_in(20));
        RangeRequest {
            key: self.key(),
            range_end: self.range_end(),
            limit,
            revision: self.rare_revision(past),
            sort_order: self.rng.i32(0..3 + unknown),
            sort_target: self.rng.i32(0..5 + unknown),
            serializable: self.one_in(4),
            keys_only: self.one_in(4),
            count_only: self.one_in(8),
            min_mod_revision: self.rare_revision(8),
            max_mod_revision: self.rare_revision(8),
            min_create_revision: self.rare_revision(8),
            max_create_revision: self.rare_revision(8),
        }
    }

    /// `RangeStream` refuses most sorts and all filters, so only some ranges have them.
    fn streamed_range(&mut self) -> RangeRequest {
        let range = self.range(2);
        if self.one_in(3) {
            return range;
        }
        let RangeRequest { key, range_end, limit, revision, keys_only, count_only, .. } = range;
        RangeRequest {
            key,
            range_end,
            limit,
            revision,
            keys_only,
            count_only,
            ..Default::default()
        }
    }

    fn watch(&mut self) -> WatchCreateRequest {
        let filters = [watch_filter::NOPUT, watch_filter::NODELETE];
        WatchCreateRequest {
            key: self.valid_key(),
            range_end: self.range_end(),
            start_revision: self.rare_revision(3),
            filters: filters.into_iter().filter(|_| self.one_in(5)).collect(),
            prev_kv: self.rng.bool(),
            watch_id: self.rng.i64(0..2),
            ..Default::default()
        }
    }

    fn txn(&mut self, depth: u32) -> TxnRequest {
        TxnRequest {
            compare: (0..self.rng.usize(..3)).map(|_| self.comparison()).collect(),
            success: self.branch(depth),
            failure: self.branch(depth),
        }
    }

    fn branch(&mut self, depth: u32) -> Vec<RequestOp> {
        let mut operations = vec![RequestOp::default(); self.rng.usize(..4)];
        for operation in &mut operations {
            match self.rng.u16(..400) {
                0 => {}
                1..140 => operation.request_range = Some(self.range(6)),
                140..200 => operation.request_delete_range = Some(self.delete()),
                200..280 if depth < 3 => operation.request_txn = Some(self.txn(depth + 1)),
                _ => operation.request_put = Some(self.put()),
            }
        }
        operations
    }

    fn comparison(&mut self) -> Compare {
        let unknown = i32::from(self.one_in(10));
        let mut compare = Compare {
            key: self.key(),
            range_end: if self.one_in(3) { self.range_end() } else { Bytes::new() },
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

    /// With a key as its end, about every second range is inverted.
    fn range_end(&mut self) -> Bytes {
        match self.rng.u8(..4) {
            0 => self.key(),
            1 => Bytes::from_static(b"\xff"),
            2 => bytes("\0"),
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
