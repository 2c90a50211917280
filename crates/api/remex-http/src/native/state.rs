//! [`NativeState`]: what all requests of the native API share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use remex_model::Admin;
use remex_ops::lock::QueueReader;
use remex_ops::patch::PatchQueues;
use remex_server::Server;

use super::watch::Watches;
use crate::log_control::LogControl;

/// The argument of a handler that needs the [`NativeState`].
pub(super) type Shared = State<Arc<NativeState>>;

/// What all requests of the native API share.
#[derive(Debug)]
pub(crate) struct NativeState {
    pub(crate) server: Arc<Server>,
    pub(crate) logs: Option<Arc<dyn LogControl>>,
    pub(crate) change_timeout: Duration,
    pub(crate) watches: Arc<Watches>,
    pub(crate) lock_queues: QueueReader,
    pub(crate) patches: PatchQueues,
    /// See [`Protocol::versions`](remex_server::Protocol::versions).
    pub(crate) versions: BTreeMap<&'static str, &'static str>,
}

impl NativeState {
    pub(super) fn admin(&self) -> &dyn Admin {
        self.server.admin()
    }
}
