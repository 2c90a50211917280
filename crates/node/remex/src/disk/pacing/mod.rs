//! Paces the files of snapshots and backups, on the disk and on their way to the network (decision 028).

mod link;
mod outgoing;

pub(crate) use self::link::{Link, Probe};
pub(crate) use self::outgoing::OutgoingFile;
