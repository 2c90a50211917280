//! Decides from the responses of the other members what a node does next in an adoption.
//!
//! In each *round*, the node asks all members of the *other store* (etcd) for their *offers*, which say how far their logs
//! reach, and for checksums of their data.
//! `Origin` describes this member and its cluster, as the files of the other store record them.
//!
//! No election is needed, because all nodes apply the rule in `majority` to the same offers: those of all voters.

use std::collections::{BTreeMap, BTreeSet};

use remex::offline::adoption::{Comparison, Founding, Origin, new_incarnation};
use remex::{Config, OpenError};
use remex_input::hint::NodeOption::Name;
use remex_model::{Incarnation, Index, Member, MemberChange, MemberRole, Membership, NodeId, Term};

use super::majority::{self, NoMajority, Participant};

/// The result of asking all other members once.
#[derive(Debug)]
pub(super) enum Decision {
    /// These voters have not responded, each for the given reason.
    Missing(Vec<String>),
    /// The member with this name will create the cluster.
    Follow(String),
    /// This node has the newest log of the majority.
    Create(Founding, Comparison),
    /// A member has changed its state during the round.
    Repeat,
    /// All nodes must give up.
    Stop(NoMajority),
    /// The cluster exists, and lists this node with this incarnation.
    Join(Incarnation),
    /// The member with this name runs a cluster that has not considered the present data of this node.
    Excluded(String),
}

/// The nodes that have responded in one round, including this one.
pub(super) type Offers = BTreeMap<NodeId, Participant>;

/// Returns the cluster that this member would create, without asking the others. They keep their stored names.
/// A trial before the swap uses it to complete and check a conversion.
pub(super) fn rehearse(origin: &Origin, config: &Config) -> Result<Founding, OpenError> {
    let own = Member { id: origin.id, name: config.node_name(), ..Member::default() };
    let own = Participant { member: own, offer: origin.offer, data: Err("is only rehearsing") };
    let offers = Offers::from([(origin.id, own)]);
    found(origin, &offers, config.security.tls.is_some())
}

/// An entry is committed without the learners, so their logs and their data decide nothing.
pub(super) fn list_voters(origin: &Origin) -> impl Iterator<Item = &Member> {
    let voters = origin.members.iter().filter(|(_, role)| *role == MemberRole::Voter);
    voters.map(|(member, _)| member)
}

/// Names the voters for which the swap must wait. `failures` has the reason for each address without an offer.
///
/// A majority would have all committed entries too. But a missing voter may still run the other store, and would serve
/// old data under a URL of the cluster.
pub(super) fn list_missing(
    origin: &Origin,
    offers: &Offers,
    failures: &BTreeMap<String, String>,
) -> Vec<String> {
    let missing = list_voters(origin).filter(|voter| !offers.contains_key(&voter.id));
    missing.map(|voter| describe_missing(voter, failures)).collect()
}

