//! Implements [`BackupAdmin`]: the schedule and the jobs, which are part of the replicated state.

use std::io;
use std::sync::Arc;

use remex_command::Op;
use remex_model::auth::Need;
use remex_model::backup::{
    BackupAdmin, BackupChange, BackupFile, BackupWrite, Backups, Destination, Health, Job, Schedule,
};
use remex_model::{Context, Error, ErrorCode, LogTime, RequestKey, ResultFuture, new_lease_id};
use tokio::sync::Notify;

use super::access::BackupAccess;
use crate::backup;
use crate::membership::local::LocalNode;
use crate::peers::cluster::Cause;
use crate::requests::context::NodeContext;
use crate::requests::handler::RequestHandler;
use crate::shared::status::PublishedStatus;

#[derive(Debug)]
pub(crate) struct BackupService {
    pub(super) local: Arc<LocalNode>,
    pub(super) requests: Arc<RequestHandler>,
    pub(super) status: Arc<PublishedStatus>,
    pub(crate) access: BackupAccess,
    /// Wakes the runner when a client of this node has added a job.
    pub(super) requested: Notify,
}

impl BackupService {
    pub(crate) fn new(node: &NodeContext) -> Self {
        Self {
            local: Arc::clone(&node.local),
            requests: Arc::clone(&node.requests),
            status: Arc::clone(&node.status),
            access: BackupAccess::new(
                Arc::clone(&node.directory),
                Arc::clone(&node.snapshot_dir.pacer),
            ),
            requested: Notify::new(),
        }
    }

    /// Returns whether the file of a job may be lost with its member. Nothing shows that machines share a directory, so
    /// each directory counts as local.
    fn is_unreachable(&self, job: &Job) -> bool {
        if job.to.as_s3().is_some() {
            return false;
        }
        let Some(replica) = self.local.running_replica() else { return false };
        let membership = replica.cluster.membership();
        let Some((member, _)) = membership.named(&job.member) else { return true };
        matches!(
            replica.cluster.cause(member.id),
            Some(Cause::Unreachable | Cause::Unresolved | Cause::NoData)
        )
    }

    /// Returns the error for a client.
    fn unusable(&self, to: &Destination, error: &io::Error) -> Error {
        let name = self.local.member().name;
        let hint = match to.as_s3() {
            Some(_) if error.kind() == io::ErrorKind::Unsupported => {
                "run a program with S3 on every node, or back up to a directory".to_owned()
            }
            Some(_) => {
                format!("check the bucket, and the AWS_* variables of the process of {name}")
            }
            None => format!(
                "on the machine of {name}, choose a directory outside its data that the user of its process can write"
            ),
        };
        Error::new(ErrorCode::Conflict, format!("{name} cannot use {to}: {error}")).hint(hint)
    }

    pub(super) async fn change_backups(
        &self,
        context: &Context<'_>,
        change: BackupChange,
    ) -> Result<(), Error> {
        self.requests.check_open()?;
        let replica = self.requests.wait_readable(context, None).await?;
        // This check keeps forbidden commands out of the log. The check at apply time decides.
        replica.authorize_read(context, Need::Root)?;
        let op = Op::Backup(Box::new(BackupWrite::new(replica.cluster.id, change)));
        self.requests.commit(context, op.into()).await.map(drop)
    }
}

impl BackupAdmin for BackupService {
    fn known(&self) -> Arc<Backups> {
        let stored = self.requests.backups.load().get();
        match self.local.identity.cluster() {
            Some(cluster) if cluster == stored.cluster => stored,
            cluster => Arc::new(stored.for_cluster(cluster.unwrap_or_default())),
        }
    }

    fn health(&self, backups: &Backups, now: LogTime) -> Option<Health> {
        let is_unreachable =
            backups.last_success.as_ref().is_some_and(|job| self.is_unreachable(job));
        match backups.health_at(now)? {
            Health::Ok | Health::Unpruned if is_unreachable => Some(Health::Unreachable),
            health => Some(health),
        }
    }

    fn read<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, Arc<Backups>> {
        Box::pin(async move {
            self.requests.check_open()?;
            let replica = self.requests.wait_readable(context, None).await?;
            replica.authorize_read(context, Need::Root)?;
            Ok(self.known())
        })
    }

    fn check<'a>(&'a self, context: &'a Context<'a>, to: Destination) -> ResultFuture<'a, ()> {
        Box::pin(async move {
            self.read(context).await?;
            let tested = self.access.test_destination(&to, context.deadline).await;
            tested.map_err(|error| self.unusable(&to, &error))
        })
    }

    fn set_schedule<'a>(
        &'a self,
        context: &'a Context<'a>,
        schedule: Option<Schedule>,
    ) -> ResultFuture<'a, ()> {
        Box::pin(async move {
            // A write would raise the cluster version, even if it changes nothing.
            if schedule.is_none() && self.read(context).await?.schedule.is_none() {
                return Ok(());
            }
            self.change_backups(context, BackupChange::Schedule(schedule)).await
        })
    }

    fn create<'a>(
        &'a self,
        context: &'a Context<'a>,
        to: Option<Destination>,
        request_key: Option<RequestKey>,
    ) -> ResultFuture<'a, Job> {
        Box::pin(async move {
            let request = new_lease_id(request_key.as_ref());
            self.change_backups(context, BackupChange::Request(request, to)).await?;
            self.requested.notify_one();
            let job = self.known().jobs.iter().find(|job| job.request == request).cloned();
            job.ok_or_else(|| {
                Error::new(ErrorCode::Internal, "the new backup job is missing").effect_unknown()
            })
        })
    }

    fn files<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, Vec<BackupFile>> {
        Box::pin(async move {
            let Some(Schedule { to, .. }) = self.read(context).await?.schedule.clone() else {
                return Err(Error::new(ErrorCode::Conflict, "the cluster has no backup schedule")
                    .hint("name the destination: remex backup ls --to DIR"));
            };
            let place = self.access.place(&to);
            let files =
                self.access.briefly(context.deadline, move || backup::list(&*place.open()?)).await;
            files.map_err(|error| self.unusable(&to, &error))
        })
    }
}
