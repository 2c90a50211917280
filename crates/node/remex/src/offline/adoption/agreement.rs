//! Decides from the responses of the other members what a node does next.

use std::collections::{BTreeMap, BTreeSet};

use remex_model::{Incarnation, Index, Member, MemberChange, MemberRole, Membership, NodeId, Term};

use super::{Decision, Founding, Offer, Origin};
use crate::OpenError;
use crate::disk::random;
use crate::shared::clock::WallTime;

/// The nodes that have responded in one round, including this one.
pub(super) type Offers = BTreeMap<NodeId, (Member, Offer)>;

/// `failures` has the reason for each address that did not respond with an offer.
pub(super) fn decide(
    origin: &Origin,
    offers: &Offers,
    failures: &BTreeMap<String, String>,
    has_tls: bool,
) -> Result<Decision, OpenError> {
    let voters = || origin.members.iter().filter(|it| it.1 == MemberRole::Voter).map(|it| &it.0);
    let describe = |Member { id, name, peer_address, .. }: &Member| {
        let reason = failures.get(peer_address).map_or("another node responds", String::as_str);
        let name = if name.is_empty() { id.to_string() } else { name.clone() };
        format!("{name} at {peer_address} ({reason})")
    };
    let missing = Vec::from_iter(voters().filter(|it| !offers.contains_key(&it.id)).map(describe));
    let rank = |(member, offer): &&(Member, Offer)| (offer.last, offer.applied, member.id);
    let best = voters().filter_map(|it| offers.get(&it.id)).max_by_key(rank);
    let Some((best, _)) = best.filter(|_| missing.is_empty()) else {
        return Ok(Decision::Missing(missing));
    };
    if best.id != origin.id {
        return Ok(Decision::Follow(best.name.clone()));
    }
    found(origin, offers, has_tls).map(Decision::Create)
}

/// Returns the cluster that this node creates after these offers.
pub(super) fn found(
    origin: &Origin,
    offers: &Offers,
    has_tls: bool,
) -> Result<Founding, OpenError> {
    let term = offers.values().map(|(_, offer)| offer.term).fold(Term(1), Term::max);
    let (_, last_index) = origin.offer.last;
    Ok(Founding {
        membership: list_members(origin, offers, has_tls)?,
        // The index 1 would be that of a cluster without data.
        index: last_index.max(Index(2)),
        term,
        time_ms: u64::try_from(WallTime::now().since_1970().as_millis()).unwrap_or(u64::MAX),
    })
}

fn list_members(origin: &Origin, offers: &Offers, has_tls: bool) -> Result<Membership, OpenError> {
    let (mut members, mut names) = (Vec::new(), BTreeSet::new());
    for (stored, role) in &origin.members {
        let peer_address = stored.peer_address.clone();
        let member = match offers.get(&stored.id) {
            Some((reported, _)) => reported.clone(),
            // A learner that has never started becomes a pending member, as if it had just been added.
            None if stored.name.is_empty() => {
                let scheme = if has_tls { "https" } else { "http" };
                Member { name: format!("{scheme}://{peer_address}"), ..stored.clone() }
            }
            None => Member { incarnation: Incarnation(random::id()?), ..stored.clone() },
        };
        if !names.insert(member.name.clone()) {
            let name = member.name;
            return Err(OpenError::Config(format!(
                "two members are called {name}; give each node its own --name"
            )));
        }
        members.push(Member { peer_address, promote: *role == MemberRole::Voter, ..member });
    }
    let (voters, learners): (Vec<_>, Vec<_>) = members.into_iter().partition(|it| it.promote);
    let mut membership = Membership::initial(voters);
    for learner in learners {
        let added = membership.apply(&[MemberChange::Add(learner)]);
        added.map_err(|error| OpenError::Config(error.to_string()))?;
    }
    Ok(membership)
}

#[cfg(test)]
mod tests {
    use remex_model::ClusterId;

    use super::*;

    /// Decides on the member 1 of three voters and a learner. Each position has term, last index and applied index.
    fn decide_with(positions: &[[u64; 3]]) -> Decision {
        let member = |id| Member { id: NodeId(id), name: format!("n{id}"), ..Member::default() };
        let offer = |&[term, last, applied]: &[u64; 3]| Offer {
            last: (Term(term), Index(last)),
            applied: Index(applied),
            term: Term(term + last),
        };
        let role = |id| if id < 4 { MemberRole::Voter } else { MemberRole::Learner };
        let origin = Origin {
            cluster: ClusterId(7),
            id: NodeId(1),
            members: (1..=4).map(|id| (member(id), role(id))).collect(),
            offer: offer(&positions[0]),
            fingerprint: String::new(),
        };
        let offers = (1..).zip(positions).map(|(id, it)| (NodeId(id), (member(id), offer(it))));
        decide(&origin, &offers.collect(), &BTreeMap::new(), false).unwrap()
    }

    #[test]
    fn voter_with_the_newest_log_creates_the_cluster_once_all_voters_respond() {
        let majority = decide_with(&[[3, 9, 9], [2, 5, 5]]);
        assert!(matches!(majority, Decision::Missing(names) if names.len() == 1));
        for better in [[4, 8, 1], [3, 10, 1], [3, 9, 9]] {
            let decision = decide_with(&[[3, 9, 8], better, [1, 1, 1]]);
            assert!(matches!(decision, Decision::Follow(name) if name == "n2"), "{better:?}");
        }
        let Decision::Create(founding) = decide_with(&[[3, 9, 8], [2, 50, 7], [3, 9, 7]]) else {
            panic!("the member 1 has the newest log");
        };
        let Founding { membership, term, .. } = founding;
        assert_eq!((membership.voters().count(), membership.len(), term), (3, 4, Term(52)));
    }
}
