//! Connects the tests of this crate to the fake node.

use std::sync::Arc;
use std::time::Duration;

use remex_model::{Caller, Record, Revision, Value};
pub(crate) use remex_testkit::fake::{Fake, Fault};

use crate::Call;

/// Returns a node with an empty store, and a call to it with a timeout of 5 seconds.
pub(crate) fn fake_call() -> (Arc<Fake>, Call) {
    let fake = Arc::new(Fake::default());
    (Arc::clone(&fake), Call::new(fake, Caller::Anonymous, Duration::from_secs(5)))
}

pub(crate) fn record(revision: Revision, value: Value, lease: u64) -> Record {
    let (create_revision, mod_revision) = (revision, revision);
    Record { create_revision, mod_revision, version: 1, lease, owner: 0, time_ms: 0, value }
}
