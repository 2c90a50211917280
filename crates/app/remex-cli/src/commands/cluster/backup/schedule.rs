//! `remex backup schedule`: shows, sets or ends the schedule.

use std::time::Duration;

use clap::Args;
use futures_util::future::join_all;
use remex_client::{
    BackupJob, BackupSchedule, Backups, Call, Cluster, Error, Member, NewBackupSchedule, Response,
};
use remex_input::time::duration;
use remex_model::Unit;
use remex_model::backup::{self, Destination, TimeOfDay};

use super::report::local_time;
use super::source::{DESTINATION_TIMEOUT, contact, destination, no_schedule, read_backups};
use super::status::problem;
use crate::commands::dry_run::{self, DryRun, refused};
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};
use crate::terminal::shell;

/// Show, set or end the backup schedule of the cluster
#[derive(Debug, Args)]
#[command(after_help = "\
Without options, shows the schedule and its last results. Omitted options keep their values.
Each voter first tests the destination. The first backup starts at once.

The leader makes the backups. So a directory is on the machine of the leader, and each machine keeps
its own --keep backups, unless they share a file system. For S3, each node needs AWS_ACCESS_KEY_ID
and AWS_SECRET_ACCESS_KEY in its environment, and AWS_REGION or AWS_ENDPOINT.

A burst of backups takes only half of the places of --keep. The time of --at keeps its offset from
UTC, so it does not follow daylight saving time.

Needs the role root, and raises the cluster version to 6, or to 7 with --at, --keep-daily or
--keep-weekly. Exit code 8 if a member cannot use the destination. Output formats: table (default
on a terminal), json (the object of the API).

Examples:
  remex backup schedule --to /var/backups/remex --every 1h --keep 24
  remex backup schedule --every 1d --at 03:00 --keep 2 --keep-daily 7 --keep-weekly 4
  remex backup schedule --to s3://backups/remex --dry-run
  remex backup schedule
  remex backup schedule --off")]
pub(crate) struct Schedule {
    /// A directory, or s3://BUCKET/PREFIX
    #[arg(long, value_name = "PLACE")]
    to: Option<String>,
    /// Time between two backups [default: 1h, or 1d with --at]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    every: Option<Duration>,
    /// Time of day of a backup: 03:00 in local time, 03:00Z, 03:00+02:00, or off
    #[arg(long, value_name = "HH:MM")]
    at: Option<String>,
    /// Number of backups to keep; older ones are deleted after the next backup [default: 24]
    #[arg(long, value_name = "N", value_parser = count)]
    keep: Option<u64>,
    /// Also keep the last backup of this number of days [default: 0]
    #[arg(long, value_name = "N", value_parser = count)]
    keep_daily: Option<u64>,
    /// Also keep the last backup of this number of weeks [default: 0]
    #[arg(long, value_name = "N", value_parser = count)]
    keep_weekly: Option<u64>,
    /// End the schedule, and keep the stored backups
    #[arg(long, conflicts_with_all = ["to", "every", "at", "keep", "keep_daily", "keep_weekly"])]
    off: bool,
    #[command(flatten)]
    dry_run: DryRun,
}

impl Schedule {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Table, Format::Json])?;
        let to = self.to.as_deref().map(destination).transpose()?;
        let requester = Requester::open(globals)?;
        let (Backups { schedule: old, .. }, response) = read_backups(&requester).await?;
        if self.off {
            return self.end(old, &requester).await;
        }
        let counts = [self.keep, self.keep_daily, self.keep_weekly];
        if to.is_none() && self.every.is_none() && self.at.is_none() && counts == [None; 3] {
            return print(&response, format, globals);
        }
        let old = old.as_ref();
        let to = to.map_or_else(|| destination(&old.ok_or_else(no_schedule)?.to), Ok)?;
        let new = self.merge(to, old).map_err(refused)?;
        test_members(&to_call(&new, true), &requester).await?;
        if self.at.is_some()
            && self.every.is_none()
            && new.at.is_some()
            && new.every_ms < backup::Schedule::default_every_ms(new.at)
        {
            globals.note(&format!(
                "the interval stays {}; for one backup a day, add --every 1d",
                Unit::Milliseconds.describe(new.every_ms)
            ));
        }
        if self.dry_run.is_on {
            return dry_run::print(globals, &[describe_action(&new)]);
        }
        print(
            &requester.send_within(&to_call(&new, false), DESTINATION_TIMEOUT).await?,
            format,
            globals,
        )
    }

    /// Returns the schedule of the options. Omitted ones have their old values, or else their defaults.
    fn merge(
        &self,
        to: Destination,
        old: Option<&BackupSchedule>,
    ) -> Result<backup::Schedule, remex_model::Error> {
        let at = self.at.as_ref().or(old.and_then(|it| it.at.as_ref())).filter(|at| *at != "off");
        let at =
            at.map(|at| TimeOfDay::parse(at, jiff::Zoned::now().offset().seconds())).transpose()?;
        let every_ms = self.every.map(|it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX));
        let every_ms = every_ms
            .or(old.map(|it| it.every_ms))
            .unwrap_or(backup::Schedule::default_every_ms(at));
        let keep = self.keep.or(old.map(|it| it.keep)).unwrap_or(backup::Schedule::KEEP_DEFAULT);
        let days = self.keep_daily.or(old.map(|it| it.keep_daily)).unwrap_or(0);
        let weeks = self.keep_weekly.or(old.map(|it| it.keep_weekly)).unwrap_or(0);
        backup::Schedule::new(to, every_ms, keep)?.with_calendar(at, days, weeks)
    }

    async fn end(
        &self,
        old: Option<BackupSchedule>,
        requester: &Requester<'_>,
    ) -> Result<(), Failure> {
        let Some(BackupSchedule { to, .. }) = old else {
            requester.globals.note("the cluster has no backup schedule");
            return Ok(());
        };
        if self.dry_run.is_on {
            return dry_run::print(requester.globals, &[format!("end the backups to {to}")]);
        }
        requester.send(&Call::remove_backup_schedule()).await?;
        requester.globals.note(&format!("ended the backups; the stored ones stay in {to}"));
        Ok(())
    }
}

