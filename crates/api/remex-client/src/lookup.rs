//! The first lookup of the endpoints, which can take longer than a call. Later lookups fall back on its result.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::{Either, join_all, select, select_all};
use remex_tls::dns;
use tokio::time::{Instant, sleep};

use crate::attempt::not_sent;
use crate::pool::Pool;
use crate::{Client, Error};

/// Pause before each attempt to find a working endpoint while other lookups still run.
const PROBE_PAUSE: Duration = Duration::from_millis(250);

#[derive(Debug, Default)]
pub(crate) struct FirstLookup {
    is_done: AtomicBool,
    /// See [`Client::exclude_lookup_from_timeout`].
    pub(crate) is_excluded: AtomicBool,
}

impl Client {
    /// Lets the timeout of the first call start after the lookup of the endpoints. This is for callers whose user has chosen
    /// no timeout. It applies to this client and its clones.
    #[doc(hidden)]
    pub fn exclude_lookup_from_timeout(&self) {
        self.first_lookup().is_excluded.store(true, Ordering::Relaxed);
    }

    /// Waits for the first lookup, and returns what remains of the timeout of a call.
    pub(crate) async fn wait_for_lookup(&self, timeout: Duration) -> Result<Duration, Error> {
        let FirstLookup { is_done, is_excluded } = self.first_lookup();
        if is_done.load(Ordering::Relaxed) {
            return Ok(timeout);
        }
        // The box keeps the futures of all calls small.
        let finding = Box::pin(self.find_endpoints());
        if is_excluded.load(Ordering::Relaxed) {
            finding.await;
            return Ok(timeout);
        }
        let start = Instant::now();
        if tokio::time::timeout(timeout, finding).await.is_err() {
            for endpoint in self.endpoints() {
                if let Some(problem) = dns::find_problem(&endpoint.authority()) {
                    let mut error = not_sent(endpoint, problem.into());
                    error.problem.endpoint = endpoint.to_string();
                    return Err(error);
                }
            }
        }
        Ok(timeout.saturating_sub(start.elapsed()))
    }

    /// Looks up all endpoints at the same time. Ends early if one of them accepts a connection, and prefers that one.
    async fn find_endpoints(&self) {
        let (mut lookups, mut probes) = (Vec::new(), Vec::new());
        for (position, pool) in self.pools() {
            // The attempts of the call report a failed lookup.
            lookups.push(async move { drop(dns::resolve(&pool.endpoint.authority()).await) });
            probes.push(Box::pin(probe(position, pool)));
        }
        let first = select(join_all(lookups), select_all(probes));
        if let Either::Right(((position, ..), _)) = first.await {
            self.prefer(position);
        }
        self.first_lookup().is_done.store(true, Ordering::Relaxed);
    }
}

/// Returns the position of an endpoint once it accepts a connection.
async fn probe(position: usize, pool: &Pool) -> usize {
    loop {
        sleep(PROBE_PAUSE).await;
        if pool.open_idle().await {
            return position;
        }
    }
}
