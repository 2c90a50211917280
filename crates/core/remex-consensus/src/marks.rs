//! Detects disks that have lost synced data.
//!
//! The *mark* of a member is its last known log position: the highest term and committed entry that
//! the member is known to have synced. The leader knows the marks of all members and sends them to
//! all members, so marks survive the loss of any disk.
//!
//! The term of a member never decreases, and committed entries never leave its log. A member with a
//! lower log position than its last known one was restored from an old copy, or its disk was wiped.
//! It could vote or acknowledge entries a second time, so it must not take part any more.
//!
//! The last known log position of a member may be lower than what the member has really synced.
//! Then some lost data is not detected. The known position is never too high.
//!
//! A node believes only the positions that its leader reports, because only the leader knows what
//! the members have synced. It believes a position only after it has applied the entry at this
//! position. A quorum has synced every applied entry. So false reports can never make a quorum look
//! like it has lost data.
//!
//! Encoding of the last known log positions, version 1 (little-endian):
//! `u8 version, u32 marks, each: u64 node, u64 term, u64 index`.

use std::collections::BTreeMap;

use remex_model::{DecodeError, Decoder, Encoder, Index, Membership, NodeId, Term};
use thiserror::Error;

use crate::Progress;

const VERSION: u8 = 1;

/// A message can raise the term by at most this number. A cluster needs years for this number of
/// elections. So a false term cannot use up the terms of the cluster.
pub(crate) const TERM_STEP_MAX: u64 = 1 << 32;

/// A node can lack at most this number of entries. A cluster needs years to write this number of
/// entries.
pub(crate) const ENTRIES_MISSED_MAX: u64 = 1 << 48;

/// Lower bounds for the term and the log that a node has synced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Mark {
    /// The node has synced this term or a later one.
    pub term: Term,
    /// The node has synced this committed entry.
    pub index: Index,
}

impl Mark {
    /// Returns whether a node with this term and last log entry has lost data that it had synced.
    pub fn exceeds(&self, term: Term, last_index: Index) -> bool {
        term < self.term || last_index < self.index
    }

    /// Returns whether this term and log index exceed those of `earlier` by at most `TERM_STEP_MAX`
    /// and `ENTRIES_MISSED_MAX`. A larger increase is implausible. Lower values are accepted.
    #[must_use]
    pub fn is_reachable_from(&self, earlier: Self) -> bool {
        self.term.get().saturating_sub(earlier.term.get()) <= TERM_STEP_MAX
            && self.index.get().saturating_sub(earlier.index.get()) <= ENTRIES_MISSED_MAX
    }

    fn raise(&mut self, other: Self) {
        self.term = self.term.max(other.term);
        self.index = self.index.max(other.index);
    }
}

/// The disk of a node contains less than the node had synced before.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "node {node} once had term {} and entry {}, and has only term {} and entry {} now: its disk \
     was restored from an old copy, or has lost data that was synced",
    mark.term, mark.index, found.term, found.index
)]
pub struct RolledBack {
    /// The node that has lost data.
    pub node: NodeId,
    /// The term and entry that the node had synced.
    pub mark: Mark,
    /// The term and last entry that the node has now.
    pub found: Mark,
}

/// The highest term and committed entry that each member is known to have synced.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Marks {
    marks: BTreeMap<NodeId, Mark>,
    /// The last entry that this node has applied.
    applied: Mark,
    /// For each member, the lowest reported mark after `applied`.
    unconfirmed: BTreeMap<NodeId, Mark>,
}

impl Marks {
    /// Records what a leader knows: the last applied entry that each member has synced.
    pub(crate) fn note(&mut self, progress: &[Progress], applied: Mark) {
        // A member without an acknowledged entry may not know the term of the leader yet.
        for member in progress.iter().filter(|member| member.matched > Index(0)) {
            let mark = Mark { index: member.matched.min(applied.index), ..applied };
            self.marks.entry(member.id).or_default().raise(mark);
        }
    }

    /// Records the last entry that this node has applied, and believes the reports up to it.
    pub(crate) fn confirm(&mut self, applied: Mark) {
        self.applied = applied;
        self.unconfirmed.retain(|&id, mark| {
            let is_later = mark.exceeds(applied.term, applied.index);
            if !is_later {
                self.marks.entry(id).or_default().raise(*mark);
            }
            is_later
        });
    }

