//! The backups of the fake node. No job ever starts, and only the directory `/read-only` is unusable.

use std::future::ready;
use std::sync::Arc;

use remex_model::backup::{
    BackupAdmin, BackupChange, BackupFile, BackupWrite, Backups, Destination, Job, Schedule,
};
use remex_model::{ClusterId, Context, Error, ErrorCode, RequestKey, ResultFuture, new_lease_id};

use super::Fake;

impl Fake {
    fn change_backups(&self, cluster: u64, change: BackupChange) -> Result<(), Error> {
        let write = BackupWrite::new(ClusterId(cluster), change);
        self.state().cluster.backups.apply(&write, 0).map(drop)
    }
}

impl BackupAdmin for Fake {
    fn known(&self) -> Arc<Backups> {
        Arc::new(self.state().cluster.backups.for_cluster(ClusterId(0xc1)))
    }

    fn read<'a>(&'a self, _: &'a Context<'a>) -> ResultFuture<'a, Arc<Backups>> {
        Box::pin(ready(Ok(self.known())))
    }

    fn check<'a>(&'a self, _: &'a Context<'a>, to: Destination) -> ResultFuture<'a, ()> {
        let error = Error::new(ErrorCode::Conflict, "n1 cannot use /read-only");
        Box::pin(ready(if to.as_str() == "/read-only" { Err(error) } else { Ok(()) }))
    }

    /// The schedule belongs to another cluster. So it is paused, and responses do not contain the current time.
    fn set_schedule<'a>(
        &'a self,
        _: &'a Context<'a>,
        new: Option<Schedule>,
    ) -> ResultFuture<'a, ()> {
        Box::pin(ready(self.change_backups(0xc0, BackupChange::Schedule(new))))
    }

    fn create<'a>(
        &'a self,
        _: &'a Context<'a>,
        to: Option<Destination>,
        request_key: Option<RequestKey>,
    ) -> ResultFuture<'a, Job> {
        let change = BackupChange::Request(new_lease_id(request_key.as_ref()), to);
        let added = self.change_backups(0xc1, change);
        Box::pin(ready(added.map(|()| self.known().jobs.last().expect("a job was added").clone())))
    }

    fn files<'a>(&'a self, _: &'a Context<'a>) -> ResultFuture<'a, Vec<BackupFile>> {
        let mut file = BackupFile::default();
        (file.name, file.job, file.bytes) = ("first.snapshot".to_owned(), 1, 512);
        Box::pin(ready(Ok(vec![file])))
    }
}
