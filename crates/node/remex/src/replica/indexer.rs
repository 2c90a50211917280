//! [`Indexer`]: decides when the node reads keys for the index of counts, and how far back this index reaches.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use remex_engine::LsmEngine;
use remex_model::Revision;
use remex_replica::SharedState;
use remex_state::extend_count_index;

use crate::unpoisoned::read;

/// Kubernetes compacts every five minutes, up to the revision of its previous compaction. It cannot read older revisions.
const KEPT_AGE: Duration = Duration::from_secs(11 * 60);

/// Interval at which the revision of the store is noted.
const NOTE_INTERVAL: Duration = Duration::from_secs(10);

/// Interval at which the load is measured.
const ROUND: Duration = Duration::from_millis(100);

/// Pause while no key is created or deleted.
const IDLE_PAUSE: Duration = Duration::from_secs(1);

/// Pause after a failed read.
const RETRY_PAUSE: Duration = Duration::from_secs(60);

/// With more creations and deletions per second, the scans would slow down writes. So they wait until a count needs them.
const EVENTS_PER_SECOND_MAX: f64 = 5000.0;

/// Unless a count needs the index, each pause is this many times as long as the step before it.
const PAUSE_FACTOR: u32 = 3;

/// Replaces [`PAUSE_FACTOR`] while overwrites exceed [`EVENTS_PER_SECOND_MAX`]. After a bulk load, the postponed scans would
/// otherwise take a quarter of a core from them.
const BUSY_PAUSE_FACTOR: u32 = 30;

#[derive(Debug)]
pub(crate) struct Indexer {
    state: SharedState<LsmEngine>,
    ages: RevisionAges,
    round_start: Instant,
    events_before_round: u64,
    /// The rate of creations and deletions in the previous round.
    events_per_second: f64,
    revision_before_round: Revision,
    revisions_per_second: f64,
}

impl Indexer {
    pub(crate) fn new(state: SharedState<LsmEngine>) -> Self {
        let events_before_round = read(&state).count_index_load().events;
        let revision_before_round = read(&state).revision();
        Self {
            state,
            ages: RevisionAges::default(),
            round_start: Instant::now(),
            events_before_round,
            events_per_second: 0.0,
            revision_before_round,
            revisions_per_second: 0.0,
        }
    }

    /// Does a little work, and returns the pause before the next step.
    pub(crate) fn step(&mut self) -> Duration {
        let load = read(&self.state).count_index_load();
        let now = Instant::now();
        if now - self.round_start >= ROUND {
            self.start_round(now, load.events);
        }
        if self.events_per_second > EVENTS_PER_SECOND_MAX && !load.is_awaited {
            return ROUND;
        }
        match extend_count_index(|| read(&self.state)) {
            Ok(true) if load.is_awaited => Duration::ZERO,
            Ok(true) if self.revisions_per_second > EVENTS_PER_SECOND_MAX => {
                ROUND.min(now.elapsed() * BUSY_PAUSE_FACTOR)
            }
            Ok(true) => ROUND.min(now.elapsed() * PAUSE_FACTOR),
            Ok(false) if self.events_per_second > 0.0 => ROUND,
            Ok(false) => IDLE_PAUSE,
            // Counts are exact without the index. If a file is damaged, the checksum thread or a request starts the repair.
            Err(error) => {
                tracing::warn!(reason = %error, "cannot read keys for the index of counts, still retrying");
                RETRY_PAUSE
            }
        }
    }

    fn start_round(&mut self, now: Instant, events: u64) {
        let seconds = (now - self.round_start).as_secs_f64();
        self.events_per_second = (events - self.events_before_round) as f64 / seconds;
        self.events_before_round = events;
        self.round_start = now;
        let state = read(&self.state);
        let revisions = state.revision().get().saturating_sub(self.revision_before_round.get());
        self.revisions_per_second = revisions as f64 / seconds;
        self.revision_before_round = state.revision();
        state.trim_count_index(self.ages.advance(now, state.revision()));
    }
}

/// The revisions of the store during the last [`KEPT_AGE`].
#[derive(Debug, Default)]
struct RevisionAges {
    notes: VecDeque<(Instant, Revision)>,
    aged: Revision,
}

impl RevisionAges {
    /// Notes the current revision. Returns the last one that is at least [`KEPT_AGE`] old, or 0.
    fn advance(&mut self, now: Instant, revision: Revision) -> Revision {
        if self.notes.back().is_none_or(|(time, _)| now - *time >= NOTE_INTERVAL) {
            self.notes.push_back((now, revision));
        }
        while let Some((_, aged)) = self.notes.pop_front_if(|(time, _)| now - *time >= KEPT_AGE) {
            self.aged = aged;
        }
        self.aged
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn revision_ages_after_eleven_minutes() {
        let start = Instant::now();
        let mut ages = RevisionAges::default();
        for minute in 1..30 {
            let aged = ages.advance(start + Duration::from_secs(60 * minute), Revision(minute));
            assert_eq!(aged, Revision(minute.saturating_sub(11)));
        }
    }
}
