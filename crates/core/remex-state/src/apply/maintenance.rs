//! Changes the compaction mark and the alarms.

use remex_engine::Engine;
use remex_model::audit::AuditRecord;
use remex_model::auth::Need;
use remex_model::{Caller, MaintenanceWrite, Origin, Outcome, WriteResult, Written};

use crate::audit::Class;
use crate::state::State;

impl<E: Engine> State<E> {
    /// Applies a write if the rules allow it. The outcome has a result only if the write has changed something.
    pub(super) fn apply_maintenance(
        &mut self,
        write: MaintenanceWrite,
        origin: Option<&Origin>,
    ) -> Outcome {
        let (time_ms, revision) = (self.meta.time_ms, self.meta.revision);
        let caller = origin.map_or(&Caller::Anonymous, |origin| &origin.caller);
        let mut maintenance = self.maintenance().get();
        let applied = self
            .rules()
            .authorize(caller, time_ms, Need::Root)
            .and_then(|identity| Ok((identity.user, maintenance.apply(write, revision)?)));
        let results = match applied {
            Err(error) => return self.reject(error),
            Ok((_, false)) => Vec::new(),
            Ok((user, true)) => {
                self.set_maintenance(maintenance);
                let (action, detail) = write.describe();
                let record = AuditRecord { time_ms, revision, ..AuditRecord::of(origin, user) };
                self.append_audit(Class::Root, &record.with_action(action, detail));
                vec![WriteResult::Set]
            }
        };
        Outcome::Written(Written { revision, results, repeated: false })
    }
}
