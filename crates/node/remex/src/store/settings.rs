//! Settings of the cluster: limits and retention, which are equal on all nodes.

use std::sync::Arc;

use bytes::Bytes;
use remex_model::{
    Command, Error, ExtendedCommand, Service, Setting, SettingChange, SettingId, Settings, Write,
};

use super::Store;
use super::write::written;

impl Store {
    /// Returns the settings that the cluster has stored.
    ///
    /// # Errors
    /// Returns the same errors as [`Store::get`].
    pub async fn settings(&self) -> Result<Arc<Settings>, Error> {
        self.shared.node_context.settings(&self.context()).await
    }

    /// Changes a setting for all keys on all nodes. The value has the unit [`Setting::unit`].
    ///
    /// # Errors
    /// Returns an error if the value is out of range, and all errors of [`Store::put`].
    pub async fn change_setting(&self, setting: Setting, value: u64) -> Result<(), Error> {
        let writes = vec![Write::Set { setting, prefix: Bytes::new(), value: Some(value) }];
        self.write(Command { writes, ..Command::default() }).await.map(drop)
    }

    /// Changes a setting for the keys with a prefix, like `remex settings NAME VALUE --prefix PREFIX`. `None` removes its value.
    /// A setting of the whole cluster, such as `preferred-leaders`, has the empty prefix.
    /// A new `value-format` or `value-schema` does not check the stored values.
    ///
    /// # Errors
    /// Returns an error if the name or the value is invalid, and all errors of [`Store::put`].
    pub async fn change_prefix_setting(
        &self,
        prefix: &str,
        name: &str,
        value: Option<&str>,
    ) -> Result<(), Error> {
        let setting = SettingId::from_name(name)?;
        let prefix = Bytes::copy_from_slice(prefix.as_bytes());
        let change = match value {
            Some(text) => SettingChange::parse(setting, prefix, text)?,
            None => SettingChange::new(setting, prefix, None),
        };
        let command = ExtendedCommand::change_settings(vec![change], None);
        let outcome = self.shared.node_context.write_extended(&self.context(), command).await?;
        written(outcome, &[]).map(drop)
    }
}
