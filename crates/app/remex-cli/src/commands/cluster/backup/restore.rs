//! `remex backup restore`: creates a new cluster from a backup, with the keys of its end or of an earlier moment.

use std::ops::Range;
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use clap::Args;
use remex::OpenError;
use remex::backup::BackupFile;
use remex::offline::{self, Coverage, REVIVED_LEASE_MS, Rewound};
use remex_daemon::writable::check_writable;
use remex_model::{Moment, Unit};

use super::report::{api_time, describe_coverage, local_time};
use super::source::{Found, Source, in_thread, temporary_directory};
use super::verify;
use crate::commands::cluster::snapshot::restore::{check_empty, check_name, print_created};
use crate::commands::dry_run::{self, DryRun};
use crate::commands::transfer::counted;
use crate::options::{self, Globals};
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};
use crate::terminal::shell;

/// Create a new cluster of one node from a backup, with the keys of any moment that it covers
#[derive(Debug, Args)]
#[command(after_help = "\
Restores the newest backup like `remex snapshot restore`. With PLACE, no cluster is needed.

With --at, the first backup after that moment is restored, and its history gives the keys their
values of the moment, as new revisions. Users and settings are those of the backup. The new cluster
makes no backups until you set its schedule again.

Exit code 3 if no backup covers the moment, 8 if it is damaged, 9 if the directory is not empty.
Output formats: value (default): the id of the new cluster; json.

Examples:
  remex backup restore /var/backups/remex --data-dir /var/lib/remex/data --name n1
  remex backup restore s3://backups/remex --at 2026-12-24T18:00 --data-dir ./restored
  remex backup restore --at '2h ago' --data-dir ./restored --dry-run")]
pub(crate) struct Restore {
    #[command(flatten)]
    source: Source,
    /// A time such as 14:05 or 2026-12-24T18:00, an age such as 2h, or a revision
    #[arg(long, value_name = "MOMENT", value_parser = options::moment)]
    at: Option<Moment>,
    /// Data directory to create
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Name of the node [default: the host name]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    #[command(flatten)]
    dry_run: DryRun,
}

impl Restore {
    pub(crate) async fn run(mut self, globals: &Globals) -> Result<(), Failure> {
        output::choose(globals.output, &[Format::Value, Format::Json])?;
        // An age must not move during a long download.
        if let Some(Moment::Ago(age)) = self.at {
            self.at = Some(Moment::Time(SystemTime::now().checked_sub(age).unwrap_or(UNIX_EPOCH)));
        }
        check_name(self.name.as_deref())?;
        check_empty(&self.data_dir)?;
        check_writable(&self.data_dir)?;
        let found = self.source.find(globals).await?;
        found.check_one_cluster()?;
        match self.at {
            Some(moment) => self.restore_moment(&found, moment, globals).await,
            None => self.restore_newest(&found, globals).await,
        }
    }

    /// An older backup lacks writes, so only the user can choose it instead of a damaged one.
    async fn restore_newest(&self, found: &Found, globals: &Globals) -> Result<(), Failure> {
        let (newest, older) = found.files.split_last().expect("a backup exists");
        let restored = self.restore(found, newest, globals).await;
        let name = self.name.as_deref().map(|it| format!(" --name {}", shell::quoted(it)));
        restored.map(drop).map_err(|failure| match older.last() {
            Some(older) if failure.exit == Exit::CheckFailed => failure.hint(format!(
                "to restore the backup before it: remex backup restore {} --data-dir {}{}",
                shell::quoted(&found.location(older)),
                shell::quoted(&self.data_dir.display().to_string()),
                name.unwrap_or_default()
            )),
            _ => failure,
        })
    }

    /// Tries the backups that end after the moment. The first one has the history that reaches back furthest.
    async fn restore_moment(
        &self,
        found: &Found,
        moment: Moment,
        globals: &Globals,
    ) -> Result<(), Failure> {
        let (earlier, later) = split_at_moment(&found.files, moment);
        let ends = |file: &BackupFile| {
            format!("ends at {} (revision {})", local_time(&api_time(file.time_ms)), file.revision)
        };
        let mut before = earlier.map(|file| format!("the last backup before it {}", ends(file)));
        let mut after = None;
        let (mut damaged, mut hint) = (None, "choose a covered moment, or omit --at".to_owned());
        for file in later {
            match self.restore(found, file, globals).await {
                Ok(None) => return Ok(()),
                Ok(Some(coverage)) => {
                    let covered = format!("{} covers {}", file.name, describe_coverage(&coverage));
                    if is_after(moment, coverage.last_ms, coverage.last_revision.get()) {
                        before = Some(covered);
                        continue;
                    }
                    let newest = found.files.last().filter(|newest| *newest != file);
                    let newest = newest.map(|it| format!("; the newest backup {}", ends(it)));
                    after = Some(covered + &newest.unwrap_or_default());
                    let is_inside = |gap: &Range<u64>| {
                        is_after(moment, gap.start, u64::MAX) && !is_after(moment, gap.end, 0)
                    };
                    if coverage.gaps_ms.iter().any(is_inside) {
                        "choose a covered moment, or the backups of the former cluster with --cluster ID"
                            .clone_into(&mut hint);
                    } else if let Some(setting) = coverage.first.setting {
                        hint = format!(
                            "choose a covered moment; the setting {setting} has limited the history"
                        );
                    }
                    break;
                }
                Err(failure) if failure.exit == Exit::CheckFailed => {
                    output::note_line(&format!("warning: {}", failure.message));
                    damaged = Some(failure);
                }
                Err(failure) => return Err(failure),
            }
        }
        let exit = damaged.map_or(Exit::NotFound, |failure| failure.exit);
        let parts = [Some(format!("no usable backup covers {}", describe(moment))), before, after];
        Err(Failure::new(exit, parts.into_iter().flatten().collect::<Vec<_>>().join("; "))
            .hint(hint))
    }

