//! Counts the faults and other events of a simulation. A test fails if an event never occurs,
//! because its handling was not tested.

use std::fmt;
use std::ops::AddAssign;

use crate::client::OpKind;
use crate::settings::Fault;

macro_rules! coverage {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// Number of occurrences of each event.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct Coverage {
            $($(#[$doc])* pub $name: u64,)*
            /// Random faults of each kind.
            pub(crate) faults: [u64; Fault::ALL.len()],
            /// Operations of each kind that took effect.
            pub(crate) ops: [u64; OpKind::ALL.len()],
        }

        impl Coverage {
            /// Returns the name and value of every counter.
            pub fn counts(&self) -> Vec<(String, u64)> {
                let faults = Fault::ALL.iter().zip(self.faults);
                let faults = faults.map(|(fault, count)| (format!("{fault:?}"), count));
                let ops = OpKind::ALL.iter().zip(self.ops);
                let ops = ops.map(|(kind, count)| (format!("Op::{kind:?}"), count));
                faults.chain(ops).chain([$((stringify!($name).to_owned(), self.$name),)*]).collect()
            }
        }

        impl AddAssign for Coverage {
            fn add_assign(&mut self, other: Self) {
                $(self.$name += other.$name;)*
                self.faults.iter_mut().zip(other.faults).for_each(|(count, more)| *count += more);
                self.ops.iter_mut().zip(other.ops).for_each(|(count, more)| *count += more);
            }
        }
    };
}

