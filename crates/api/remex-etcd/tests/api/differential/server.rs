//! [`Server`]: sends requests to etcd or to Remex, and removes what may differ from the responses.

use remex_etcd::Status;
use remex_etcd::client::Client;
use remex_etcd::proto::{
    CompactionRequest, DeleteRangeRequest, DeleteRangeResponse, Empty, HeaderResponse,
    LeaseGrantRequest, LeaseLeasesResponse, LeaseResponse, LeaseTimeToLiveResponse, PutRequest,
    PutResponse, RangeResponse, ResponseHeader, TxnRequest, TxnResponse, method,
};
use remex_testkit::wait;

use super::programs::{EXPIRING_LEASE, Request};
use crate::cluster::bytes;

pub(super) struct Server(pub(super) Client);

#[derive(Debug, PartialEq)]
pub(super) enum Response {
    Range(RangeResponse),
    Put(PutResponse),
    Delete(DeleteRangeResponse),
    Txn(TxnResponse),
    Header(HeaderResponse),
    Lease(LeaseResponse),
    TimeToLive(LeaseTimeToLiveResponse),
    Leases(LeaseLeasesResponse),
}

impl Server {
    pub(super) async fn send(&self, request: &Request) -> Result<Response, Status> {
        let client = &self.0;
        let mut response = match request {
            Request::Range(it) => Response::Range(client.call(method::RANGE, it).await?),
            Request::Put(it) => Response::Put(client.call(method::PUT, it).await?),
            Request::Delete(it) => Response::Delete(client.call(method::DELETE_RANGE, it).await?),
            Request::Txn(it) => Response::Txn(client.call(method::TXN, it).await?),
            Request::Compact(it) => Response::Header(client.call(method::COMPACT, it).await?),
            Request::Grant(it) => Response::Lease(client.call(method::LEASE_GRANT, it).await?),
            Request::Renew(it) => Response::Lease(client.call(method::LEASE_KEEP_ALIVE, it).await?),
            Request::Revoke(it) => Response::Header(client.call(method::LEASE_REVOKE, it).await?),
            Request::TimeToLive(it) => {
                Response::TimeToLive(client.call(method::LEASE_TIME_TO_LIVE, it).await?)
            }
            Request::Leases => Response::Leases(self.leases().await),
            Request::Expire(puts) => Response::Txn(self.expire(puts).await?),
            Request::Watch(_) => unreachable!("a watch has no single response"),
        };
        response.normalize();
        Ok(response)
    }

    pub(super) async fn revision(&self) -> i64 {
        self.0.call(method::TXN, &TxnRequest::default()).await.unwrap().header.unwrap().revision
    }

    /// Deletes all keys and leases. Returns the revision after that.
    pub(super) async fn clear(&self) -> i64 {
        for lease in self.leases().await.leases {
            // The lease may expire meanwhile.
            self.0.call(method::LEASE_REVOKE, &lease).await.ok();
        }
        let all = DeleteRangeRequest { key: bytes("\0"), range_end: bytes("\0"), prev_kv: false };
        self.0.call(method::DELETE_RANGE, &all).await.unwrap().header.unwrap().revision
    }

    /// Brings an empty store to a later revision, and compacts it there. So both servers continue equally after a difference.
    pub(super) async fn compact_at(&self, revision: i64) {
        // No range of a program contains this key.
        let put = PutRequest { key: bytes("\0"), ..Default::default() };
        while self.0.call(method::PUT, &put).await.unwrap().header.unwrap().revision < revision {}
        self.0
            .call(method::COMPACT, &CompactionRequest { revision, physical: false })
            .await
            .unwrap();
    }

    async fn leases(&self) -> LeaseLeasesResponse {
        self.0.call(method::LEASE_LEASES, &Empty {}).await.unwrap()
    }

    /// Attaches keys to a new lease, and waits for its end.
    async fn expire(&self, puts: &TxnRequest) -> Result<TxnResponse, Status> {
        self.0.call(method::LEASE_GRANT, &LeaseGrantRequest { id: EXPIRING_LEASE, ttl: 2 }).await?;
        let response = self.0.call(method::TXN, puts).await?;
        let ended = async || self.leases().await.leases.iter().all(|it| it.id != EXPIRING_LEASE);
        wait::until_async("the end of the lease", ended).await;
        Ok(response)
    }
}

impl Response {
    /// Returns the number of operations that a transaction has executed.
    pub(super) fn inner_operations(&self) -> u64 {
        fn count(response: &TxnResponse) -> u64 {
            response.responses.iter().map(|it| 1 + it.response_txn.as_ref().map_or(0, count)).sum()
        }
        if let Self::Txn(response) = self { count(response) } else { 0 }
    }

    /// Removes the identity of the server and the remaining time of leases, and sorts lists without a fixed order.
    fn normalize(&mut self) {
        keep_revision(match self {
            Self::Range(RangeResponse { header, .. })
            | Self::Put(PutResponse { header, .. })
            | Self::Delete(DeleteRangeResponse { header, .. })
            | Self::Txn(TxnResponse { header, .. })
            | Self::Header(HeaderResponse { header })
            | Self::Lease(LeaseResponse { header, .. }) => header,
            Self::TimeToLive(LeaseTimeToLiveResponse { header, ttl, keys, .. }) => {
                *ttl = ttl.signum();
                keys.sort();
                header
            }
            Self::Leases(LeaseLeasesResponse { header, leases }) => {
                leases.sort_by_key(|lease| lease.id);
                header
            }
        });
    }
}

pub(super) fn keep_revision(header: &mut Option<ResponseHeader>) {
    *header =
        header.take().map(|it| ResponseHeader { revision: it.revision, ..Default::default() });
}
