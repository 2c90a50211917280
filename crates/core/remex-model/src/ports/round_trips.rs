//! How far a member is from the voters.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::NodeId;

/// The measured round trips of one member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RoundTrips {
    /// To each other voter with which it has contact.
    pub to_voters: BTreeMap<NodeId, Duration>,
    /// The time in which a majority of the voters responds to it. `None` for a learner, and without contact to a majority.
    pub to_majority: Option<Duration>,
}
