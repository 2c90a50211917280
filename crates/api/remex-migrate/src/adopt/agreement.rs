//! Decides from the responses of the other members what a node does next in an adoption.
//!
//! In each *round*, the node asks all members of the *other store* (etcd) for their *offers*, which say how far their logs
//! reach. `Origin` describes this member and its cluster, as the files of the other store record them.
//!
//! The voter with the newest log creates the cluster. This is the rule of a Raft election, so that log has every
//! committed entry. No vote is needed, because all nodes compare the same offers: those of all voters.

use std::collections::{BTreeMap, BTreeSet};

use remex::offline::adoption::{Adopter, Founding, Offer, Origin, Response, new_incarnation};
use remex::{Config, OpenError};
use remex_input::hint::NodeOption::Name;
use remex_model::{Incarnation, Index, Member, MemberChange, MemberRole, Membership, NodeId, Term};

/// The result of asking all other members once.
#[derive(Debug)]
pub(super) enum Decision {
    /// These voters have not responded, each for the given reason.
    Missing(Vec<String>),
    /// The member with this name will create the cluster.
    Follow(String),
    /// This node has the newest log.
    Create(Founding),
    /// The cluster exists, and lists this node with this incarnation.
    Join(Incarnation),
    /// The member with this name runs a cluster that has not considered the present data of this node.
    Excluded(String),
}

/// The nodes that have responded in one round, including this one.
pub(super) type Offers = BTreeMap<NodeId, Participant>;

/// A node that has responded with an offer.
pub(super) struct Participant {
    /// As the node describes itself, with its incarnation: the random number that identifies its data directory.
    pub(super) member: Member,
    pub(super) offer: Offer,
}

impl Participant {
    /// Orders the nodes by the last entries of their logs. The id makes all nodes break a tie alike.
    fn rank(&self) -> impl Ord + use<> {
        (self.offer.last, self.offer.applied, self.member.id)
    }
}

/// Asks all other members once.
pub(super) async fn ask(adopter: &Adopter) -> Result<Decision, OpenError> {
    let mut responses = adopter.ask();
    let mut offers = Offers::new();
    let mut failures = BTreeMap::new();
    while let Some((address, response)) = responses.receive().await {
        match response {
            Response::Offer(member, offer) => {
                offers.insert(member.id, Participant { member, offer });
            }
            Response::Absent(reason) => {
                failures.insert(address, reason);
            }
            // In these cases the cluster exists already, so the other responses no longer matter.
            Response::Adopted(incarnation) => return Ok(Decision::Join(incarnation)),
            Response::Excluded(name) => return Ok(Decision::Excluded(name)),
        }
    }
    let origin = adopter.origin();
    offers.insert(origin.id, Participant { member: adopter.member().clone(), offer: origin.offer });
    decide(origin, &offers, &failures, adopter.has_tls())
}

/// Returns the cluster that this member would create, without asking the others. They keep their stored names.
/// A trial before the swap uses it to complete and check a conversion.
pub(super) fn rehearse(origin: &Origin, config: &Config) -> Result<Founding, OpenError> {
    let own = Member { id: origin.id, name: config.node_name(), ..Member::default() };
    let offers = Offers::from([(origin.id, Participant { member: own, offer: origin.offer })]);
    found(origin, &offers, config.security.tls.is_some())
}

/// Returns the result of one round. `failures` has the reason for each address that did not respond with an offer.
fn decide(
    origin: &Origin,
    offers: &Offers,
    failures: &BTreeMap<String, String>,
    has_tls: bool,
) -> Result<Decision, OpenError> {
    let mut candidates = Vec::new();
    let mut missing = Vec::new();
    for (member, role) in &origin.members {
        // An entry is committed without the learners, so their logs do not matter.
        if *role != MemberRole::Voter {
            continue;
        }
        match offers.get(&member.id) {
            Some(participant) => candidates.push(participant),
            None => missing.push(describe_missing(member, failures)),
        }
    }
    // A majority would have all committed entries too. But a missing voter may still run the other store, and would
    // serve old data under a URL of the cluster.
    if !missing.is_empty() {
        return Ok(Decision::Missing(missing));
    }
    let Some(newest) = candidates.into_iter().max_by_key(|candidate| candidate.rank()) else {
        return Ok(Decision::Missing(Vec::new()));
    };
    if newest.member.id != origin.id {
        return Ok(Decision::Follow(newest.member.name.clone()));
    }
    found(origin, offers, has_tls).map(Decision::Create)
}

/// Names a voter that has sent no offer, with the reason.
fn describe_missing(voter: &Member, failures: &BTreeMap<String, String>) -> String {
    let Member { id, name, peer_address, .. } = voter;
    let reason = match failures.get(peer_address) {
        Some(reason) => reason.as_str(),
        // An offer has come from this address, but with another id.
        None => "another node responds",
    };
    let name = if name.is_empty() { id.to_string() } else { name.clone() };
    format!("{name} at {peer_address} ({reason})")
}

/// Founds a cluster: returns its first membership, and the term and the index after which its log begins.
fn found(origin: &Origin, offers: &Offers, has_tls: bool) -> Result<Founding, OpenError> {
    // Some clients ignore a member whose term is lower than one that they have seen with the same cluster id.
    let mut term = Term(1);
    for participant in offers.values() {
        term = term.max(participant.offer.term);
    }
    let (_, last_index) = origin.offer.last;
    Ok(Founding {
        membership: list_members(origin, offers, has_tls)?,
        // The index 1 would be that of a cluster without data.
        index: last_index.max(Index(2)),
        term,
    })
}

/// Returns the first membership. It has the ids, roles and peer addresses of the other store.
fn list_members(origin: &Origin, offers: &Offers, has_tls: bool) -> Result<Membership, OpenError> {
    let mut voters = Vec::new();
    let mut learners = Vec::new();
    let mut names = BTreeSet::new();
    for (stored, role) in &origin.members {
        let mut member = match offers.get(&stored.id) {
            Some(participant) => participant.member.clone(),
            None => describe_absent(stored, has_tls)?,
        };
        if !names.insert(member.name.clone()) {
            let name = member.name;
            return Err(OpenError::Config(format!(
                "two members are called {name}; give each node its own {Name}"
            )));
        }
        // The members have reached each other at the stored addresses, whatever their options advertise.
        member.peer_address.clone_from(&stored.peer_address);
        // Without this flag, a learner stays one.
        member.promote = *role == MemberRole::Voter;
        if member.promote {
            voters.push(member);
        } else {
            learners.push(member);
        }
    }
    // An initial membership has only voters, and a new member always begins as a learner.
    let mut membership = Membership::initial(voters);
    for learner in learners {
        let added = membership.apply(&[MemberChange::Add(learner)]);
        added.map_err(|error| OpenError::Config(error.to_string()))?;
    }
    Ok(membership)
}

/// Returns the entry for a member that has sent no offer. This is a learner, except in a trial before the swap, which asks no
/// other member.
fn describe_absent(stored: &Member, has_tls: bool) -> Result<Member, OpenError> {
    // A member without a name has never started. It gets no incarnation, so it is pending, as if it had just been added.
    if stored.name.is_empty() {
        // Its peer URL serves as its name.
        let scheme = if has_tls { "https" } else { "http" };
        let name = format!("{scheme}://{}", stored.peer_address);
        return Ok(Member { name, ..stored.clone() });
    }
    // Its node takes this incarnation when it joins.
    Ok(Member { incarnation: new_incarnation()?, ..stored.clone() })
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
        let offers = (1..)
            .zip(positions)
            .map(|(id, it)| (NodeId(id), Participant { member: member(id), offer: offer(it) }));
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
