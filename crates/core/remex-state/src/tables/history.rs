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
//!
//! Two marks with the same revision end a [gap](super::timeline), which begins after the previous mark. So gaps
//! expire with the history around them, and releases that know no gaps read and keep them.

use std::collections::VecDeque;

use remex_model::{DecodeError, Decoder, Encoder, Revision, SettingId};

use crate::options::Retention;

/// Approximate number of revisions with a stored time when the history reaches its size or age
/// limit.
const STEPS: u64 = 1024;

/// One log entry increases the age of the history by at most the age limit divided by this number.
/// With a limit of one day, that is 11 minutes. A higher number would tolerate more clock jumps,
/// but an idle cluster would need more entries to let its history expire.
const AGE_STEPS: u64 = 128;

/// Returns the longest time between two log entries that fully counts for the age of the history.
pub(crate) fn age_step_ms(retention: &Retention) -> u64 {
    retention.history_age_ms.div_ceil(AGE_STEPS)
}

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

/// What has last raised the oldest readable revision. It is not stored, so it does not count for equality.
#[derive(Clone, Copy, Debug, Default, Eq)]
enum Cause {
    #[default]
    Unknown,
    Limit(SettingId),
    /// For example a full disk, or an import.
    Other,
}

impl PartialEq for Cause {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// The size of the history, and the oldest readable revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct History {
    /// Total size of all history since the creation of the store, including removed history.
    bytes: u64,
    oldest: Mark,
    marks: VecDeque<Mark>,
    /// The revisions before and after each gap, oldest first. They follow from the marks.
    gaps: Vec<(Revision, Revision)>,
    cause: Cause,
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
            gaps: self.gaps.clone(),
            cause: self.cause,
        }
    }

    /// Returns the oldest readable revision.
    pub(crate) fn oldest(&self) -> Revision {
        self.oldest.revision
    }

    /// Returns the setting that has removed the history before the oldest readable revision.
    pub(crate) fn limiting_setting(
        &self,
        revision: Revision,
        now_ms: u64,
        retention: &Retention,
    ) -> Option<SettingId> {
        match self.cause {
            Cause::Limit(setting) => return Some(setting),
            Cause::Other => return None,
            Cause::Unknown => {}
        }
        // After a restart, the cause is probably a limit that the history has reached.
        let first = self.before(revision, retention.revisions_max.saturating_sub(1));
        let age_ms = self.marked_time(self.oldest()).map_or(0, |it| now_ms.saturating_sub(it));
        let limits = [
            (SettingId::HISTORY_REVISIONS, first >= self.oldest()),
            (SettingId::HISTORY_AGE, age_ms >= retention.history_age_ms),
            (SettingId::HISTORY_BYTES, self.bytes > retention.history_bytes_max),
        ];
        limits.into_iter().find(|(_, is_reached)| *is_reached).map(|(setting, _)| setting)
    }

    /// Returns the time of the oldest mark if it has this revision. The revision may have been written earlier.
    pub(crate) fn marked_time(&self, revision: Revision) -> Option<u64> {
        // The limit of revisions moves the oldest revision without a mark.
        let is_moved = matches!(self.cause, Cause::Limit(it) if it == SettingId::HISTORY_REVISIONS);
        (revision == self.oldest() && !is_moved).then_some(self.oldest.time_ms).filter(|it| *it > 0)
    }

    /// Adds a gap between the newest revision `last` and the revision `next`.
    pub(crate) fn skip(&mut self, last: Revision, next: Revision, time_ms: u64) {
        let mark = |revision| Mark { revision, time_ms, bytes: self.bytes };
        if self.marks.back().unwrap_or(&self.oldest).revision < last {
            self.marks.push_back(mark(last));
        }
        self.marks.extend([mark(next); 2]);
        self.gaps.push((last, next));
    }

    /// Returns how far the history reaches back.
    pub(crate) fn age_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.oldest.time_ms)
    }

    /// Returns the size of the readable history, and that of all history since the creation of the store.
    pub(crate) fn sizes(&self) -> (u64, u64) {
        (self.bytes - self.oldest.bytes, self.bytes)
    }

    /// Returns the size of all changes plus that of the expired ones. A record counts twice, because one row becomes
    /// unneeded when it is replaced, and another one when it expires.
    pub(crate) fn turnover_bytes(&self) -> u64 {
        self.bytes.saturating_add(self.oldest.bytes)
    }

    /// Returns the total size of the history at the last mark up to a revision.
    pub(crate) fn bytes_through(&self, revision: Revision) -> u64 {
        self.last_mark(|mark| mark.revision <= revision).bytes
    }

    /// Estimates the size of the readable history of a prefix. Where its marks are [empty](Self::without_sizes), it may have
    /// all changes of the store.
    pub(crate) fn prefix_bytes_max(&self, store: &Self) -> u64 {
        let last_empty = self.last_mark(|mark| mark.bytes == 0).revision;
        let unknown_bytes =
            store.bytes_through(last_empty).saturating_sub(store.bytes_through(self.oldest()));
        self.sizes().0.saturating_add(unknown_bytes)
    }

    /// Returns the last one of the first marks that meet a condition, or else the oldest mark.
    fn last_mark(&self, is_early: impl FnMut(&Mark) -> bool) -> &Mark {
        let end = self.marks.partition_point(is_early);
        self.marks.range(..end).next_back().unwrap_or(&self.oldest)
    }

    /// Returns the first marked revision before which at least the fraction `1 / part` of the readable history lies.
    pub(crate) fn end_of_oldest(&self, part: u64) -> Option<Revision> {
        let readable_bytes = self.sizes().0;
        let kept_bytes = readable_bytes - readable_bytes.div_ceil(part.max(1));
        self.marks
            .iter()
            .find(|mark| self.bytes - mark.bytes <= kept_bytes)
            .map(|mark| mark.revision)
    }

    pub(crate) fn has_gaps(&self) -> bool {
        !self.gaps.is_empty()
    }

    /// Returns the first revision after each gap, with the time of its mark.
    pub(crate) fn gap_ends(&self) -> Vec<(Revision, u64)> {
        let end = |&(_, next): &(Revision, Revision)| {
            Some((next, self.marks.iter().find(|mark| mark.revision == next)?.time_ms))
        };
        self.gaps.iter().filter_map(end).collect()
    }

    /// Returns the first revision after the gap that contains a revision.
    pub(crate) fn end_of_gap(&self, revision: Revision) -> Option<Revision> {
        let gap = self.gaps.iter().find(|(last, next)| *last < revision && revision < *next);
        gap.map(|(_, next)| *next)
    }

    /// Returns the revision that is `writes` writes before the revision `newest`. A gap contains no write.
    pub(crate) fn before(&self, mut newest: Revision, mut writes: u64) -> Revision {
        let earlier = self.gaps.partition_point(|(_, next)| *next <= newest);
        for &(last, next) in self.gaps[..earlier].iter().rev() {
            let after_gap = newest.get().saturating_sub(next.get());
            let Some(remaining) = writes.checked_sub(after_gap) else { break };
            (newest, writes) = (last, remaining);
        }
        Revision(newest.get().saturating_sub(writes))
    }

    /// Returns whether this can be the history of a store with this revision.
    pub(crate) fn fits(&self, revision: Revision) -> bool {
        let mut marks = self.marks.iter().chain([&self.oldest]);
        marks.all(|mark| mark.revision <= revision && mark.bytes <= self.bytes)
    }

    /// Adds the size of a change to the size of the history.
    pub(crate) fn add(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
    }

    /// Moves the stored times of older revisions if the clock has jumped. `before_ms` and `now_ms`
    /// are the times in the previous and in the new log entry.
    pub(crate) fn adapt_marks(&mut self, before_ms: u64, now_ms: u64, retention: &Retention) {
        let passed_ms = now_ms.saturating_sub(before_ms);
        let aged_ms = passed_ms.min(age_step_ms(retention));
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
        let first = self.before(revision, retention.revisions_max.saturating_sub(1));
        // Marks from before a change of the limit can be far apart, so this limit must not depend on them.
        self.drop_for(Cause::Limit(SettingId::HISTORY_REVISIONS), first);
        while let Some(&mark) = self.marks.front() {
            let large = self.bytes - self.oldest.bytes > retention.history_bytes_max;
            let old = now_ms.saturating_sub(mark.time_ms) >= retention.history_age_ms;
            if !large && !old {
                break;
            }
            let setting = if large { SettingId::HISTORY_BYTES } else { SettingId::HISTORY_AGE };
            self.drop_for(Cause::Limit(setting), mark.revision);
        }
    }

    /// Makes a revision the oldest readable one, unless it is dropped already.
    pub(crate) fn drop_before(&mut self, revision: Revision) {
        self.drop_for(Cause::Other, revision);
    }

    /// Drops the history up to its first mark, because of the size limit. Returns false if it has no mark.
    pub(crate) fn shrink(&mut self) -> bool {
        let Some(&mark) = self.marks.front() else { return false };
        self.drop_for(Cause::Limit(SettingId::HISTORY_BYTES), mark.revision);
        true
    }

    fn drop_for(&mut self, cause: Cause, revision: Revision) {
        if revision > self.oldest.revision {
            self.cause = cause;
        }
        while let Some(mark) = self.marks.pop_front_if(|mark| mark.revision <= revision) {
            self.oldest = mark;
        }
        self.oldest.revision = self.oldest.revision.max(revision);
        self.gaps.retain(|(_, next)| *next > self.oldest.revision);
    }

    /// Makes the current revision the oldest readable one.
    pub(crate) fn drop_all(&mut self, revision: Revision, now_ms: u64) {
        self.oldest = Mark { revision, time_ms: now_ms, bytes: self.bytes };
        self.marks.clear();
        self.gaps.clear();
        self.cause = Cause::Other;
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
        let marks: VecDeque<Mark> = decoder.list(24, "number of marks", Mark::decode)?;
        let revisions: Vec<_> = [&oldest].into_iter().chain(&marks).map(|it| it.revision).collect();
        let gaps =
            revisions.windows(3).filter(|it| it[1] == it[2]).map(|it| (it[0], it[1])).collect();
        Ok(Self { bytes, oldest, marks, gaps, cause: Cause::Unknown })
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

    /// Returns a history with the revisions 1 to 10, 1000 to 1002, 5000, and 9000.
    fn with_gaps() -> History {
        let mut history = History::new(Revision(1));
        for (last, next) in [(10, 1000), (1002, 5000), (5000, 9000)] {
            history.skip(Revision(last), Revision(next), 0);
        }
        history
    }

    #[test]
    fn gaps_do_not_count_as_revisions_and_survive_encoding() {
        let mut history = with_gaps();
        let retention = Retention { revisions_max: 5, ..Retention::UNLIMITED };
        for (revision, oldest) in (9000..).zip([8, 9, 10, 1001, 1002, 9001]) {
            history.advance(Revision(revision), 0, &retention);
            assert_eq!(history.oldest(), Revision(oldest), "at {revision}");
            let mut row = Vec::new();
            history.encode(&mut Encoder::new(&mut row));
            assert_eq!(History::decode(&mut Decoder::new(row.into())).unwrap(), history);
        }
        assert!(!history.has_gaps());
    }

    #[test]
    fn history_before_a_gap_expires_with_its_age() {
        let mut history = with_gaps();
        let retention = Retention { history_age_ms: 100, ..Retention::UNLIMITED };
        history.advance(Revision(9001), 99, &retention);
        assert_eq!(history.oldest(), Revision(1));
        let ends = [10, 11, 999, 1000, 5001].map(|it| history.end_of_gap(Revision(it)));
        assert_eq!(
            ends,
            [None, Some(1000), Some(1000), None, Some(9000)].map(|it| it.map(Revision))
        );
        history.advance(Revision(9002), 100, &retention);
        assert_eq!((history.oldest(), history.has_gaps()), (Revision(9000), false));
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