coverage! {
    /// Elections that a leader won.
    elections,
    /// Log entries that were committed.
    committed,
    /// Log entries applied, counted for each node.
    applied,
    /// Log entries that a node applied again after a restart.
    applied_again,
    /// Power failures of single machines.
    power_cuts,
    /// Number of simulated power failures right after an election, or during a sync, a membership
    /// change or a snapshot transfer.
    power_cuts_at_critical_moments,
    /// Nodes that kept a fault while the other nodes had to serve.
    impaired,
    /// Processes that were killed.
    kills,
    /// Processes that stopped on request.
    stops,
    /// Processes that exited after a failed sync.
    disk_failures,
    /// Log writes and starts that failed because the disk was full.
    full_disks,
    /// Processes that ended while log writes were not synced.
    crashes_in_writing,
    /// Power failures during the recovery of a node.
    crashes_in_recovery,
    /// Recoveries that rewrote the end of the log, because it may not have been synced.
    tails_rewritten,
    /// Recoveries that found an incomplete last write in the log.
    torn_tails,
    /// Log segments that were created before they were needed.
    spare_segments,
    /// Log segments that were removed because the engine has their entries.
    segments_removed,
    /// Flushes of changes from memory to the engine.
    flushes,
    /// Flushes to an engine that has real value files.
    flushes_with_value_files,
    /// Flushes that failed because the disk was full.
    flushes_without_space,
    /// Calls of `Replica::turn` while the replica was blocked until a flush ended.
    turns_blocked,
    /// Crashes during a flush.
    lost_flushes,
    /// Syncs that covered several writes to the log.
    group_commits,
    /// Messages sent between nodes.
    sent,
    /// Messages that the network lost.
    lost,
    /// Messages that the network delivered twice.
    duplicated,
    /// Messages that arrived after a later message.
    reordered,
    /// Old messages that the network delivered again.
    replayed,
    /// Messages lost because of a partition.
    cut,
    /// Nodes that noticed that the address of a peer refuses connections.
    peers_gone,
    /// Disks that were replaced by empty ones.
    disks_lost,
    /// Disks that were replaced by an older backup.
    disks_restored,
    /// Disks that other members detected as outdated, because an older backup had replaced the
    /// disk.
    old_disks_found,
    /// Log files in which a bit flipped.
    corrupted_logs,
    /// Log blocks that were written to the wrong position.
    misdirected_writes,
    /// Corrupt logs that a node detected.
    corrupted_logs_found,
    /// Engines that were corrupted.
    corrupted_engines,
    /// Corrupt engines that a node detected.
    corrupted_engines_found,
    /// Nodes whose stored state was changed without a visible error.
    wrong_states,
    /// Nodes that rejoined under a new node id.
    rejoined_nodes,
    /// Times that a node had to delay its rejoin, because the other members had no quorum.
    rejoins_delayed,
    /// Membership changes that were requested.
    changes_requested,
    /// Membership changes that were applied.
    changes_applied,
    /// Membership changes refused because the node was not the leader.
    changes_by_no_leader,
    /// Membership changes refused because another change was in progress.
    changes_in_progress,
    /// Address updates refused because the member had changed since they were prepared.
    changes_outdated,
    /// Membership changes refused because they would have removed or demoted the leader.
    changes_of_the_leader,
    /// Membership changes refused because the cluster would have lost its quorum.
    changes_without_quorum,
    /// Membership changes refused because they were invalid.
    changes_invalid,
    /// Nodes that joined the cluster.
    joined_nodes,
    /// Removed nodes that exited.
    removed_nodes_ended,
    /// Connections that a peer refused.
    peers_refused,
    /// Snapshots that a node created for another node.
    snapshots_made,
    /// Snapshots that were not created, because they would have filled the disk.
    snapshots_without_space,
    /// Unused snapshots that a node deleted.
    unused_snapshots_deleted,
    /// Installations of a snapshot that had to wait for disk space.
    installs_without_space,
    /// Parts of snapshots that were transferred.
    snapshot_pieces,
    /// Snapshot requests that failed because the source was not available.
    snapshot_sources_missing,
    /// Snapshot transfers that continued after an interruption.
    snapshots_resumed,
    /// Received snapshots that were damaged by a crash.
    snapshots_damaged,
    /// Replicas that stopped in order to install a snapshot.
    installs_started,
    /// Snapshots that were installed.
    snapshots_installed,
    /// Power failures during the installation of a snapshot.
    crashes_in_install,
    /// Logs that were cleared after the installation of a snapshot.
    logs_cleared,
    /// Forwarded writes that were sent to the leader again.
    forwards_retried,
    /// Forwarded writes that the leader refused.
    forwards_refused,
    /// Announcements of synced entries, which let followers commit.
    announcements,
    /// Reads of old log entries for a lagging follower.
    log_reads,
    /// Reads that the leader served.
    reads_on_leader,
    /// Reads that a follower served.
    reads_on_followers,
    /// Leases that were granted or renewed.
    leases_renewed,
    /// Keys that were deleted because the time of their lease had passed.
    leased_keys_ended,
    /// Leases that a client revoked.
    leases_revoked,
    /// Transactions whose comparisons were true.
    transactions_succeeded,
    /// Transactions with a false comparison.
    transactions_failed,
    /// Compactions whose revision was not after the mark, or did not exist.
    compactions_refused,
    /// Writes that were allowed when they arrived at a node, and denied when they were applied.
    revoked_in_flight,
    /// Writes that a quota rejected.
    quotas_exceeded,
    /// Steps of an import that were part of a copy.
    imported_copies,
    /// Imported revisions that the store had already used.
    imports_overtaken,
    /// Backups that their leader ended.
    backups_ended,
    /// Results of backups that arrived after a later leader had started the job.
    backups_of_former_leaders,
    /// Earlier values that `forget` erased.
    values_erased,
    /// Steps of a range delete that continued an earlier attempt.
    deletes_resumed,
    /// Steps that arrived after the last step of their range delete.
    delete_steps_after_end,
    /// Keys that a range delete kept, because they were written after its start.
    keys_newer_than_delete,
    /// Keys that a queued delete kept, because they were written after its start.
    keys_newer_than_queued_delete,
    /// Updates and guarded commands that were refused.
    outdated_writes,
    /// Requests that were refused because their session had ended.
    sessions_ended,
    /// Requests of a session that received the stored outcome.
    session_requests_repeated,
    /// Late copies of requests that their session refused as too old.
    session_requests_too_old,
    /// Watches that were opened or resumed.
    watches_opened,
    /// Revisions that watchers received.
    watched_revisions,
    /// Progress notifications that watchers received.
    progress_notifications,
    /// Watches that returned from their buffer to the stored history.
    watches_lagging,
    /// Watches that stayed open while their node installed a snapshot.
    watches_across_snapshots,
    /// Watches that ended because their next changes were no longer stored.
    watches_compacted,
    /// Watches that ended because they needed an erased value.
    watches_of_erased_values,
    /// Watches that started at a revision that an import had skipped.
    watches_in_gaps,
    /// Client requests that succeeded.
    completed,
    /// Writes whose condition was not met.
    refused,
    /// Puts that a node refused because a disk was full.
    puts_refused,
    /// Requests that certainly had no effect.
    not_applied,
    /// Writes with an unknown outcome.
    unknown,
    /// Writes that a client retried with the same request key.
    requests_retried,
    /// Retried writes that were already applied, so that the node returned the stored result.
    responses_deduplicated,
}

impl fmt::Display for Coverage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (position, (name, count)) in self.counts().into_iter().enumerate() {
            let end = if position % 3 == 2 { "\n" } else { "" };
            write!(formatter, "  {name:<32}{count:>10}{end}")?;
        }
        Ok(())
    }
}
