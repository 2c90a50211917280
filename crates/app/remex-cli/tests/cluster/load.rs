//! Clients that write and read during a test, and record all requests and responses.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use remex_testkit::cluster::{Cluster, SECRET, TEST_TIMEOUT};
use remex_testkit::history::History;
use remex_testkit::linearizability::{Found, Outcome, check, check_revisions};
use remex_testkit::recorded::RecordedClient;
use remex_testkit::wait;

/// Time limit of one request. An election can take longer, so the history also contains requests with an unknown outcome.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Pause of a client between two requests. The pause limits the size of the history and leaves CPU time for the nodes.
const THINK_TIME: Duration = Duration::from_millis(2);

/// The pause while the test waits for something other than writes. At full speed, the clients would delay that event.
const BACKGROUND_THINK_TIME: Duration = Duration::from_millis(40);

/// Number of writes at full speed after [`Load::wait_writes`], so that the next fault hits requests in progress.
const WRITES_AFTER_WAIT: u64 = 20;

/// Number of keys that all clients share. The number is small so that clients often write the same key.
const SHARED_KEYS: usize = 24;

/// Running clients and their recorded history.
pub(crate) struct Load {
    history: Arc<History>,
    progress: Arc<Progress>,
    clients: Vec<JoinHandle<Vec<String>>>,
    addresses: Vec<SocketAddr>,
}

/// Numbers of requests in a checked history.
#[derive(Debug)]
pub(crate) struct HistoryCounts {
    /// Keys that were written once, acknowledged, and found at the end.
    pub(crate) kept: usize,
    /// Reads that found a value.
    pub(crate) found: usize,
    /// Acknowledged writes.
    pub(crate) written: usize,
    /// Writes whose condition was false.
    pub(crate) refused: usize,
    /// Writes without a response.
    pub(crate) unknown: usize,
}

#[derive(Default)]
struct Progress {
    stop: AtomicBool,
    acknowledged: AtomicU64,
    /// The value of `acknowledged` at which the clients slow down.
    full_speed_until: AtomicU64,
    has_lost_response: AtomicBool,
    /// The nodes that clients send requests to.
    nodes: Mutex<Vec<usize>>,
}

impl Progress {
    fn think_time(&self) -> Duration {
        let acknowledged = self.acknowledged.load(Ordering::Relaxed);
        if acknowledged < self.full_speed_until.load(Ordering::Relaxed) {
            THINK_TIME
        } else {
            BACKGROUND_THINK_TIME
        }
    }

