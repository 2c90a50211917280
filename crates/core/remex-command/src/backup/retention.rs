//! Decides which backups a schedule deletes.
//!
//! The numbers of the jobs order the backups. Their times only group them into intervals, days and weeks, and no rule uses
//! the current time or an age. So neither a wrong clock nor a long pause makes backups expire.

use std::collections::BTreeSet;

use super::time_of_day::DAY_MS;
use super::{BackupFile, Backups};

impl Backups {
    /// Returns the files that the active schedule does not keep. `files` are the backups of this cluster, ordered by job.
    pub fn expired<'a>(&self, files: &'a [BackupFile]) -> Vec<&'a BackupFile> {
        let Some(schedule) = self.active_schedule() else { return Vec::new() };
        let [keep, days, weeks] = [schedule.keep.max(1), schedule.keep_daily, schedule.keep_weekly]
            .map(|count| usize::try_from(count).unwrap_or(usize::MAX));
        let time_ms = |index: usize| i128::from(files[index].time_ms);
        // The times of files are rounded down to seconds.
        let origin_ms = i128::from(self.origin_ms() / 1000 * 1000);
        let interval = |it| (time_ms(it) - origin_ms).div_euclid(schedule.every_ms.max(1).into());
        let offset_ms = schedule.at.map_or(0, |at| i128::from(at.offset_seconds) * 1000);
        let day = |it| (time_ms(it) + offset_ms).div_euclid(DAY_MS.into());
        // Day 0 was a Thursday, and weeks begin on Monday.
        let week = |it| (day(it) + 3).div_euclid(7);

        // Half of the places go to the newest backups. The others go to the first backup of each interval, and then to the
        // oldest backups, so that a burst cannot take them.
        let all = || 0..files.len();
        let regular = first_of_each(all(), interval).into_iter().rev();
        let mut kept = BTreeSet::new();
        for index in all().rev().take(keep.div_ceil(2)).chain(regular).chain(all()) {
            if kept.len() < keep {
                kept.insert(index);
            }
        }
        kept.extend(first_of_each(all().rev(), day).into_iter().take(days));
        kept.extend(first_of_each(all().rev(), week).into_iter().take(weeks));
        all().filter(|index| !kept.contains(index)).map(|index| &files[index]).collect()
    }
}

fn first_of_each(
    indexes: impl Iterator<Item = usize>,
    group: impl Fn(usize) -> i128,
) -> Vec<usize> {
    let mut seen = BTreeSet::new();
    indexes.filter(|index| seen.insert(group(*index))).collect()
}

#[cfg(test)]
mod tests {
    use std::iter::repeat_n;

    use super::*;
    use crate::backup::{Destination, Schedule, TimeOfDay};

    const HOUR_MS: u64 = 3_600_000;
    /// 2026-12-21T00:00Z
    const MONDAY_MS: u64 = 20_808 * DAY_MS;

    fn hourly(keep: u64) -> Schedule {
        Schedule::new(Destination::parse("/b").unwrap(), HOUR_MS, keep).unwrap()
    }

    /// Makes a backup at each of these hours after [`MONDAY_MS`]. Returns the jobs that remain, numbered from 0.
    fn remaining(schedule: Schedule, hours: impl IntoIterator<Item = u64>) -> Vec<u64> {
        let backups =
            Backups { schedule: Some(schedule), since_ms: MONDAY_MS + 700, ..Backups::default() };
        let mut files = Vec::new();
        for (job, hour) in (0..).zip(hours) {
            let time_ms = MONDAY_MS + hour * HOUR_MS + job % 2 * 1000;
            files.push(BackupFile { job, time_ms, ..BackupFile::default() });
            let expired: Vec<u64> = backups.expired(&files).iter().map(|it| it.job).collect();
            files.retain(|file| !expired.contains(&file.job));
        }
        files.iter().map(|file| file.job).collect()
    }

    #[test]
    fn regular_schedule_keeps_the_newest_backups() {
        for keep in [1, 2, 5, 24] {
            assert_eq!(remaining(hourly(keep), 0..50), Vec::from_iter(50 - keep..50));
        }
    }

    #[test]
    fn burst_takes_half_of_the_places_and_returns_them() {
        let burst = || (0..10).chain(repeat_n(9, 90));
        assert_eq!(remaining(hourly(6), burst()), [7, 8, 9, 97, 98, 99]);
        assert_eq!(remaining(hourly(6), burst().chain(10..13)), [7, 8, 9, 100, 101, 102]);
        assert_eq!(remaining(hourly(6), repeat_n(0, 100)), [0, 1, 2, 97, 98, 99]);
        assert_eq!(remaining(hourly(2), burst()), [9, 99]);
    }

    #[test]
    fn leaders_whose_clocks_differ_do_not_replace_all_backups() {
        let hours = (0..10).chain([5000, 9].repeat(45));
        assert_eq!(remaining(hourly(6), hours), [8, 9, 10, 97, 98, 99]);
    }

    #[test]
    fn last_backups_of_days_and_weeks_stay() {
        let schedule = |at| hourly(1).with_calendar(at, 3, 3).unwrap();
        let last_of = |day: u64| day * 24 + 23;
        assert_eq!(remaining(schedule(None), 0..25 * 24), [13, 20, 22, 23, 24].map(last_of));
        let east = TimeOfDay::parse("03:00+02:00", 0).ok();
        assert_eq!(remaining(schedule(east), 0..50), [21, 45, 49]);
    }

    #[test]
    fn wrong_date_takes_one_place_for_a_limited_time() {
        let schedule = || hourly(1).with_calendar(None, 3, 0).unwrap();
        for wrong in [0, 90_000] {
            assert_eq!(remaining(schedule(), [24, 48, 72, wrong]), [1, 2, 3]);
            assert_eq!(remaining(schedule(), [24, wrong, 48, 72, 96]), [2, 3, 4]);
        }
    }
}
