//! Gives the client of S3 the lookups of this process, which outlast its time limits.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};

use object_store::client::{DnsFuture, DnsResolver};
use remex_tls::dns;

#[derive(Clone, Debug, Default)]
pub(super) struct Resolver {
    /// The address whose lookup has not returned. Only the library knows which hosts a request needs.
    unfinished: Arc<Mutex<Option<String>>>,
}

impl Resolver {
    /// Returns the address for which the last request has waited until it gave up.
    pub(super) fn take_unfinished(&self) -> Option<String> {
        self.unfinished.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}

impl DnsResolver for Resolver {
    fn resolve(&self, host: &str) -> DnsFuture {
        let (resolver, address) = (self.clone(), format!("{host}:0"));
        *self.unfinished.lock().unwrap_or_else(PoisonError::into_inner) = Some(address.clone());
        Box::pin(async move {
            let found = dns::resolve(&address).await;
            resolver.take_unfinished();
            Ok(found?.iter().map(SocketAddr::ip).collect())
        })
    }
}
