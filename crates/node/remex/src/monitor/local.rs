//! The report of this node, with the findings about its disks, its clock and its history.

use std::time::Duration;

use bytes::Bytes;
use remex_consensus::{BatchClock, Role};
use remex_input::hint::NodeOption;
use remex_input::shell::quoted;
use remex_input::size;
use remex_model::monitor::{Finding, MemberState};
use remex_model::{ClusterView, MemberRole, MemberView, Unit};
use remex_state::{HistoryLimit, ShortHistory};

use super::checks::{Check, add_voter, critical_if, disk_hangs, rough_time};
use super::report::NodeReport;
use super::{Monitor, backups, refusals, resources, security, timeouts, views};
use crate::config::timeouts::{STUCK, millis};
use crate::disk::probe::{SLOW_SYNC, TestedDisk};
use crate::membership::parts::ReportSource;
use crate::peers::protocol::handshake::Handshake;
use crate::requests::context::NodeContext;
use crate::shared::clock::WallTime;
use crate::shared::status::Stage;
use crate::unpoisoned::lock;

/// Maximum number of findings about the history.
const SHORT_HISTORIES_MAX: usize = 8;

/// A disk test that waits longer than this may have another result than the last one.
const TEST_USUAL: Duration = Duration::from_millis(100);

impl ReportSource for Monitor {
    fn report_for(&self, from: &Handshake, since: u64) -> Option<Bytes> {
        // A node that repairs its data may not know the members.
        let members = self.node.status.membership();
        let is_member = members.is_empty() || members.get(from.node.id).is_some();
        let view = views::cluster(&self.node);
        (is_member && from.cluster.is_some() && from.cluster == view.id)
            .then(|| report(self, &view, since).encode())
    }
}

/// Returns the report of this node, with its load from the second `since` on.
pub(super) fn report(monitor: &Monitor, view: &ClusterView, since: u64) -> NodeReport {
    let node = &*monitor.node;
    let leadership = node.status.read(|values| values.leadership);
    let mut report = NodeReport {
        wall_ms: millis(WallTime::now().since_1970()),
        uptime_ms: millis(node.started.elapsed()),
        state: match (node.status.stage(), leadership.role) {
            (Stage::Repairing, _) => MemberState::Repairing,
            (_, Role::Leader) => MemberState::Leader,
            (_, Role::Candidate) => MemberState::Candidate,
            (_, Role::Follower) => MemberState::Follower,
        },
        term: leadership.term,
        revision: node.status.revision(),
        lags: view.members.iter().filter_map(|member| Some((member.id, member.lag?))).collect(),
        traffic: node.measurements.traffic.report(since),
        ..NodeReport::default()
    };
    let id = node.id();
    if let Some(own) = view.members.iter().find(|member| member.id == id) {
        check_disks(monitor, own, view, &mut report);
        timeouts::check(node, own, &mut report);
        report.findings.extend(clock_leap(node, &own.name));
        let histories = short_histories(monitor);
        let histories = histories.iter().take(SHORT_HISTORIES_MAX);
        report.findings.extend(histories.map(|short| short_history(short, &own.name)));
        report.findings.extend(other_data(node, view));
        report.findings.extend(refusals::findings(monitor));
        report.findings.extend(security::findings(node, own, view));
        report.findings.extend(backups::of_member(monitor, &own.name));
    }
    report
}

fn clock_leap(node: &NodeContext, name: &str) -> Option<Finding> {
    const DAY_MS: u64 = 86_400_000;
    let step_ms = node.requests.ready_replica()?.cluster.pending_step_ms();
    (step_ms > BatchClock::LEAP_MS).then(|| {
        let days = step_ms.saturating_add(DAY_MS / 2) / DAY_MS;
        let title = format!("The clock of {name} has jumped {days} days ahead");
        let detail = "The new time can delete audit records and tokens, so the node ignores it for a day. \
                      If it is right, restart the node. Otherwise, synchronize the clock of its machine:";
        let fix = "sudo timedatectl set-ntp true";
        Check::Clocks.finding("clock_jumped", Some(name), title, detail, fix)
    })
}

fn other_data(node: &NodeContext, view: &ClusterView) -> Option<Finding> {
    let (name, choices) = node.membership.conflicts.open_conflict(view)?;
    let title = format!("The cluster serves without the data of {name}");
    let detail = format!(
        "{name} has stopped, because its data belongs to a different cluster, for example after a \
         restore. Only one of the two can continue: {choices}. First save the data of the running \
         nodes:"
    );
    let fix = "remex snapshot save running.snap";
    Some(critical_if(true, Check::Quorum.finding("other_data", Some(&name), title, detail, fix)))
}

/// Returns the short histories, or the last known ones while the driver changes the state.
fn short_histories(monitor: &Monitor) -> Vec<ShortHistory> {
    let mut known = lock(&monitor.short_histories);
    if let Some(replica) = monitor.node.requests.ready_replica()
        && let Ok(state) = replica.state.try_read()
    {
        *known = state.short_histories(monitor.node.requests.clock.now().to_stored_ms());
    }
    known.clone()
}

