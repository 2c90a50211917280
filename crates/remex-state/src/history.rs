//! Retention: how long history is kept.
//!
//! Applying an entry can increase the oldest readable revision. Three limits determine it: the age of
//! older revisions, by the times in the log, their number, and the size of the history. Compaction
//! removes the rows of older revisions.
//!
//! At intervals, a *mark* stores the current revision, its time, and the total size of the history.
//! The limits of age and size remove history up to a mark; the limit for the number of revisions is
//! exact. Marks are about a thousandth of each limit apart, so their number is limited. Retention has
//! no influence on the outcome of commands, so nodes may have different limits.
//!
//! The times in the log come from the clocks of the leaders, and a clock can jump by days. So one
//! log entry increases the age of the history by at most a small part of the limit ([`AGE_STEPS`]).
//! For the rest of a clock jump, the stored times of older revisions are moved too.

use std::collections::VecDeque;

use remex_model::{DecodeError, Decoder, Encoder, Revision};

/// The limits of the history, which keeps old revisions readable. The first limit that is reached
/// applies. With 0, only the current revision is readable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// Maximum size of replaced records and change lists, in bytes before compression.
    pub history_bytes_max: u64,
    /// Time that the previous value of a changed key stays readable, in milliseconds. The times in
    /// the log entries count, not the clock of the node.
    pub history_age_ms: u64,
    /// Maximum number of readable revisions.
    pub revisions_max: u64,
}

impl Retention {
    /// Keeps the whole history.
    pub const UNLIMITED: Self =
        Self { history_bytes_max: u64::MAX, history_age_ms: u64::MAX, revisions_max: u64::MAX };
}

impl Default for Retention {
    fn default() -> Self {
        Self {
            history_bytes_max: 1 << 30,
            history_age_ms: 24 * 60 * 60 * 1000,
            revisions_max: u64::MAX,
        }
    }
}

/// Approximate number of revisions with a stored time when the history reaches its size or age
/// limit.
const STEPS: u64 = 1024;

/// One log entry increases the age of the history by at most the age limit divided by this number.
/// With a limit of one day, that is 11 minutes. A higher number would tolerate more clock jumps,
/// but keep rarely written history longer.
const AGE_STEPS: u64 = 128;

/// A revision, the time of its entry, and the total size of the history at that time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Mark {
    revision: Revision,
    time_ms: u64,
    bytes: u64,
}

impl Mark {
    fn encode(self, encoder: &mut Encoder<'_>) {
        encoder.u64(self.revision.get());
        encoder.u64(self.time_ms);
        encoder.u64(self.bytes);
    }

    fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        Ok(Self {
            revision: Revision(decoder.u64("mark revision")?),
            time_ms: decoder.u64("mark time")?,
            bytes: decoder.u64("mark bytes")?,
        })
    }
}

/// The size of the history, and the oldest readable revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct History {
    /// Total size of all history since the creation of the store, including removed history.
    bytes: u64,
    oldest: Mark,
    marks: VecDeque<Mark>,
}

impl History {
    /// Creates the history of an empty store.
    pub(crate) fn new(revision: Revision) -> Self {
        Self { oldest: Mark { revision, ..Mark::default() }, ..Self::default() }
    }

    /// Returns a copy for a prefix. The share of the prefix in earlier changes is unknown, so they count as empty.
    pub(crate) fn without_sizes(&self) -> Self {
        let empty = |mark: &Mark| Mark { bytes: 0, ..*mark };
        Self {
            bytes: 0,
            oldest: empty(&self.oldest),
            marks: self.marks.iter().map(empty).collect(),
        }
    }

    /// Returns the oldest readable revision.
    pub(crate) fn oldest(&self) -> Revision {
        self.oldest.revision
    }

    /// Adds the size of a change to the size of the history.
    pub(crate) fn add(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
    }

    /// Moves the stored times of older revisions if the clock has jumped. `before_ms` and `now_ms`
    /// are the times in the previous and in the new log entry.
    pub(crate) fn adapt_marks(&mut self, before_ms: u64, now_ms: u64, retention: &Retention) {
        let passed_ms = now_ms.saturating_sub(before_ms);
        let aged_ms = passed_ms.min(retention.history_age_ms / AGE_STEPS);
        if now_ms >= before_ms && aged_ms == passed_ms {
            return;
        }
        // The history stores the time of a revision only at intervals. The time of the oldest
        // readable revision only decides when the next interval ends.
        self.oldest.time_ms = self.oldest.time_ms.min(now_ms);
        for mark in &mut self.marks {
            let age_ms = before_ms.saturating_sub(mark.time_ms) + aged_ms;
            mark.time_ms = now_ms.saturating_sub(age_ms);
        }
    }

    /// Updates the oldest readable revision after an entry was applied.
    pub(crate) fn advance(&mut self, revision: Revision, now_ms: u64, retention: &Retention) {
        let last = *self.marks.back().unwrap_or(&self.oldest);
        let step_bytes = retention.history_bytes_max / STEPS;
        let step_ms = retention.history_age_ms / STEPS;
        let due = self.bytes - last.bytes > step_bytes
            || now_ms.saturating_sub(last.time_ms) > step_ms
            || revision.get() - last.revision.get() > retention.revisions_max / STEPS;
        if revision > last.revision && due {
            self.marks.push_back(Mark { revision, time_ms: now_ms, bytes: self.bytes });
        }
        let first = Revision(revision.next().get().saturating_sub(retention.revisions_max.max(1)));
        while let Some(&mark) = self.marks.front() {
            let large = self.bytes - self.oldest.bytes > retention.history_bytes_max;
            let old = now_ms.saturating_sub(mark.time_ms) >= retention.history_age_ms;
            let long = mark.revision <= first;
            if !large && !old && !long {
                break;
            }
            self.oldest = mark;
            self.marks.pop_front();
        }
        // Marks from before a change of the limit can be far apart, so this limit must not depend on them.
        self.oldest.revision = self.oldest.revision.max(first);
    }

