//! The findings about resources that this node lacks, and about what a full disk has cost earlier.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use remex_input::resource::Exhausted;
use remex_input::shell::quoted;
use remex_input::{lookup, size};
use remex_model::monitor::Finding;
use remex_replica::Shortage;

use super::checks::{Check, critical_if, rough_time};
use crate::disk::incidents::{INCIDENTS, Incidents, resource};
use crate::disk::probe::TestedDisk;
use crate::requests::context::NodeContext;
use crate::shared::clock::WallTime;

/// An incident is reported for a day, so that one of the night is seen in the morning.
const REPORTED_MINUTES: u64 = 24 * 60;

const SAVE_INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn findings(
    node: &NodeContext,
    disks: &[TestedDisk],
    lacks_thread: bool,
    name: &str,
) -> Vec<Finding> {
    let space = disks.iter().find_map(|disk| full_with_free_bytes(node, disk, name));
    // A full disk comes before one that is only nearly full.
    let store_bytes = node.status.store_bytes();
    let short = disks.iter().filter(|disk| {
        disk.capacity.is_some_and(|it| it.for_store(store_bytes).is_short_of_space())
    });
    let space =
        space.or_else(|| short.chain(disks).find_map(|disk| little_space(node, disk, name)));
    let mut exhausted = disks
        .iter()
        .filter_map(|disk| disk.exhausted)
        .chain(lacks_thread.then_some(Exhausted::Threads));
    let limit = exhausted.find_map(|exhausted| reached_limit(exhausted, name));
    space.into_iter().chain(limit).chain(incidents(node, name)).collect()
}

fn path(path: &Path) -> String {
    quoted(&path.to_string_lossy())
}

fn full_with_free_bytes(node: &NodeContext, disk: &TestedDisk, name: &str) -> Option<Finding> {
    let exceeds_quota = node.status.read(|values| values.space.shortage == Shortage::Quota);
    let (exhausted, option) = if disk.capacity?.lacks_inodes {
        (Exhausted::Inodes, " --inodes")
    } else if exceeds_quota || disk.exhausted == Some(Exhausted::DiskQuota) {
        (Exhausted::DiskQuota, "")
    } else {
        return None;
    };
    let detail = format!(
        "The node may refuse puts, because {exhausted}. On the machine of {name}, find the folders that use the most:"
    );
    let fix = format!("du{option} -xh -d 2 {} | sort -h | tail", path(&disk.mount_point));
    // With the same title, this replaces the less exact finding of the other members.
    let title = format!("The disk of {name} is full");
    Some(critical_if(true, Check::DiskSpace.finding("disk_full", Some(name), title, detail, fix)))
}

fn little_space(node: &NodeContext, disk: &TestedDisk, name: &str) -> Option<Finding> {
    let capacity = disk.capacity?.for_store(node.status.store_bytes());
    if !capacity.is_nearly_full() {
        return None;
    }
    let usage = node.status.read(|values| values.disk);
    let is_full = usage.full;
    let (code, state, effect) = match is_full {
        true => ("disk_full", "full", "The node may refuse puts."),
        false => ("disk_nearly_full", "nearly full", "On a full disk, the node refuses puts."),
    };
    let (step, fix) = match &disk.quarantine {
        Some(folder) => ("delete the data from before a repair", format!("rm -r {}", path(folder))),
        None => (
            "find the largest folders",
            format!("du -xh -d 2 {} | sort -h | tail", path(&disk.mount_point)),
        ),
    };
    let detail = format!(
        "{} of {} are free on the disk of its {}. {effect} Free space, or enlarge the disk. Deleting \
         keys can free only a part of the {} that the node uses. On the machine of {name}, {step}:",
        size::format(capacity.free_bytes),
        size::format(capacity.total_bytes),
        disk.part,
        size::format(usage.used_bytes),
    );
    let title = format!("The disk of {name} is {state}");
    Some(critical_if(is_full, Check::DiskSpace.finding(code, Some(name), title, detail, fix)))
}

