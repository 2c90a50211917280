//! Check: a watch returns exactly the changes of its keys in the replay of the log. All changes of a
//! revision arrive together, and the revisions arrive in order. A progress notification follows all changes
//! up to its revision, precedes all later ones, and is not delayed.

use remex_model::{Change, ExtendedChanges, KeyRange, Revision, RevisionChanges};
use remex_state::ReadError;

use super::Checks;
use crate::violation::{BrokenInvariant, CheckResult};

const NAME: &str = "watches";

/// The progress of one watch, as its client has observed it.
#[derive(Debug, Default)]
pub(crate) struct ExpectedWatch {
    pub(crate) ranges: Vec<KeyRange>,
    /// The client has received all changes up to this revision.
    pub(crate) through: Revision,
    /// Whether the client has requested the replaced records.
    pub(crate) has_previous: bool,
    /// The revision of the progress notification that the client waits for.
    pub(crate) progress: Option<Revision>,
    /// Whether the notification was due, but nothing has woken the watcher.
    pub(crate) has_overslept: bool,
}

impl ExpectedWatch {
    fn next(&self, checks: &Checks) -> Option<RevisionChanges> {
        let is_watched = |change: &&Change| {
            self.ranges.iter().any(|range| range.contains(change.key.as_bytes()))
        };
        checks.replay.after(self.through).iter().find_map(|all| {
            let changes: Vec<_> = all.changes.iter().filter(is_watched).cloned().collect();
            (!changes.is_empty()).then_some(RevisionChanges { revision: all.revision, changes })
        })
    }

    /// Checks the next revision that the client receives.
    pub(crate) fn check_changes(
        &mut self,
        extended: &ExtendedChanges,
        checks: &Checks,
    ) -> CheckResult {
        let changes = &*extended.released;
        let is_early = self.progress.is_some_and(|progress| changes.revision > progress);
        ensure!(!is_early, NAME, "{self:?} returns {changes:?} before the progress");
        for (change, previous) in extended.iter() {
            let expected =
                self.has_previous.then(|| checks.replay.previous(&change.key, changes.revision));
            ensure!(
                previous == expected.flatten(),
                NAME,
                "{self:?} has {previous:?} before {change:?}"
            );
        }
        let expected = self.next(checks);
        let is_expected = expected.as_ref() == Some(changes);
        ensure!(is_expected, NAME, "{self:?} returns {changes:?} instead of {expected:?}");
        self.through = changes.revision;
        Ok(())
    }

    /// Checks the progress notification that the client has waited for.
    pub(crate) fn check_notification(&mut self, checks: &Checks) -> CheckResult {
        let is_right = self.progress.is_some_and(|progress| {
            progress <= checks.replay.revision()
                && self.next(checks).is_none_or(|next| next.revision > progress)
        });
        ensure!(is_right, NAME, "{self:?} reports progress that it has not made");
        self.progress = None;
        Ok(())
    }

    /// Checks that a client misses nothing and receives nothing twice if it resumes after this position.
    pub(crate) fn check_position(&mut self, position: Revision, checks: &Checks) -> CheckResult {
        ensure!(!self.has_overslept, NAME, "{self:?} was not woken for its progress");
        let is_right = position == self.through
            || (self.through..=checks.replay.revision()).contains(&position)
                && self.next(checks).is_none_or(|next| next.revision > position);
        ensure!(is_right, NAME, "{self:?} reports the wrong position {position}");
        self.through = position;
        Ok(())
    }

    /// Checks the error that ends a watch: it must need history that was removable, erased or skipped. Returns the
    /// revision after which the client can continue.
    pub(crate) fn check_error(
        &self,
        error: &ReadError,
        checks: &Checks,
    ) -> Result<Revision, BrokenInvariant> {
        let mut ranges = self.ranges.iter();
        let (next, is_justified) = match *error {
            ReadError::Compacted { oldest, .. } => {
                (oldest, ranges.any(|range| oldest <= checks.history.removable_in(range)))
            }
            ReadError::Forgotten { ref key, oldest } => {
                let is_watched = ranges.any(|range| range.contains(key.as_bytes()));
                (oldest, is_watched && oldest <= checks.erasures.until(key))
            }
            ReadError::RolledBack { next, .. } => {
                (next, checks.imports.end_of_gap(self.through) == Some(next))
            }
            _ => (self.through, false),
        };
        ensure!(
            is_justified && self.through < next,
            NAME,
            "{self:?} ends without a reason: {error:?}"
        );
        Ok(next)
    }
}
