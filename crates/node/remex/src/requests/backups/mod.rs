//! Implements [`BackupAdmin`]. The [`runner`] of the leader makes the backups, and each member has its own [`access`] to the
//! destination.

pub(crate) mod access;
pub(crate) mod runner;

use std::sync::Arc;

use remex_command::Op;
use remex_model::auth::Need;
use remex_model::backup::{
    BackupAdmin, BackupChange, BackupFile, BackupWrite, Backups, Destination, Job, Schedule,
};
use remex_model::{Context, Error, ErrorCode, RequestKey, ResultFuture, new_lease_id};

use crate::backup;
use crate::requests::context::NodeContext;

impl NodeContext {
    async fn change_backups(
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

impl BackupAdmin for NodeContext {
    fn known(&self) -> Arc<Backups> {
        let stored = self.requests.backups.load().get();
        match self.membership_service.cluster() {
            Some(cluster) if cluster == stored.cluster => stored,
            cluster => Arc::new(stored.for_cluster(cluster.unwrap_or_default())),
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
            let tested = self.test_destination(&to, context.deadline).await;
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
            self.backup_access.requested.notify_one();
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
            let place = self.place(&to);
            let files = self.briefly(context.deadline, move || backup::list(&*place.open()?)).await;
            files.map_err(|error| self.unusable(&to, &error))
        })
    }
}
