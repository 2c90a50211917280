//! Backups: the schedule and the recent jobs, which the cluster replicates.
//!
//! A backup is a snapshot file in a [`Destination`]. Nothing here contains credentials: each node has its own.

mod destination;
mod encoding;
mod file;
mod retention;
mod state;
#[cfg(test)]
mod tests;
mod time_of_day;
mod write;

pub use self::destination::Destination;
pub use self::file::BackupFile;
pub use self::state::{Backups, Health, Job, JobEnd, Schedule};
pub use self::time_of_day::TimeOfDay;
pub use self::write::{BackupChange, BackupWrite};