    /// Takes over the last known log position of each member from `other` where it is higher,
    /// without checking the reported positions.
    pub fn merge(&mut self, other: &Self) {
        for (&id, &mark) in &other.marks {
            self.marks.entry(id).or_default().raise(mark);
        }
    }

    /// Learns the last known log positions that the leader has sent, and deletes those of removed
    /// members. A position after the last applied entry of this node counts only once the node has
    /// applied it. Does nothing while this node does not know the membership.
    pub fn learn(&mut self, reported: &Self, membership: &Membership) {
        if membership.is_empty() {
            return;
        }
        for (&id, &mark) in &reported.marks {
            if mark.exceeds(self.applied.term, self.applied.index) {
                let lowest = self.unconfirmed.entry(id).or_insert(mark);
                // The term and the entry must come from the same report. Otherwise, two false reports
                // together could look true.
                if (mark.term, mark.index) < (lowest.term, lowest.index) {
                    *lowest = mark;
                }
            } else {
                self.marks.entry(id).or_default().raise(mark);
            }
        }
        self.keep_members(membership);
    }

    /// Deletes the marks after the end of this node's log. They are false, because a node stores
    /// only marks of applied entries. Old versions of Remex have stored false reports.
    pub fn delete_after(&mut self, end: Mark) {
        self.marks.retain(|_, mark| !mark.exceeds(end.term, end.index));
    }

    /// Checks that a node has reached its last known log position. The caller must pass the current
    /// term and last entry of the node, because the known position rises while the node runs.
    ///
    /// # Errors
    /// Returns [`RolledBack`] if the term or the last entry is lower, because the node has lost
    /// data.
    pub fn check(&self, node: NodeId, term: Term, last_index: Index) -> Result<(), RolledBack> {
        let found = Mark { term, index: last_index };
        match self.marks.get(&node) {
            Some(&mark) if mark.exceeds(term, last_index) => Err(RolledBack { node, mark, found }),
            _ => Ok(()),
        }
    }

    /// Returns the last known log position of a member.
    pub fn get(&self, node: NodeId) -> Option<Mark> {
        self.marks.get(&node).copied()
    }

    /// Returns the lowest entry in the marks that is not before `first`.
    pub fn lowest_from(&self, first: Index) -> Option<Index> {
        self.marks.values().map(|mark| mark.index).filter(|&index| index >= first).min()
    }

    /// Removes the last known log positions of nodes that are no longer members.
    pub fn keep_members(&mut self, membership: &Membership) {
        self.marks.retain(|&id, _| membership.get(id).is_some());
        self.unconfirmed.retain(|&id, _| membership.get(id).is_some());
    }

    /// Encodes the last known log positions of all members.
    pub fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.u8(VERSION);
        encoder.count(self.marks.len());
        for (id, mark) in &self.marks {
            encoder.u64(id.get());
            encoder.u64(mark.term.get());
            encoder.u64(mark.index.get());
        }
    }

    /// Decodes the last known log positions of all members.
    ///
    /// # Errors
    /// Returns an error if the input is incomplete or has an unknown version.
    pub fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        decoder.version("version of marks", &[VERSION])?;
        let marks = decoder.list(24, "number of marks", |decoder| {
            let id = NodeId(decoder.u64("node id of mark")?);
            let term = Term(decoder.u64("term of mark")?);
            Ok((id, Mark { term, index: Index(decoder.u64("index of mark")?) }))
        })?;
        Ok(Self { marks, ..Self::default() })
    }
}

