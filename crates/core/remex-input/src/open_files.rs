//! Divides the limit for open files (`ulimit -n`) between clients and storage.
//!
//! A node exits if its engine cannot open a file, so everything that keeps many files open takes its number from here. The
//! limit belongs to the process, and so does the budget: all nodes, engines and servers of the process share it.

use std::sync::atomic::{AtomicUsize, Ordering};

use rustix::process::{Resource, getrlimit};

/// Clients leave half of the limit to the node, within these bounds.
const OWN_MIN: usize = 96;
const OWN_MAX: usize = 1024;

/// Files of a node that have no part of their own: ports, peers, log segments, and files that are being written.
const NODE_FILES: usize = 32;
/// Standard streams, the runtime, and files that are open for a moment.
const PROCESS_FILES: usize = 32;

/// Clients get this many files even if the limit is too low for them.
const CLIENTS_MIN: usize = 8;
const CACHED_MAX: usize = 256;
const UNADMITTED_MIN: usize = 4;
const UNADMITTED_MAX: usize = 64;

static NODES: AtomicUsize = AtomicUsize::new(0);

/// The parts of the limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileBudget {
    /// The whole limit.
    pub limit: usize,
    /// Client connections of all servers, with or without a stream.
    pub clients: usize,
    /// Tables and value files that stay open for reads, in all engines.
    pub cached: usize,
    /// Tables that the merges of all engines read at the same time.
    pub merged: usize,
    /// Connections of one node in each of three states: accepted only for health checks, closing, and before the handshake of
    /// a peer.
    pub unadmitted: usize,
}

impl FileBudget {
    /// Returns the budget for the current limit, and for the nodes that run now.
    pub fn of_process() -> Self {
        let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        Self::divide(limit, NODES.load(Ordering::Relaxed).max(1))
    }

    fn divide(limit: usize, nodes: usize) -> Self {
        let own = (limit / 2).clamp(OWN_MIN, OWN_MAX);
        // One third each is for reads, for merges, and for the connections that are not admitted.
        let third = (own - NODE_FILES - PROCESS_FILES) / 3;
        let unadmitted = (third / 3).min(limit / 16 / nodes).clamp(UNADMITTED_MIN, UNADMITTED_MAX);
        // The cache of the engines cannot shrink, so further nodes take their files from the clients, but leave them a quarter.
        let rest = limit.saturating_sub(own);
        let of_further_nodes = (nodes - 1) * (NODE_FILES + 3 * unadmitted);
        let clients = rest.saturating_sub(of_further_nodes).max(rest / 4);
        Self {
            limit,
            clients: clients.max(CLIENTS_MIN),
            cached: third.min(CACHED_MAX),
            merged: third,
            unadmitted,
        }
    }
}

/// Counts a node for the budget until it is dropped.
#[derive(Debug)]
pub struct RunningNode(());

impl RunningNode {
    /// Adds a node to those of the process.
    pub fn count() -> Self {
        NODES.fetch_add(1, Ordering::Relaxed);
        Self(())
    }
}

impl Drop for RunningNode {
    fn drop(&mut self) {
        NODES.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_fit_into_the_limit() {
        for (nodes, lowest) in [(1, 256), (3, 512), (5, 1024)] {
            for limit in lowest..30_000 {
                let budget = FileBudget::divide(limit, nodes);
                let of_nodes = nodes * (NODE_FILES + 3 * budget.unadmitted);
                let shared = PROCESS_FILES + budget.clients + budget.cached + budget.merged;
                assert!(of_nodes + shared <= limit, "{nodes} nodes: {budget:?}");
            }
        }
    }

    #[test]
    fn documented_limit_is_enough_for_all_clients() {
        let budget = FileBudget::divide(21_024, 1);
        assert_eq!([budget.clients, budget.cached, budget.unadmitted], [20_000, 256, 64]);
        assert_eq!(FileBudget::divide(0, 9).clients, CLIENTS_MIN);
    }
}
