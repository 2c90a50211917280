//! Settings of the cluster: limits and retention, which are equal on all nodes.

use std::sync::Arc;

use bytes::Bytes;
use remex_model::{Command, Error, Service, Setting, Settings, Write};

use super::Store;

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
}
