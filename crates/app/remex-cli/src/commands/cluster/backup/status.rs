//! The lines of `remex status` about backups.

use std::time::Duration;

use remex_client::{Backups, Call, Response};
use remex_model::Unit;
use serde::Deserialize;

use super::report::local_time;
use crate::requester::Requester;
use crate::terminal::output;

/// Time limit of the request for the cause of a failure.
const TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Deserialize)]
struct WithSummary {
    backup: Summary,
}

#[derive(Deserialize)]
struct Summary {
    state: String,
    every_ms: u64,
    local: bool,
    last_success: Option<String>,
    member: Option<String>,
}

/// Returns the description of the schedule in a response of `/v1/cluster`, and its problem.
pub(in crate::commands::cluster) async fn describe(
    response: &Response,
    requester: &Requester<'_>,
) -> (Option<String>, Option<String>) {
    let Ok(WithSummary { backup }) = response.json() else { return (None, None) };
    let last = match backup.last_success.zip(backup.member) {
        Some((time, member)) if backup.local => {
            format!("last at {}, in a directory on the machine of {member}", local_time(&time))
        }
        Some((time, _)) => format!("last at {}, in S3", local_time(&time)),
        None => "none has succeeded yet".to_owned(),
    };
    let field = format!("every {}; {last}", Unit::Milliseconds.describe(backup.every_ms));
    let mut problem = problem(&backup.state).map(str::to_owned);
    if let Some(problem) = &mut problem {
        // Only root may read the cause.
        let details = requester.send_within(&Call::backups(), TIMEOUT).await;
        let details = details.and_then(|it| it.json::<Backups>()).ok();
        let cause = details.and_then(|it| it.schedule?.last_ended?.error);
        problem.extend(cause.map(|cause| format!(": {cause}")));
        problem.push_str(&format!("; see: {}", requester.globals.suggest("backup schedule")));
    }
    (Some(field), problem.map(|it| output::on_a_line(&it, 1000)))
}

/// Describes the state of a schedule if it needs an operator.
pub(super) fn problem(state: &str) -> Option<&'static str> {
    match state {
        "failing" => Some("the last backup has failed"),
        "late" => Some("the backup is late"),
        "unreachable" => Some("the last backup is on a member that is down or removed"),
        "unpruned" => Some("old backups are not deleted"),
        "paused" => Some("backups are paused, because this cluster was restored"),
        _ => None,
    }
}
