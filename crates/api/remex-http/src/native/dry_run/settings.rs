//! Describes changes of settings and quotas.

use remex_model::auth::Name;
use remex_model::quota::{Quota, Quotas, Resource, Scope};
use remex_model::{AdminWrite, ClusterSettings, SettingChange, SettingId};
use serde_json::json;

pub(super) fn change(stored: &ClusterSettings, change: &SettingChange) -> Vec<String> {
    let setting = change.setting;
    if setting == SettingId::PREFERRED_LEADERS {
        let new = String::from_utf8_lossy(&change.text);
        let [from, to] = [stored.preferred_leaders().as_str(), &*new]
            .map(|names| if names.is_empty() { "none" } else { names });
        return vec![format!("change {} from {from} to {to}", setting.name())];
    }
    let scope = match &*String::from_utf8_lossy(&change.prefix) {
        "" => String::new(),
        prefix => format!(" for the prefix '{prefix}'"),
    };
    let mut changed = stored.clone();
    changed.set(setting, change.prefix.clone(), change.value);
    let [old, new] = [stored, &changed].map(|it| effective_value(it, setting, &change.prefix));
    let [from, to] = [old, new].map(|value| match value {
        u64::MAX if setting.is_value_rule() => "none".to_owned(),
        value if setting.is_value_rule() => setting.format(value),
        u64::MAX => "unlimited".to_owned(),
        value => setting.unit().describe(value),
    });
    let mut would = vec![format!("change {}{scope} from {from} to {to}", setting.name())];
    if new < old && setting.is_history() {
        would.push(format!("delete the history{scope} beyond {to} permanently"));
    } else if new < old && [SettingId::AUDIT_AGE, SettingId::AUDIT_BYTES].contains(&setting) {
        would.push(format!("delete the audit records beyond {to} permanently"));
    }
    would
}

/// Returns the value for the keys of a prefix. The longest enclosing prefix decides. It decides for all history settings
/// together, except that a longer age than that of the store also applies within.
fn effective_value(settings: &ClusterSettings, setting: SettingId, prefix: &[u8]) -> u64 {
    let decides = |it: SettingId| it == setting || (it.is_history() && setting.is_history());
    let enclosing =
        settings.all().filter(|(outer, it, _)| prefix.starts_with(outer) && decides(*it));
    let longest = enclosing.map(|(outer, ..)| outer).max_by_key(|outer| outer.len());
    let of_all_keys = settings.value(setting);
    let value = longest.and_then(|outer| settings.stored(setting, outer)).unwrap_or(of_all_keys);
    if setting == SettingId::HISTORY_AGE {
        let ages =
            settings.all().filter(|(outer, it, _)| prefix.starts_with(outer) && *it == setting);
        let nearest = ages.max_by_key(|(outer, ..)| outer.len()).map_or(value, |(.., age)| age);
        return value.max(nearest);
    }
    if setting.is_history() { value.min(of_all_keys) } else { value }
}

pub(super) fn quota(stored: &Quotas, write: &AdminWrite) -> Vec<String> {
    let old = |name: &Name| stored.0.values().find(|it| it.name == *name).map(describe);
    match write {
        AdminWrite::SetQuota(quota) => {
            let (name, new) = (&quota.name, describe(quota));
            vec![match old(name) {
                Some(old) => format!("replace the quota {name} for {old} with one for {new}"),
                None => format!("create the quota {name} for {new}"),
            }]
        }
        AdminWrite::RemoveQuota(name) => {
            Vec::from_iter(old(name).map(|old| format!("remove the quota {name} for {old}")))
        }
        AdminWrite::Audit(_) => Vec::new(),
    }
}

/// Returns the scope and the limits of a quota.
fn describe(quota: &Quota) -> String {
    let limit = |it: Resource| {
        Some(format!("{} {}", it.name(), it.unit().describe(quota.limits[it as usize]?)))
    };
    let limits: Vec<String> = Resource::ALL.into_iter().filter_map(limit).collect();
    let limits = if limits.is_empty() { "no limits".to_owned() } else { limits.join(", ") };
    match &quota.scope {
        Scope::User(user) => format!("user {user} ({limits})"),
        Scope::Prefix(prefix) => {
            format!("prefix {} ({limits})", json!(String::from_utf8_lossy(prefix)))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn change_for_a_prefix_considers_the_enclosing_prefixes() {
        let (mut stored, age) = (ClusterSettings::default(), SettingId::HISTORY_AGE);
        for (prefix, minutes) in [("", 10), ("a/", 1), ("a/b/", 5), ("c/", 20)] {
            stored.set(age, prefix.into(), Some(minutes * 60_000));
        }
        stored.set(SettingId::AUDIT_KEYS, "a/".into(), Some(1));
        let last_line = |setting, prefix: &'static str, value| {
            change(&stored, &SettingChange::new(setting, prefix.into(), value)).pop().unwrap()
        };
        assert!(last_line(age, "a/b/", None).ends_with("beyond 1m permanently"));
        assert!(last_line(age, "c/", None).ends_with("beyond 10m permanently"));
        assert!(last_line(SettingId::AUDIT_KEYS, "a/b/", Some(0)).ends_with("from on to off"));
    }
}
