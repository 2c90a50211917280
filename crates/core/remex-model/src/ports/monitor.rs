//! What a node observes about its cluster: the state of the members, their load, and problems with their fixes.

use std::sync::Arc;

use bytes::Bytes;

use crate::{ClusterProblem, ClusterView, ResultFuture, Revision};

/// An open stream of [`ClusterEvent`]s. The node collects reports from the members while at least one exists.
pub trait Observer: Send {
    /// Waits for the next event. A caller that is too slow misses events. Dropping the future loses none.
    ///
    /// # Errors
    /// The stream ends if the node shuts down, or if the credentials of the caller become invalid.
    fn next(&mut self) -> ResultFuture<'_, ClusterEvent>;
}

/// An event of an [`Observer`].
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum ClusterEvent {
    /// The members: at the start, after a change of the leader or of a [`MemberState`], and each second.
    Cluster(Arc<LiveCluster>),
    /// The last 15 minutes, oldest first, without members and prefixes. It precedes the first [`ClusterEvent::Sample`].
    Samples(Vec<Sample>),
    /// The last second.
    Sample(Sample),
    /// All findings: at the start, and after each change.
    Findings(Vec<Finding>),
}

/// The cluster as one node sees it, completed by the reports of the members.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LiveCluster {
    /// The members have their lag, also if this node is not the leader.
    pub view: ClusterView,
    /// See [`Admin::problems`](crate::Admin::problems).
    pub problems: Vec<ClusterProblem>,
    /// The margin in words.
    pub summary: String,
    /// The summary without the label of a lost quorum, for a display that has its own.
    #[doc(hidden)]
    pub description: String,
    /// One item for each member of `view`, in the same order.
    pub members: Vec<LiveMember>,
}

impl LiveCluster {
    /// Adds the summary to a view.
    pub fn new(view: ClusterView, problems: Vec<ClusterProblem>, members: Vec<LiveMember>) -> Self {
        let is_voter =
            |id| view.members.iter().any(|it| it.id == id && it.role == crate::MemberRole::Voter);
        let has_stuck_voter =
            problems.iter().any(|it| it.code != "unreachable" && it.member.is_some_and(is_voter));
        let describe = |margin: String| match view.id {
            None => "none".to_owned(),
            Some(_) if problems.iter().any(|it| it.code == "not_ready") => "unknown".to_owned(),
            Some(_) => margin,
        };
        let summary = describe(view.quorum.describe_margin(has_stuck_voter));
        let description = describe(view.quorum.describe_state(has_stuck_voter));
        Self { view, problems, summary, description, members }
    }
}

/// What a member does now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LiveMember {
    /// Its part in the cluster.
    pub state: MemberState,
    /// The last revision that it has applied. `None` without a report.
    pub revision: Option<Revision>,
    /// Time since the start of its process. `None` without a report.
    pub uptime_ms: Option<u64>,
}

/// The part that a member has in its cluster at the moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum MemberState {
    /// It leads the cluster.
    Leader,
    /// It is a voter that follows a leader, or waits for one.
    Follower,
    /// It asks for votes.
    Candidate,
    /// It receives the log, but has no vote.
    Learner,
    /// It copies lost data from other members.
    Repairing,
    /// Its node has not started or joined yet.
    Pending,
    /// Its node does not respond as this member.
    #[default]
    Down,
}

impl MemberState {
    /// Returns the name of the state in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Candidate => "candidate",
            Self::Learner => "learner",
            Self::Repairing => "repairing",
            Self::Pending => "pending",
            Self::Down => "down",
        }
    }
}

/// The requests of one second, through all APIs. A latency is `None` if nothing was measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Load {
    /// Number of reads.
    pub reads: u32,
    /// Number of writes.
    pub writes: u32,
    /// Number of reads and writes that have failed. A missing key or an unmet condition is no failure.
    pub errors: u32,
    /// Median latency of the reads.
    pub read_p50_us: Option<u32>,
    /// 99th percentile of the latency of the reads.
    pub read_p99_us: Option<u32>,
    /// Median latency of the writes.
    pub write_p50_us: Option<u32>,
    /// 99th percentile of the latency of the writes.
    pub write_p99_us: Option<u32>,
    /// 99th percentile of the time to write and sync the log.
    pub sync_p99_us: Option<u32>,
}

/// The load of the cluster in one second.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Sample {
    /// End of the second, in milliseconds since 1970.
    pub time_ms: u64,
    /// All members together. Medians are weighted by requests, and a 99th percentile is that of the slowest member.
    pub total: Load,
    /// The members that have reported, by name.
    pub members: Vec<(String, Load)>,
    /// The busiest prefixes that the caller may read, busiest first.
    pub prefixes: Vec<PrefixLoad>,
}

/// The estimated requests per second for the keys with a prefix, without those of longer prefixes that are listed too.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct PrefixLoad {
    /// The prefix.
    pub prefix: Bytes,
    /// Reads per second, on average over the last seconds.
    pub reads: f64,
    /// Writes per second, on average over the last seconds.
    pub writes: f64,
}

/// The result of [`Admin::diagnose`](crate::Admin::diagnose).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Diagnosis {
    /// The problems, critical ones first.
    pub findings: Vec<Finding>,
    /// What was checked, and what could not be checked.
    pub checks: Vec<CheckResult>,
}

/// A problem that needs an operator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Finding {
    /// Name of the problem, for programs. `docs/how-to/operations.md` lists the names.
    pub code: String,
    /// [`CheckResult::name`] of the check that has found the problem.
    pub check: String,
    /// Whether the problem stops requests, or soon will. Other findings are warnings.
    pub is_critical: bool,
    /// Name of the member. `None` for a problem of the whole cluster.
    pub member: Option<String>,
    /// The problem in a few words.
    pub title: String,
    /// Cause and consequence. The last sentence says when and where to run `fix`.
    pub detail: String,
    /// A command for a shell.
    pub fix: String,
}

/// The result of one check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CheckResult {
    /// Name of the check, for programs.
    pub name: &'static str,
    /// What the check expects.
    pub expects: &'static str,
    /// Whether the check has no finding. `None` if nothing could be checked.
    pub ok: Option<bool>,
    /// Why members, or the whole check, were left out.
    pub skipped: Vec<String>,
}
