//! The operations that administer the cluster. None of them creates a revision.

use remex_command::Applied;
use remex_engine::Engine;
use remex_model::auth::RuleChange;
use remex_model::backup::{BackupChange, BackupWrite};
use remex_model::quota::{Quotas, Scope};
use remex_model::{AdminWrite, Error, Key, MaintenanceWrite, SettingChange};

use super::attempt::Attempt;
use super::audit;
use super::stop::Stop;
use crate::state::State;
use crate::tables::Tables;
use crate::tables::audit::Class;

pub(super) fn change_settings(
    tables: &mut Tables,
    changes: Vec<SettingChange>,
) -> Result<Applied, Stop> {
    let count = changes.len();
    changes.into_iter().for_each(|change| tables.settings.set(change, &mut tables.meta));
    Ok(Applied::SettingsChanged(count))
}

pub(super) fn change_rules(
    state: &mut State<impl Engine>,
    change: &RuleChange,
) -> Result<Applied, Stop> {
    let Tables { rules, usage, meta, .. } = &mut state.tables;
    rules.change(change, &mut state.layers.active, meta)?;
    usage.forget_removed_users(&rules.current);
    Ok(Applied::RulesChanged)
}

pub(super) fn write(tables: &mut Tables, write: &AdminWrite) -> Result<Applied, Stop> {
    // An audit record needs no work here, because the audit log takes it from the footprint.
    let Some(quotas) = quotas_after(tables, write)? else { return Ok(Applied::Audited) };
    tables.set_quotas(quotas);
    Ok(Applied::QuotaChanged)
}

/// Returns the quotas after a write, or `None` if it does not concern them.
pub(super) fn quotas_after(tables: &Tables, write: &AdminWrite) -> Result<Option<Quotas>, Error> {
    let quotas = &tables.settings.current.quotas;
    match write {
        AdminWrite::SetQuota(quota) => {
            if let Scope::User(user) = &quota.scope {
                tables.rules.current.user(user)?;
            }
            quotas.with(quota).map(Some)
        }
        AdminWrite::RemoveQuota(name) => quotas.without(name).map(Some),
        AdminWrite::Audit(_) => Ok(None),
    }
}

pub(super) fn maintain(
    attempt: &mut Attempt<'_, impl Engine>,
    write: MaintenanceWrite,
) -> Result<Applied, Stop> {
    let Tables { maintenance, meta, .. } = &mut attempt.state.tables;
    let has_changed = maintenance.apply(write, meta)?;
    if has_changed {
        let (action, detail) = write.describe();
        let record = attempt.sender.record(meta).with_action(action, detail);
        audit::append(attempt.state, Class::Root, &record);
    }
    Ok(Applied::Maintained { has_changed })
}

pub(super) fn change_backups(
    attempt: &mut Attempt<'_, impl Engine>,
    write: &BackupWrite,
) -> Result<Applied, Stop> {
    let Tables { backups, meta, .. } = &mut attempt.state.tables;
    if let Some((action, detail)) = backups.apply(write, meta)? {
        // Frequent results must not push the actions of root out of the audit log.
        let is_result = matches!(write.change, BackupChange::End(..));
        let record = attempt.sender.record(meta).with_action(action, detail);
        audit::append(attempt.state, if is_result { Class::User } else { Class::Root }, &record);
    }
    Ok(Applied::BackupsChanged)
}

pub(super) fn forget(attempt: &mut Attempt<'_, impl Engine>, key: &Key) -> Result<Applied, Stop> {
    let State { tables, layers, .. } = &mut *attempt.state;
    let readable = tables.timeline().oldest_of(key);
    tables.forgotten.erase(key, readable, layers, &tables.audit, &mut tables.meta)?;
    let name = String::from_utf8_lossy(key.as_bytes());
    let detail = format!("forget the earlier values of the key `{name}`");
    let mut record = attempt.sender.record(&tables.meta).with_action("key.forget", detail);
    record.key = Some(key.bytes().clone());
    let class = if attempt.identity.is_unrestricted { Class::Root } else { Class::User };
    audit::append(attempt.state, class, &record);
    Ok(Applied::Forgotten)
}