fn check_disks(monitor: &Monitor, own: &MemberView, view: &ClusterView, report: &mut NodeReport) {
    let node = &*monitor.node;
    let probe = monitor.disk_probe.poll(&node.directory);
    let waited = probe.waiting_since.map(|since| since.elapsed()).unwrap_or_default();
    let disks = probe.last.as_ref().map_or(&[][..], |(_, disks)| disks);
    let slow = disks.iter().find_map(|disk| slow_disk(node, disk, own, view));
    if waited >= STUCK {
        let cause = format!("A test write has waited {} s.", waited.as_secs());
        report.findings.push(disk_hangs(own, &cause, view));
    } else {
        // If the thread of the test cannot start, no result will arrive.
        let awaits_first_result = disks.is_empty() && !probe.lacks_thread;
        let may_have_become_slow = waited > TEST_USUAL && slow.is_none();
        report.is_testing = awaits_first_result || may_have_become_slow;
        let lacks_sync_time =
            disks.is_empty() || disks.iter().any(|disk| disk.fastest_sync.is_none());
        if report.is_testing || lacks_sync_time {
            report.skipped.push(Check::DiskSpeed.name().to_owned());
        }
        report.findings.extend(slow);
    }
    if disks.is_empty() || disks.iter().any(|disk| disk.capacity.is_none()) {
        report.skipped.push(Check::DiskSpace.name().to_owned());
    }
    report.findings.extend(resources::findings(node, disks, probe.lacks_thread, &own.name));
}

fn slow_disk(
    node: &NodeContext,
    disk: &TestedDisk,
    own: &MemberView,
    view: &ClusterView,
) -> Option<Finding> {
    let sync = disk.fastest_sync.filter(|sync| *sync >= SLOW_SYNC)?;
    let name = &own.name;
    let has_successor = view.members.iter().any(|it| !it.leader && it.role == MemberRole::Voter);
    let (step, fix) = match own.leader && has_successor {
        true => ("Meanwhile, let another voter lead:".into(), "remex cluster transfer".to_owned()),
        false => {
            let (step, fix) = add_voter(node, own, view);
            (format!("Or add a voter with a faster disk, and then remove {name}. {step}"), fix)
        }
    };
    // The time is rounded, so that the finding does not change each second.
    let (part, ms) = (disk.part, millis(sync) / 10 * 10);
    let option = NodeOption::render_setting(&format!("{part}-dir"));
    let detail = format!(
        "A sync on the disk of its {part} takes {ms} ms or more, and writes wait for syncs. Stop \
         other programs that use this disk, or move the {part} with {option}. {step}"
    );
    let title = format!("The disk of {name} is slow");
    Some(Check::DiskSpeed.finding("disk_slow", Some(name), title, detail, fix))
}

fn short_history(short: &ShortHistory, name: &str) -> Finding {
    const SUGGESTED_BYTES_MIN: u64 = 1 << 30;
    let prefix = String::from_utf8_lossy(&short.prefix);
    let (subject, option) = match prefix.is_empty() {
        true if short.folder.is_empty() => ("The history".to_owned(), String::new()),
        true => (format!("The history of {}", short.folder.escape_ascii()), String::new()),
        false => (format!("The history of {prefix}"), format!(" --prefix={}", quoted(&prefix))),
    };
    let (kept, age) = (rough_time(short.kept_ms), Unit::Milliseconds.describe(short.age_ms));
    let (member, cause, change) = match short.limit {
        HistoryLimit::Bytes(bytes) => {
            let larger = Unit::Bytes.format(bytes.saturating_mul(4).max(SUGGESTED_BYTES_MIN));
            let cause = format!(
                "it has reached the {} of history-bytes. Lower history-age, or allow more:",
                size::format(bytes)
            );
            (None, cause, format!("settings history-bytes {larger}"))
        }
        HistoryLimit::Revisions(count) => {
            let cause = format!(
                "history-revisions allows only {count} revisions. Lower history-age, or remove \
                 that limit:"
            );
            (None, cause, "settings history-revisions --unset".to_owned())
        }
        HistoryLimit::Quota(bytes) => {
            let cause = format!(
                "{name} has dropped older history to stay within its quota of {}. Raise \
                 --quota-backend-bytes, or delete keys. To see what is stored:",
                size::format(bytes)
            );
            (Some(name), cause, "tree".to_owned())
        }
        HistoryLimit::Disk(bytes) => {
            let cause = format!(
                "history may take only {} of the disk of {name}. After a burst of writes, it grows \
                 again. Otherwise, use a larger disk, or accept the shorter time:",
                size::format(bytes)
            );
            (Some(name), cause, format!("settings history-age {kept}"))
        }
    };
    Check::History.finding(
        "history_short",
        member,
        format!("{subject} ends earlier than configured"),
        format!("It reaches back {kept} instead of {age}, because {cause}"),
        format!("remex {change}{option}"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_for_a_short_history_fits_its_limit() {
        for (limit, kept_ms, fix) in [
            (HistoryLimit::Quota(1), 1787, "remex tree"),
            (HistoryLimit::Disk(1), 7_200_000, "remex settings history-age 2h"),
        ] {
            let short = ShortHistory {
                prefix: Bytes::new(),
                folder: Bytes::new(),
                limit,
                kept_ms,
                age_ms: 86_400_000,
            };
            assert_eq!(short_history(&short, "n1").fix, fix);
        }
    }
}
