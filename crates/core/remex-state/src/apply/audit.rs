//! Creates the audit records of applied commands.

use remex_engine::Engine;
use remex_model::audit::AuditRecord;
use remex_model::auth::{Name, RuleChange};
use remex_model::{AdminWrite, Command, Origin, Outcome, Setting, SettingChange, Write, Written};

use super::Change;
use crate::audit::Class;
use crate::state::State;

impl<E: Engine> State<E> {
    /// Returns the records for the administrative writes of a command that is not applied yet.
    pub(super) fn describe_command(
        &self,
        command: &Command,
        settings: &[SettingChange],
        user: Option<Name>,
    ) -> Vec<(Class, AuditRecord)> {
        let Some(origin) = command.origin.as_deref() else { return Vec::new() };
        let (time_ms, revision) = (self.meta.time_ms, self.meta.revision);
        let sender = || AuditRecord { time_ms, revision, ..AuditRecord::of(Some(origin), user) };
        let is_renewal =
            |write: &Write| matches!(write, Write::Auth(it) if it.is_renewal_by(&origin.caller));
        let writes =
            command.writes.iter().filter(|write| write.is_administrative() && !is_renewal(write));
        let settings = settings.iter().map(|change| {
            let (action, detail) = describe_setting(change);
            sender().with_action(action, detail)
        });
        let records = writes.filter_map(|write| describe(write, sender())).chain(settings);
        let classify = |record: AuditRecord| {
            let user = record.user.and_then(|name| self.rules().users.get(&name));
            let is_restricted = self.rules().is_enabled && user.is_some_and(|user| !user.is_root());
            (if is_restricted { Class::User } else { Class::Root }, record)
        };
        records.map(classify).collect()
    }

    /// Stores the records of a command if it has taken effect.
    pub(super) fn audit_command(&mut self, records: &[(Class, AuditRecord)], outcome: &Outcome) {
        if let Outcome::Written(Written { repeated: false, .. }) = outcome {
            records.iter().for_each(|(class, record)| self.append_audit(*class, record));
        }
    }

    /// Stores a record for each change of an audited key.
    pub(super) fn audit_keys(
        &mut self,
        changes: &[Change],
        origin: Option<&Origin>,
        user: Option<Name>,
    ) {
        if !self.settings.audits_keys {
            return;
        }
        for Change { revision, key, record, is_expired, .. } in changes {
            let is_on = |setting| self.settings().is_on(setting, key.as_bytes());
            if !is_on(Setting::AuditKeys) {
                continue;
            }
            let sender = AuditRecord::of(origin, user);
            let (action, credential) = match record {
                Some(_) => ("key.put", sender.credential),
                None if *is_expired => ("key.expire", "node".to_owned()),
                None => ("key.delete", sender.credential),
            };
            let record = AuditRecord {
                time_ms: self.meta.time_ms,
                revision: *revision,
                action: action.to_owned(),
                credential,
                key: Some(key.bytes().clone()),
                value: record
                    .as_ref()
                    .filter(|_| is_on(Setting::AuditValues))
                    .map(|it| it.value.clone()),
                ..sender
            };
            self.append_audit(Class::Key, &record);
        }
    }
}

fn describe(write: &Write, sender: AuditRecord) -> Option<AuditRecord> {
    let (action, detail) = match write {
        Write::Auth(change) => (action_of(change), change.to_string()),
        Write::Admin(write) => match &**write {
            AdminWrite::SetQuota(quota) => ("quota.set", format!("set {quota}")),
            AdminWrite::RemoveQuota(name) => ("quota.remove", format!("remove the quota `{name}`")),
            AdminWrite::Audit(record) => return Some(record.clone()),
        },
        Write::Set { setting, prefix, value } => {
            describe_setting(&SettingChange::new(setting.id(), prefix.clone(), *value))
        }
        _ => return None,
    };
    Some(sender.with_action(action, detail))
}

/// Returns the action and the detail of the record for a change of a setting.
fn describe_setting(change: &SettingChange) -> (&'static str, String) {
    let SettingChange { setting, prefix, value, .. } = change;
    let keys = match prefix.is_empty() {
        true => String::new(),
        false => format!(" for the prefix `{}`", String::from_utf8_lossy(prefix)),
    };
    match value.map(|value| setting.unit().format(value)) {
        Some(value) => ("setting.set", format!("set {} to {value}{keys}", setting.name())),
        None => ("setting.unset", format!("unset {}{keys}", setting.name())),
    }
}

fn action_of(change: &RuleChange) -> &'static str {
    match change {
        RuleChange::SetEnabled(true) => "auth.enable",
        RuleChange::SetEnabled(false) => "auth.disable",
        RuleChange::AddToken { is_login: true, .. } => "auth.login",
        RuleChange::AddUser { .. } => "user.add",
        RuleChange::RemoveUser(_) => "user.remove",
        RuleChange::SetPassword { .. } => "user.password",
        RuleChange::SetRole { .. } => "user.roles",
        RuleChange::AddRole(_) => "role.add",
        RuleChange::RemoveRole(_) => "role.remove",
        RuleChange::SetPermissions { .. } => "role.permissions",
        RuleChange::AddToken { .. } | RuleChange::AddRootToken { .. } => "token.create",
        RuleChange::RevokeToken(_) => "token.revoke",
    }
}
