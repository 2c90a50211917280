//! Planted bugs that change the command of a client before the cluster applies it.

use std::sync::Arc;

use remex_command::backup::BackupChange;
use remex_command::{Caller, Op, Proposal, Revision, Write};

use crate::client::origin;
use crate::environment::Environment;
use crate::planted_bug::PlantedBug;

/// Alters a proposal if the run has such a bug. The checks get the original, so for them the state has applied it wrongly.
pub(super) fn alter(sent: &mut Arc<Proposal>, env: &mut Environment) {
    let Some(bug) = env.bug else { return };
    let mut altered = Proposal::clone(sent);
    match (bug, &mut altered.op) {
        (PlantedBug::ComparisonsLeftOut, Op::Transaction(transaction)) => {
            transaction.comparisons.clear();
            // This bug tests the check of the clients' history, so the replay must not notice it.
            *sent = Arc::new(altered);
            return;
        }
        // A put or a request key would reveal the wrong sender without a revocation.
        (PlantedBug::AuthorizedOnArrival, Op::Writes { writes, .. })
            if matches!(writes[..], [Write::Delete { .. }])
                && sent.request_key.is_none()
                && sent.origin.is_some()
                && env.checks.authorization.allows(sent) =>
        {
            altered.origin = Some(origin(Caller::Node));
        }
        (PlantedBug::ImportRenumbered, Op::Import(import)) => {
            import.changes.iter_mut().for_each(|change| change.revision = import.revision);
        }
        (PlantedBug::FormerLeaderEndsBackup, Op::Backup(write)) => {
            let BackupChange::End(_, term, _) = &mut write.change else { return };
            *term = env.checks.backups.next_job().term;
        }
        (PlantedBug::DeleteTakesNewKeys, Op::DeleteStep { step, .. }) => {
            step.through = Revision(u64::MAX)
        }
        _ => return,
    }
    if let Some(origin) = &mut altered.origin {
        origin.request_id = env.checks.keep_original(Proposal::clone(sent));
        *sent = Arc::new(altered);
    }
}
