//! Chooses the member whose data the cluster begins with.
//!
//! A voter is *outvoted* if its data differs from that of a majority of the voters. The remaining ones must be a majority
//! without any difference. Among them, the newest log wins. This is the rule of a Raft election, so that log has every
//! committed entry, even if an outvoted member is further ahead.
//!
//! It is not enough that some majority agrees. A lagging member agrees with both sides of a later difference.

use std::time::{SystemTime, UNIX_EPOCH};

use remex::offline::adoption::{Comparison, Offer};
use remex_model::Member;

use crate::import::DataSummary;

/// A node that has responded in a round.
pub(super) struct Participant {
    /// As the node describes itself, with its incarnation: the random number that identifies its data directory.
    pub(super) member: Member,
    pub(super) offer: Offer,
    /// The error says why it cannot be compared, and follows its name in a sentence.
    pub(super) data: Result<DataSummary, &'static str>,
}

impl Participant {
    /// Orders the nodes by the last entries of their logs. The id makes all nodes break a tie alike.
    fn rank(&self) -> impl Ord + use<> {
        (self.offer.last, self.offer.applied, self.member.id)
    }

    /// Returns a sentence if both nodes have data, and it differs.
    fn describe_difference(&self, other: &Self) -> Option<String> {
        let part = self.data.as_ref().ok()?.find_difference(other.data.as_ref().ok()?)?;
        Some(format!("{} differed from {} in {part}", self.member.name, other.member.name))
    }

    fn count_differing(&self, others: &[&Self]) -> usize {
        others.iter().filter(|other| self.describe_difference(other).is_some()).count()
    }
}

/// Why no member may create the cluster.
#[derive(Debug)]
pub(super) struct NoMajority {
    pub(super) reasons: Vec<String>,
    /// False if too few members could be compared at all.
    pub(super) has_difference: bool,
}

/// Returns the voter that creates the cluster. `voters` must be all of them.
pub(super) fn choose_creator<'a>(
    voters: &[&'a Participant],
) -> Result<&'a Participant, NoMajority> {
    let majority = voters.len() / 2 + 1;
    let mut remaining = voters.to_vec();
    remaining.retain(|voter| voter.data.is_ok() && voter.count_differing(voters) < majority);
    let has_difference = remaining.iter().any(|voter| voter.count_differing(&remaining) > 0);
    if has_difference || remaining.len() < majority {
        return Err(explain(voters));
    }
    let newest = remaining.into_iter().max_by_key(|voter| voter.rank());
    let creator = newest.expect("a majority has a voter");

    // Only committed entries are applied. A majority lacks one if it has lost data, for example through old disk images.
    let (_, last_index) = creator.offer.last;
    if let Some(ahead) = voters.iter().find(|voter| voter.offer.applied > last_index) {
        let mut failure = explain(voters);
        failure
            .reasons
            .push(format!("{} has committed entries that the majority lacks", ahead.member.name));
        return Err(failure);
    }
    // Members without a common revision have no difference, but that confirms nothing.
    if voters.len() > 1 && compare(creator, voters.iter().copied()).confirmed.len() < 2 {
        let mut failure = explain(voters);
        failure
            .reasons
            .push(format!("no other voter has a revision in common with {}", creator.member.name));
        return Err(failure);
    }
    Ok(creator)
}

fn explain(voters: &[&Participant]) -> NoMajority {
    let mut reasons = Vec::new();
    for (at, voter) in voters.iter().enumerate() {
        reasons.extend(voters[..at].iter().filter_map(|other| voter.describe_difference(other)));
    }
    let has_difference = !reasons.is_empty();
    for voter in voters {
        if let Err(reason) = voter.data {
            reasons.push(format!("{} {reason}", voter.member.name));
        }
    }
    NoMajority { reasons, has_difference }
}

/// Compares each participant with the creator, including the learners.
pub(super) fn compare<'a>(
    creator: &Participant,
    participants: impl Iterator<Item = &'a Participant>,
) -> Comparison {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let mut comparison = Comparison { minute: now.as_secs() / 60, ..Comparison::default() };
    let adopted = creator.data.as_ref().expect("the creator has data");
    for participant in participants {
        let name = &participant.member.name;
        if let Some(difference) = participant.describe_difference(creator) {
            comparison.differences.push(difference);
            continue;
        }
        let data = match &participant.data {
            Ok(data) => data,
            Err(reason) => {
                comparison.unchecked.push(format!("{name} {reason}"));
                continue;
            }
        };
        if adopted.common_span(data).is_some() {
            comparison.confirmed.push(participant.member.incarnation);
        }
        let parts = adopted.list_unchecked(data);
        if !parts.is_empty() {
            comparison.unchecked.push(format!("{name} could not confirm {}", parts.join(", ")));
        }
    }
    comparison
}
