//! The thread that sends signs of life while the driver waits for the disk.
//!
//! A single read or sync can take longer than an election timeout. The threads of the runtime can wait for the same disk, so
//! this is a thread of its own, which touches neither a file nor the state. The receivers decide for how long they accept its
//! signs in place of heartbeats. While the log waits, the thread also keeps reads off the runtime.

use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::Duration;
use std::{io, thread};

use crate::peers::cluster::Cluster;
use crate::replica::short_reads::ShortReads;
use crate::unpoisoned::lock;

/// Dropping this value ends the thread.
pub(crate) struct BusySignal {
    _running: Sender<()>,
}

impl BusySignal {
    pub(crate) fn start(
        cluster: &Arc<Cluster>,
        short_reads: &Arc<ShortReads>,
        heartbeat_ms: u64,
    ) -> io::Result<Self> {
        let cluster = Arc::clone(cluster);
        let short_reads = Arc::clone(short_reads);
        let interval = Duration::from_millis(heartbeat_ms);
        let (running, stopped) = mpsc::channel();
        thread::Builder::new().name("remex-busy".to_owned()).spawn(move || {
            while stopped.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                cluster.announce_if_busy(interval);
                let log_busy_since = *lock(&cluster.status.log_busy_since);
                if log_busy_since.is_some_and(|since| since.elapsed() >= interval) {
                    // The pause lasts beyond the next check, even if that is late.
                    short_reads.pause(5 * interval);
                }
            }
        })?;
        Ok(Self { _running: running })
    }
}
