//! Finds the revision that auto-compaction may drop. It uses the monotonic clock, so a step of the wall clock drops nothing.

use std::collections::VecDeque;
use std::time::Duration;

use remex_model::Revision;
use remex_state::SpaceOptions;

/// The revision is recorded this many times within the configured age.
const SAMPLES: u32 = 32;

/// While writes continue, a limit for the number of revisions drops only those of this age. etcd compacts at this interval,
/// so its clients expect that a slow listing can finish.
const BUSY_AGE: Duration = Duration::from_secs(300);

#[derive(Debug, Default)]
pub(crate) struct AutoCompaction {
    /// Earlier revisions of the store with their times, oldest first.
    samples: VecDeque<(Duration, Revision)>,
    /// The current revision, and since when the store has had it.
    newest: (Revision, Duration),
}

impl AutoCompaction {
    /// Records the current revision. Returns the newest one that has become old enough since the last call.
    pub(crate) fn advance(
        &mut self,
        revision: Revision,
        now: Duration,
        options: SpaceOptions,
    ) -> Option<Revision> {
        let age = options.compaction_age?;
        if self.newest.0 != revision {
            self.newest = (revision, now);
        }
        let is_busy = options.spared_revisions > 0 && now - self.newest.1 < age;
        if self
            .samples
            .back()
            .is_none_or(|&(at, last)| last < revision && now - at >= age / SAMPLES)
        {
            self.samples.push_back((now, revision));
        }
        let age = if is_busy { age.max(BUSY_AGE) } else { age };
        let aged = std::iter::from_fn(|| self.samples.pop_front_if(|(at, _)| now - *at >= age));
        aged.last().map(|(_, revision)| revision)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(seconds: u64, spared_revisions: u64) -> SpaceOptions {
        let mut options = SpaceOptions::default();
        options.compaction_age = Some(Duration::from_secs(seconds));
        options.spared_revisions = spared_revisions;
        options
    }

    #[test]
    fn limit_of_revisions_waits_for_five_minutes_or_for_a_pause() {
        let (mut compaction, mut aged) = (AutoCompaction::default(), 0);
        for second in 0..500_u64 {
            let (revision, now) = (Revision(second.min(400)), Duration::from_secs(second));
            aged = compaction.advance(revision, now, options(5, 10)).map_or(aged, Revision::get);
            assert_eq!(aged, if second < 405 { second.saturating_sub(300) } else { 400 });
        }
    }

    #[test]
    fn revision_is_returned_at_its_age_also_after_the_last_write() {
        let (mut compaction, mut aged) = (AutoCompaction::default(), 0);
        for second in 0..2000_u64 {
            let (revision, now) = (Revision(second.min(995)), Duration::from_secs(second));
            aged = compaction.advance(revision, now, options(320, 0)).map_or(aged, Revision::get);
            let due = second.saturating_sub(320).min(995);
            assert!(
                aged <= due && due <= aged + 10 && compaction.samples.len() <= 33,
                "at {second}"
            );
        }
        assert_eq!(aged, 995);
    }
}
