//! [`OutgoingFile`]: reads a file only as fast as the link can send it without delaying writes.

use std::fs::File;
use std::io::{self, Read};
use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_engine::{PacedReader, Pacer};

use super::link::{Link, WINDOW};

const FIRST_BYTES_PER_SECOND: u64 = 1 << 20;

/// A transfer keeps this fraction (1/6) of its highest rate, so that it ends even if it is not the cause of the delays.
const KEPT_PART: u64 = 6;

/// The link needs at most this long for one read.
const READ_MS: u64 = 4;

#[derive(Debug)]
pub(crate) struct OutgoingFile {
    file: PacedReader,
    disk: Arc<Pacer>,
    link: Arc<Link>,
    rate: Rate,
    next_read: Instant,
    window_start: Instant,
    /// Whether the rate has limited the transfer in this window.
    has_waited: bool,
    congestions: Option<u64>,
}

impl OutgoingFile {
    pub(crate) fn new(file: File, disk: Arc<Pacer>, link: Arc<Link>) -> Self {
        let file = PacedReader::new(file, &disk);
        let now = Instant::now();
        let congestions = link.congestions();
        Self {
            file,
            disk,
            link,
            rate: Rate::FIRST,
            next_read: now,
            window_start: now,
            has_waited: false,
            congestions,
        }
    }

    fn adapt_rate(&mut self, congestions: u64, now: Instant) {
        let known = self.congestions.replace(congestions);
        if known.is_some_and(|known| known < congestions) {
            self.rate.lower();
        } else if now - self.window_start < WINDOW {
            return;
        } else if self.has_waited {
            self.rate.raise();
        }
        self.window_start = now;
        self.has_waited = false;
    }
}

impl Read for OutgoingFile {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        // A member could never catch up with a busy log through a slow transfer.
        let Some(congestions) = self.link.congestions().filter(|_| !self.disk.is_hurried()) else {
            return self.file.read(out);
        };
        let now = Instant::now();
        self.adapt_rate(congestions, now);
        if self.next_read > now {
            self.has_waited = true;
            std::thread::sleep(self.next_read - now);
        }
        let rate = self.rate.bytes_per_second;
        let bytes_max = out.len().min(usize::try_from(rate * READ_MS / 1000).unwrap_or(usize::MAX));
        let bytes = self.file.read(&mut out[..bytes_max])?;
        // Time in which the caller has not read is lost, because making up for it would be a burst.
        self.next_read =
            self.next_read.max(now) + Duration::from_nanos(bytes as u64 * 1_000_000_000 / rate);
        Ok(bytes)
    }
}

#[derive(Debug)]
struct Rate {
    bytes_per_second: u64,
    highest: u64,
    /// The next increase, in thousandths. It starts small after a congestion, so the rate stays long just below that of the link.
    growth: u64,
}

impl Rate {
    const GROWTH_MAX: u64 = 100;
    const FIRST: Self =
        Self { bytes_per_second: FIRST_BYTES_PER_SECOND, highest: 0, growth: Self::GROWTH_MAX };

    fn raise(&mut self) {
        self.growth = Self::GROWTH_MAX.min(self.growth + 1);
        self.bytes_per_second += self.bytes_per_second * self.growth / 1000;
    }

    fn lower(&mut self) {
        self.highest = self.highest.max(self.bytes_per_second);
        self.bytes_per_second = (self.bytes_per_second / 5 * 4).max(self.highest / KEPT_PART);
        self.growth = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_settles_below_that_of_the_link() {
        for link in [250_000, 12_000_000, 1_000_000_000] {
            let mut rate = Rate::FIRST;
            let mut congestions = 0;
            for _ in 0..1000 {
                if rate.bytes_per_second > link {
                    congestions += 1;
                    rate.lower();
                } else {
                    rate.raise();
                }
            }
            assert!(congestions < 60, "{congestions} at {link}");
            assert!(rate.bytes_per_second > link * 3 / 4, "{rate:?} at {link}");
        }
    }

    #[test]
    fn constant_congestion_does_not_stop_a_transfer() {
        let mut rate = Rate::FIRST;
        (0..1000).for_each(|_| rate.lower());
        assert_eq!(rate.bytes_per_second, FIRST_BYTES_PER_SECOND / KEPT_PART);
    }
}
