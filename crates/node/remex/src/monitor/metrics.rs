//! The metrics of a node, for the trait `Admin`. `docs/reference/metrics.md` describes each of them.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use remex_consensus::Role;
use remex_engine::Engine;
use remex_model::backup::{BackupAdmin, Health, Job};
use remex_model::{LogTime, Metric, MetricKind, MetricValue, NodeId, Series, VERSION};

use super::{Monitor, etcd_metrics, mirror, refusals};
use crate::config::commit::program_commit;
use crate::replica::handle::ReplicaHandle;
use crate::requests::context::NodeContext;
use crate::shared::clock::WallTime;
use crate::shared::measurements::{Measurements, REPAIRS};
use crate::shared::status::StatusValues;
use crate::unpoisoned::{lock, read};

pub(crate) fn collect(monitor: &Monitor) -> Vec<Metric> {
    let node_context = &*monitor.node;
    let mut metrics = Vec::with_capacity(48);
    let build = if cfg!(debug_assertions) { "debug" } else { "release" };
    let commit = program_commit().unwrap_or("unknown");
    let labels = [("version", VERSION), ("commit", commit), ("build", build)];
    metrics.push(labelled(
        "remex_build_info",
        "Always 1; the labels name the version, the commit and the kind of build of the program.",
        MetricKind::Gauge,
        vec![(labels.map(|(name, value)| (name, value.to_owned())).into(), 1.0)],
    ));
    push_counters(&node_context.measurements, &mut metrics);
    let replica = node_context.requests.replica();
    let snapshot = node_context.status.values();
    push_gauges(replica.as_deref(), &snapshot, &mut metrics);
    if let Some(replica) = &replica {
        members(replica, &snapshot, &mut metrics);
    }
    // These metrics exist even while they are 0, so that dashboards can use them.
    let (watchers, slow) = (number(node_context.hub.watchers()), node_context.hub.slow_watchers());
    metrics.push(Metric::gauge("remex_watchers", "Open watches on this node.", watchers));
    metrics.push(Metric::gauge(
        "remex_slow_watchers",
        "Watches that read the stored history, because they started in the past or are too slow.",
        number(slow as u64),
    ));
    let leases = replica.as_ref().map_or(0, |replica| read(&replica.state).lease_count());
    metrics.push(Metric::gauge(
        "remex_leases",
        "Leases that have not ended.",
        number(leases as u64),
    ));
    let sessions = replica.as_ref().map_or(0, |replica| read(&replica.state).session_count());
    metrics.push(Metric::gauge(
        "remex_sessions",
        "Client sessions that have not ended.",
        number(sessions as u64),
    ));
    push_expiry(node_context, &mut metrics);
    push_backups(monitor, node_context.requests.clock.now(), &mut metrics);
    metrics.extend(mirror::metrics(node_context));
    metrics.push(refusals::metric(monitor));
    metrics.push(node_context.membership.refused_connections.metric(
        "remex_peer_refused_connections_total",
        "Refused connections on the port for other nodes, by cause.",
    ));
    metrics.extend(etcd_metrics::collect(node_context, &snapshot));
    process(node_context, &mut metrics);
    metrics
}

fn push_expiry(node: &NodeContext, metrics: &mut Vec<Metric>) {
    // With the options of etcd, the ports for clients have certificates of their own. The earlier end counts.
    let all_tls = node.config.security.tls.iter().chain(node.security_options.client_port.tls());
    let expiries: Vec<_> = all_tls.map(|tls| tls.expiry()).collect();
    let Some(node_s) = expiries.iter().map(|expiry| expiry.node_s).min() else { return };
    let Some(ca_s) = expiries.iter().map(|expiry| expiry.ca_s).min() else { return };
    let series = [("node", node_s), ("ca", ca_s)].map(|(kind, time_s)| {
        (vec![("certificate", kind.to_owned())], number(time_s.try_into().unwrap_or(0)))
    });
    metrics.push(labelled(
        "remex_certificate_expiry_timestamp_seconds",
        "Time at which the certificate expires, in seconds since 1970.",
        MetricKind::Gauge,
        series.into(),
    ));
}

