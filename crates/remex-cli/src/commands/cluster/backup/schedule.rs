//! `remex backup schedule`: shows, sets or ends the schedule.

use std::time::Duration;

use clap::Args;
use futures_util::future::join_all;
use remex_client::{BackupJob, BackupSchedule, Backups, Call, Cluster, Error, Member, Response};
use remex_input::time::duration;
use remex_model::{Unit, backup};

use super::report::local_time;
use super::source::{DESTINATION_TIMEOUT, contact, destination, no_schedule, read_backups};
use super::status::problem;
use crate::commands::dry_run::{self, DryRun, refused};
use crate::options::Globals;
use crate::session::Session;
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

Needs the role root, and raises the cluster version to 6. Exit code 8 if a member cannot use the
destination. Output formats: table (default on a terminal), json (the object of the API).

Examples:
  remex backup schedule --to /var/backups/remex --every 1h --keep 24
  remex backup schedule --to s3://backups/remex --dry-run
  remex backup schedule
  remex backup schedule --off")]
pub(crate) struct Schedule {
    /// A directory, or s3://BUCKET/PREFIX
    #[arg(long, value_name = "PLACE")]
    to: Option<String>,
    /// Time between two backups [default: 1h]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    every: Option<Duration>,
    /// Number of backups to keep; older ones are deleted after the next backup [default: 24]
    #[arg(long, value_name = "N", value_parser = count)]
    keep: Option<u64>,
    /// End the schedule, and keep the stored backups
    #[arg(long, conflicts_with_all = ["to", "every", "keep"])]
    off: bool,
    #[command(flatten)]
    dry_run: DryRun,
}

impl Schedule {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Table, Format::Json])?;
        let to = self.to.as_deref().map(destination).transpose()?;
        let session = Session::open(globals)?;
        let (Backups { schedule: old, .. }, response) = read_backups(&session).await?;
        if self.off {
            return self.end(old, &session).await;
        }
        if to.is_none() && self.every.is_none() && self.keep.is_none() {
            return print(&response, format, globals);
        }
        let old = old.as_ref();
        let to = to.map_or_else(|| destination(&old.ok_or_else(no_schedule)?.to), Ok)?;
        let every_ms = self.every.map(|it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX));
        let every_ms =
            every_ms.or(old.map(|it| it.every_ms)).unwrap_or(backup::Schedule::EVERY_MS_DEFAULT);
        let keep = self.keep.or(old.map(|it| it.keep)).unwrap_or(backup::Schedule::KEEP_DEFAULT);
        let to = backup::Schedule::new(to, every_ms, keep).map_err(refused)?.to;
        let call = |dry_run| {
            Call::schedule_backups(to.as_str(), Duration::from_millis(every_ms), keep, dry_run)
        };
        test_members(&call(true), &session).await?;
        if self.dry_run.is_on {
            let every = Unit::Milliseconds.format(every_ms);
            let action = format!(
                "back up to {to} every {every}, and delete all but the newest {keep} backups"
            );
            return dry_run::print(globals, &[action]);
        }
        print(&session.send_within(&call(false), DESTINATION_TIMEOUT).await?, format, globals)
    }

    async fn end(&self, old: Option<BackupSchedule>, session: &Session<'_>) -> Result<(), Failure> {
        let Some(BackupSchedule { to, .. }) = old else {
            session.globals.note("the cluster has no backup schedule");
            return Ok(());
        };
        if self.dry_run.is_on {
            return dry_run::print(session.globals, &[format!("end the backups to {to}")]);
        }
        session.send(&Call::remove_backup_schedule()).await?;
        session.globals.note(&format!("ended the backups; the stored ones stay in {to}"));
        Ok(())
    }
}

/// Parses `--keep`, which is an age in many other programs.
fn count(text: &str) -> Result<u64, String> {
    text.parse()
        .ok()
        .ok_or_else(|| "this is the number of backups, such as 24, and not an age".to_owned())
}

/// Lets each voter test the destination, because each one can become the leader.
async fn test_members(test: &Call, session: &Session<'_>) -> Result<(), Failure> {
    let cluster: Cluster = session.send(&Call::read("/v1/cluster")).await?.json()?;
    let ask = async |member: &Member| match contact(member, session)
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
                session.globals.suggest("doctor")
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
        ("every", Some(Unit::Milliseconds.format(*every_ms))),
        ("keep", Some(keep.to_string())),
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