    fn nodes(&self) -> MutexGuard<'_, Vec<usize>> {
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Load {
    /// Starts clients that send requests to random nodes.
    pub(crate) fn start(cluster: &mut Cluster, clients: u64) -> Self {
        let history = Arc::new(History::new());
        cluster.keep_history(Arc::clone(&history));
        let addresses: Vec<SocketAddr> =
            cluster.nodes().iter().map(remex_testkit::cluster::Node::address).collect();
        let nodes = Mutex::new((0..addresses.len()).collect());
        let progress = Arc::new(Progress { nodes, ..Progress::default() });
        let spawn = |id| {
            let connect = |address: &SocketAddr| {
                RecordedClient::new(id, *address, REQUEST_TIMEOUT, Arc::clone(&history))
            };
            let nodes = addresses.iter().map(connect).collect();
            let progress = Arc::clone(&progress);
            let client =
                Client { id, nodes, progress, random: fastrand::Rng::with_seed(id), written: 0 };
            thread::spawn(move || client.run())
        };
        let clients = (0..clients).map(spawn).collect();
        Self { history, progress, clients, addresses }
    }

    /// Keeps the clients at full speed, also while the test does not wait for writes.
    pub(crate) fn keep_full_speed(&self) {
        self.progress.full_speed_until.store(u64::MAX, Ordering::Relaxed);
    }

    /// Returns whether the outcome of any write is unknown.
    pub(crate) fn has_lost_response(&self) -> bool {
        self.progress.has_lost_response.load(Ordering::Relaxed)
    }

    /// Restricts the clients to these nodes.
    pub(crate) fn use_nodes(&self, nodes: &[usize]) {
        *self.progress.nodes() = nodes.to_vec();
    }

    /// Waits until this many more writes have been acknowledged.
    pub(crate) fn wait_writes(&self, writes: u64) {
        let goal = self.progress.acknowledged.load(Ordering::Relaxed) + writes;
        self.progress.full_speed_until.fetch_max(goal + WRITES_AFTER_WAIT, Ordering::Relaxed);
        wait::until(&format!("{writes} writes"), || {
            let dead = self.clients.iter().any(JoinHandle::is_finished);
            assert!(!dead, "a client received an invalid response");
            self.progress.acknowledged.load(Ordering::Relaxed) >= goal
        });
    }

    /// Stops the clients, reads all written keys through every node, and checks the whole history. All nodes must be ready.
    pub(crate) fn check_history(self) -> HistoryCounts {
        let all: Vec<usize> = (0..self.addresses.len()).collect();
        self.check_history_on(&all)
    }

    /// Stops the clients, reads all written keys through `nodes`, and checks the whole history.
    pub(crate) fn check_history_on(mut self, nodes: &[usize]) -> HistoryCounts {
        self.addresses = nodes.iter().map(|node| self.addresses[*node]).collect();
        self.progress.stop.store(true, Ordering::Relaxed);
        let reader = u64::try_from(self.clients.len()).unwrap();
        let mut kept = Vec::new();
        for client in self.clients {
            kept.extend(client.join().expect("all responses are valid"));
        }
        for address in &self.addresses {
            let mut node =
                RecordedClient::new(reader, *address, TEST_TIMEOUT, Arc::clone(&self.history));
            for key in (0..SHARED_KEYS).map(shared_key) {
                let outcome = node.get(&key).unwrap();
                assert!(matches!(outcome, Outcome::Read(_)), "{key} on {address}: {outcome}");
            }
        }
        let mut nodes: Vec<RecordedClient> = self
            .addresses
            .iter()
            .map(|at| RecordedClient::new(reader, *at, TEST_TIMEOUT, Arc::clone(&self.history)))
            .collect();
        for (position, key) in kept.iter().enumerate() {
            let node = position % nodes.len();
            let outcome = nodes[node].get(key).unwrap();
            let value = kept_value(key);
            let is_there = matches!(&outcome, Outcome::Read(Some(found)) if found.value == value);
            assert!(is_there, "{key} was acknowledged, but node {} returns: {outcome}", node + 1);
        }
        let events = self.history.events();
        if let Err(violation) = check(&events) {
            panic!("{violation}");
        }
        if let Err(violation) = check_revisions(&events) {
            panic!("{violation}");
        }
        let count = |wanted: fn(&Outcome) -> bool| {
            events.iter().filter(|event| wanted(&event.result)).count()
        };
        HistoryCounts {
            kept: kept.len(),
            found: count(|outcome| matches!(outcome, Outcome::Read(Some(_)))),
            written: count(|outcome| matches!(outcome, Outcome::Written { .. })),
            refused: count(|outcome| matches!(outcome, Outcome::Refused)),
            unknown: count(|outcome| matches!(outcome, Outcome::Unknown)),
        }
    }
}

fn shared_key(number: usize) -> String {
    format!("shared/{number}")
}

/// Returns the value of a key that is written only once. All acknowledged keys of this kind must exist at the end.
fn kept_value(key: &str) -> String {
    format!("{SECRET} of {key}")
}

struct Client {
    id: u64,
    nodes: Vec<RecordedClient>,
    progress: Arc<Progress>,
    random: fastrand::Rng,
    written: u64,
}

impl Client {
    /// Sends requests until the load is stopped. Returns the acknowledged keys that were written only once.
    fn run(mut self) -> Vec<String> {
        let mut kept = Vec::new();
        let mut seen: Vec<Option<Found>> = vec![None; SHARED_KEYS];
        while !self.progress.stop.load(Ordering::Relaxed) {
            let node = self.random.choice(self.progress.nodes().iter().copied());
            let node = node.expect("clients have at least one node");
            let number = self.random.usize(..SHARED_KEYS);
            let (key, value) = (shared_key(number), self.fresh_value());
            let known = seen[number].clone();
            let outcome = match (self.random.u8(0..20), known) {
                (0, _) => {
                    let key = format!("kept/{}-{}", self.id, self.written);
                    let outcome = self.nodes[node].put_if(&key, None, &kept_value(&key)).unwrap();
                    if matches!(outcome, Outcome::Written { .. }) {
                        kept.push(key);
                    }
                    outcome
                }
                (1..=7, _) => {
                    let outcome = self.nodes[node].get(&key).unwrap();
                    if let Outcome::Read(found) = &outcome {
                        seen[number].clone_from(found);
                    }
                    outcome
                }
                (8..=11, _) => self.nodes[node].put(&key, &value).unwrap(),
                (12..=13, _) => self.nodes[node].delete(&key).unwrap(),
                (14, Some(found)) => self.nodes[node].delete_if(&key, &found).unwrap(),
                (_, known) => self.nodes[node].put_if(&key, known.as_ref(), &value).unwrap(),
            };
            match outcome {
                Outcome::Written { .. } => {
                    self.progress.acknowledged.fetch_add(1, Ordering::Relaxed);
                }
                // The compare-and-set failed, because the key has another value than expected. The client reads the
                // key, so that its next compare-and-set can succeed.
                Outcome::Refused => {
                    if let Outcome::Read(found) = self.nodes[node].get(&key).unwrap() {
                        seen[number] = found;
                    }
                }
                Outcome::Unknown => self.progress.has_lost_response.store(true, Ordering::Relaxed),
                Outcome::Read(_) | Outcome::Failed => {}
            }
            thread::sleep(self.progress.think_time());
        }
        kept
    }

    fn fresh_value(&mut self) -> String {
        self.written += 1;
        format!("{SECRET}-{}-{}", self.id, self.written)
    }
}
