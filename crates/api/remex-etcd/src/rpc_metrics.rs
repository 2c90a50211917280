//! [`RpcMetrics`]: counts calls and their bytes, without a lock or an allocation.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use remex_ops::{Call, Durations};

use crate::status::Code;

/// The timeout of a client starts before its request arrives, so it can end this much earlier than the node expects.
const TRANSIT_MAX: Duration = Duration::from_millis(50);

#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add(&self, amount: usize) {
        self.0.fetch_add(amount as u64, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> f64 {
        self.0.load(Ordering::Relaxed) as f64
    }
}

#[derive(Debug, Default)]
pub(crate) struct Calls {
    pub(crate) started: Counter,
    pub(crate) handled: [Counter; Code::ALL.len()],
    pub(crate) durations: Durations,
}

#[derive(Debug)]
pub(crate) struct RpcMetrics {
    /// In the order of the table of RPCs.
    pub(crate) calls: Vec<Calls>,
    pub(crate) received_bytes: Counter,
    pub(crate) sent_bytes: Counter,
}

/// A call that is counted as started.
#[derive(Debug)]
pub(crate) struct Started {
    position: usize,
    time: Instant,
    /// Stays empty if the client ends the call.
    pub(crate) code: OnceLock<Code>,
}

impl RpcMetrics {
    pub(crate) fn new(rpcs: usize) -> Arc<Self> {
        let (received_bytes, sent_bytes) = Default::default();
        Arc::new(Self {
            calls: (0..rpcs).map(|_| Calls::default()).collect(),
            received_bytes,
            sent_bytes,
        })
    }

    pub(crate) fn start(&self, position: usize) -> Started {
        self.calls[position].started.add(1);
        Started { position, time: Instant::now(), code: OnceLock::new() }
    }

    pub(crate) fn end(&self, started: &Started, call: &Call) {
        let (calls, now) = (&self.calls[started.position], Instant::now());
        let code = started.code.get().copied().unwrap_or_else(|| match call.client_deadline() {
            Some(deadline) if deadline <= now + TRANSIT_MAX => Code::DeadlineExceeded,
            _ => Code::Canceled,
        });
        calls.handled[code as usize].add(1);
        calls.durations.record(now - started.time);
    }
}
