//! The lines of `remex status` and `remex doctor` about a cluster that follows etcd.

use remex_client::Response;
use serde::Deserialize;

use super::TEXT_MAX;
use crate::options::Globals;
use crate::terminal::output;

/// The field `mirror` in the response to `GET /v1/cluster`.
#[derive(Debug, Deserialize)]
pub(crate) struct MirrorStatus {
    state: String,
    source: String,
    pub(crate) read_only: bool,
    revision: u64,
    lag_revisions: u64,
    lag_ms: u64,
    problem: Option<String>,
    gaps: Vec<Gap>,
}

#[derive(Debug, Deserialize)]
struct Gap {
    after: u64,
    before: u64,
}

#[derive(Deserialize)]
struct WithMirror {
    mirror: MirrorStatus,
}

impl MirrorStatus {
    pub(crate) fn read(response: &Response) -> Option<Self> {
        response.json::<WithMirror>().ok().map(|it| it.mirror)
    }

    /// Describes the state and the lag.
    pub(crate) fn describe_lag(&self) -> String {
        let state = output::on_a_line(&self.state.replace('_', " "), 40);
        let lag = describe_time(self.lag_ms);
        match (self.revision, self.lag_revisions) {
            (0, _) => format!("{state}, without a complete copy for {lag}"),
            (revision, 0) => format!("{state} at revision {revision}, lag {lag}"),
            (revision, more) => format!("{state} at revision {revision}, lag {lag}, {more} to go"),
        }
    }

    pub(super) fn describe(&self) -> String {
        let source = output::on_a_line(&self.source, TEXT_MAX);
        let kind = if self.read_only { "read-only copy" } else { "unfinished import" };
        format!("{}; {kind} of {source}", self.describe_lag())
    }

    /// Returns a line for each problem.
    pub(super) fn problems(&self, globals: &Globals) -> Vec<String> {
        let problem = self.problem.as_deref().unwrap_or_default();
        let cause = match self.state.as_str() {
            "in_sync" => None,
            "stopped" => Some("no importer runs".to_owned()),
            "copying" => Some("it copies the keys, so reads can miss some".to_owned()),
            "behind" => Some("it catches up".to_owned()),
            _ => Some(output::on_a_line(problem, TEXT_MAX)),
        };
        let lag = describe_time(self.lag_ms);
        let doctor = globals.suggest("doctor");
        let state = match self.state.as_str() {
            "diverged" => "has stopped".to_owned(),
            _ => format!("is {lag} behind etcd"),
        };
        let lag = cause.map(|cause| format!("the mirror {state}: {cause}; see: {doctor}"));
        let gaps = self.gaps.iter().map(|Gap { after, before }| {
            format!(
                "the history has a gap between the revisions {after} and {before}, which etcd \
                 compacted before the mirror got them, or which were too large to load at once"
            )
        });
        lag.into_iter().chain(gaps).collect()
    }
}

pub(crate) fn describe_time(ms: u64) -> String {
    match ms {
        0..10_000 => format!("{}.{} s", ms / 1000, ms % 1000 / 100),
        10_000..120_000 => format!("{} s", ms / 1000),
        120_000..7_200_000 => format!("{} min", ms / 60_000),
        7_200_000..172_800_000 => format!("{} h", ms / 3_600_000),
        _ => format!("{} days", ms / 86_400_000),
    }
}
