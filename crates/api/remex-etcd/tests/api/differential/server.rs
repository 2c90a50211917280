//! [`Server`]: sends requests to etcd or to Remex, and removes what may differ from the responses.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use remex_etcd::Status;
use remex_etcd::client::Client;
use remex_etcd::proto::{
    CompactionRequest, DeleteRangeRequest, DeleteRangeResponse, Empty, HeaderResponse,
    LeaseGrantRequest, LeaseId, LeaseLeasesResponse, LeaseResponse, LeaseTimeToLiveResponse,
    PutRequest, PutResponse, RangeResponse, ResponseHeader, RoleRequest, TxnRequest, TxnResponse,
    UserChangePasswordRequest, method,
};
use remex_testkit::wait;

use super::programs::{EXPIRING_LEASE, Request, Step};
use super::users::User;
use crate::auth::{PASSWORD_HASH, add_user, login, named};
use crate::cluster::bytes;
use crate::long_range::read_stream;

/// A lease without keys, which Remex ends together with the other unused leases of a deleted user.
const MARKER_LEASE: i64 = 10;

pub(super) struct Server {
    /// The clients with the tokens of their users.
    clients: BTreeMap<User, Client>,
    deleted_user: Option<User>,
    /// Whether the server ends the unused leases of a deleted user.
    pub(super) ends_leases: bool,
}

#[derive(Clone, Debug, PartialEq)]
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
    /// Enables users, unless root is the only one.
    pub(super) async fn new(client: Client, users: &[User]) -> Self {
        let mut clients = BTreeMap::from([(User::Root, client.clone())]);
        if users != [User::Root] {
            for user in users {
                add(&client, *user).await;
            }
            client.call(method::AUTH_ENABLE, &Empty {}).await.unwrap();
            for user in users {
                clients.insert(*user, login(&client, &user.name()).await);
            }
        }
        Self { clients, deleted_user: None, ends_leases: false }
    }

    pub(super) fn client(&self, user: User) -> &Client {
        &self.clients[&user]
    }

    pub(super) fn root(&self) -> &Client {
        self.client(User::Root)
    }

    pub(super) async fn send(&mut self, Step { user, request }: &Step) -> Result<Response, Status> {
        let client = self.client(*user);
        let mut response = match request {
            Request::Range(it) => Response::Range(client.call(method::RANGE, it).await?),
            Request::Stream(it) => Response::Range(read_stream(client, it, async || ()).await?),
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
            Request::Leases => {
                Response::Leases(client.call(method::LEASE_LEASES, &Empty {}).await?)
            }
            Request::Expire(puts) => Response::Txn(self.expire(puts).await?),
            Request::DeleteUser => {
                self.delete_user(*user).await;
                Response::Leases(self.leases().await)
            }
            Request::AddUser => {
                self.restore_user().await;
                Response::Leases(self.leases().await)
            }
            Request::Watch(_) => unreachable!("a watch has no single response"),
        };
        response.normalize();
        Ok(response)
    }

    pub(super) async fn revision(&self) -> i64 {
        self.root()
            .call(method::TXN, &TxnRequest::default())
            .await
            .unwrap()
            .header
            .unwrap()
            .revision
    }

    /// Deletes all keys and leases, and adds a deleted user again. Returns the revision after that.
    pub(super) async fn clear(&mut self) -> i64 {
        self.restore_user().await;
        for lease in self.leases().await.leases {
            // The lease may expire meanwhile.
            self.root().call(method::LEASE_REVOKE, &lease).await.ok();
        }
        let all = DeleteRangeRequest { key: bytes("\0"), range_end: bytes("\0"), prev_kv: false };
        self.root().call(method::DELETE_RANGE, &all).await.unwrap().header.unwrap().revision
    }

    /// Brings an empty store to a later revision, and compacts it there. So both servers continue equally after a difference.
    pub(super) async fn compact_at(&self, revision: i64) {
        // No range of a program contains this key.
        let put = PutRequest { key: bytes("\0"), ..Default::default() };
        while self.root().call(method::PUT, &put).await.unwrap().header.unwrap().revision < revision
        {
        }
        self.root()
            .call(method::COMPACT, &CompactionRequest { revision, physical: false })
            .await
            .unwrap();
    }

    async fn leases(&self) -> LeaseLeasesResponse {
        self.root().call(method::LEASE_LEASES, &Empty {}).await.unwrap()
    }

    /// Returns when the server has done everything that follows from the delete.
    async fn delete_user(&mut self, user: User) {
        // The reader cannot have leases.
        let waits = self.ends_leases && user != User::Reader;
        if waits {
            let marker = LeaseGrantRequest { id: MARKER_LEASE, ttl: 1000 };
            self.client(user).call(method::LEASE_GRANT, &marker).await.unwrap();
        }
        self.root().call(method::USER_DELETE, &named(&user.name())).await.unwrap();
        self.deleted_user = Some(user);
        self.wait_for_end(MARKER_LEASE).await;
    }

    async fn restore_user(&mut self) {
        let Some(user) = self.deleted_user.take() else { return };
        self.root().call(method::ROLE_DELETE, &RoleRequest { role: user.name() }).await.unwrap();
        add(self.root(), user).await;
        let client = login(self.root(), &user.name()).await;
        self.clients.insert(user, client);
    }

    async fn wait_for_end(&self, id: i64) {
        let ended = async || !self.leases().await.leases.contains(&LeaseId { id });
        wait::until_async("the end of the lease", ended).await;
    }

    /// Attaches keys to a new lease, and waits for its end.
    async fn expire(&self, puts: &TxnRequest) -> Result<TxnResponse, Status> {
        self.root()
            .call(method::LEASE_GRANT, &LeaseGrantRequest { id: EXPIRING_LEASE, ttl: 2 })
            .await?;
        let response = self.root().call(method::TXN, puts).await?;
        self.wait_for_end(EXPIRING_LEASE).await;
        Ok(response)
    }
}

async fn add(root: &Client, user: User) {
    add_user(root, &user.name(), &user.permissions()).await;
    // etcd takes a hash only for a change of the password.
    let hashed_password = STANDARD.encode(PASSWORD_HASH);
    let change =
        UserChangePasswordRequest { name: user.name(), hashed_password, ..Default::default() };
    root.call(method::USER_CHANGE_PASSWORD, &change).await.unwrap();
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
