//! What an operator can set: the settings of a cluster, limits on requests, and quotas.

pub(crate) mod cluster;
pub(crate) mod definitions;
pub(crate) mod limits;
pub(crate) mod preferred_leaders;
pub mod quota;
pub(crate) mod stored;
pub(crate) mod unit;
pub mod units;
pub mod value_rules;