    /// Restores one backup and prints the result. Returns its moments instead if it does not cover `--at`.
    async fn restore(
        &self,
        found: &Found,
        file: &BackupFile,
        globals: &Globals,
    ) -> Result<Option<Coverage>, Failure> {
        let location = found.location(file);
        if self.dry_run.is_on {
            let tested = verify::test(found, file, self.at, globals).await?;
            let Some(revision) =
                self.at.map_or(Some(tested.header.revision), |_| tested.revision_at)
            else {
                return Ok(Some(tested.coverage));
            };
            let place = self.data_dir.display();
            let action = format!(
                "create a new cluster in {place} with the keys of revision {revision} from {location}"
            );
            return dry_run::print(globals, &[action]).map(|()| None);
        }
        let temporary = temporary_directory()?;
        let path = found.fetch(file, &temporary, globals).await?;
        let fetched = path.clone();
        let (data_dir, name, at) = (self.data_dir.clone(), self.name.clone(), self.at);
        let work =
            move || match at {
                Some(moment) => Ok(offline::restore_at(&path, &data_dir, name, moment)?
                    .map(|it| (it.0, Some(it.1)))),
                None => offline::restore(&path, &data_dir, name).map(|created| Ok((created, None))),
            };
        let (created, rewound) =
            match in_thread(format!("restoring {}", file.name), globals, work).await {
                Ok(Ok(restored)) => restored,
                Ok(Err(coverage)) => return Ok(Some(coverage)),
                Err(OpenError::Recovery(message)) => {
                    // For a damaged file, the message advises to verify the local file, which may be a temporary copy.
                    let verify = move || offline::verify(&fetched);
                    let verified = in_thread(format!("checking {}", file.name), globals, verify);
                    let message = match verified.await {
                        Err(damage) => format!("cannot restore {location}: {damage}"),
                        Ok(_) => message,
                    };
                    return Err(Failure::new(Exit::CheckFailed, message));
                }
                Err(error) => return Err(error.into()),
            };
        globals.note(&format!("Restored {location}."));
        rewound.iter().for_each(|rewound| note_rewound(rewound, globals));
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        print_created(&created, &self.data_dir, format, globals)?;
        globals.note(
            "The new cluster makes no backups until you run: remex backup schedule --to PLACE",
        );
        Ok(None)
    }
}

/// Returns the last backup before a moment, and those that may cover it.
pub(super) fn split_at_moment(
    files: &[BackupFile],
    moment: Moment,
) -> (Option<&BackupFile>, Vec<&BackupFile>) {
    let (mut later, earlier): (Vec<_>, Vec<_>) = files.iter().partition(|it| may_reach(it, moment));
    let last = earlier.into_iter().max_by_key(|file| file.time_ms);
    // An earlier job with a later time had a clock that was ahead. Its backup lacks writes from before the moment.
    later.retain(|file| last.is_none_or(|last| last.job <= file.job));
    (last, later)
}

/// Returns whether a backup can end at or after a moment. Its name has only the second in which its job began.
fn may_reach(file: &BackupFile, moment: Moment) -> bool {
    const SNAPSHOT_DELAY_MS: u64 = 10_000;
    file.job == 0
        || !is_after(moment, file.time_ms.saturating_add(SNAPSHOT_DELAY_MS), file.revision.get())
}

fn is_after(moment: Moment, time_ms: u64, revision: u64) -> bool {
    match moment {
        Moment::Revision(wanted) => wanted > revision,
        Moment::Time(time) => {
            time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() > time_ms.into()
        }
        _ => false,
    }
}

fn describe(moment: Moment) -> String {
    match moment {
        Moment::Revision(revision) => format!("revision {revision}"),
        _ => local_time(&moment.to_string()),
    }
}

fn note_rewound(rewound: &Rewound, globals: &Globals) {
    let Rewound { to, keys, revived_leases, forgotten, .. } = rewound;
    globals.note(&format!(
        "The keys have their values of revision {to}: {} differed from the end of the backup.",
        counted(*keys, "key")
    ));
    if *revived_leases > 0 {
        output::note_line(&format!(
            "warning: {} had ended since; their keys are deleted {} after the start, unless clients renew them",
            counted(*revived_leases, "lease"),
            Unit::Milliseconds.describe(REVIVED_LEASE_MS)
        ));
    }
    for key in forgotten {
        output::note_line(&format!(
            "warning: '{}' keeps its later state, because `remex forget` has erased its value of that moment",
            String::from_utf8_lossy(key.as_bytes())
        ));
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn backup_with_a_wrong_time_neither_covers_nor_hides_a_moment() {
        let jobs = |minutes: [u64; 4], minute: u64| {
            let mut files = vec![BackupFile::default(); 4];
            for (file, (job, minute)) in files.iter_mut().zip((1..).zip(minutes)) {
                (file.job, file.time_ms) = (job, minute * 60_000);
            }
            let moment = Moment::Time(UNIX_EPOCH + Duration::from_secs(minute * 60));
            split_at_moment(&files, moment).1.iter().map(|file| file.job).collect::<Vec<_>>()
        };
        assert_eq!(jobs([10, 999, 30, 40], 35), [4]);
        assert!(jobs([10, 999, 30, 40], 45).is_empty());
        assert_eq!(jobs([10, 20, 0, 40], 15), [2, 4]);
    }
}
