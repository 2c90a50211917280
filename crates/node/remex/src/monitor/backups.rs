//! The findings about backups.

use remex_input::shell::quoted;
use remex_model::Unit;
use remex_model::backup::{BackupAdmin, Health, Schedule};
use remex_model::monitor::Finding;

use super::Monitor;
use super::checks::Check;
use crate::unpoisoned::lock;

/// Returns the finding about the schedule and its last job.
pub(super) fn of_cluster(monitor: &Monitor) -> Option<Finding> {
    let backups = monitor.backups.known();
    let Schedule { to, every_ms, .. } = backups.schedule.as_ref()?;
    let last = backups.last_ended.as_ref();
    let member = last.map_or("", |job| &job.member);
    let error = last.and_then(|job| job.error()).unwrap_or_default();
    let retry = "remex backup create".to_owned();
    let health = monitor.backups.health(&backups, monitor.node.requests.clock.now())?;
    let (code, title, detail, fix) = match health {
        Health::Failing => (
            "backup_failing",
            "The last backup has failed",
            format!(
                "{member} has stored no backup in {to}: {error}. Correct the cause, and retry:"
            ),
            retry,
        ),
        Health::Unpruned => (
            "backup_unpruned",
            "Old backups are not deleted",
            format!("{member} cannot delete them in {to}: {error}. Correct the cause, and retry:"),
            retry,
        ),
        Health::Unreachable => (
            "backup_unreachable",
            "The last backup is on a member that is down or removed",
            format!(
                "It is in {to} on the machine of {member}, so it may be lost unless the machines \
                 share that directory. To make a new one:"
            ),
            retry,
        ),
        Health::Late => (
            "backup_late",
            "The backup is late",
            format!(
                "No backup in {to} has succeeded for more than {}. The cluster may have had no \
                 leader, or the destination may be slow. To see the running backup:",
                Unit::Milliseconds.describe(*every_ms)
            ),
            "remex backup schedule".to_owned(),
        ),
        Health::Paused => (
            "backup_paused",
            "Backups are paused after a restore",
            "The schedule belongs to the former cluster. For a copy that needs no backups, run \
             `remex backup schedule --off`. To continue the backups:"
                .to_owned(),
            format!("remex backup schedule --to {}", quoted(to.as_str())),
        ),
        _ => return None,
    };
    Some(Check::Backups.finding(code, None, title, detail, fix))
}

/// Returns the finding if this member, which has this name, could not make the next backup as the leader.
pub(super) fn of_member(monitor: &Monitor, name: &str) -> Option<Finding> {
    let (to, error) = lock(&monitor.backups.access.failed_test).clone()?;
    let backups = monitor.backups.known();
    // The finding about the failed job already has the cause.
    let has_failed = backups.is_failing() && backups.last_ended.as_ref()?.member == name;
    if backups.active_schedule()?.to != to || has_failed {
        return None;
    }
    let title = format!("{name} cannot store backups");
    let detail = format!(
        "It cannot use {to}: {error}. Backups fail while it is the leader. Correct the cause, and \
         test all members:"
    );
    let fix = format!("remex backup schedule --to {} --dry-run", quoted(to.as_str()));
    Some(Check::Backups.finding("backup_destination", Some(name), title, detail, fix))
}
