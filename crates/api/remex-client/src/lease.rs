//! Leases: keys that are attached to a lease are deleted when its time to live has passed.

use std::time::Duration;

use http::Method;
use serde::Deserialize;

use crate::{Call, Client, Deleted, Error, Key, PutResult};

/// Options for granting a lease.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GrantLease {
    /// Time from a renewal to the end of the lease. The server raises it to at least 2 seconds.
    pub ttl: Duration,
    /// The id: up to 16 hexadecimal digits. Without it, the server chooses an unused one.
    pub id: Option<String>,
    /// Idempotency key: see [`crate::Put::idempotency_key`].
    pub idempotency_key: Option<String>,
}

impl GrantLease {
    /// Creates the call.
    #[must_use]
    pub fn call(&self) -> Call {
        let mut body = serde_json::json!({ "ttl": time(self.ttl) });
        if let Some(id) = &self.id {
            body["id"] = id.as_str().into();
        }
        Call::data_write(Method::POST, "/v1/leases", self.idempotency_key.as_deref())
            .body(body.to_string())
    }
}

/// A lease.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Lease {
    /// The id: 16 hexadecimal digits.
    pub id: String,
    /// Time from a renewal to the end of the lease, in milliseconds.
    pub ttl_ms: u64,
    /// Time until the end of the lease, in milliseconds.
    pub remaining_ms: u64,
    /// Keys that are attached to the lease. Empty in a list of leases.
    #[serde(default)]
    pub keys: Vec<Key>,
    /// Cursor of the next page of keys. `None` on the last page.
    #[serde(default)]
    pub next: Option<String>,
}

/// One page of all leases.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct LeasePage {
    /// The leases, ordered by id.
    pub items: Vec<Lease>,
    /// Cursor of the next page. `None` on the last page.
    pub next: Option<String>,
}

/// The lease of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyLease {
    /// A new lease for the key alone, with this time to live. It also ends when the key is deleted, or written
    /// again without this lease.
    Ttl(Duration),
    /// The existing lease with this id.
    Id(String),
    /// No lease: the key stays until it is deleted.
    None,
}

impl KeyLease {
    /// Adds the lease to a call that writes a key.
    pub(crate) fn add_to(&self, call: Call) -> Call {
        match self {
            Self::Ttl(ttl) => call.query("ttl", &time(*ttl)),
            Self::Id(id) => call.query("lease", id),
            Self::None => call.query("lease", "0"),
        }
    }

    /// Creates the call that gives an existing key this lease, and keeps its value.
    ///
    /// # Errors
    /// Returns an error if the key is empty.
    pub fn call(&self, key: &str) -> Result<Call, Error> {
        Ok(self.add_to(Call::data_write(Method::PATCH, Call::key_path(key)?, None)))
    }
}

fn time(duration: Duration) -> String {
    format!("{}ms", duration.as_millis())
}

/// Returns the path of a lease.
fn path(id: &str) -> String {
    format!("/v1/leases/{}", Call::text(id))
}

impl Lease {
    /// Creates the call that reads a lease with its keys. `cursor` is [`Lease::next`] of the last page.
    #[must_use]
    pub fn read_call(id: &str, cursor: Option<&str>) -> Call {
        Call::read(path(id)).query_option("cursor", cursor)
    }

    /// Creates the call that reads a page of all leases. `cursor` is [`LeasePage::next`] of the last page.
    #[must_use]
    pub fn list_call(cursor: Option<&str>) -> Call {
        Call::read("/v1/leases").query_option("cursor", cursor)
    }

    /// Creates the call that starts the time to live of a lease again.
    #[must_use]
    pub fn renew_call(id: &str) -> Call {
        Call::write(Method::POST, format!("{}/keepalive", path(id))).idempotent()
    }

    /// Creates the call that ends a lease, and deletes its keys.
    #[must_use]
    pub fn revoke_call(id: &str) -> Call {
        Call::data_write(Method::DELETE, path(id), None)
    }
}

impl Client {
    /// Grants a lease. [`Client::keep_lease`] also renews it in the background.
    ///
    /// # Errors
    /// See [`Client::send`]. The code is `conflict` if a lease with this id exists.
    pub async fn grant_lease(&self, grant: &GrantLease) -> Result<Lease, Error> {
        self.send(&grant.call()).await?.json()
    }

    /// Starts the time to live of a lease again.
    ///
    /// # Errors
    /// See [`Client::send`]. The code is `lease_not_found` if the lease has ended.
    pub async fn renew_lease(&self, id: &str) -> Result<Lease, Error> {
        self.send(&Lease::renew_call(id)).await?.json()
    }

    /// Ends a lease, and deletes its keys.
    ///
    /// # Errors
    /// See [`Client::send`]. The code is `lease_not_found` if the lease has ended.
    pub async fn revoke_lease(&self, id: &str) -> Result<Deleted, Error> {
        self.send(&Lease::revoke_call(id)).await?.json()
    }

    /// Reads a lease with the first page of its keys.
    ///
    /// # Errors
    /// See [`Client::send`]. The code is `lease_not_found` if the lease has ended.
    pub async fn lease(&self, id: &str) -> Result<Lease, Error> {
        self.send(&Lease::read_call(id, None)).await?.json()
    }

    /// Reads one page of all leases. `cursor` is [`LeasePage::next`] of the last page.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn leases(&self, cursor: Option<&str>) -> Result<LeasePage, Error> {
        self.send(&Lease::list_call(cursor)).await?.json()
    }

    /// Gives an existing key another lease, and keeps its value.
    ///
    /// # Errors
    /// See [`Client::send`]. The code is `key_not_found` if the key does not exist.
    pub async fn set_lease(&self, key: &str, lease: &KeyLease) -> Result<PutResult, Error> {
        self.send(&lease.call(key)?).await?.json()
    }
}
