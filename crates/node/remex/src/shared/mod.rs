//! State that the threads and tasks of a node share.
//!
//! Inputs reach the replica through the [`driver_inbox`]. In the other direction, the driver publishes the
//! [`status`], the [`rules`], the [`limits`] and the changes for the [`watch_hub`]. So the layers above exchange
//! data with the driver without importing it.

pub(crate) mod clock;
pub(crate) mod contested_keys;
pub(crate) mod driver_inbox;
pub(crate) mod large_values;
pub(crate) mod limits;
pub(crate) mod measurements;
pub(crate) mod prefixes;
pub(crate) mod quotas;
pub(crate) mod refusals;
pub(crate) mod rules;
#[cfg(test)]
pub(crate) mod samples;
pub(crate) mod status;
pub(crate) mod traffic;
pub(crate) mod watch_hub;
