//! [`Progress`]: tells the operator how long a conversion will take, and lets them cancel it.
//!
//! Work is measured in bytes: those of the values, plus [`CHANGE_BYTES`] for each change.

use std::cell::Cell;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use remex_input::size;
use remex_input::text::counted;
use remex_model::{ImportedChange, Revision};

/// Time between two lines about the progress.
const INTERVAL: Duration = Duration::from_secs(5);

/// The rate of a slow machine. It is only used until the real rate is known.
const BYTES_PER_SECOND: u64 = 80 << 20;

/// Converting a change takes as long as converting this many bytes of values.
const CHANGE_BYTES: u64 = 512;

/// Reports how far a conversion is. The counters are cells, so that all parts of a conversion can share one reference.
#[derive(Debug)]
pub struct Progress {
    /// Prints or logs one line.
    say: fn(&str),
    is_canceled: Arc<AtomicBool>,
    total_work: Cell<u64>,
    done_work: Cell<u64>,
    started_at: Cell<Instant>,
    reported_at: Cell<Instant>,
}

impl Progress {
    /// `say` prints or logs one line. The work ends with an error once `is_canceled` is set.
    pub fn new(say: fn(&str), is_canceled: Arc<AtomicBool>) -> Self {
        let now = Instant::now();
        Self {
            say,
            is_canceled,
            total_work: Cell::new(0),
            done_work: Cell::new(0),
            started_at: Cell::new(now),
            reported_at: Cell::new(now),
        }
    }

    /// Returns a copy for work that is too short to mention. It prints nothing, but can still be canceled.
    pub(super) fn silenced(&self) -> Self {
        Self::new(|_| {}, Arc::clone(&self.is_canceled))
    }

    pub(super) fn say(&self, text: &str) {
        (self.say)(text);
    }

    /// Announces the changes that a conversion lacks. It has the revision `prepared`.
    pub(super) fn begin(&self, prepared: Revision, changes: u64, bytes: u64) {
        self.total_work.set(bytes + changes * CHANGE_BYTES);
        self.done_work.set(0);
        self.started_at.set(Instant::now());
        self.reported_at.set(Instant::now());
        let start = match prepared {
            // An empty store has the revision 1.
            Revision(1) => "nothing is prepared".to_owned(),
            _ => format!("the data is prepared up to the revision {prepared}"),
        };
        self.say(&format!(
            "{start}; converting {} with {} will take about {} s",
            counted(changes, "change"),
            size::format(bytes),
            self.total_work.get().div_ceil(BYTES_PER_SECOND)
        ));
    }

    /// Counts a converted change. Fails if the operator has canceled.
    pub(super) fn count(&self, change: &ImportedChange) -> io::Result<()> {
        let mut work = CHANGE_BYTES;
        if let Some(record) = &change.record {
            work += record.value.bytes.len() as u64;
        }
        self.done_work.set(self.done_work.get() + work);
        if self.reported_at.get().elapsed() >= INTERVAL {
            self.report();
        }
        self.check_canceled()
    }

    /// Says how much is done, and how long the rest takes at the rate so far.
    fn report(&self) {
        self.reported_at.set(Instant::now());
        let done = self.done_work.get();
        // The total is an estimate, which the real work can exceed.
        let total = self.total_work.get().max(done);
        let elapsed_ms = self.started_at.get().elapsed().as_millis();
        let left_ms = elapsed_ms * u128::from(total - done) / u128::from(done);
        let percent = done * 100 / total;
        self.say(&format!("converted {percent} %, about {} s left", left_ms.div_ceil(1000)));
    }

    pub(super) fn check_canceled(&self) -> io::Result<()> {
        if self.is_canceled.load(Ordering::Relaxed) {
            return Err(io::Error::other("the conversion was canceled"));
        }
        Ok(())
    }
}
