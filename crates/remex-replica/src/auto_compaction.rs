//! Finds the revision that auto-compaction may drop. It uses the monotonic clock, so a step of the wall clock drops nothing.

use std::collections::VecDeque;
use std::time::Duration;

use remex_model::Revision;

/// The revision is noted this many times within the configured age.
const SAMPLES: u32 = 32;

/// Earlier revisions of the store with their times, oldest first.
#[derive(Debug, Default)]
pub(crate) struct RevisionSamples(VecDeque<(Duration, Revision)>);

impl RevisionSamples {
    /// Notes the current revision. Returns the newest one that has reached `age` since the last call.
    pub(crate) fn advance(
        &mut self,
        revision: Revision,
        now: Duration,
        age: Duration,
    ) -> Option<Revision> {
        if self.0.back().is_none_or(|&(at, last)| last < revision && now - at >= age / SAMPLES) {
            self.0.push_back((now, revision));
        }
        let aged = std::iter::from_fn(|| self.0.pop_front_if(|(at, _)| now - *at >= age));
        aged.last().map(|(_, revision)| revision)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn revision_is_returned_at_its_age_also_after_the_last_write() {
        let (mut samples, mut aged) = (RevisionSamples::default(), 0);
        for second in 0..2000_u64 {
            let (now, age) = (Duration::from_secs(second), Duration::from_secs(320));
            aged = samples.advance(Revision(second.min(995)), now, age).map_or(aged, Revision::get);
            let due = second.saturating_sub(320).min(995);
            assert!(aged <= due && due <= aged + 10 && samples.0.len() <= 33, "at {second}");
        }
        assert_eq!(aged, 995);
    }
}