fn reached_limit(exhausted: Exhausted, name: &str) -> Option<Finding> {
    let (state, fix) = match exhausted {
        // These have the finding `disk_full`.
        Exhausted::DiskSpace | Exhausted::Inodes | Exhausted::DiskQuota => return None,
        Exhausted::ReadOnly => ("the read-only file systems", "findmnt -O ro".to_owned()),
        Exhausted::FileSize | Exhausted::OpenFiles | Exhausted::Threads | Exhausted::Memory => {
            ("its limits", format!("cat /proc/{}/limits", std::process::id()))
        }
    };
    let title = format!("{name} has reached a limit of its system");
    let detail = format!(
        "The node cannot test its disk, because {exhausted}. Where {name} runs, list {state}:"
    );
    Some(critical_if(
        true,
        Check::DiskSpace.finding("resource_exhausted", Some(name), title, detail, fix),
    ))
}

fn incidents(node: &NodeContext, name: &str) -> Vec<Finding> {
    let (incidents, is_full) = node.status.read(|values| (values.incidents, values.disk.full));
    let file = node.directory.path().join(INCIDENTS);
    let file = std::path::absolute(&file).unwrap_or(file);
    let report = |code, minute, title: String, event: String| {
        let minutes = recent_age(minute)?;
        let detail = format!(
            "Within the last {}, {event}. Find out what has filled the disk, or give the node a disk \
             of its own. This finding ends after a day. To end it now, on the machine of {name}:",
            // `rough_time` rounds down, also to whole hours.
            rough_time((minutes + if minutes < 118 { 2 } else { 60 }) * 60_000)
        );
        Some(Check::DiskSpace.finding(
            code,
            Some(name),
            title,
            detail,
            format!("rm -f {}", path(&file)),
        ))
    };
    let mut findings = Vec::new();
    // While the disk is full, its own finding says more.
    if let Some((minute, shortage)) = incidents.refused.filter(|_| !is_full) {
        let title = format!("{name} has refused writes");
        let event = format!("it refused puts with the cause \"{}\"", resource(shortage).cause());
        findings.extend(report("writes_refused", minute, title, event));
    }
    if let Some((minute, oldest)) = incidents.dropped {
        let title = format!("{name} has dropped history to free disk space");
        let event = format!("it dropped its history before revision {oldest}");
        findings.extend(report("history_dropped", minute, title, event));
    }
    findings
}

/// Returns the age of an incident in minutes, while it is reported. A clock that was set back does not prolong that much.
pub(super) fn recent_age(minute: u64) -> Option<u64> {
    Some(WallTime::now().minute().abs_diff(minute)).filter(|age| *age < REPORTED_MINUTES)
}

/// Saves new incidents as soon as the disk has space, and forgets them when an operator deletes their file.
/// `saved` is the content of the file.
pub(crate) async fn save_incidents(node: Arc<NodeContext>, mut saved: Incidents) {
    loop {
        let known = node.status.read(|values| values.incidents);
        let minutes = [known.refused.map(|it| it.0), known.dropped.map(|it| it.0)];
        if minutes.into_iter().flatten().any(|minute| recent_age(minute).is_some()) {
            let node = Arc::clone(&node);
            saved = tokio::task::spawn_blocking(move || save(&node, known, saved))
                .await
                .unwrap_or(saved);
        }
        tokio::time::sleep(SAVE_INTERVAL).await;
    }
}

/// Returns the new content of the file.
fn save(node: &NodeContext, known: Incidents, saved: Incidents) -> Incidents {
    let folder = node.directory.path();
    if known != saved {
        return known.write(folder).map_or(saved, |()| known);
    }
    if lookup::may_exist(&folder.join(INCIDENTS)) {
        return saved;
    }
    node.status.update(|values| {
        // The operator has not seen an incident that has happened meanwhile.
        if values.incidents == known {
            values.incidents = Incidents::default();
        }
    });
    Incidents::default()
}