fn describe_action(schedule: &backup::Schedule) -> String {
    let backup::Schedule { to, every_ms, at, keep, keep_daily, keep_weekly, .. } = schedule;
    let every = Unit::Milliseconds.describe(*every_ms);
    let at = at.map(|at| format!(" at {at}")).unwrap_or_default();
    let more = match (keep_daily, keep_weekly) {
        (0, 0) => String::new(),
        _ => format!(", {keep_daily} daily ones and {keep_weekly} weekly ones"),
    };
    format!("back up to {to} every {every}{at}, and delete all but the newest {keep} backups{more}")
}

fn to_call(schedule: &backup::Schedule, dry_run: bool) -> Call {
    let every = Duration::from_millis(schedule.every_ms);
    let mut request = NewBackupSchedule::new(schedule.to.as_str(), every, schedule.keep)
        .keep_daily(schedule.keep_daily)
        .keep_weekly(schedule.keep_weekly);
    if let Some(at) = schedule.at {
        request = request.at(&at.to_string());
    }
    Call::set_backup_schedule(&request, dry_run)
}

/// Parses a number of backups to keep, which is an age in many other programs.
fn count(text: &str) -> Result<u64, String> {
    text.parse()
        .ok()
        .ok_or_else(|| "this is the number of backups, such as 24, and not an age".to_owned())
}

/// Lets each voter test the destination, because each one can become the leader.
async fn test_members(test: &Call, requester: &Requester<'_>) -> Result<(), Failure> {
    let cluster: Cluster = requester.send(&Call::read("/v1/cluster")).await?.json()?;
    let ask = async |member: &Member| match contact(member, requester)
        .await?
        .send_within(test, DESTINATION_TIMEOUT)
        .await
    {
        Ok(_) => Some(Ok(())),
        Err(error) => (error.code == "conflict").then_some(Err(error)),
    };
    let voters = || cluster.members.iter().filter(|member| member.role == "voter");
    let mut refusals: Vec<Error> = Vec::new();
    for (member, result) in voters().zip(join_all(voters().map(ask)).await) {
        match result {
            Some(result) => refusals.extend(result.err()),
            None => output::note_line(&format!(
                "warning: {} has not tested the destination; to see its result later: {}",
                member.name,
                requester.globals.suggest("doctor")
            )),
        }
    }
    let Some(first) = refusals.first() else { return Ok(()) };
    let causes: Vec<&str> = refusals.iter().map(|error| error.problem.detail.as_str()).collect();
    let failure = Failure::new(Exit::CheckFailed, causes.join("; "));
    Err(first.problem.hint.iter().fold(failure, Failure::hint))
}

fn print(response: &Response, format: Format, globals: &Globals) -> Result<(), Failure> {
    let Backups { schedule, jobs, .. } = response.json()?;
    let text = match &schedule {
        _ if format == Format::Json => return output::document(&response.body),
        Some(schedule) => describe(schedule, &jobs, globals),
        None => {
            let command = globals.suggest("backup schedule --to DIR");
            format!("The cluster has no backup schedule. To set one: {command}\n")
        }
    };
    output::write(shell::runnable(&text).as_bytes())
}

fn describe(schedule: &BackupSchedule, jobs: &[BackupJob], globals: &Globals) -> String {
    let BackupSchedule { to, every_ms, keep, state, next, last_ended, last_success, .. } = schedule;
    let place = if to.starts_with('/') { " (on the machine of the leader)" } else { "" };
    let job = |job: &BackupJob| {
        let time = job.ended.as_ref().or(job.started.as_ref()).map(|it| local_time(it));
        let file = job.file.as_ref().map(|it| format!("{} ({})", it.name, output::size(it.bytes)));
        let parts = [time, job.member.clone(), file, job.error.clone()];
        parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
    };
    let running = jobs.iter().find(|job| job.state == "running");
    let fields = [
        ("to", Some(format!("{to}{place}"))),
        ("every", Some(Unit::Milliseconds.describe(*every_ms))),
        ("at", schedule.at.clone()),
        ("keep", Some(keep.to_string())),
        ("keep daily", (schedule.keep_daily > 0).then(|| schedule.keep_daily.to_string())),
        ("keep weekly", (schedule.keep_weekly > 0).then(|| schedule.keep_weekly.to_string())),
        ("state", Some(state.clone())),
        ("succeeded", last_success.as_ref().map(job)),
        ("failed", last_ended.as_ref().filter(|job| job.file.is_none()).map(job)),
        ("running", running.map(job)),
        ("next", next.as_deref().filter(|_| running.is_none()).map(local_time)),
    ];
    let line = |(name, value): (_, Option<String>)| Some((name, output::on_a_line(&value?, 1000)));
    let mut text = output::fields(fields.into_iter().filter_map(line));
    if let Some(problem) = problem(state) {
        let step = match state.as_str() {
            "paused" => format!(
                "to continue them: {}",
                globals.suggest(&format!("backup schedule --to {}", shell::quoted(to)))
            ),
            _ => format!("to back up now: {}", globals.suggest("backup create")),
        };
        text.push_str(&format!("\n! {problem}; {step}\n"));
    }
    text
}