fn push_backups(monitor: &Monitor, now: LogTime, metrics: &mut Vec<Metric>) {
    let backups = monitor.backups.known();
    let success = match backups.schedule {
        Some(_) => backups.last_success.as_ref(),
        None => backups.jobs.iter().rfind(|job| job.file().is_some()),
    };
    let gauges = [
        (
            "remex_backup_interval_seconds",
            "Time between two scheduled backups; 0 without a schedule.",
            backups.schedule.as_ref().map_or(0, |schedule| schedule.every_ms / 1000),
        ),
        (
            "remex_backup_last_success_timestamp_seconds",
            "End of the last successful backup, in seconds since 1970; 0 before the first one.",
            success.map_or(0, Job::last_ms) / 1000,
        ),
        (
            "remex_backup_failing",
            "1 if the last backup of the schedule has failed.",
            backups.is_failing().into(),
        ),
        (
            "remex_backup_late",
            "1 if no scheduled backup has succeeded in time, or a restore has paused the schedule.",
            backups.is_late_at(now).into(),
        ),
        (
            "remex_backup_unreachable",
            "1 if backups are on time, but the last one is on a member that is down or removed.",
            (monitor.backups.health(&backups, now) == Some(Health::Unreachable)).into(),
        ),
    ];
    metrics.extend(gauges.map(|(name, help, value)| Metric::gauge(name, help, number(value))));
}

fn push_counters(measurements: &Measurements, metrics: &mut Vec<Metric>) {
    let counters = [
        (
            "remex_leader_changes_total",
            "Leader changes that this node has seen.",
            &measurements.leader_changes,
        ),
        (
            "remex_proposals_failed_total",
            "Client writes on this node that failed or whose result is unknown.",
            &measurements.proposals_failed,
        ),
        (
            "remex_snapshots_sent_total",
            "Snapshots that other members fetched from this node.",
            &measurements.snapshots_sent,
        ),
        (
            "remex_snapshots_installed_total",
            "Snapshots that replaced the engine of this node.",
            &measurements.snapshots_installed,
        ),
        (
            "remex_state_mismatches_total",
            "Differences found between the states of members; must stay 0.",
            &measurements.state_mismatches,
        ),
    ];
    for (name, help, count) in counters {
        metrics.push(Metric::counter(name, help, number(count.get())));
    }
    let repairs = REPAIRS.map(|cause| {
        (vec![("cause", cause.as_str().to_owned())], number(measurements.repairs(cause).get()))
    });
    metrics.push(labelled(
        "remex_repairs_total",
        "Repairs of damaged data with the help of other members.",
        MetricKind::Counter,
        repairs.into(),
    ));
    let durations = [
        ("remex_log_sync_seconds", "Time to write and sync log entries.", &measurements.log_sync),
        (
            "remex_commit_seconds",
            "Time from accepting a write to its result, on the node that received it.",
            &measurements.commit,
        ),
    ];
    for (name, help, durations) in durations {
        let series = vec![Series { labels: Vec::new(), value: durations.value() }];
        metrics.push(Metric { name, help, kind: MetricKind::Histogram, series });
    }
}

