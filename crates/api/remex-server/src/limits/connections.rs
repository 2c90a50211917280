//! The open client connections of a server.
//!
//! The number of connections is limited, in total and for each address. If no connection is free for a new client, the
//! server closes the connection that has been idle for the longest time. If no connection is idle, the new one accepts
//! only health checks, so that a busy node is not restarted.

use std::collections::{HashMap, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use remex_input::open_files::FileBudget;
use tokio::task::{AbortHandle, Id, JoinError, JoinSet};

use super::activity::{Activity, Admission};
use crate::log_target::CONNECTIONS;
use crate::traffic::Counted;

/// A server may have this many connections even if the other servers of the process use all files for clients.
const GUARANTEED: usize = 4;

/// The connections of all servers, which share [`FileBudget::clients`].
static IN_PROCESS: AtomicU64 = AtomicU64::new(0);

/// Number of idle connections that one search returns. A search visits all connections, so the result is kept.
const IDLE_MAX: usize = 64;

/// Maximum number of closed connections whose tasks have not ended yet. Each of them still has a file descriptor.
const CLOSING_MAX: usize = 16;

#[derive(Debug)]
struct Connection {
    address: IpAddr,
    activity: Arc<Activity>,
    task: AbortHandle,
    _in_process: Counted<'static>,
}

/// The open client connections of a server.
#[derive(Debug, Default)]
pub(crate) struct OpenConnections {
    max: usize,
    tasks: JoinSet<()>,
    connections: HashMap<Id, Connection>,
    /// Number of connections from each address.
    by_address: HashMap<IpAddr, usize>,
    /// Connections that were idle at the last search, and since when. The longest idle one is last.
    idle: Vec<(Id, Instant)>,
    /// Connections that accept only health checks, oldest first.
    health_checks: VecDeque<Id>,
}

impl OpenConnections {
    pub(crate) fn new(max: usize) -> Self {
        Self { max, ..Self::default() }
    }

    pub(crate) fn count(&self) -> usize {
        self.connections.len()
    }

    /// Returns whether the server may accept another connection. If not, it waits for [`Self::ended`].
    pub(crate) fn can_accept(&self) -> bool {
        self.tasks.len() < self.count() + CLOSING_MAX.min(FileBudget::of_process().unadmitted)
    }

    /// Returns which requests a new connection from this address accepts. Closes an idle connection if necessary.
    /// `with_stream` is the number of connections with a stream, which have their own limit.
    pub(crate) fn admit(&mut self, address: IpAddr, with_stream: usize) -> Admission {
        let has_free = if self.is_over_share(address) {
            self.close_longest_idle(Some(address))
        } else {
            self.is_below_limits(with_stream) || self.close_longest_idle(None)
        };
        if has_free { Admission::All } else { Admission::HealthChecks }
    }

    fn is_below_limits(&self, with_stream: usize) -> bool {
        let files_max = FileBudget::of_process().clients as u64;
        let has_file = self.count() < GUARANTEED || IN_PROCESS.load(Ordering::Relaxed) < files_max;
        has_file && self.count().saturating_sub(with_stream) < self.max
    }

    /// Returns whether an address has half of all connections.
    fn is_over_share(&self, address: IpAddr) -> bool {
        let share = self.max.div_ceil(2);
        let is_from_address = |connection: &&Connection| {
            connection.address == address && !connection.activity.has_stream()
        };
        self.by_address.get(&address).is_some_and(|&count| count >= share)
            && self.connections.values().filter(is_from_address).count() >= share
    }

    /// Closes the connection that has been idle for the longest time. Returns whether there was one.
    fn close_longest_idle(&mut self, address: Option<IpAddr>) -> bool {
        for is_searched in [false, true] {
            if is_searched {
                self.search_idle(address);
            }
            while let Some((id, since)) = self.idle.pop() {
                let is_still_idle = self.connections.get(&id).is_some_and(|connection| {
                    address.is_none_or(|address| connection.address == address)
                        && connection.activity.idle_since() == Some(since)
                });
                if is_still_idle {
                    tracing::debug!(
                        target: CONNECTIONS,
                        "closed an idle client connection, because the node or the client address has \
                         too many connections"
                    );
                    self.evict(id);
                    return true;
                }
            }
        }
        false
    }

    fn search_idle(&mut self, address: Option<IpAddr>) {
        let candidates = self
            .connections
            .iter()
            .filter(|(_, connection)| address.is_none_or(|address| connection.address == address));
        let idle =
            |(id, connection): (&Id, &Connection)| Some((*id, connection.activity.idle_since()?));
        self.idle = candidates.filter_map(idle).collect();
        self.idle.sort_unstable_by_key(|&(_, since)| since);
        self.idle.truncate(IDLE_MAX);
        self.idle.reverse();
    }

    /// Closes the connection that has reserved the most memory and waits for its client. Keeps connections that are not
    /// [slow](Activity::is_slow), and connections without reserved memory. Returns whether it has closed one.
    pub(crate) fn close_slowest_client(&mut self) -> bool {
        let blocked =
            self.connections.iter().filter(|(_, connection)| connection.activity.is_slow());
        let reserved = blocked.map(|(&id, connection)| {
            (connection.activity.memory.reserved(), id, connection.address)
        });
        let slowest = reserved.max_by_key(|&(bytes, ..)| bytes).filter(|&(bytes, ..)| bytes > 0);
        if let Some((bytes, id, address)) = slowest {
            tracing::info!(target: CONNECTIONS, %address, bytes, "closed a slow client connection, because all memory for requests is in use");
            self.close(id);
        }
        slowest.is_some()
    }

    /// Adds a connection, and runs the task that serves it.
    pub(crate) fn spawn(
        &mut self,
        address: IpAddr,
        activity: Arc<Activity>,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let accepts_all = activity.admission == Admission::All;
        let task = self.tasks.spawn(task);
        let id = task.id();
        self.connections.insert(
            id,
            Connection { address, activity, task, _in_process: Counted::new(&IN_PROCESS) },
        );
        *self.by_address.entry(address).or_default() += 1;
        if !accepts_all {
            self.health_checks.push_back(id);
            if self.health_checks.len() > FileBudget::of_process().unadmitted
                && let Some(oldest) = self.health_checks.pop_front()
            {
                self.close(oldest);
            }
        }
    }

    /// Closes an idle connection. HTTP/2 first sends `GOAWAY`, so that its client reconnects without an error.
    fn evict(&mut self, id: Id) {
        match self.remove(id) {
            Some(connection) if connection.activity.is_http2() => {
                connection.activity.eviction.notify_one()
            }
            Some(connection) => connection.task.abort(),
            None => {}
        }
    }

    fn close(&mut self, id: Id) {
        if let Some(connection) = self.remove(id) {
            connection.task.abort();
        }
    }

    fn remove(&mut self, id: Id) -> Option<Connection> {
        let connection = self.connections.remove(&id)?;
        if let Some(count) = self.by_address.get_mut(&connection.address) {
            *count -= 1;
            if *count == 0 {
                self.by_address.remove(&connection.address);
            }
        }
        Some(connection)
    }

    /// Waits until a connection ends. Returns `None` if no connection is open.
    pub(crate) async fn ended(&mut self) -> Option<()> {
        let ended = self.tasks.join_next_with_id().await?;
        let id = ended.as_ref().map_or_else(JoinError::id, |(id, ())| *id);
        self.remove(id);
        if let Err(error) = ended
            && error.is_panic()
        {
            tracing::error!(target: CONNECTIONS, %error, "client connection task failed because of a bug");
        }
        Some(())
    }

    /// Closes all connections.
    pub(crate) async fn close_all(&mut self) {
        self.tasks.shutdown().await;
    }
}
