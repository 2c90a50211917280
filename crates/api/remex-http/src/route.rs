//! [`Route`]: the kinds of requests, and how the server treats each.

use http::Method;
use http::request::Parts;
use remex_model::Limits;
use remex_server::{Class, SHORT_BYTES_MAX};

use crate::payload::Payload;

/// Memory for the response to a listing or a transaction. It has at most 4 MiB of values, and their JSON is usually longer.
pub(crate) const PAGE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Memory for the response to a write of one key.
const WRITTEN_BYTES_MAX: usize = 1024;

/// The kind of a request. Metrics and memory limits depend on it. Every protocol assigns a route to each of its paths.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// One key.
    Key,
    /// A range of keys.
    Keys,
    /// A batch of writes.
    Batch,
    /// A transaction.
    Transaction,
    /// The cluster and its members.
    Cluster,
    /// A snapshot. The measured time ends before the first byte is sent.
    Snapshot,
    /// A watch, or a read that waits for a change. The measured time of a watch ends before the first event is sent.
    Watch,
    /// A lock. The measured time includes the time for which the client waits for the lock.
    Lock,
    /// Status, metrics and log level of the node.
    Node,
    /// Health checks.
    Health,
    /// All other requests.
    Other,
}

impl Route {
    /// All routes, in the order of the metrics.
    pub(crate) const ALL: [Self; 11] = [
        Self::Key,
        Self::Keys,
        Self::Batch,
        Self::Transaction,
        Self::Cluster,
        Self::Snapshot,
        Self::Watch,
        Self::Lock,
        Self::Node,
        Self::Health,
        Self::Other,
    ];

    /// Returns the label in the metrics.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::Keys => "keys",
            Self::Batch => "batch",
            Self::Transaction => "txn",
            Self::Cluster => "cluster",
            Self::Snapshot => "snapshot",
            Self::Watch => "watch",
            Self::Lock => "lock",
            Self::Node => "node",
            Self::Health => "health",
            Self::Other => Class::OTHER,
        }
    }

    /// Returns the class of a request with this route.
    pub(crate) fn class(self, head: &Parts, payload: Payload, limits: &Limits) -> Class {
        let mut class = Class::new(self.label(), limits);
        class.memory = self.response_bytes(head, limits).map(|bytes| payload.memory(bytes, limits));
        class.is_health_check = self == Self::Health;
        class.skips_small_reservation = self == Self::Key;
        class.uses_queue = matches!(self, Self::Key | Self::Batch | Self::Transaction);
        // Snapshots and range deletes can take minutes.
        class.stops_with_client =
            self == Self::Snapshot || (self == Self::Keys && head.method == Method::DELETE);
        class
    }

    /// Returns the memory for the response. `None` if the request needs no reservation.
    fn response_bytes(self, head: &Parts, limits: &Limits) -> Option<usize> {
        match self {
            // A health check must not fail because of other clients. The server reads a snapshot from the disk only as
            // fast as the client reads the response.
            Self::Health | Self::Snapshot => None,
            // A watch encodes its events only as fast as the client reads, and the number of streams is limited.
            Self::Watch => None,
            // The bodies are short, and the number of waiting requests is limited.
            Self::Lock => None,
            Self::Keys | Self::Transaction => Some(PAGE_BYTES_MAX),
            Self::Key if head.method != Method::GET && !may_have(head, &["prev", "from_rev"]) => {
                Some(WRITTEN_BYTES_MAX)
            }
            Self::Key => Some(limits.value_bytes_max),
            Self::Batch | Self::Cluster | Self::Node | Self::Other => Some(SHORT_BYTES_MAX),
        }
    }
}

/// Returns whether the query may have one of these parameters, also with escaped letters.
pub(crate) fn may_have(head: &Parts, names: &[&str]) -> bool {
    let Some(query) = head.uri.query() else { return false };
    let mut present = query.split('&').filter_map(|pair| pair.split('=').next());
    present.any(|name| name.contains('%') || names.contains(&name))
}
