//! Decides how much of its log a replica keeps.
//!
//! The log is the only durable copy of the changes that are not in the engine yet, so it always keeps those entries. Older
//! ones only spare other members a snapshot. They stay for two kinds of members, each up to a limit:
//!
//! - A lagging member needs all entries after its last known position in the log.
//! - A member that fetches a snapshot needs the entries after that snapshot, however long the transfer takes. Otherwise it
//!   would need the next snapshot as soon as it has installed this one.

use remex_model::Index;

use crate::{Bug, Host, Job, LogRequest, Replica, Storage};

/// The log may exceed its normal size by this factor while a member lags, or installs a snapshot.
const LAGGING_FACTOR: u64 = 8;

/// After the transfer of a snapshot, the log may grow to this many times its size.
const INSTALL_GROWTH: u64 = 2;

/// The part of the log that must not be deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Retained {
    /// All entries after this one stay.
    pub(crate) after: Index,
    /// Earlier entries stay as far as the log would otherwise be smaller than this.
    pub(crate) bytes: u64,
}

/// What the replica remembers between two decisions.
#[derive(Debug, Default)]
pub(crate) struct LogRetention {
    /// Size up to which the log is kept for members that fetch a snapshot, in bytes.
    held_bytes_max: u64,
    /// The content of the last [`LogRequest::Keep`].
    requested: Option<Retained>,
}

impl LogRetention {
    /// Makes the next decision reach the log even if it has not changed.
    pub(crate) fn repeat_request(&mut self) {
        self.requested = None;
    }
}

impl<S: Storage, R> Replica<S, R> {
    /// Tells the log which entries it must keep, if that has changed.
    pub(crate) fn retain_log(&mut self, host: &mut impl Host<S, R>) {
        let state = self.read_state();
        let durable = state.durable();
        let applied = state.applied();
        drop(state);
        let space = self.space();

        let mut after = durable;
        // Entries for other members never take more than half of the space that is available for puts.
        let has_space = !space.disk.full && space.available_bytes >= self.maintenance.log_bytes;
        if has_space {
            if let Some(needed) = self.needed_for_snapshots(host) {
                after = after.min(needed);
            }
            if let Some(needed) = self.needed_for_lagging_members(host) {
                after = after.min(needed);
            }
        }
        if host.has_bug(Bug::TrimmedTooFar) {
            after = applied;
        }
        let bytes = if has_space { self.settings.log_keep_bytes } else { 0 };

        let retained = Some(Retained { after, bytes });
        if self.maintenance.retention.requested != retained {
            self.maintenance.retention.requested = retained;
            host.start(Job::Log(LogRequest::Keep { after, bytes }));
        }
    }

    /// Returns the entry after which the members that fetch a snapshot need the log, unless the log has become too long.
    fn needed_for_snapshots(&mut self, host: &mut impl Host<S, R>) -> Option<Index> {
        let log_bytes = self.maintenance.log_bytes;
        let normal_bytes = self.settings.log_keep_bytes + self.settings.segment_bytes;
        let held_bytes_min = LAGGING_FACTOR * normal_bytes;
        let retention = &mut self.maintenance.retention;
        let needed = match host.log_needed() {
            Some(needed) if !host.has_bug(Bug::SnapshotOutrun) => needed,
            Some(_) | None => {
                retention.held_bytes_max = held_bytes_min;
                return None;
            }
        };
        // During the transfer, the limit grows with the log. Then it stays, so that a member which never finishes its
        // installation cannot hold the log forever.
        if needed.is_transferring {
            retention.held_bytes_max = INSTALL_GROWTH * log_bytes;
        }
        retention.held_bytes_max = retention.held_bytes_max.max(held_bytes_min);
        if log_bytes > retention.held_bytes_max {
            return None;
        }
        Some(needed.after)
    }

    /// Returns the entry after which the slowest member needs the log. If that is too much, the member must fetch a snapshot.
    fn needed_for_lagging_members(&self, host: &mut impl Host<S, R>) -> Option<Index> {
        // The log cannot help a member whose position is before its start.
        let before_log = Index(self.log_first_index.get().saturating_sub(1));
        let slowest = host.marks().lowest_from(before_log)?;
        let bytes = self.log_bytes_after(slowest, before_log);
        if bytes > LAGGING_FACTOR * self.settings.log_keep_bytes
            || host.has_bug(Bug::LaggingForgotten)
        {
            return None;
        }
        Some(slowest)
    }

    /// Estimates the size of the entries after `after`, as their share of all entries after `before_log`.
    fn log_bytes_after(&self, after: Index, before_log: Index) -> u64 {
        let entries_after =
            |index: Index| u128::from(self.core.applied().get().saturating_sub(index.get()));
        let log_bytes = u128::from(self.maintenance.log_bytes);
        let bytes = log_bytes * entries_after(after) / entries_after(before_log).max(1);
        u64::try_from(bytes).unwrap_or(u64::MAX)
    }
}
