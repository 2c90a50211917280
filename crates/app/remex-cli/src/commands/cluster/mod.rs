//! Commands that inspect, change and back up a cluster.

pub(super) mod backup;
pub(super) mod console;
pub(super) mod doctor;
pub(super) mod health;
pub(super) mod import;
pub(super) mod membership;
mod mixed_clusters;
pub(super) mod settings;
pub(super) mod snapshot;
pub(super) mod status;
pub(super) mod top;
mod violations;
