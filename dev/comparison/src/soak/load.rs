//! The clients of the mixed load, each with a thread and a connection.
//!
//! Puts and reads are due at fixed rates, and are retried until they succeed. Their latency counts from the due time, so
//! neither a stall nor an error can hide in it.

use std::net::SocketAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

use super::client::{Client, value_of};
use super::ledger::{Ledger, Write};
use super::record::Counts;
use crate::cluster::NODES;
use crate::grpc::Connection;

/// The first one watches all keys, and each other one a hundredth of them.
pub(super) const WATCHERS: usize = 10;
pub(super) const LISTING_KEYS: usize = 500;
const WRITERS: usize = 36;
/// So many puts are due at once and share a connection. With a thread for each put, the clients would overload the cores.
const PUTS_AT_ONCE: usize = 8;
const READERS: usize = 24;
const PUTS_PER_GET: f64 = 10.0;
const LEASE_HOLDERS: usize = 30;
const LEASE_TIME: Duration = Duration::from_secs(5);
const RENEWALS_MAX: u32 = 5;
/// An election delays the end of a lease by a few seconds.
const EXPIRY_DELAY_MAX: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_millis(50);
const SECOND: Duration = Duration::from_secs(1);

/// What the clients have observed.
#[derive(Debug, Default)]
pub(super) struct Observations {
    pub(super) ledger: Ledger,
    pub(super) counts: Counts,
    /// The latencies since the last sample.
    pub(super) put_times: Vec<Duration>,
    pub(super) get_times: Vec<Duration>,
    pub(super) last_error: Option<String>,
}

#[derive(Debug)]
pub(super) struct Load {
    pub(super) begin: Instant,
    pub(super) keys: usize,
    /// Whether clients that have left a node may return to it.
    pub(super) is_ready: [AtomicBool; NODES],
    pub(super) is_sending: AtomicBool,
    pub(super) is_watching: AtomicBool,
    addresses: Vec<SocketAddr>,
    observations: Mutex<Observations>,
    next_id: AtomicU64,
}

impl Load {
    pub(super) fn new(addresses: Vec<SocketAddr>, keys: usize) -> Self {
        let watched = (1..WATCHERS).map(|it| it * keys / WATCHERS).map(|it| it..it + keys / 100);
        let ledger = Ledger::new(keys, watched);
        // The first value generates the text of all values, which must not count as latency.
        value_of(0);
        Self {
            begin: Instant::now(),
            keys,
            is_ready: [true; NODES].map(AtomicBool::new),
            is_sending: true.into(),
            is_watching: true.into(),
            addresses,
            observations: Mutex::new(Observations { ledger, ..Observations::default() }),
            next_id: 1.into(),
        }
    }

