//! The task with which the leader runs the backup jobs, one at a time.
//!
//! The leader claims a job through the log, for its term. It gives the job up when it loses leadership, and the next leader
//! claims it again. That leader uses the file of the job if it exists, so a job stores one backup in a shared destination.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use remex_consensus::Role;
use remex_model::backup::{BackupAdmin, BackupChange, BackupFile, Job, JobEnd};
use remex_model::{Context, Error, Term};

use super::access::Place;
use super::service::BackupService;
use crate::backup::{Storage, names, upload};
use crate::requests::snapshot::open_snapshot;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::requests::backups::runner";

/// Longest time after which the runner notices a job, or that it has lost one.
const PAUSE: Duration = Duration::from_millis(500);
/// Time limit of a request to the cluster.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum length of an error in the replicated state.
const ERROR_CHARS_MAX: usize = 600;

/// Stops the threads of a job when the job is dropped.
#[derive(Default)]
struct Cancellation(Arc<AtomicBool>);

impl Drop for Cancellation {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Release);
    }
}

/// Runs the jobs whenever this node is the leader. Never returns.
pub(crate) async fn run(service: &BackupService) {
    tokio::join!(Box::pin(check_last_backup(service)), run_jobs(service));
}

/// Checks once that the last backup has outlasted the restart of its member. A replaced machine returns under the same
/// name but without the files, and the schedule would report a backup that does not exist.
async fn check_last_backup(service: &BackupService) {
    let started_ms = service.requests.clock.now().to_stored_ms();
    loop {
        tokio::time::sleep(PAUSE).await;
        // A node that has lost its disk learns of the schedule only when it has caught up.
        if service.known().active_schedule().is_none() {
            continue;
        }
        match replace_lost_backup(service, started_ms).await {
            Ok(()) => return,
            Err(error) => {
                tracing::debug!(target: LOG_TARGET, %error, "cannot check the last backup, still retrying")
            }
        }
        tokio::time::sleep(TIMEOUT).await;
    }
}

async fn replace_lost_backup(service: &BackupService, started_ms: u64) -> Result<(), Error> {
    let backups = service.read(&context()).await?;
    let Some(job) = &backups.last_success else { return Ok(()) };
    let Some(file) = job.file() else { return Ok(()) };
    let is_on_this_machine = job.to.as_s3().is_none() && job.member == service.local.member().name;
    if !is_on_this_machine || job.last_ms() > started_ms {
        return Ok(());
    }
    // A later backup may have replaced the file meanwhile.
    let stored = service.files(&context()).await?;
    if stored.iter().any(|it| it.cluster == file.cluster && it.job >= file.job) {
        return Ok(());
    }
    tracing::warn!(
        target: LOG_TARGET,
        to = job.to.as_str(), file = file.name, "the last backup is missing; making a new one"
    );
    service.create(&context(), None, None).await.map(drop)
}

async fn run_jobs(service: &BackupService) {
    loop {
        drop(tokio::time::timeout(PAUSE, service.requested.notified()).await);
        if let Err(error) = Box::pin(run_next(service)).await {
            tracing::debug!(
                target: LOG_TARGET,
                %error, "cannot start or end a backup job, still retrying"
            );
        }
    }
}

fn context() -> Context<'static> {
    Context::of_node(Instant::now() + TIMEOUT)
}

fn leading_term(service: &BackupService) -> Option<Term> {
    let leadership = service.status.read(|values| values.leadership);
    (leadership.role == Role::Leader).then_some(leadership.term)
}

/// Returns the id of the job that must run now.
fn next_id(service: &BackupService) -> Option<u64> {
    // A job that gets a time before the due time would leave the backup due.
    let (backups, now) = (service.known(), service.requests.clock.reached());
    let due = backups.due_at(now).filter(|due| *due <= now);
    backups.unfinished().map(|job| job.id).or(due.map(|_| backups.last_id.saturating_add(1)))
}

/// Returns a job while this node must run it.
fn owned_job(service: &BackupService, id: u64, term: Term) -> Option<Job> {
    let job = service.known().job(id).filter(|job| job.term == term && job.end.is_none()).cloned();
    job.filter(|_| leading_term(service) == Some(term))
}

