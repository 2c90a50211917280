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

mod floor;

use std::collections::VecDeque;

use remex_model::{DecodeError, Decoder, Encoder, Revision, SettingId};

use crate::options::Retention;

/// Approximate number of revisions with a stored time when the history reaches its size or age
/// limit.
const STEPS: u64 = 1024;

/// A small folder gets a mark whenever this fraction of its history (1/8) has none.
const FOLDER_STEPS: u64 = 8;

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

/// The history between two marks.
pub(crate) struct Step {
    pub(crate) end: Revision,
    pub(crate) bytes: u64,
}

/// What has last raised the oldest readable revision. It is not stored, so it does not count for equality.
#[derive(Clone, Copy, Debug, Default, Eq)]
enum Cause {
    #[default]
    Unknown,
    Limit(SettingId),
    /// The size limit that all folders share.
    Displaced,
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
    /// The revisions before and after each gap, oldest first, down to the floor. They are stored as marks.
    gaps: Vec<(Revision, Revision)>,
    cause: Cause,
    /// See [`History::floor`]. `None` if no folder outlasts this history.
    floor: Option<Revision>,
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
            floor: None,
        }
    }

    /// Returns an empty history with the same oldest revision, for a folder without limits of its own.
    pub(crate) fn without_marks(&self) -> Self {
        Self { oldest: Mark { bytes: 0, ..self.oldest }, cause: self.cause, ..Self::default() }
    }

    /// Adds the times and the gaps of the store, which the limits of age and revisions need.
    pub(crate) fn add_marks_of(&mut self, store: &Self) {
        let is_only_own = |own: &&Mark| {
            store.marks.binary_search_by_key(&own.revision, |it| it.revision).is_err()
        };
        let mut marks: Vec<Mark> = self.marks.iter().filter(is_only_own).copied().collect();
        for mark in store.marks.iter().filter(|mark| mark.revision > self.oldest()) {
            marks.push(Mark { bytes: self.bytes_through(mark.revision), ..*mark });
        }
        marks.sort_by_key(|mark| mark.revision);
        self.marks = marks.into();
        self.gaps = store.gaps.iter().filter(|(_, next)| *next > self.oldest()).copied().collect();
    }

    /// Returns whether the size limit that all folders share has ended the history. `None` after a restart.
    pub(crate) fn is_displaced(&self) -> Option<bool> {
        match self.cause {
            Cause::Unknown => None,
            Cause::Displaced => Some(true),
            Cause::Limit(_) | Cause::Other => Some(false),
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
            Cause::Displaced => return Some(SettingId::HISTORY_BYTES),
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

    /// Returns the parts of the readable history that end with a mark, oldest first.
    pub(crate) fn steps(&self) -> impl Iterator<Item = Step> {
        let starts = [&self.oldest].into_iter().chain(&self.marks);
        starts.zip(&self.marks).map(|(start, end)| Step {
            end: end.revision,
            bytes: end.bytes.saturating_sub(start.bytes),
        })
    }

    /// Returns the time up to which [`Self::shrink`] would drop the history.
    pub(crate) fn first_mark_ms(&self) -> Option<u64> {
        self.marks.front().map(|mark| mark.time_ms)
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
        self.bytes = self.bytes.saturating_add(bytes as u64);
    }

    /// Moves the stored times of older revisions if the clock has jumped. `before_ms` and `now_ms`
    /// are the times in the previous and in the new log entry. Returns whether it has jumped.
    pub(crate) fn adapt_marks(
        &mut self,
        before_ms: u64,
        now_ms: u64,
        retention: &Retention,
    ) -> bool {
        let passed_ms = now_ms.saturating_sub(before_ms);
        let aged_ms = passed_ms.min(age_step_ms(retention));
        if now_ms >= before_ms && aged_ms == passed_ms {
            return false;
        }
        // The history stores the time of a revision only at intervals. The time of the oldest
        // readable revision only decides when the next interval ends.
        self.oldest.time_ms = self.oldest.time_ms.min(now_ms);
        for mark in &mut self.marks {
            let age_ms = before_ms.saturating_sub(mark.time_ms) + aged_ms;
            mark.time_ms = now_ms.saturating_sub(age_ms);
        }
        true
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

    /// Adds a mark to a folder that has grown enough. `bytes_max` is the size limit of the store.
    pub(crate) fn mark_size(&mut self, revision: Revision, time_ms: u64, bytes_max: u64) {
        let last = self.marks.back().unwrap_or(&self.oldest);
        let step_bytes = (bytes_max / STEPS).min(self.sizes().0 / FOLDER_STEPS);
        if self.bytes - last.bytes > step_bytes && revision > last.revision {
            self.marks.push_back(Mark { revision, time_ms, bytes: self.bytes });
        }
    }

    /// Records that no change is readable.
    pub(crate) fn clear_size(&mut self) {
        if self.oldest.bytes < self.bytes {
            self.oldest.bytes = self.bytes;
            self.marks.iter_mut().for_each(|mark| mark.bytes = self.bytes);
        }
    }

    /// Drops the history up to its first mark, or all of it if it has none, and returns the freed size. `is_shared` tells
    /// whether the size limit of the store is the cause, or that of a prefix.
    pub(crate) fn shrink(&mut self, newest: Revision, now_ms: u64, is_shared: bool) -> u64 {
        let start_bytes = self.oldest.bytes;
        match self.marks.front() {
            Some(mark) => self.drop_before(mark.revision),
            None => self.drop_all(newest, now_ms),
        }
        self.cause =
            if is_shared { Cause::Displaced } else { Cause::Limit(SettingId::HISTORY_BYTES) };
        self.oldest.bytes.saturating_sub(start_bytes)
    }

    /// Ends the history of the store where that of a folder ends.
    pub(crate) fn displace_like(&mut self, folder: &Self) {
        if folder.oldest() > self.oldest() {
            self.drop_for(Cause::Displaced, folder.oldest());
            self.oldest.time_ms = self.oldest.time_ms.max(folder.oldest.time_ms);
        }
    }

    fn drop_for(&mut self, cause: Cause, revision: Revision) {
        if revision > self.oldest.revision {
            self.cause = cause;
        }
        while let Some(mark) = self.marks.pop_front_if(|mark| mark.revision <= revision) {
            self.oldest = mark;
        }
        self.oldest.revision = self.oldest.revision.max(revision);
        let floor = self.floor();
        self.gaps.retain(|(_, next)| *next > floor);
    }

    /// Makes the current revision the oldest readable one, also for lasting folders.
    pub(crate) fn drop_all(&mut self, revision: Revision, now_ms: u64) {
        self.oldest = Mark { revision, time_ms: now_ms, bytes: self.bytes };
        self.marks.clear();
        self.gaps.clear();
        self.raise_floor(revision);
        self.cause = Cause::Other;
    }

    /// Encodes the history as `u64 total size, oldest mark, u32 number of marks, marks`. A mark
    /// describes one revision: `u64 revision, u64 time in ms, u64 bytes`. The bytes are the total
    /// size of the history at that time.
    pub(crate) fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.u64(self.bytes);
        let early = self.marks_from_floor();
        early[0].encode(encoder);
        encoder.count(early.len() - 1 + self.marks.len());
        for mark in early[1..].iter().chain(&self.marks) {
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
        Ok(Self { bytes, oldest, marks, gaps, cause: Cause::Unknown, floor: None })
    }
}

#[cfg(test)]
mod tests;
