//! The running lookups and the last addresses of all hosts.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{io, thread};

use tokio::sync::watch;

use super::LookupError;

/// Addresses of this age need no new lookup.
const FRESH: Duration = Duration::from_secs(1);
/// Longest wait for a lookup if an earlier result can be used instead.
const REFRESH_WAIT: Duration = Duration::from_millis(500);
/// Longest wait for any other lookup. With a silent name server, each search domain can take 5 s.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// A lookup of this duration has probably waited for a silent name server, because the shortest timeout of a resolver is 1 s.
const SLOW: Duration = Duration::from_millis(900);
/// For this long, the next lookup is expected to go like the last one.
const RECENT: Duration = Duration::from_secs(30);
/// Maximum number of remembered hosts, and so of threads.
const HOSTS_MAX: usize = 256;

type Lookup<T> = dyn Fn(&str) -> io::Result<Vec<T>> + Send + Sync;

pub(super) struct Host<T> {
    /// The result of the last successful lookup.
    addresses: Vec<T>,
    running_since: Option<Instant>,
    ended_at: Option<Instant>,
    /// Whether the last lookup was [`SLOW`].
    was_slow: bool,
    /// Why the last lookup has failed.
    error: Option<LookupError>,
}

impl<T> Default for Host<T> {
    fn default() -> Self {
        Self {
            addresses: Vec::new(),
            running_since: None,
            ended_at: None,
            was_slow: false,
            error: None,
        }
    }
}

impl<T: Clone> Host<T> {
    fn has_ended_within(&self, age: Duration) -> bool {
        self.ended_at.is_some_and(|at| at.elapsed() < age)
    }

    /// Returns how long a caller should still wait for the running lookup.
    fn remaining_wait(&self) -> Duration {
        let Some(since) = self.running_since else { return Duration::ZERO };
        let has_addresses = !self.addresses.is_empty();
        let expects_delay = self.was_slow && self.has_ended_within(RECENT);
        let limit = match (has_addresses, expects_delay) {
            (true, true) => Duration::ZERO,
            // The host may have moved, or the name servers may work again.
            (true, false) | (false, true) => REFRESH_WAIT,
            (false, false) => WAIT_MAX,
        };
        limit.saturating_sub(since.elapsed())
    }

    fn result(&self, name: &str) -> Result<Vec<T>, LookupError> {
        if self.addresses.is_empty() {
            return Err(self.error.clone().unwrap_or_else(|| LookupError::pending(name)));
        }
        Ok(self.addresses.clone())
    }

    fn finish(&mut self, name: &str, found: io::Result<Vec<T>>) {
        let took = self.running_since.take().map_or(Duration::ZERO, |since| since.elapsed());
        self.ended_at = Some(Instant::now());
        self.was_slow = took >= SLOW;
        self.error = match found {
            Ok(addresses) => {
                self.addresses = addresses;
                None
            }
            // The standard library hides the error code, so only the time shows a silent name server.
            Err(error) if self.was_slow => {
                let reason = format!("a name server is slow or silent: {error}");
                Some(LookupError::unanswered(name, reason))
            }
            Err(error) => Some(LookupError::new(name, error.to_string())),
        };
    }
}

/// `T` is the form of an address: a socket address, or a host name for reverse lookups.
pub(super) struct Resolver<T> {
    lookup: Arc<Lookup<T>>,
    hosts: Mutex<BTreeMap<String, watch::Sender<Host<T>>>>,
}