async fn run_next(service: &BackupService) -> Result<(), Error> {
    let Some(term) = leading_term(service).filter(|_| next_id(service).is_some()) else {
        return Ok(());
    };
    // A new leader may not have applied the end of the last job yet.
    service.read(&context()).await?;
    let Some(id) = next_id(service) else { return Ok(()) };
    let name = service.local.member().name;
    service.change_backups(&context(), BackupChange::Start(id, term, name)).await?;
    let Some(job) = owned_job(service, id, term) else { return Ok(()) };
    let lost = async {
        while owned_job(service, id, term).is_some() {
            tokio::time::sleep(PAUSE).await;
        }
    };
    let end = tokio::select! {
        end = back_up(service, &job) => end,
        () = lost => return Ok(()),
    };
    // The loss of leadership can be the cause of a failure. The next leader repeats the job.
    if owned_job(service, id, term).is_none() {
        return Ok(());
    }
    log(&job, &end);
    service.change_backups(&context(), BackupChange::End(id, term, end)).await
}

fn log(job: &Job, end: &JobEnd) {
    let to = job.to.as_str();
    match (&end.file, end.error.as_deref()) {
        (Some(file), None) => {
            tracing::info!(
                target: LOG_TARGET,
                to, file = file.name, bytes = file.bytes, "stored a backup"
            )
        }
        (Some(file), error) => {
            tracing::warn!(
                target: LOG_TARGET,
                to,
                file = file.name,
                error,
                "stored a backup, but cannot delete old ones"
            );
        }
        (None, error) => tracing::warn!(target: LOG_TARGET, to, error, "the backup has failed"),
    }
}

async fn back_up(service: &BackupService, job: &Job) -> JobEnd {
    let (place, mut end) = (service.access.place(&job.to), JobEnd::default());
    let result = match store(service, job, &place).await {
        Ok(file) => prune(service, job, &place, end.file.insert(file).clone()).await,
        Err(error) => Err(error),
    };
    end.error = result.err().map(|error| error.to_string().chars().take(ERROR_CHARS_MAX).collect());
    end
}

/// Stores the backup of a job, and reads it back.
async fn store(service: &BackupService, job: &Job, place: &Place) -> io::Result<BackupFile> {
    let (cluster, id, cancellation) = (service.known().cluster, job.id, Cancellation::default());
    let file = match in_thread(place, move |storage| upload::prepare(storage, cluster, id)).await? {
        Some(stored) => stored,
        None => {
            let snapshot = open_snapshot(&service.requests, &context()).await;
            let snapshot = snapshot.map_err(|error| io::Error::other(error.detail))?;
            let file =
                names::new_file(cluster, id, job.started_ms, snapshot.revision, snapshot.bytes);
            let (available_bytes, checked) = (service.status.available_bytes(), place.clone());
            let is_cancelled = Arc::clone(&cancellation.0);
            let upload = move |storage: &dyn Storage| {
                checked.check_space(file.bytes, available_bytes)?;
                upload::store(storage, &file, snapshot.read, &is_cancelled).map(|()| file)
            };
            in_thread(place, upload).await?
        }
    };
    let is_cancelled = Arc::clone(&cancellation.0);
    in_thread(place, move |it| upload::read_back(it, &file, &is_cancelled).map(|()| file)).await
}

/// Deletes old backups if the job belongs to the schedule that is valid now.
async fn prune(
    service: &BackupService,
    job: &Job,
    place: &Place,
    good: BackupFile,
) -> io::Result<()> {
    let backups = service.read(&context()).await.map_err(|error| io::Error::other(error.detail))?;
    if backups.active_schedule().is_none_or(|schedule| schedule.to != job.to) {
        return Ok(());
    }
    in_thread(place, move |storage| upload::prune(storage, &good, &backups)).await
}

async fn in_thread<T: Send + 'static>(
    place: &Place,
    work: impl FnOnce(&dyn Storage) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let place = place.clone();
    tokio::task::spawn_blocking(move || work(&*place.open()?)).await?
}
