//! [`Proposal`]: one command in the log, and [`Receipt`]: the response to it.

use std::collections::BTreeSet;

use crate::auth::LeaseUse;
use crate::{
    Applied, Caller, ClusterVersion, Comparison, Field, KeyRange, Message, Op, Operation, Origin,
    Relation, RequestKey, Revision, Touch, Transaction, Visit, Walk, Write,
};

/// One command in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// The sender. A proposal without an origin is anonymous.
    pub origin: Option<Box<Origin>>,
    /// Idempotency key, if the client sent one.
    pub request_key: Option<RequestKey>,
    /// Stored with the revision, if the proposal creates one.
    pub message: Option<Message>,
    /// What the state is asked to do.
    pub op: Op,
}

/// The response to a committed [`Proposal`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Receipt {
    /// Revision of the store after the proposal. A retry gets the revision of the first attempt.
    pub revision: Revision,
    /// What the state has done.
    pub applied: Applied,
}

impl Proposal {
    /// Creates a proposal without an origin.
    pub fn new(op: Op, request_key: Option<RequestKey>) -> Self {
        Self { origin: None, request_key, message: None, op }
    }

    /// Returns the cluster version that the proposal needs.
    pub fn since(&self) -> ClusterVersion {
        if self.message.is_some() {
            return self.op.since().max(ClusterVersion::MESSAGES);
        }
        if let Some(Origin { caller: Caller::Certificate(name), .. }) = self.origin.as_deref() {
            return self.op.since().max(name.since());
        }
        match self.origin.is_some() || self.session().is_some() {
            true => self.op.since().max(ClusterVersion::LEASES),
            false => self.op.since(),
        }
    }

    /// Returns the existing leases and the session that the proposal names, in all branches.
    pub fn lease_uses(&self) -> BTreeSet<(u64, LeaseUse)> {
        let session = self.session().map(|lease| (lease, LeaseUse::Attach));
        self.op.footprint().filter_map(Touch::lease_use).chain(session).collect()
    }

    /// Returns whether each key that the proposal puts with a lease must have that lease already, so that the lease gets no
    /// further key.
    pub fn only_keeps_lease(&self, lease: u64) -> bool {
        let Op::Transaction(transaction) = &self.op else { return false };
        let is_attaching = |touch: &Touch<'_>| touch.lease_use() == Some((lease, LeaseUse::Attach));
        let is_keeping =
            |visit: &Visit<'_>| matches!(visit, Visit::Begin(inner) if keeps_lease(inner, lease));
        let puts = self.op.footprint().filter(is_attaching).count();
        puts > 0 && puts == Walk::new(transaction).filter(is_keeping).count()
    }

    /// Returns the lease of the session to which the request belongs.
    pub(crate) fn session(&self) -> Option<u64> {
        let Some(RequestKey::Session(request)) = self.request_key else { return None };
        Some(request.lease)
    }
}

/// Returns whether a transaction says: "If this key has the lease, put it with the lease."
fn keeps_lease(transaction: &Transaction, lease: u64) -> bool {
    let [Operation::Write(write)] = &transaction.then[..] else { return false };
    let (Write::Put { key, lease: put_lease, .. } | Write::SetLease { key, lease: put_lease }) =
        write
    else {
        return false;
    };
    let range = KeyRange::single(key);
    let has_lease = Comparison { range, relation: Relation::Equal, field: Field::Lease(lease) };
    *put_lease == lease && transaction.comparisons.contains(&has_lease)
}

impl From<Op> for Proposal {
    fn from(op: Op) -> Self {
        Self::new(op, None)
    }
}