impl<T: Clone + Send + Sync + 'static> Resolver<T> {
    pub(super) fn new(lookup: Arc<Lookup<T>>) -> Self {
        Self { lookup, hosts: Mutex::default() }
    }

    pub(super) async fn resolve(&self, name: &str) -> Result<Vec<T>, LookupError> {
        let mut host = self.refresh(name)?;
        let wait = host.borrow_and_update().remaining_wait();
        if !wait.is_zero() {
            // The next change is the end of the running lookup.
            tokio::time::timeout(wait, host.changed()).await.ok();
        }
        host.borrow().result(name)
    }

    pub(super) fn resolve_blocking(&self, name: &str) -> Result<Vec<T>, LookupError> {
        let host = self.refresh(name)?;
        while !host.borrow().remaining_wait().is_zero() {
            thread::sleep(Duration::from_millis(1));
        }
        host.borrow().result(name)
    }

    pub(super) fn find_problem(&self, name: &str) -> Option<LookupError> {
        let hosts = self.lock_hosts();
        let host = hosts.get(name)?.borrow();
        if let Err(error) = host.result(name) {
            return Some(error);
        }
        // A name that has only vanished is no problem of the name servers: that of a container exists only while it runs.
        host.error.clone().filter(LookupError::is_unanswered)
    }

    /// Starts a lookup, unless one is running or has just succeeded.
    pub(super) fn refresh(&self, name: &str) -> Result<watch::Receiver<Host<T>>, LookupError> {
        let mut hosts = self.lock_hosts();
        if hosts.len() >= HOSTS_MAX && !hosts.contains_key(name) {
            let idle = hosts.iter().filter(|(_, host)| host.borrow().running_since.is_none());
            let Some((oldest, _)) = idle.min_by_key(|(_, host)| host.borrow().ended_at) else {
                let reason = format!("{HOSTS_MAX} other DNS lookups wait for a name server");
                return Err(LookupError::unanswered(name, reason));
            };
            let oldest = oldest.clone();
            hosts.remove(&oldest);
        }
        let host = hosts.entry(name.to_owned()).or_default();
        let is_due = host.send_if_modified(|host| {
            let is_fresh = host.error.is_none() && host.has_ended_within(FRESH);
            if is_fresh || host.running_since.is_some() {
                return false;
            }
            host.running_since = Some(Instant::now());
            true
        });
        if is_due && let Err(error) = self.spawn_lookup(name.to_owned(), host.clone()) {
            let error = io::Error::other(format!("cannot start a thread for the lookup: {error}"));
            host.send_modify(|host| host.finish(name, Err(error)));
        }
        Ok(host.subscribe())
    }

    fn spawn_lookup(&self, name: String, host: watch::Sender<Host<T>>) -> io::Result<()> {
        let lookup = Arc::clone(&self.lookup);
        let work = move || {
            let found = lookup(&name);
            host.send_modify(|host| host.finish(&name, found));
        };
        thread::Builder::new().name("remex-dns".to_owned()).spawn(work).map(drop)
    }

    fn lock_hosts(&self) -> MutexGuard<'_, BTreeMap<String, watch::Sender<Host<T>>>> {
        self.hosts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::sync::mpsc;

    use futures_util::FutureExt;

    use super::*;

    /// Returns a resolver whose lookups wait for the responses in a channel.
    fn scripted() -> (Resolver<SocketAddr>, mpsc::Sender<io::Result<Vec<SocketAddr>>>) {
        let (sender, responses) = mpsc::channel();
        let responses = Mutex::new(responses);
        let lookup = move |_: &str| responses.lock().unwrap().recv().map_err(io::Error::other)?;
        (Resolver::new(Arc::new(lookup)), sender)
    }

    fn addresses(last: u8) -> Vec<SocketAddr> {
        vec![([127, 0, 0, last], 0).into()]
    }

    async fn wait_for_end(resolver: &Resolver<SocketAddr>) {
        let mut host = resolver.lock_hosts()["n1"].subscribe();
        host.wait_for(|host| host.running_since.is_none()).await.unwrap();
    }

    #[tokio::test]
    async fn callers_that_give_up_share_one_lookup_whose_result_is_kept() {
        let (resolver, server) = scripted();
        for _ in 0..100 {
            assert!(resolver.resolve("n1").now_or_never().is_none());
        }
        assert_eq!(Arc::strong_count(&resolver.lookup), 2, "one thread");
        assert!(resolver.find_problem("n1").unwrap().is_unanswered());
        server.send(Ok(addresses(1))).unwrap();
        wait_for_end(&resolver).await;
        assert_eq!(resolver.resolve_blocking("n1").unwrap(), addresses(1));
        assert!(resolver.find_problem("n1").is_none());
    }

    #[tokio::test]
    async fn last_addresses_stay_in_use_until_a_lookup_finds_new_ones() {
        let (resolver, server) = scripted();
        server.send(Ok(addresses(1))).unwrap();
        assert_eq!(resolver.resolve("n1").await.unwrap(), addresses(1));
        for response in [Err(io::Error::other("failure")), Ok(addresses(2))] {
            resolver.lock_hosts()["n1"].send_modify(|host| host.ended_at = None);
            assert_eq!(resolver.resolve("n1").await.unwrap(), addresses(1));
            server.send(response).unwrap();
            wait_for_end(&resolver).await;
        }
        assert_eq!(resolver.resolve("n1").await.unwrap(), addresses(2));
    }

    #[test]
    fn stopped_name_server_is_temporary_unlike_an_unknown_name() {
        assert!(LookupError::new("n1", "Temporary failure in name resolution").is_temporary());
        assert!(!LookupError::new("n1", "Name or service not known").is_temporary());
    }

    #[test]
    fn number_of_running_lookups_is_limited() {
        let (resolver, _server) = scripted();
        for number in 0..HOSTS_MAX {
            assert!(resolver.refresh(&format!("n{number}")).is_ok());
        }
        assert!(resolver.refresh("n1").is_ok());
        assert!(resolver.refresh("other").is_err());
    }
}
