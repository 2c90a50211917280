//! [`Progress`]: tells the operator how long a conversion will take, and lets them cancel it.

use std::cell::Cell;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use remex_model::{ImportedChange, Revision};

use crate::terminal::output::{self, counted};

const INTERVAL: Duration = Duration::from_secs(5);

/// The rate of a slow machine. It is only used until the real rate is known.
const BYTES_PER_SECOND: u64 = 80 << 20;

/// Converting a change takes as long as converting this many bytes of values.
const CHANGE_BYTES: u64 = 512;

#[derive(Debug)]
pub(super) struct Progress {
    say: fn(&str),
    is_canceled: Arc<AtomicBool>,
    total: Cell<u64>,
    done: Cell<u64>,
    started: Cell<Instant>,
    reported: Cell<Instant>,
}

impl Progress {
    pub(super) fn new(say: fn(&str), is_canceled: Arc<AtomicBool>) -> Self {
        let now = Cell::new(Instant::now());
        Self {
            say,
            is_canceled,
            total: Cell::new(0),
            done: Cell::new(0),
            started: now.clone(),
            reported: now,
        }
    }

    /// Returns a copy for work that is too short to mention.
    pub(super) fn silenced(&self) -> Self {
        Self::new(|_| {}, Arc::clone(&self.is_canceled))
    }

    pub(super) fn say(&self, text: &str) {
        (self.say)(text);
    }

    /// Announces the changes that a conversion lacks. It has the revision `prepared`.
    pub(super) fn begin(&self, prepared: Revision, changes: u64, bytes: u64) {
        self.total.set(bytes + changes * CHANGE_BYTES);
        self.done.set(0);
        self.started.set(Instant::now());
        self.reported.set(Instant::now());
        let start = match prepared {
            Revision(1) => "nothing is prepared".to_owned(),
            _ => format!("the data is prepared up to the revision {prepared}"),
        };
        self.say(&format!(
            "{start}; converting {} with {} will take about {} s",
            counted(changes, "change"),
            output::size(bytes),
            self.total.get().div_ceil(BYTES_PER_SECOND)
        ));
    }

    /// Counts a converted change. Fails if the operator has canceled.
    pub(super) fn count(&self, change: &ImportedChange) -> io::Result<()> {
        let value_bytes = change.record.as_ref().map_or(0, |record| record.value.bytes.len());
        let done = self.done.get() + CHANGE_BYTES + value_bytes as u64;
        self.done.set(done);
        if self.reported.get().elapsed() >= INTERVAL {
            self.reported.set(Instant::now());
            let total = self.total.get().max(done);
            let left_ms = self.started.get().elapsed().as_millis() * u128::from(total - done)
                / u128::from(done);
            let percent = done * 100 / total;
            self.say(&format!("converted {percent} %, about {} s left", left_ms.div_ceil(1000)));
        }
        self.check_canceled()
    }

    pub(super) fn check_canceled(&self) -> io::Result<()> {
        match self.is_canceled.load(Ordering::Relaxed) {
            true => Err(io::Error::other("the conversion was canceled")),
            false => Ok(()),
        }
    }
}