/// Returns the result of a round in which all voters have responded.
pub(super) fn decide(
    origin: &Origin,
    offers: &Offers,
    has_tls: bool,
) -> Result<Decision, OpenError> {
    let voters: Vec<_> = list_voters(origin).filter_map(|voter| offers.get(&voter.id)).collect();
    let creator = match majority::choose_creator(&voters) {
        Ok(creator) => creator,
        Err(failure) => return Ok(Decision::Stop(failure)),
    };
    if creator.member.id != origin.id {
        return Ok(Decision::Follow(creator.member.name.clone()));
    }
    let mut comparison = majority::compare(creator, offers.values());
    for (member, _) in &origin.members {
        if !offers.contains_key(&member.id) {
            comparison
                .unchecked
                .push(format!("the learner at {} took no part", member.peer_address));
        }
    }
    if origin.members.len() == 1 {
        comparison.unchecked.push("etcd had no other member to compare the data with".to_owned());
    }
    Ok(Decision::Create(found(origin, offers, has_tls)?, comparison))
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
    // Some clients ignore a member whose term is lower than a term that they have seen with the same cluster id.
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
    use remex::offline::adoption::Offer;
    use remex_model::ClusterId;

    use super::*;
    use crate::adopt::round::list_spans;
    use crate::import::DataSummary;
    use crate::import::snapshot::sums::{Span, Sums};

    fn member(id: u64) -> Member {
        Member { id: NodeId(id), name: format!("n{id}"), ..Member::default() }
    }

    /// Each letter of a history is one write, and a capital one is not in the database yet. `?` is unreadable data.
    fn offers(histories: &[&str]) -> Offers {
        let mut offers = Offers::new();
        for (id, history) in (1..).zip(histories) {
            let last = history.len() as u64;
            let applied = history.trim_end_matches(char::is_uppercase).len() as u64;
            let summary = DataSummary {
                term_ends: [(2, last)].into(),
                applied,
                writing_entries: (applied + 1..=last).collect(),
                revisions: Span { from: 1, through: last.cast_signed() },
                ..DataSummary::default()
            };
            let data = if *history == "?" { Err("is unreadable") } else { Ok(summary) };
            let offer =
                Offer { last: (Term(2), Index(last)), applied: Index(applied), term: Term(2 + id) };
            offers.insert(NodeId(id), Participant { member: member(id), offer, data });
        }
        let spans = list_spans(&offers);
        for (participant, history) in offers.values_mut().zip(histories) {
            let Ok(summary) = &mut participant.data else { continue };
            let mut sums = Sums::default();
            for (revision, letter) in (1..).zip(history.to_lowercase().bytes()) {
                sums.note(revision, 0, letter.into());
            }
            summary.sums = spans.iter().map(|span| sums.of(*span)).collect();
        }
        offers
    }

    /// Describes the member 1 of a cluster with these voters and one learner.
    fn origin(voters: u64, offers: &Offers) -> Origin {
        let role = |id| if id <= voters { MemberRole::Voter } else { MemberRole::Learner };
        Origin {
            cluster: ClusterId(7),
            id: NodeId(1),
            members: (1..=voters + 1).map(|id| (member(id), role(id))).collect(),
            offer: offers[&NodeId(1)].offer,
            fingerprint: String::new(),
        }
    }

    #[test]
    fn newest_log_of_an_unambiguous_majority_wins() {
        for (voters, histories, expected) in [
            (1, "ab", "n1"),
            (1, "ab xbC", "n1"),
            (2, "ab ab", "n2"),
            (2, "ab aB", "n1"),
            (2, "ab ax ab", "stop"),
            (3, "a abC ab", "n2"),
            (3, "ab ab ax", "n2"),
            (3, "aB aB axC", "n2"),
            (3, "ab ab axc", "stop"),
            (3, "abC ab x", "n1"),
            (3, "a ab xb", "n2"),
            (3, "a ab ax", "stop"),
            (3, "a x y", "stop"),
            (3, "a a ?", "n2"),
            (3, "a x ?", "stop"),
            (3, "a ? ?", "stop"),
            (4, "a a x x", "stop"),
            (5, "a a a x x", "n3"),
            (5, "a ab ab ab ax", "n4"),
            (5, "a a x x y", "stop"),
        ] {
            let offers = offers(&Vec::from_iter(histories.split(' ')));
            let creator = match decide(&origin(voters, &offers), &offers, false).unwrap() {
                Decision::Create(..) => "n1".to_owned(),
                Decision::Follow(name) => name,
                Decision::Stop(_) => "stop".to_owned(),
                other => panic!("{other:?}"),
            };
            assert_eq!(creator, expected, "{histories}");
        }
    }

    #[test]
    fn member_that_has_compacted_all_revisions_of_the_others_does_not_win() {
        let mut offers = offers(&["xbc", "a", "a"]);
        offers.get_mut(&NodeId(1)).unwrap().data.as_mut().unwrap().revisions.from = 3;
        assert!(matches!(decide(&origin(3, &offers), &offers, false), Ok(Decision::Stop(_))));
    }

    #[test]
    fn cluster_begins_once_all_voters_respond_and_records_what_they_have_confirmed() {
        let mut offers = offers(&["abC", "ab", "ax"]);
        let origin = origin(3, &offers);
        let Ok(Decision::Create(founding, comparison)) = decide(&origin, &offers, false) else {
            panic!("the member 1 has the newest log");
        };
        let Founding { membership, term, .. } = founding;
        assert_eq!((membership.voters().count(), membership.len(), term), (3, 4, Term(5)));
        assert_eq!(comparison.differences, ["n3 differed from n1 in the keys or values"]);
        assert_eq!(comparison.unchecked[0], "n2 could not confirm the writes after the revision 2");
        offers.pop_last();
        assert_eq!(list_missing(&origin, &offers, &BTreeMap::new()).len(), 1);
    }
}