impl FromIterator<(NodeId, Mark)> for Marks {
    fn from_iter<I: IntoIterator<Item = (NodeId, Mark)>>(marks: I) -> Self {
        Self { marks: marks.into_iter().collect(), ..Self::default() }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use remex_model::{Incarnation, Member, VotingRole};

    use super::*;

    fn progress(id: u64, matched: u64) -> Progress {
        let (id, matched) = (NodeId(id), Index(matched));
        Progress {
            id,
            role: VotingRole::Voter,
            matched,
            active: true,
            needs_snapshot: false,
            is_up_to_date: true,
            received_bytes: 0,
            has_stalled_link: false,
            announced: Index(0),
        }
    }

    fn member() -> Member {
        Member {
            id: NodeId(1),
            incarnation: Incarnation(1),
            name: String::new(),
            peer_address: String::new(),
            client_url: String::new(),
            promote: false,
        }
    }

    fn marks() -> Marks {
        let mut marks = Marks::default();
        marks.note(&[progress(1, 9), progress(2, 5), progress(3, 0)], mark(4, 7));
        marks
    }

    fn mark(term: u64, index: u64) -> Mark {
        Mark { term: Term(term), index: Index(index) }
    }

    #[test]
    fn marks_contain_only_committed_and_acknowledged_entries() {
        let marks = marks();
        assert_eq!(marks.get(NodeId(1)), Some(Mark { term: Term(4), index: Index(7) }));
        assert_eq!(marks.get(NodeId(2)), Some(Mark { term: Term(4), index: Index(5) }));
        assert_eq!(marks.get(NodeId(3)), None);
        assert_eq!(marks.check(NodeId(1), Term(4), Index(7)), Ok(()));
        assert_eq!(marks.check(NodeId(3), Term(0), Index(0)), Ok(()));
        assert!(marks.check(NodeId(1), Term(9), Index(6)).is_err(), "entries were lost");
        assert!(marks.check(NodeId(1), Term(3), Index(9)).is_err(), "the term was lost");
    }

    /// Seed 400380 of the simulator.
    #[test]
    fn two_false_reports_do_not_look_true_together() {
        let mut marks = Marks::default();
        marks.confirm(mark(4, 7));
        let membership = Membership::initial([member()]);
        for report in [mark(1, 1 << 62), mark(1 << 62, 1)] {
            marks.learn(&Marks::from_iter([(NodeId(1), report)]), &membership);
        }
        marks.confirm(mark(5, 9));
        assert_eq!(marks.get(NodeId(1)), None);
    }

    #[test]
    fn marks_never_decrease() {
        let mut marks = marks();
        let before = marks.clone();
        let mut older = Marks::default();
        older.note(&[progress(1, 3), progress(4, 3)], mark(2, 3));
        marks.merge(&older);
        assert_eq!(marks.get(NodeId(1)), before.get(NodeId(1)));
        assert_eq!(marks.get(NodeId(4)), Some(Mark { term: Term(2), index: Index(3) }));
        marks.note(&[progress(2, 6)], mark(3, 6));
        assert_eq!(marks.get(NodeId(2)), Some(Mark { term: Term(4), index: Index(6) }));
    }

    #[test]
    fn reported_mark_counts_only_after_its_entry_is_applied() {
        let members = [1, 2].map(|id| Member { id: NodeId(id), ..member() });
        let membership = Membership::initial(members);
        let report = |term, index| Marks::from_iter([(NodeId(2), mark(term, index))]);
        let mut marks = Marks::default();
        marks.confirm(mark(4, 7));
        for (term, index) in [(4, 1 << 62), (1 << 62, 7), (5, 9)] {
            marks.learn(&report(term, index), &membership);
            assert_eq!(marks.get(NodeId(2)), None, "term {term}, entry {index}");
        }
        marks.learn(&report(3, 6), &membership);
        assert_eq!(marks.get(NodeId(2)), Some(mark(3, 6)));
        // The false reports hide the correct one only until it arrives again, a second later.
        marks.confirm(mark(5, 9));
        assert_eq!(marks.get(NodeId(2)), Some(mark(3, 6)));
        marks.learn(&report(5, 9), &membership);
        assert_eq!(marks.get(NodeId(2)), Some(mark(5, 9)));
    }

    #[test]
    fn stored_marks_after_the_end_of_the_log_are_deleted() {
        let mut marks = marks();
        marks.note(&[progress(2, 1 << 62)], mark(4, 1 << 62));
        marks.delete_after(mark(4, 7));
        assert_eq!((marks.get(NodeId(1)), marks.get(NodeId(2))), (Some(mark(4, 7)), None));
        marks.delete_after(mark(3, 9));
        assert_eq!(marks.get(NodeId(1)), None);
    }

    #[test]
    fn marks_of_removed_members_are_deleted() {
        let mut marks = marks();
        marks.keep_members(&Membership::default());
        assert_eq!(marks, Marks::default());
    }

    #[test]
    fn marks_round_trip_and_truncated_input_is_rejected() {
        let marks = marks();
        let mut out = Vec::new();
        marks.encode(&mut Encoder::new(&mut out));
        let bytes = Bytes::from(out);
        assert_eq!(Marks::decode(&mut Decoder::new(bytes.clone())), Ok(marks));
        for end in 0..bytes.len() {
            assert!(Marks::decode(&mut Decoder::new(bytes.slice(..end))).is_err());
        }
    }
}
