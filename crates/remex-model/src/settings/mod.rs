//! What an operator can set: the settings of a cluster, limits on requests, and quotas.

pub(crate) mod cluster;
pub(crate) mod limits;
pub mod quota;
pub mod units;
