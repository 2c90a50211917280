//! Creates the audit records of applied operations.

use remex_command::{Action, Op};
use remex_engine::Engine;
use remex_model::audit::AuditRecord;
use remex_model::auth::{Name, RuleChange};
use remex_model::{AdminWrite, Caller, Message, Origin, Setting, SettingId};

use crate::read::Change;
use crate::state::State;
use crate::tables::Tables;
use crate::tables::audit::Class;
use crate::tables::meta::Meta;

/// The sender of a proposal. The default stands for the cluster itself.
#[derive(Clone, Copy, Default)]
pub(super) struct Sender<'a> {
    pub(super) origin: Option<&'a Origin>,
    pub(super) user: Option<Name>,
}

impl Sender<'_> {
    /// Returns a record without an action, at the time and the revision of the store.
    pub(super) fn record(self, meta: &Meta) -> AuditRecord {
        let Meta { time_ms, revision, .. } = *meta;
        AuditRecord { time_ms, revision, ..AuditRecord::of(self.origin, self.user) }
    }

    /// Returns the records for the administrative changes of an operation that is not applied yet.
    pub(super) fn describe(self, op: &Op, tables: &Tables) -> Vec<(Class, AuditRecord)> {
        let Some(origin) = self.origin else { return Vec::new() };
        let rules = &tables.rules.current;
        let classify = |record: AuditRecord| {
            let user = record.user.and_then(|name| rules.users.get(&name));
            let is_restricted = rules.is_enabled && user.is_some_and(|user| !user.is_root());
            (if is_restricted { Class::User } else { Class::Root }, record)
        };
        let touches = op.footprint().filter(|touch| touch.is_administrative());
        let records = touches
            .filter_map(|it| describe(op, it.action, &origin.caller, self.record(&tables.meta)));
        records.map(classify).collect()
    }

    /// Stores a record for each change of an audited key. Only the first one gets the message, because one revision can have
    /// more than 100,000 keys.
    pub(super) fn audit_keys(
        self,
        state: &mut State<impl Engine>,
        changes: &[Change],
        mut message: Option<Message>,
    ) {
        if !state.tables.settings.audits_keys {
            return;
        }
        for Change { revision, key, record, is_expired, .. } in changes {
            let is_on = |setting| state.settings().is_on(setting, key.as_bytes());
            if !is_on(Setting::AuditKeys) {
                continue;
            }
            let sender = self.record(&state.tables.meta);
            let (action, credential) = match record {
                Some(_) => ("key.put", sender.credential),
                None if *is_expired => ("key.expire", "node".to_owned()),
                None => ("key.delete", sender.credential),
            };
            let record = AuditRecord {
                revision: *revision,
                action: action.to_owned(),
                credential,
                detail: message.take().map(|message| message.as_str().to_owned()),
                key: Some(key.bytes().clone()),
                value: record
                    .as_ref()
                    .filter(|_| is_on(Setting::AuditValues))
                    .map(|it| it.value.clone()),
                ..sender
            };
            append(state, Class::Key, &record);
        }
    }
}

pub(super) fn append(state: &mut State<impl Engine>, class: Class, record: &AuditRecord) {
    let Tables { audit, meta, .. } = &mut state.tables;
    audit.append(&mut state.layers.active, &mut meta.digest, class, record);
}

fn describe(
    op: &Op,
    action: Action<'_>,
    caller: &Caller,
    sender: AuditRecord,
) -> Option<AuditRecord> {
    let (action, detail) = match action {
        Action::ChangeRules(change) if change.is_renewal_by(caller) => return None,
        Action::ChangeRules(change) => (action_of(change), change.to_string()),
        Action::Admin(write) => match write {
            AdminWrite::SetQuota(quota) => ("quota.set", format!("set {quota}")),
            AdminWrite::RemoveQuota(name) => ("quota.remove", format!("remove the quota `{name}`")),
            AdminWrite::Audit(record) => return Some(record.clone()),
        },
        Action::Configure(setting, prefix, value) => describe_setting(op, setting, prefix, value),
        _ => return None,
    };
    Some(sender.with_action(action, detail))
}

/// Returns the action and the detail of the record for a change of a setting.
fn describe_setting(
    op: &Op,
    setting: SettingId,
    prefix: &[u8],
    value: Option<u64>,
) -> (&'static str, String) {
    let keys = match prefix.is_empty() {
        true => String::new(),
        false => format!(" for the prefix `{}`", String::from_utf8_lossy(prefix)),
    };
    match value.map(|value| format_value(op, setting, value)) {
        Some(value) => ("setting.set", format!("set {} to {value}{keys}", setting.name())),
        None => ("setting.unset", format!("unset {}{keys}", setting.name())),
    }
}

/// Returns a new value as text. The footprint has only the hash of the preferred leaders, so their names come from `op`.
fn format_value(op: &Op, setting: SettingId, value: u64) -> String {
    if setting == SettingId::PREFERRED_LEADERS
        && let Op::Settings(changes) = op.regular()
        && let Some(change) =
            changes.iter().find(|it| it.setting == setting && it.value == Some(value))
    {
        return String::from_utf8_lossy(&change.text).into_owned();
    }
    setting.format(value)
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
