//! Settings of the cluster: `/v1/settings` and `/v1/quotas`.

use http::Method;

use crate::Call;

/// What to do with a setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SettingAction {
    /// Returns the value.
    Show,
    /// Stores a new value, such as `2h`, `16KiB` or `1000`.
    Set(String),
    /// Restores the default, or removes the value for a prefix.
    Unset,
}

impl Call {
    /// Creates a request that sets a quota. `json` is an object such as `{"prefix":"app/","keys":1000}`.
    #[must_use]
    pub fn set_quota(name: &str, json: String) -> Self {
        Self::data_write(Method::PUT, format!("/v1/quotas/{}", Self::text(name)), None).body(json)
    }

    /// Creates a request that removes a quota.
    #[must_use]
    pub fn remove_quota(name: &str) -> Self {
        Self::data_write(Method::DELETE, format!("/v1/quotas/{}", Self::text(name)), None)
    }

    /// Creates a request for all settings.
    #[must_use]
    pub fn settings() -> Self {
        Self::read("/v1/settings")
    }

    /// Creates a request for one setting. With `prefix`, the setting applies to the keys with this prefix.
    #[must_use]
    pub fn setting(name: &str, prefix: Option<&str>, action: SettingAction) -> Self {
        let path = format!("/v1/settings/{}", Self::text(name));
        let call = match action {
            SettingAction::Show => Self::read(path),
            SettingAction::Set(value) => Self::data_write(Method::PUT, path, None).body(value),
            SettingAction::Unset => Self::data_write(Method::DELETE, path, None),
        };
        call.query_option("prefix", prefix)
    }
}
