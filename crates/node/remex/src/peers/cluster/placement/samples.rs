//! Estimates the round trip to one peer.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Samples that arrive within this time count as one. Otherwise, the burst after a stall would displace all good ones.
const SLOT: Duration = Duration::from_millis(500);

/// A network that becomes slower shows after this many status messages.
const SLOTS_MAX: usize = 5;

/// The recent measurements, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct RoundTripSamples(VecDeque<Slot>);

#[derive(Debug)]
struct Slot {
    began_at: Instant,
    shortest: Duration,
}

impl RoundTripSamples {
    pub(super) fn record(&mut self, round_trip: Duration, now: Instant) {
        if let Some(slot) = self.0.back_mut()
            && now - slot.began_at < SLOT
        {
            slot.shortest = slot.shortest.min(round_trip);
            return;
        }
        if self.0.len() == SLOTS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(Slot { began_at: now, shortest: round_trip });
    }

    /// Returns the shortest sample, because a busy or stalled process can only add to the time of the network.
    pub(super) fn estimate(&self) -> Option<Duration> {
        self.0.iter().map(|slot| slot.shortest).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn estimate_ignores_a_stall_but_follows_the_network() {
        let start = Instant::now();
        let ms = Duration::from_millis;
        let mut samples = RoundTripSamples::default();
        samples.record(ms(2), start);
        for waited_s in 1..20 {
            samples.record(ms(waited_s * 1000), start + ms(20_000));
        }
        assert_eq!(samples.estimate(), Some(ms(2)));
        for second in 21..26 {
            samples.record(ms(40), start + ms(second * 1000));
        }
        assert_eq!(samples.estimate(), Some(ms(40)));
    }
}
