//! A member of the cluster in responses.

use std::collections::BTreeMap;
use std::time::Duration;

use remex_model::{Admin, Index, MemberView, RoundTrips};
use serde::Serialize;

use super::DiskBody;

body! {
    /// A member of the cluster. Response to all requests for a single member.
    MemberBody from (member, admin): (MemberView, &dyn Admin) {
        id: String = member.id.to_string(),
        name: String = member.name,
        role: &'static str = member.role.as_str(),
        auto_promote: bool = member.auto_promote,
        #[serde(rename = "awaited")]
        pending: bool = member.pending,
        leader: bool = member.leader,
        client_url: String = member.client_url,
        peer_address: String = member.peer_address,
        version: Option<String> = member.version,
        /// Git commit of the program, if it is known.
        #[serde(skip_serializing_if = "Option::is_none")]
        commit: Option<String> = admin.program_commit(member.id),
        match_index: Option<u64> = member.match_index.map(Index::get),
        lag: Option<u64> = member.lag,
        last_contact_ms: Option<u64> = member.last_contact_ms,
        disk: Option<DiskBody> = member.disk.map(DiskBody::from),
        /// True for a voter that the setting `preferred-leaders` names, and otherwise absent.
        #[serde(skip_serializing_if = "Option::is_none")]
        preferred_leader: Option<bool> = admin.preferred_leaders().contains(&member.id).then_some(true),
        #[serde(skip_serializing_if = "Option::is_none")]
        round_trips: Option<RoundTripsBody> = RoundTripsBody::if_known(&admin.round_trips(member.id)),
    }
}

/// The measured round trips of a member.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct RoundTripsBody {
    /// Until a majority of the voters has responded. `null` for a learner, and without contact to a majority.
    majority_ms: Option<f64>,
    /// To each other voter with which the member has contact, by its id.
    voters_ms: BTreeMap<String, f64>,
}

impl RoundTripsBody {
    fn if_known(trips: &RoundTrips) -> Option<Self> {
        if trips.to_voters.is_empty() {
            return None;
        }
        let ms = |time: Duration| time.div_duration_f64(Duration::from_millis(1));
        let voters_ms = trips.to_voters.iter().map(|(id, time)| (id.to_string(), ms(*time)));
        Some(Self { majority_ms: trips.to_majority.map(ms), voters_ms: voters_ms.collect() })
    }
}
