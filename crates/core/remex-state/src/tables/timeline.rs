//! [`Timeline`]: which revisions are readable. Retention, erased values and gaps make the others unreadable.
//!
//! A cluster that is created from a snapshot skips the revisions that the former cluster may have used after the
//! snapshot. The revision after such a gap has no changes, so it has the same keys as the revision before the gap. An
//! import skips the revisions that its source may have used in the same way.
//!
//! A mirror has gaps of another kind: etcd has changed keys in them, so no watch may cross one.

use std::cmp::Ordering;

use remex_model::{HistoryEnd, Key, KeyRange, List, Revision, SettingId};

use super::forgotten::Forgotten;
use super::meta::Meta;
use super::mirror::StoredMirror;
use super::settings::StoredSettings;
use super::space::Space;
use crate::error::ReadError;
use crate::options::Retention;

/// A client may wait for a future revision. In a store with a gap, a revision that is further ahead than this comes from
/// a former cluster that was restored with a faster clock.
const AHEAD_MAX: u64 = 1 << 20;

#[derive(Clone, Copy)]
pub(crate) struct Timeline<'a> {
    pub(super) meta: &'a Meta,
    pub(super) settings: &'a StoredSettings,
    pub(super) forgotten: &'a Forgotten,
    pub(super) space: &'a Space,
    pub(super) mirror: &'a StoredMirror,
}