    pub(super) fn observations(&self) -> MutexGuard<'_, Observations> {
        self.observations.lock().expect("no client panics")
    }

    pub(super) fn connect(&self, node: usize) -> anyhow::Result<Client> {
        Connection::open(self.addresses[node]).map(Client)
    }

    /// Runs all clients but the watchers, while `is_sending` is set.
    pub(super) fn send(&self, rate: f64, compact_interval: Duration) {
        type Step = fn(&Load, &mut Route<'_>, usize, Instant) -> Option<()>;
        let kinds: [(Step, usize, f64); 3] = [
            (Self::put, WRITERS, rate / PUTS_AT_ONCE as f64),
            (Self::get, READERS, rate / PUTS_PER_GET),
            (Self::list, NODES, 1.0),
        ];
        let started = kinds.map(|_| AtomicUsize::new(0));
        thread::scope(|scope| {
            for ((step, clients, rate), started) in kinds.into_iter().zip(&started) {
                let send_next = move |route: &mut Route<'_>| {
                    let number = started.fetch_add(1, Relaxed);
                    let due = self.begin + Duration::from_secs_f64(number as f64 / rate);
                    self.sleep_until(due)?;
                    step(self, route, number, due)
                };
                for mut route in (0..clients).map(|number| Route::new(self, number)) {
                    scope.spawn(move || while send_next(&mut route).is_some() {});
                }
            }
            for mut route in (0..LEASE_HOLDERS).map(|number| Route::new(self, number)) {
                scope.spawn(move || while self.hold_lease(&mut route).is_some() {});
            }
            let mut route = Route::new(self, NODES - 1);
            while self.compact(&mut route, compact_interval).is_some() {}
        });
    }

    /// Returns `None` at the end of the load, like all steps of the clients.
    fn sleep_until(&self, due: Instant) -> Option<()> {
        while self.is_sending.load(Relaxed) {
            let Some(left) = due.checked_duration_since(Instant::now()) else { return Some(()) };
            thread::sleep(left.min(SECOND));
        }
        None
    }

    fn put(&self, route: &mut Route<'_>, number: usize, due: Instant) -> Option<()> {
        // The first puts create the keys.
        let choose_key = |put| if put < self.keys { put } else { fastrand::usize(..self.keys) };
        route.retry(|client| {
            let writes: [Write; PUTS_AT_ONCE] = std::array::from_fn(|it| Write {
                revision: 0,
                key: choose_key(number * PUTS_AT_ONCE + it),
                id: self.next_id.fetch_add(1, Relaxed),
            });
            client.put_all(&writes, |write| self.observations().ledger.acknowledge(write))
        })?;
        let (time, mut observations) = (due.elapsed(), self.observations());
        observations.put_times.extend([time; PUTS_AT_ONCE]);
        observations.counts.puts += PUTS_AT_ONCE as u64;
        Some(())
    }

    fn get(&self, route: &mut Route<'_>, _: usize, due: Instant) -> Option<()> {
        self.read(route, 1)?;
        let (time, mut observations) = (due.elapsed(), self.observations());
        observations.get_times.push(time);
        observations.counts.gets += 1;
        Some(())
    }

    fn list(&self, route: &mut Route<'_>, _: usize, _: Instant) -> Option<()> {
        self.read(route, LISTING_KEYS)?;
        self.observations().counts.listings += 1;
        Some(())
    }

    fn read(&self, route: &mut Route<'_>, count: usize) -> Option<()> {
        let first = fastrand::usize(..=self.keys - count);
        let keys = first..first + count;
        let lowest = self.observations().ledger.begin_read(&keys);
        let entries = route.retry(|client| client.read(&keys))?;
        self.observations().ledger.check_read(&keys, &lowest, &entries);
        Some(())
    }

    /// Gives a new lease a key, renews it a few times, and checks that the key disappears neither early nor late.
    fn hold_lease(&self, route: &mut Route<'_>) -> Option<()> {
        let (mut renewed, lease, key) = route.retry(|client| {
            let (sent, lease) = (Instant::now(), client.grant_lease(LEASE_TIME)?);
            let key = format!("lease/{lease}");
            client.put(&key, "alive", lease).map(|_| (sent, lease, key))
        })?;
        for _ in 0..fastrand::u32(1..=RENEWALS_MAX) {
            self.sleep_until(renewed + SECOND)?;
            let sent = Instant::now();
            if route.retry(|client| client.renew_lease(lease))? {
                renewed = sent;
                self.observations().counts.renewals += 1;
            }
        }
        let latest = Instant::now() + LEASE_TIME + EXPIRY_DELAY_MAX;
        let finding = loop {
            let sent = Instant::now();
            match route.retry(|client| client.has_key(&key))? {
                true if sent > latest => break format!("{key} has not expired"),
                true => self.sleep_until(sent + SECOND)?,
                false if renewed.elapsed() < LEASE_TIME => {
                    break format!("{key} has expired early");
                }
                false => {
                    self.observations().counts.expiries += 1;
                    return Some(());
                }
            }
        };
        self.observations().ledger.report(finding);
        Some(())
    }

    /// Compacts to the revision of one interval ago, as Kubernetes does. Without a defragmentation, this removes no data,
    /// so the history still becomes full.
    fn compact(&self, route: &mut Route<'_>, interval: Duration) -> Option<()> {
        // Each watcher must be able to resume.
        let revision = self.observations().ledger.views.iter().map(|it| it.revision).min()?;
        self.sleep_until(Instant::now() + interval)?;
        // The node would close the connection while it is idle.
        route.client = None;
        if revision > 0 && route.attempt(|client| client.compact(revision)).is_some() {
            self.observations().counts.compactions += 1;
        }
        Some(())
    }

    /// Runs a watcher while `is_watching` is set. On each new connection, it resumes after its last event.
    pub(super) fn watch(&self, watcher: usize) {
        let mut route = Route::new(self, watcher);
        let keys = self.observations().ledger.views[watcher].keys.clone();
        while self.is_watching.load(Relaxed) {
            route.return_home();
            let (home, is_away) = (route.home, route.node != route.home);
            // Revision 1 is the empty store.
            let from = self.observations().ledger.views[watcher].revision.max(1) + 1;
            route.attempt(|client| {
                client.watch(&keys, from)?;
                while !(is_away && self.is_ready[home].load(Relaxed)) {
                    let Some(events) = client.next_events()? else {
                        anyhow::bail!("the node has canceled watcher {watcher}");
                    };
                    let mut observations = self.observations();
                    observations.counts.events += events.len() as u64;
                    events.into_iter().for_each(|it| observations.ledger.add_event(watcher, it));
                }
                Ok(())
            });
            route.client = None;
        }
    }
}

/// The connection of a client. After a failure it uses the next node, until its own node is ready again.
#[derive(Debug)]
struct Route<'a> {
    load: &'a Load,
    home: usize,
    node: usize,
    client: Option<Client>,
}

impl<'a> Route<'a> {
    fn new(load: &'a Load, number: usize) -> Self {
        Self { load, home: number % NODES, node: number % NODES, client: None }
    }

    fn return_home(&mut self) {
        if self.node != self.home && self.load.is_ready[self.home].load(Relaxed) {
            (self.node, self.client) = (self.home, None);
        }
    }

    fn attempt<T>(&mut self, call: impl Fn(&mut Client) -> anyhow::Result<T>) -> Option<T> {
        let client = self.client.take().map_or_else(|| self.load.connect(self.node), Ok);
        let error = match client.and_then(|client| call(self.client.insert(client))) {
            Ok(response) => return Some(response),
            Err(error) => format!("n{}: {error:#}", self.node + 1),
        };
        self.load.observations().counts.failures += 1;
        self.load.observations().last_error = Some(error);
        (self.node, self.client) = ((self.node + 1) % NODES, None);
        thread::sleep(RETRY_PAUSE);
        None
    }

    fn retry<T>(&mut self, call: impl Fn(&mut Client) -> anyhow::Result<T>) -> Option<T> {
        self.return_home();
        while self.load.is_sending.load(Relaxed) {
            if let Some(response) = self.attempt(&call) {
                return Some(response);
            }
        }
        None
    }
}
