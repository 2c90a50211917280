//! `remex backup create`: lets the leader make a backup now, and waits for it.

use std::time::Duration;

use clap::Args;
use remex_client::{BackupJob, Call, Response};

use super::report::spinner;
use super::source::{destination, no_schedule, read_backups};
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

const PAUSE: Duration = Duration::from_millis(200);
/// Time limit of one request for the job. It is long enough for an election.
const POLL_TIMEOUT: Duration = Duration::from_secs(30);

/// Make a backup now
#[derive(Debug, Args)]
#[command(after_help = "\
The leader stores the backup and reads it back. A directory is on its machine; to get a file on this
machine, use `remex snapshot save`. In the destination of the schedule, the backup counts for
--keep.

Needs the role root, and raises the cluster version to 6. The backup continues after Ctrl-C.
Output formats: value (default): the path or URL of the backup; json (the job of the API).

Examples:
  remex backup create
  remex backup create --to /var/backups/before-upgrade")]
pub(crate) struct Create {
    /// A directory, or s3://BUCKET/PREFIX [default: the destination of the schedule]
    #[arg(long, value_name = "PLACE")]
    to: Option<String>,
}

impl Create {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        let to = self.to.as_deref().map(destination).transpose()?;
        let requester = Requester::open(globals)?;
        if read_backups(&requester).await?.0.schedule.is_none() && to.is_none() {
            return Err(no_schedule());
        }
        let call = Call::create_backup(to.as_ref().map(|to| to.as_str()));
        let response = wait(&requester.send(&call).await?.json()?, &requester).await?;
        let BackupJob { to, member, file, error, .. } = response.json()?;
        // A job that was cancelled before its start has no member.
        let member = member.unwrap_or_else(|| "the cluster".to_owned());
        let error = error.unwrap_or_default();
        if format == Format::Json {
            output::document(&response.body)?;
        }
        let Some(file) = file else {
            let message = format!("{member} has stored no backup in {to}: {error}");
            return Err(Failure::new(Exit::Failure, message));
        };
        let place = if to.starts_with('/') { " on its machine" } else { "" };
        let (size, revision) = (output::size(file.bytes), file.revision);
        globals.note(&format!("{member} has stored revision {revision} ({size}){place}"));
        if !error.is_empty() {
            output::note_line(&format!("warning: cannot delete old backups: {error}"));
        }
        match format {
            Format::Json => Ok(()),
            _ => output::line(&output::on_a_line(&format!("{to}/{}", file.name), usize::MAX)),
        }
    }
}

/// Returns the job once it has ended.
async fn wait(job: &BackupJob, requester: &Requester<'_>) -> Result<Response, Failure> {
    let _spinner = spinner(format!("backing up to {}", job.to), requester.globals);
    loop {
        let response = requester.send_within(&Call::backup_job(job.id), POLL_TIMEOUT).await;
        let response = response.map_err(|error| {
            let list = requester.globals.suggest("backup schedule -o json");
            Failure::from(error).hint(format!("the job {} may continue; see: {list}", job.id))
        })?;
        if response.json::<BackupJob>()?.ended.is_some() {
            return Ok(response);
        }
        tokio::time::sleep(PAUSE).await;
    }
}