impl Timeline<'_> {
    /// Returns the limits that this node applies to the history of all keys.
    pub(crate) fn retention(&self) -> Retention {
        let retention = self.settings.retention(self.space.retention);
        let history_bytes_max = retention.history_bytes_max.min(self.space.history_bytes_max());
        // Auto-compaction also promises that younger revisions stay.
        let promised_ms = self.space.options.compaction_age.unwrap_or_default().as_millis();
        let history_age_ms =
            retention.history_age_ms.max(promised_ms.try_into().unwrap_or(u64::MAX));
        Retention { history_bytes_max, history_age_ms, ..retention }
    }

    /// Returns the oldest revision at which all keys of a range are readable.
    pub(crate) fn oldest_in(&self, range: &KeyRange) -> Revision {
        self.settings.folders.oldest_in(range, &self.meta.history)
    }

    /// Returns the revision from which on a key is readable at every revision.
    pub(crate) fn oldest_of(&self, key: &Key) -> Revision {
        self.oldest_in(&KeyRange::single(key)).max(self.forgotten.until(key.as_bytes()))
    }

    /// Returns [`Self::oldest_in`] with the setting that has removed the earlier revisions. The result has no time.
    pub(crate) fn history_end(&self, range: &KeyRange) -> HistoryEnd {
        let (revision, now_ms) = (self.meta.revision, self.meta.time_ms);
        let mut end = HistoryEnd::default();
        end.revision = self.oldest_in(range);
        let setting = match self.settings.folders.shortest_in(range, &self.meta.history) {
            Some(folder) if folder.is_displaced => Some(SettingId::HISTORY_BYTES),
            Some(folder) => {
                end.prefix = Some(Key::new(folder.source.clone()));
                folder.history.limiting_setting(revision, now_ms, &folder.limits)
            }
            None => self.meta.history.limiting_setting(revision, now_ms, &self.retention()),
        };
        let configured = self.settings.retention(self.space.retention);
        let lacks_space =
            end.prefix.is_none() && self.space.history_bytes_max() < configured.history_bytes_max;
        let setting = setting.filter(|it| !(lacks_space && *it == SettingId::HISTORY_BYTES));
        end.setting = setting.map(SettingId::name);
        end
    }

    /// Returns the revision of the last write. Listings report it, so that until the first write after a restore, they
    /// equal those of the snapshot.
    pub(crate) fn written_revision(&self) -> Revision {
        self.meta.history.before(self.meta.revision, 0)
    }

    /// Returns the revision that a read uses. The second value is `None` if this is the newest
    /// revision.
    pub(crate) fn readable(
        &self,
        at: Option<Revision>,
        range: &KeyRange,
    ) -> Result<(Revision, Option<Revision>), ReadError> {
        let current = self.meta.revision;
        let Some(at) = at else { return Ok((current, None)) };
        self.check_stored(range, at)?;
        self.check_not_skipped(at)?;
        match at.cmp(&current) {
            Ordering::Less => Ok((at, Some(at))),
            Ordering::Equal => Ok((current, None)),
            Ordering::Greater => Err(ReadError::Future { current }),
        }
    }

    /// Returns the revision that a listing uses, like [`Self::readable`], but prefers [`Self::written_revision`].
    pub(crate) fn listed_revision(
        &self,
        request: &List,
    ) -> Result<(Revision, Option<Revision>), ReadError> {
        let written = self.written_revision();
        let is_exact = request.options.at.is_some() || request.options.min_revision > Some(written);
        if written < self.meta.revision && !is_exact && written >= self.oldest_in(&request.range) {
            return Ok((written, None));
        }
        self.readable(request.options.at, &request.range)
    }

    /// Checks that the history has all keys of a range at a revision.
    pub(crate) fn check_stored(&self, range: &KeyRange, at: Revision) -> Result<(), ReadError> {
        self.check_retained(range, at)?;
        self.forgotten.check(range, at)
    }

    /// Checks that the changes of some ranges after a revision are stored.
    pub(crate) fn check_changes_in(
        &self,
        ranges: &[KeyRange],
        after: Revision,
    ) -> Result<(), ReadError> {
        if let Some(shortest) = ranges.iter().max_by_key(|range| self.oldest_in(range)) {
            self.check_retained(shortest, after)?;
        }
        self.check_changes_after(after)
    }

    /// Checks that a client which has seen all changes up to `position` can continue with the changes of this store.
    /// The state must not lag far behind the cluster.
    pub(crate) fn check_position(&self, position: Revision) -> Result<(), ReadError> {
        let current = self.meta.revision;
        if self.meta.history.has_gaps() && position.get().saturating_sub(current.get()) > AHEAD_MAX
        {
            return Err(ReadError::RolledBack { revision: position, next: current });
        }
        self.check_changes_after(position)
    }

    /// Checks that a revision is not in a gap.
    pub(crate) fn check_not_skipped(&self, revision: Revision) -> Result<(), ReadError> {
        if let Some(gap) = self.mirror.gap_at(revision) {
            return Err(ReadError::NotMirrored(gap));
        }
        match self.meta.history.end_of_gap(revision) {
            Some(next) => Err(ReadError::RolledBack { revision, next }),
            None => Ok(()),
        }
    }

    /// Returns the last revision up to which the store has all changes after a revision.
    pub(crate) fn end_of_changes(&self, after: Revision) -> Result<Revision, ReadError> {
        match self.mirror.current.gaps_after(after).first() {
            None => Ok(self.meta.revision),
            Some(gap) if after < gap.last => Ok(gap.last),
            Some(gap) => Err(ReadError::NotMirrored(*gap)),
        }
    }

    /// Checks that the history of a range still has a revision.
    fn check_retained(&self, range: &KeyRange, at: Revision) -> Result<(), ReadError> {
        let oldest = self.oldest_in(range);
        if at < oldest {
            return Err(ReadError::Compacted { oldest, end: Box::new(self.history_end(range)) });
        }
        Ok(())
    }

    /// Checks that the changes after a revision do not begin in a gap.
    fn check_changes_after(&self, position: Revision) -> Result<(), ReadError> {
        match self.check_not_skipped(position) {
            // A watch may start with the first revision after the gap.
            Err(ReadError::RolledBack { next, .. }) if next == position.next() => Ok(()),
            Err(ReadError::NotMirrored(gap)) if gap.next == position.next() => Ok(()),
            checked => checked,
        }
    }
}