    /// Makes the current revision the oldest readable one.
    pub(crate) fn drop_all(&mut self, revision: Revision, now_ms: u64) {
        self.oldest = Mark { revision, time_ms: now_ms, bytes: self.bytes };
        self.marks.clear();
    }

    /// Encodes the history as `u64 total size, oldest mark, u32 number of marks, marks`. A mark
    /// describes one revision: `u64 revision, u64 time in ms, u64 bytes`. The bytes are the total
    /// size of the history at that time.
    pub(crate) fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.u64(self.bytes);
        self.oldest.encode(encoder);
        encoder.count(self.marks.len());
        for mark in &self.marks {
            mark.encode(encoder);
        }
    }

    pub(crate) fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        let bytes = decoder.u64("history bytes")?;
        let oldest = Mark::decode(decoder)?;
        let marks = decoder.list(24, "number of marks", Mark::decode)?;
        Ok(Self { bytes, oldest, marks })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_older_than_the_limit_expires() {
        let retention = Retention { history_age_ms: 10_240, ..Retention::UNLIMITED };
        let mut history = History::new(Revision(1));
        for step in 1..=2000 {
            history.advance(Revision(1 + step), step * 100, &retention);
            let expected = step.saturating_sub(102) + 1;
            assert!(history.oldest().get().abs_diff(expected) <= 1, "step {step}: {history:?}");
        }
        assert!(history.marks.len() <= 104);
    }

    #[test]
    fn history_above_the_size_limit_expires() {
        let retention = Retention { history_bytes_max: 102_400, ..Retention::UNLIMITED };
        let mut history = History::new(Revision(1));
        for step in 1..=10_000_u64 {
            history.add(70);
            history.advance(Revision(1 + step), 5, &retention);
            let kept = history.bytes - history.oldest.bytes;
            assert!(kept <= 102_400, "step {step} keeps {kept}");
            assert!(step < 1463 || kept >= 102_400 - 300, "step {step} keeps only {kept}");
        }
        assert!(history.marks.len() <= 1026);
    }

    #[test]
    fn new_limit_keeps_its_number_of_revisions() {
        let mut history = History::new(Revision(1));
        for revision in 2..=2000 {
            history.advance(Revision(revision), 0, &Retention::default());
        }
        let retention = Retention { revisions_max: 1000, ..Retention::default() };
        history.advance(Revision(2000), 0, &retention);
        assert_eq!(history.oldest(), Revision(1001));
    }

    const DAY_MS: u64 = 24 * 60 * 60 * 1000;

    /// Applies one log entry for each time in `times_ms`. Returns the oldest readable revision
    /// after the last entry.
    fn oldest_after(times_ms: impl IntoIterator<Item = u64>) -> Revision {
        let retention = Retention { history_age_ms: DAY_MS, ..Retention::UNLIMITED };
        let (mut history, mut before_ms, mut revision) = (History::new(Revision(1)), 0, 1);
        for now_ms in times_ms {
            revision += 1;
            history.adapt_marks(before_ms, now_ms, &retention);
            history.advance(Revision(revision), now_ms, &retention);
            before_ms = now_ms;
        }
        history.oldest()
    }

    /// Returns the times of `count` entries, one per minute.
    fn minutes(start_ms: u64, count: u64) -> impl Iterator<Item = u64> {
        (0..count).map(move |minute| start_ms + minute * 60_000)
    }

    #[test]
    fn clock_jump_drops_no_history() {
        let now_ms = 20_000 * DAY_MS;
        let hour = |start_ms| minutes(start_ms, 60);
        let jump = hour(now_ms).chain(hour(now_ms + 3 * DAY_MS)).chain(hour(now_ms + DAY_MS / 8));
        assert_eq!(oldest_after(jump), Revision(1), "the clock jumps by three days and back");
        for wrong_ms in [0, 50_000 * DAY_MS] {
            let corrected = hour(wrong_ms).chain(hour(now_ms));
            assert_eq!(
                oldest_after(corrected),
                Revision(1),
                "the clock was corrected from {wrong_ms}"
            );
        }
        let two_leaders = (0..20).flat_map(|term| hour(now_ms + term % 2 * 3 * DAY_MS).take(30));
        assert_eq!(oldest_after(two_leaders), Revision(1), "two leaders have different clocks");
    }

    #[test]
    fn history_before_a_clock_jump_still_expires() {
        let now_ms = 20_000 * DAY_MS;
        let day_after = minutes(now_ms, 60).chain(minutes(now_ms + 7 * DAY_MS, 24 * 60 + 10));
        let oldest = oldest_after(day_after).get();
        assert!((60..90).contains(&oldest), "{oldest}: entries before the jump are a day old");
    }

    #[test]
    fn retention_of_zero_keeps_the_current_revision() {
        let retention =
            Retention { history_bytes_max: 0, history_age_ms: 0, ..Retention::UNLIMITED };
        let mut history = History::new(Revision(1));
        history.add(1);
        history.advance(Revision(2), 1000, &retention);
        assert_eq!(history.oldest(), Revision(2));
    }
}