fn push_gauges(
    replica: Option<&ReplicaHandle>,
    snapshot: &StatusValues,
    metrics: &mut Vec<Metric>,
) {
    let (mut revision, mut oldest, mut durable, mut buffer) = (0, 0, 0, 0);
    let (mut engine_bytes, mut reclaimable_bytes) = (0, 0);
    if let Some(replica) = replica {
        let state = read(&replica.state);
        (revision, oldest) = (state.revision().get(), state.oldest_revision().get());
        (durable, buffer) = (state.durable().get(), state.buffer_bytes() as u64);
        drop(state);
        engine_bytes = replica.engine.disk_bytes();
        reclaimable_bytes = replica.engine.reclaimable_bytes();
    }
    let (leadership, disk) = (snapshot.leadership, snapshot.disk);
    let has_leader = u64::from(leadership.leader.is_some());
    let is_leader = u64::from(leadership.role == Role::Leader);
    let disk_full = u64::from(disk.full);
    let gauges = [
        ("remex_has_leader", "1 if this node knows a leader.", has_leader),
        ("remex_is_leader", "1 if this node is the leader.", is_leader),
        ("remex_term", "The current term.", leadership.term.get()),
        ("remex_commit_index", "Last entry known to be committed.", snapshot.commit.get()),
        ("remex_applied_index", "Last entry that was applied.", snapshot.applied.get()),
        ("remex_log_first_index", "First entry in the log.", snapshot.log_first.get()),
        ("remex_log_last_index", "Last entry of the log.", snapshot.last.get()),
        ("remex_proposals_pending", "Requests without a result.", snapshot.pending),
        ("remex_revision", "The store's revision on this node.", revision),
        ("remex_oldest_revision", "Oldest revision that can be read.", oldest),
        ("remex_durable_index", "Last entry that the engine contains.", durable),
        ("remex_buffer_bytes", "Size of the changes that are not in the engine yet.", buffer),
        ("remex_log_disk_bytes", "Size of the log files.", snapshot.log_bytes),
        ("remex_engine_disk_bytes", "Size of the engine files.", engine_bytes),
        (
            "remex_engine_reclaimable_bytes",
            "Estimated size that compaction will free.",
            reclaimable_bytes,
        ),
        ("remex_disk_free_bytes", "Free space on the disk with the data.", disk.free_bytes),
        ("remex_disk_full", "1 if the disk has too little free space for puts.", disk_full),
    ];
    for (name, help, value) in gauges {
        metrics.push(Metric::gauge(name, help, number(value)));
    }
}

fn members(replica: &ReplicaHandle, snapshot: &StatusValues, metrics: &mut Vec<Metric>) {
    let (cluster, membership) = (&replica.cluster, replica.cluster.membership());
    let voters = membership.voters().count();
    let roles = [("voter", voters), ("learner", membership.len() - voters)];
    let roles = roles.map(|(role, count)| (vec![("role", role.to_owned())], number(count as u64)));
    let gauge = MetricKind::Gauge;
    metrics.push(labelled("remex_members", "Members by role.", gauge, roles.into()));
    let quorum = cluster.quorum(&membership);
    let margin = quorum.margin().map_or(-1.0, |margin| number(margin as u64));
    metrics.push(Metric::gauge(
        "remex_quorum_margin",
        "Working voters that can be lost before writes stop; -1 if they have stopped.",
        margin,
    ));
    let lag = |id: NodeId| {
        let progress = snapshot.progress.iter().find(|progress| progress.id == id)?;
        Some(snapshot.last.get().saturating_sub(progress.matched.get()))
    };
    let (mut connected, mut failures, mut trips, mut lags) = (vec![], vec![], vec![], vec![]);
    for peer in cluster.peers().values() {
        let label = || vec![("peer", cluster.name(peer.id))];
        connected.push((label(), number(u64::from(peer.is_connected()))));
        failures.push((label(), number(peer.send_failures())));
        trips.extend(peer.last_round_trip_us().map(|us| (label(), number(us) / 1e6)));
        lags.extend(lag(peer.id).map(|entries| (label(), number(entries))));
    }
    let connected_help = "1 if the peer's connection is open.";
    metrics.push(labelled("remex_peer_connected", connected_help, gauge, connected));
    let failures_help = "Broken connections to the peer, and dropped messages.";
    let counter = MetricKind::Counter;
    metrics.push(labelled("remex_peer_send_failures_total", failures_help, counter, failures));
    let trips_help = "Last round trip to the peer.";
    metrics.push(labelled("remex_peer_rtt_seconds", trips_help, gauge, trips));
    let lags_help = "Log entries that the peer lags; only on the leader.";
    metrics.push(labelled("remex_peer_lag_entries", lags_help, gauge, lags));
}

