//! The part of `/v1/cluster` that describes a mirror of etcd.

use remex_model::Caller;
use remex_model::mirror::{Gap, Mode};
use serde::Serialize;

use crate::native::state::NativeState;
use crate::native::wire::time_text;

/// How far the cluster has followed an etcd.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct MirrorBody {
    /// `in_sync`, `behind`, `copying`, `failing`, `stopped` or `diverged`.
    state: &'static str,
    /// The URLs of etcd.
    source: String,
    /// False during `remex import --follow`.
    read_only: bool,
    /// The last revision of etcd that the cluster has completely. 0 before the end of the first copy.
    revision: u64,
    /// The number of later revisions that the importer has seen in etcd.
    lag_revisions: u64,
    /// The time since the cluster last had all revisions of etcd. It also grows while no importer runs.
    lag_ms: u64,
    /// Why the importer could not continue.
    problem: Option<String>,
    /// The gaps in the stored history, oldest first.
    gaps: Vec<MirrorGapBody>,
}

/// Revisions that etcd compacted before the mirror got them, or that were too large to load at once.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct MirrorGapBody {
    /// The last readable revision before the gap.
    after: u64,
    /// The first readable revision after it.
    before: u64,
    /// When the mirror has copied the keys again.
    time: Option<String>,
}

impl From<&Gap> for MirrorGapBody {
    fn from(gap: &Gap) -> Self {
        Self { after: gap.last.get(), before: gap.next.get(), time: time_text(gap.time_ms) }
    }
}

pub(super) fn summary(shared: &NativeState) -> Option<MirrorBody> {
    let mirror = shared.admin().maintenance().mirror?;
    let now = shared.server.call(Caller::Anonymous).service().log_time();
    Some(MirrorBody {
        state: mirror.health(now).as_str(),
        source: mirror.source.clone(),
        read_only: mirror.mode == Mode::ReadOnly,
        revision: mirror.position.get(),
        lag_revisions: mirror.lag_revisions(),
        lag_ms: mirror.lag_ms(now),
        problem: (!mirror.problem.is_empty()).then(|| mirror.problem.clone()),
        gaps: mirror.gaps.iter().map(Into::into).collect(),
    })
}
