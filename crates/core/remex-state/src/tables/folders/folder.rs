//! [`Folder`]: the history of the keys with one longest prefix.

use remex_model::Revision;

use super::roots::Kind;
use crate::options::Retention;
use crate::tables::history::History;

#[derive(Debug, Default)]
pub(super) struct Folder {
    pub(super) history: History,
    pub(super) kind: Kind,
    /// The length of the longest root of the prefix, or 0.
    pub(super) root_length: usize,
    /// The history settings of exactly this prefix.
    pub(super) limits: Option<Retention>,
    /// For a folder without settings, the position of the longest prefix that has some. The folder is its *member*.
    pub(super) owner: Option<usize>,
    /// Whether the age in `limits` makes the folder [last](super::lasting).
    pub(super) is_keeper: bool,
    /// For a lasting folder, the position of the folder whose age applies.
    pub(super) keeper: Option<usize>,
    /// The size of the readable history of the members.
    pub(super) member_bytes: u64,
    /// No later revision has changed a key of the folder.
    pub(super) changed: Revision,
}

impl Folder {
    pub(super) fn bytes(&self) -> u64 {
        self.history.sizes().0
    }

    /// Returns the setting `history-age` of exactly this prefix.
    pub(super) fn age_ms(&self) -> Option<u64> {
        Some(self.limits?.history_age_ms).filter(|age_ms| *age_ms != u64::MAX)
    }

    /// Returns the size limit of the folder if its members make it exceed that.
    pub(super) fn exceeded_limit(&self) -> Option<u64> {
        let limit = self.limits?.history_bytes_max;
        (self.member_bytes > limit.saturating_sub(self.bytes())).then_some(limit)
    }

    /// Returns whether the folder has neither kept nor dropped a change that the history of the store would have.
    pub(super) fn is_idle(&self, store: &History) -> bool {
        self.bytes() == 0 && self.history.oldest() <= store.oldest()
    }

    /// Returns whether the history has ended to make space for other folders.
    pub(super) fn is_displaced(&self) -> bool {
        // The cause is not stored, but without settings there is no other one.
        let has_settings = self.kind == Kind::Configured || self.limits.is_some();
        self.history.is_displaced().unwrap_or(!has_settings && self.owner.is_none())
    }

    /// Drops the history that the store or the owner has dropped.
    pub(super) fn follow(&mut self, oldest: Revision) {
        if oldest > self.history.oldest() {
            self.history.drop_before(oldest);
        }
        // Sizes are known only at marks, and a quiet folder gets no further mark.
        if self.changed <= self.history.oldest() {
            self.history.clear_size();
        }
    }
}
