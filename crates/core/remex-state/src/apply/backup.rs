//! Changes the schedule and the jobs of backups.

use remex_engine::Engine;
use remex_model::audit::AuditRecord;
use remex_model::auth::Need;
use remex_model::backup::{BackupChange, BackupWrite, Backups};
use remex_model::{Caller, Origin, Outcome, WriteResult, Written};

use crate::audit::Class;
use crate::state::State;

impl<E: Engine> State<E> {
    /// Applies a write of root or of a node. Creates no revision.
    pub(super) fn apply_backup(&mut self, write: &BackupWrite, origin: Option<&Origin>) -> Outcome {
        let (time_ms, revision) = (self.meta.time_ms, self.meta.revision);
        let caller = origin.map_or(&Caller::Anonymous, |origin| &origin.caller);
        let mut backups = Backups::clone(&self.backups().get());
        let identity = self.rules().authorize(caller, time_ms, Need::Root);
        let applied = identity.and_then(|it| Ok((it.user, backups.apply(write, time_ms)?)));
        let (user, audited) = match applied {
            Ok(applied) => applied,
            Err(error) => return self.reject(error),
        };
        self.set_backups(backups);
        if let Some((action, detail)) = audited {
            // Frequent results must not push the actions of root out of the audit log.
            let is_result = matches!(write.change, BackupChange::End(..));
            let class = if is_result { Class::User } else { Class::Root };
            let record = AuditRecord { time_ms, revision, ..AuditRecord::of(origin, user) };
            self.append_audit(class, &record.with_action(action, detail));
        }
        Outcome::Written(Written { revision, results: vec![WriteResult::Set], repeated: false })
    }
}