/// Adds the standard metrics of a process, with the names that Prometheus client libraries use. Memory and
/// CPU time are only available on Linux.
fn process(node_context: &NodeContext, metrics: &mut Vec<Metric>) {
    let open_fds = fs::read_dir("/dev/fd").ok().map(|files| files.count() as u64);
    let limits = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    let max_fds = Some(limits.current.unwrap_or(0));
    let gauges = [
        ("process_open_fds", "Open file descriptors.", open_fds),
        ("process_max_fds", "Maximum number of open file descriptors.", max_fds),
        ("process_resident_memory_bytes", "Memory in use.", resident_bytes()),
    ];
    for (name, help, value) in gauges {
        metrics.extend(value.map(|value| Metric::gauge(name, help, number(value))));
    }
    let spent = cpu_seconds();
    let (name, help) = ("process_cpu_seconds_total", "User and system CPU time.");
    metrics.extend(spent.map(|spent| Metric::counter(name, help, spent)));
    let help = "Times that a thread of this process has waited for work, a lock or the disk.";
    let switches = thread_switches();
    metrics.extend(
        switches.map(|count| Metric::counter("remex_thread_switches_total", help, number(count))),
    );
    // Alerts treat every change of this value as a restart, so it must not follow a step of the clock.
    static STARTED: OnceLock<Duration> = OnceLock::new();
    let started = STARTED.get_or_init(|| {
        WallTime::now().since_1970().saturating_sub(node_context.started.elapsed())
    });
    let (name, help) =
        ("process_start_time_seconds", "Start time of the process, in seconds since 1970.");
    metrics.push(Metric::gauge(name, help, started.as_secs_f64().round()));
}

fn resident_bytes() -> Option<u64> {
    let statm = fs::read_to_string("/proc/self/statm").ok()?;
    let pages: u64 = statm.split(' ').nth(1)?.parse().ok()?;
    Some(pages * rustix::param::page_size() as u64)
}

fn cpu_seconds() -> Option<f64> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    // The program name in brackets can contain spaces and brackets.
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
    let user: u64 = fields.nth(11)?.parse().ok()?;
    let system: u64 = fields.next()?.parse().ok()?;
    Some(number(user + system) / number(rustix::param::clock_ticks_per_second()))
}

/// Returns the number of voluntary context switches of all threads. A thread that has ended counts with its last
/// known number, so that the result never decreases.
fn thread_switches() -> Option<u64> {
    /// The last result, and the last number of each running thread.
    static KNOWN: Mutex<(u64, BTreeMap<PathBuf, u64>)> = Mutex::new((0, BTreeMap::new()));
    let (total, known) = &mut *lock(&KNOWN);
    let mut running = BTreeMap::new();
    for thread in fs::read_dir("/proc/self/task").ok()? {
        let path = thread.ok()?.path().join("status");
        // A thread can end at any time.
        let Ok(status) = fs::read_to_string(&path) else { continue };
        let count = status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"));
        running.insert(path, count?.trim().parse::<u64>().ok()?);
    }
    for (path, count) in &running {
        *total += count.saturating_sub(known.get(path).copied().unwrap_or(0));
    }
    *known = running;
    Some(*total)
}

fn labelled(
    name: &'static str,
    help: &'static str,
    kind: MetricKind,
    series: Vec<(Vec<(&'static str, String)>, f64)>,
) -> Metric {
    let series = series
        .into_iter()
        .map(|(labels, value)| Series { labels, value: MetricValue::Number(value) })
        .collect();
    Metric { name, help, kind, series }
}

#[expect(clippy::cast_precision_loss, reason = "beyond 2^53 the last digits do not matter")]
pub(super) fn number(value: u64) -> f64 {
    value as f64
}

#[cfg(test)]
mod tests {
    #[cfg(target_os = "linux")]
    #[test]
    fn thread_switches_do_not_decrease_when_a_thread_ends() {
        let switch_often = || {
            (0..2_000)
                .for_each(|_| std::thread::park_timeout(std::time::Duration::from_micros(10)));
            super::thread_switches().unwrap()
        };
        let before_end = std::thread::spawn(switch_often).join().unwrap();
        assert!(super::thread_switches().unwrap() >= before_end);
    }
}
