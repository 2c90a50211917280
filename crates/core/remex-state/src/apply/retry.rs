//! Recognizes retries by their idempotency key, in the tables `requests` and `sessions`.

use bytes::Bytes;
use remex_command::{Applied, Op, Proposal, Receipt};
use remex_model::{DeleteStep, Failure, RequestKey, Write};
use xxhash_rust::xxh3::xxh3_64;

use crate::tables::Tables;
use crate::tables::requests::{Progress, Requests, StoredRequest, StoredResult};

/// What all attempts of a request have in common.
pub(super) struct RequestId {
    pub(super) key: RequestKey,
    /// Distinguishes a retry from another request with the same key.
    pub(super) fingerprint: u64,
}

impl RequestId {
    /// Each user has separate idempotency keys.
    pub(super) fn of_user(
        user_id: u64,
        mut key: RequestKey,
        fingerprint: u64,
        requests: &Requests,
    ) -> Self {
        // The first attempt may have been applied before the client had a user.
        if let RequestKey::Text(text) = &mut key
            && user_id != 0
            && !requests.has(text, fingerprint)
        {
            *text = key_of_user(user_id, text);
        }
        Self { key, fingerprint }
    }

    /// Returns the stored result with its number.
    pub(super) fn find(&self, tables: &Tables) -> Option<(u64, StoredResult)> {
        let request = match &self.key {
            RequestKey::Text(key) => return tables.requests.find(key, self.fingerprint),
            RequestKey::Session(request) => request,
        };
        let result = match tables.leases.exists(request.lease) {
            true => tables.sessions.find(request, self.fingerprint)?,
            false => StoredResult::Failed(Failure::SessionEnded(request.lease)),
        };
        Some((request.number, result))
    }

    /// Stores the result. A request of a session renews its lease.
    pub(super) fn store(
        &self,
        tables: &mut Tables,
        applied: Applied,
        progress: Option<Progress>,
    ) -> Applied {
        let receipt = Receipt { revision: tables.meta.revision, applied };
        let stored = |key: &[u8]| StoredRequest::new(key, self.fingerprint, &receipt, progress);
        match &self.key {
            RequestKey::Text(key) => tables.requests.store(stored(key)),
            RequestKey::Session(request) => {
                // The operation itself may have revoked the lease.
                if tables.leases.renew(request.lease, &mut tables.meta.digest).is_some() {
                    tables.sessions.store(request, stored(&[]));
                }
            }
        }
        receipt.applied
    }
}

/// Returns whether a command with this idempotency key gets a stored result, and is not executed.
pub(super) fn is_known(tables: &Tables, user_id: u64, key: &RequestKey) -> bool {
    match key {
        RequestKey::Text(text) if user_id == 0 => tables.requests.has_key(text),
        RequestKey::Text(text) => tables.requests.has_key(&key_of_user(user_id, text)),
        // A wrong fingerprint changes only which stored result is found.
        RequestKey::Session(_) => {
            RequestId { key: key.clone(), fingerprint: 0 }.find(tables).is_some()
        }
    }
}

/// Returns the fingerprint of the request that a delete step belongs to. All steps of a request
/// have the same fingerprint. Older versions wrote one command for the whole request, which also
/// has this fingerprint.
pub(super) fn fingerprint_of_request(key: &RequestKey, step: &DeleteStep) -> u64 {
    let op = Op::writes(vec![Write::DeleteRange { range: step.range.clone() }]);
    xxh3_64(&Proposal::new(op, Some(key.clone())).to_bytes())
}

/// HTTP headers cannot contain the byte 1, so no client can choose the resulting key.
fn key_of_user(user_id: u64, text: &[u8]) -> Bytes {
    Bytes::from([&[1][..], &user_id.to_le_bytes(), text].concat())
}
