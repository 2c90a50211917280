//! A finding in the responses about the cluster.

use remex_model::monitor::Finding;
use serde::Serialize;

/// A problem that needs an operator.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct FindingBody {
    code: String,
    /// The name of the check that has found the problem.
    check: String,
    /// `critical` or `warning`.
    severity: &'static str,
    /// The name of the member, or `null` for a problem of the whole cluster.
    member: Option<String>,
    title: String,
    /// Cause and consequence. The last sentence says when and where to run `fix`.
    detail: String,
    /// A command for a shell.
    fix: String,
}

impl From<Finding> for FindingBody {
    fn from(finding: Finding) -> Self {
        let Finding { code, check, is_critical, member, title, detail, fix, .. } = finding;
        let severity = if is_critical { "critical" } else { "warning" };
        Self { code, check, severity, member, title, detail, fix }
    }
}
