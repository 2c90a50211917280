//! The findings and the metrics of a cluster that follows etcd.

use remex_input::shell::quoted;
use remex_model::Metric;
use remex_model::mirror::{Gap, Health, Mirror, Mode};
use remex_model::monitor::Finding;

use super::checks::{Check, critical_if, rough_time};
use super::metrics::number;
use crate::requests::context::NodeContext;

/// Returns the findings, or `None` if the cluster follows no etcd.
pub(super) fn findings(node: &NodeContext) -> Option<Vec<Finding>> {
    let mirror = node.requests.maintenance.load().get().mirror?;
    Some(of_health(&mirror, node).into_iter().chain(of_gaps(&mirror)).collect())
}

fn of_health(mirror: &Mirror, node: &NodeContext) -> Option<Finding> {
    let Mirror { source, problem, position, .. } = mirror;
    let now = node.requests.clock.now();
    let lag = rough_time(mirror.lag_ms(now));
    let watch = "remex status".to_owned();
    let (code, title, detail, fix) = match mirror.health(now) {
        Health::InSync => return None,
        Health::Behind => (
            "mirror_behind",
            format!("The mirror is {lag} behind etcd"),
            format!(
                "It has revision {position}, and lacks at least {} more. After a new connection to \
                 {source}, it first compares all keys. To see whether it catches up:",
                mirror.lag_revisions()
            ),
            watch,
        ),
        Health::Copying => (
            "mirror_copying",
            format!("The mirror copies etcd, and is {lag} behind"),
            format!("Until it has all keys of {source}, reads can miss some. To see its state:"),
            watch,
        ),
        Health::Failing => (
            "mirror_failing",
            format!("The mirror cannot follow etcd, and is {lag} behind"),
            format!("Its importer reports: {problem}. It retries by itself. To see its state:"),
            watch,
        ),
        Health::Stopped => (
            "mirror_stopped",
            format!("The mirror has no importer, and is {lag} behind etcd"),
            format!(
                "It stays at revision {position}, and gets a gap once etcd compacts the next one. \
                 To continue, add the options for TLS and users that etcd needs, and run:"
            ),
            format!(
                "remex import --from etcd {} {}",
                quoted(source),
                if mirror.mode == Mode::ReadOnly { "--mirror" } else { "--follow" }
            ),
        ),
        Health::Diverged => (
            "mirror_diverged",
            format!("The mirror no longer matches etcd, and was last in sync {lag} ago"),
            format!(
                "It has stopped because {problem}. It keeps its history, which may have writes \
                 that etcd has lost. To follow this etcd, start a new mirror on other ports:"
            ),
            format!(
                "remex serve --data-dir remex-mirror-2 --listen 127.0.0.1:0 --peer-listen \
                 127.0.0.1:0 --mirror {}",
                quoted(source)
            ),
        ),
    };
    Some(critical_if(mirror.has_diverged, Check::Mirror.finding(code, None, title, detail, fix)))
}

fn of_gaps(mirror: &Mirror) -> Option<Finding> {
    let Gap { last, next, .. } = mirror.gaps.last()?;
    let title = format!("The history has a gap between the revisions {last} and {next}");
    let detail = format!(
        "etcd at {} compacted these revisions before the mirror got them, or they were too large \
         to load at once. So the history has only the last change of each key in between. This \
         finding ends when the gap leaves the history. To list all gaps:",
        mirror.source
    );
    Some(Check::Mirror.finding("mirror_gap", None, title, detail, "remex status"))
}

pub(super) fn metrics(node: &NodeContext) -> [Metric; 5] {
    let mirror = node.requests.maintenance.load().get().mirror;
    let now = node.requests.clock.now();
    let gauge = |name, help, value: &dyn Fn(&Mirror) -> f64| {
        Metric::gauge(name, help, mirror.as_deref().map_or(0.0, value))
    };
    [
        gauge("remex_mirror", "1 if the cluster follows an etcd.", &|_| 1.0),
        gauge(
            "remex_mirror_lag_seconds",
            "Time since the mirror last had all revisions of etcd; also grows without an importer.",
            &|mirror| number(mirror.lag_ms(now)) / 1000.0,
        ),
        gauge(
            "remex_mirror_lag_revisions",
            "Revisions that the importer has seen in etcd, and that the mirror lacks.",
            &|mirror| number(mirror.lag_revisions()),
        ),
        gauge("remex_mirror_gaps", "Gaps in the history of the mirror.", &|mirror| {
            number(mirror.gaps.len() as u64)
        }),
        gauge(
            "remex_mirror_diverged",
            "1 if the mirror has stopped because etcd was restored or replaced.",
            &|mirror| number(mirror.has_diverged.into()),
        ),
    ]
}
