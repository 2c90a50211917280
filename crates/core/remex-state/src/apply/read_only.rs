//! Decides which operations a mirror of etcd refuses.

#![warn(clippy::wildcard_enum_match_arm)]

use remex_command::{Action, Op, Touch};
use remex_model::mirror::Mode;
use remex_model::{Error, MaintenanceWrite, SESSION_ID_MIN};

use crate::tables::Tables;

/// Refuses an operation that would make a read-only mirror differ from etcd. Settings, users and backups belong to the mirror.
pub(super) fn check(op: &Op, tables: &Tables) -> Result<(), Error> {
    let mirror = &tables.mirror.current;
    if mirror.mode != Mode::ReadOnly || matches!(op, Op::Mirror(_)) {
        return Ok(());
    }
    let is_compaction = matches!(op.regular(), Op::Maintenance(MaintenanceWrite::Compact(_)));
    if is_compaction || op.footprint().any(changes_mirrored_data) {
        return Err(mirror.refusal());
    }
    Ok(())
}

fn changes_mirrored_data(touch: Touch<'_>) -> bool {
    match touch.action {
        Action::Put(_)
        | Action::SetLease
        | Action::Delete
        | Action::DeleteInSteps
        | Action::Import => true,
        // Clients open a session for any command.
        Action::Grant | Action::Renew | Action::Revoke => touch.lease < SESSION_ID_MIN,
        Action::Check(_)
        | Action::Guard(_)
        | Action::Compare(_)
        | Action::Branch
        | Action::Abort
        | Action::Read(_)
        | Action::Configure(..)
        | Action::Initialize(..)
        | Action::ChangeRules(_)
        | Action::Admin(_)
        | Action::Manage => false,
    }
}
