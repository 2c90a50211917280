//! [`Request`]: the content of an entry in etcd's log, as far as a replay needs it.
//!
//! The tags are those of etcd's message `InternalRaftRequest`. [`Action`] lists only the requests whose effect a replay
//! knows. Any other one stops the replay, unless it is an [`AccountChange`] without an effect.

use std::io;

use bytes::Bytes;
use prost::{Message, Oneof};
use remex_etcd::proto::{
    AlarmRequest, CompactionRequest, DeleteRangeRequest, Empty, LeaseGrantRequest, LeaseId,
    PutRequest, RequestOp, TxnRequest,
};

use super::access::Sender;
use super::account_change::AccountChange;
use super::log::{Entry, MEMBERSHIP_CHANGE};
use crate::import::bolt::decode;

/// A request of the API v2, with which members before etcd 3.6 also publish their URLs.
#[derive(Clone, Message)]
struct OldRequest {
    #[prost(bytes = "bytes", optional, tag = 2)]
    method: Option<Bytes>,
}

/// A request of the API v3.
#[derive(Clone, Message)]
pub(super) struct Request {
    #[prost(message, optional, tag = 100)]
    pub(super) sender: Option<Sender>,
    /// `None` for a change of users or roles, and for requests of later releases.
    #[prost(
        oneof = "Action",
        tags = "3, 4, 5, 6, 7, 8, 9, 10, 11, 1012, 1013, 1102, 1106, 1107, 1202, 1300, 1301, 1302, 9900"
    )]
    pub(super) action: Option<Action>,
    #[prost(
        oneof = "AccountChange",
        tags = "1000, 1011, 1100, 1101, 1103, 1104, 1105, 1200, 1201, 1203, 1204"
    )]
    pub(super) account_change: Option<AccountChange>,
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
    // The other actions change nothing that Remex adopts.
    #[prost(message, tag = 3)]
    Range(Empty),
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
    #[prost(message, tag = 9900)]
    TestDowngrade(Empty),
}

impl Request {
    /// Returns `None` for an entry that is no request of the API v3. Such an entry changes no key, lease or account.
    pub(super) fn of(entry: &Entry) -> io::Result<Option<Self>> {
        // A new leader appends an empty entry.
        if entry.kind == MEMBERSHIP_CHANGE || entry.data.is_empty() {
            return Ok(None);
        }
        // An entry does not say to which API it belongs, but only the old one has a method.
        // The new format reserves that tag for a nested request of the API v2, so a request of the API v3 never has it.
        let old_request: OldRequest = decode(&entry.data)?;
        if old_request.method.is_some() {
            return Ok(None);
        }
        decode(&entry.data).map(Some)
    }

    /// Returns a put, a delete or a transaction as an operation within a transaction, so that one code applies all
    /// three. The operation is empty for other requests.
    pub(super) fn operation(&self) -> RequestOp {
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
