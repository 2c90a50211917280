//! Backups: the schedule and the recent jobs, which the cluster replicates, and the trait [`BackupAdmin`].
//!
//! A backup is a snapshot file in a [`Destination`]. Nothing here contains credentials: each node has its own.

mod destination;
mod encoding;
mod retention;
mod state;
#[cfg(test)]
mod tests;
mod time_of_day;
mod write;

use std::sync::Arc;

pub use self::destination::Destination;
pub use self::state::{Backups, Health, Job, JobEnd, Schedule};
pub use self::time_of_day::TimeOfDay;
pub use self::write::{BackupChange, BackupWrite};
use crate::{ClusterId, Context, RequestKey, ResultFuture, Revision};

/// A complete backup in a destination.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct BackupFile {
    /// The name of the file, which contains all other fields except the size.
    pub name: String,
    /// The cluster whose state the file contains.
    pub cluster: ClusterId,
    /// The id of the job. It orders the backups of a cluster, even if a clock was wrong.
    pub job: u64,
    /// The start of the job in milliseconds since 1970, rounded down to seconds.
    pub time_ms: u64,
    /// The revision of the store.
    pub revision: Revision,
    /// The size of the file.
    pub bytes: u64,
}

/// The backups of a cluster. All methods that have a context need the role root.
pub trait BackupAdmin: Send + Sync {
    /// Returns what this node has applied, without a quorum.
    fn known(&self) -> Arc<Backups>;

    /// Returns the schedule and the recent jobs.
    ///
    /// # Errors
    /// Every error of a read.
    fn read<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, Arc<Backups>>;

    /// Checks that this node can write, list, read and delete files in a destination.
    ///
    /// # Errors
    /// [`crate::ErrorCode::Conflict`] with the cause.
    fn check<'a>(&'a self, context: &'a Context<'a>, to: Destination) -> ResultFuture<'a, ()>;

    /// Replaces or removes the schedule.
    ///
    /// # Errors
    /// Every error of a write.
    fn set_schedule<'a>(
        &'a self,
        context: &'a Context<'a>,
        schedule: Option<Schedule>,
    ) -> ResultFuture<'a, ()>;

    /// Adds a job, which the leader runs next. Without `to`, the job uses the destination of the schedule.
    ///
    /// # Errors
    /// Every error of a write, and [`crate::ErrorCode::Conflict`] without a destination or if too many jobs wait.
    fn create<'a>(
        &'a self,
        context: &'a Context<'a>,
        to: Option<Destination>,
        request_key: Option<RequestKey>,
    ) -> ResultFuture<'a, Job>;

    /// Returns the backups that this node finds in the destination of the schedule, oldest first.
    ///
    /// # Errors
    /// [`crate::ErrorCode::Conflict`] without a schedule, or if the destination cannot be read.
    fn files<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, Vec<BackupFile>>;
}
