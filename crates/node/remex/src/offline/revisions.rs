//! Chooses the first revision of a cluster that continues with the data of another one.
//!
//! The former cluster may have used any number of later revisions, and so may other clusters from the same snapshot. Only
//! the clock is known to all of them, so a new cluster starts at the time in microseconds, which no cluster overtakes.
//! See `docs/explanation/decisions/011-revisions-after-a-restore.md`.

use remex_engine::LsmEngine;
use remex_model::Revision;
use remex_state::State;
use remex_state::snapshot::SnapshotError;

use crate::shared::clock::WallTime;

/// A later time is a wrong clock. It is in the year 2112.
const CLOCK_MAX_US: u64 = 1 << 52;

/// With a wrong clock, at least this number of revisions is skipped. It is 12 days in microseconds.
const MARGIN: u64 = 1 << 40;

/// The highest first revision. It leaves 2^50 revisions below 2^53, the limit for exact numbers in JSON.
const FIRST_MAX: u64 = (1 << 53) - (1 << 50);

/// Skips all revisions that other clusters with this state may have used, and writes the state to its engine.
pub(super) fn skip_used_revisions(state: &mut State<LsmEngine>) -> Result<(), SnapshotError> {
    Ok(state.skip_revisions(find_unused_revision(state)?)?)
}

/// Returns a revision above all that other clusters with this state may have used.
pub(super) fn find_unused_revision(state: &State<LsmEngine>) -> Result<Revision, SnapshotError> {
    let now = WallTime::now().since_1970();
    let now_us = u64::try_from(now.as_micros()).unwrap_or(u64::MAX);
    let last = state.revision();
    let Some(next) = first_revision(last, state.time_ms(), now_us) else {
        let text = format!("its revision {last} is too close to the limit of 2^53");
        return Err(std::io::Error::other(text).into());
    };
    Ok(next)
}

/// Returns the first revision for data whose last write has the revision `last` and the time `written_ms`. Returns
/// `None` if too few revisions would remain.
fn first_revision(last: Revision, written_ms: u64, now_us: u64) -> Option<Revision> {
    let written_us = written_ms.checked_mul(1000).filter(|time_us| *time_us <= CLOCK_MAX_US);
    let past = last.get().max(written_us.unwrap_or(0)).max(MARGIN);
    let first = match past < now_us && now_us <= CLOCK_MAX_US {
        true => now_us,
        // A wrong clock still advances, so it separates two restores of the same data.
        false => past.saturating_add(MARGIN + now_us % MARGIN),
    };
    (first <= FIRST_MAX).then_some(Revision(first))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAVED_MS: u64 = 1_800_000_000_000;
    const SAVED_US: u64 = SAVED_MS * 1000;
    const YEAR_US: u64 = 365 * 86_400_000_000;

    fn first(last: u64, now_us: u64) -> u64 {
        first_revision(Revision(last), SAVED_MS, now_us).unwrap().get()
    }

    #[test]
    fn correct_clock_is_the_first_revision_of_every_generation() {
        let mut last = 70;
        for now_us in (1..=1000).map(|step| SAVED_US + step * 1000) {
            assert_eq!((first(70, now_us), first(last, now_us)), (now_us, now_us));
            last = now_us + 999;
        }
    }

    #[test]
    fn wrong_clock_skips_a_margin_and_separates_restores() {
        for now_us in [0, SAVED_US - YEAR_US, SAVED_US + 200 * YEAR_US, u64::MAX - 1000] {
            for last in [70, SAVED_US + YEAR_US] {
                let revision = first(last, now_us);
                assert!(revision >= last.max(SAVED_US) + MARGIN, "{last} at {now_us}");
                assert_eq!(first(last, now_us + 1000), revision + 1000);
            }
        }
        let with_wrong_leader = first_revision(Revision(70), u64::MAX, SAVED_US);
        assert_eq!(with_wrong_leader, Some(Revision(SAVED_US)));
    }

    #[test]
    fn revisions_stay_exact_in_json() {
        let last = (0..2000).fold(70, |last, _| first(last, MARGIN - 1));
        assert!(last < FIRST_MAX, "2,000 generations with the worst clock fit");
        for last in [FIRST_MAX, u64::MAX] {
            assert_eq!(first_revision(Revision(last), SAVED_MS, SAVED_US), None);
        }
    }
}
