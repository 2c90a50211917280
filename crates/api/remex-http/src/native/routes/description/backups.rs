//! The operations on backups.

use remex_model::ErrorCode::Conflict;

use super::operation::Api;
use super::parameters::Kind::Text;
use super::parameters::{PRETTY, Parameter};
use crate::native::routes::backups::{
    BackupFilesBody, BackupJobBody, BackupsBody, JobRequest, ScheduleRequest,
};

pub(super) fn describe(api: &mut Api) {
    api.group("backups", "Backups in a directory or in S3. They need the role root.");
    api.add("get_backups", "Show the schedule and the recent jobs")
        .json::<BackupsBody>(200, "The schedule and the jobs.");
    api.add("create_backup", "Make a backup now")
        .idempotent()
        .body::<JobRequest>()
        .or_no_body()
        .json::<BackupJobBody>(202, "The job, which the leader runs next.")
        .response_headers(&[Parameter("Location", Text("/v1/backups/jobs/1"), "The job.")]);
    api.add("get_backup_job", "Show a recent job").json::<BackupJobBody>(200, "The job.");
    api.add("list_backup_files", "List the stored backups")
        .details(
            "The node reads the destination of the schedule. A directory is on its own machine.",
        )
        .json::<BackupFilesBody>(200, "The complete backups of all clusters, oldest first.")
        .errors(&[Conflict]);
    api.add("set_backup_schedule", "Set the schedule")
        .details("The node first tests whether it can use the destination.")
        .body::<ScheduleRequest>()
        .json::<BackupsBody>(200, "The schedule and the jobs after the request.");
    api.add("remove_backup_schedule", "End the scheduled backups").query(&[PRETTY]).response(
        204,
        "The cluster has no schedule. The stored backups stay.",
        &[],
    );
}
