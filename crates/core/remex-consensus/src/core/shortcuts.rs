//! One round trip for the reads and writes of a follower.
//!
//! In plain Raft, they take two: to the leader, a round of the leader, and back. But with three voters, the follower and the
//! leader are already a majority, so the round in the middle tells them nothing new. No rule here uses a clock.
//!
//! # The rules
//!
//! 1. **Partners.** A follower is a *partner* of the leader while the two are a majority of the voters, no change of members
//!    is joint or unapplied, and the leader has committed an entry of its term. Only partners get shortcuts.
//! 2. **Writes.** The leader *announces* to its partners how far its own log is synced. A follower in the same term commits an
//!    announced entry *of that term* once it has synced the entry too.
//! 3. **Reads.** A partner names its term in a read request. If the leader is in that term, it responds at once.
//! 4. **The index of every read** includes all announced entries. It may leave out an entry only if each follower that got
//!    the announcement has reported, after the read began, that it has not synced the entry.
//!
//! # Why they are safe
//!
//! Rule 2 is Raft's rule for commits (§5.4.2): a majority has synced an entry in the term of that entry. Only the node that
//! counts differs. An entry of the leader's term also proves that both logs match up to it (§5.3), which an older one does not.
//! Any change of members comes later in the log, so by rule 1 this majority is a quorum for the entry.
//!
//! Rule 3 is a round of heartbeats in the opposite direction (§8). Both nodes were in this term after the read began, and a
//! later leader needs the vote of one of them. So no later leader had committed anything when the read began.
//!
//! Rule 4 is needed because a follower can now acknowledge a write before the leader knows that it is committed. The follower
//! has then synced the entry, and keeps it through any crash, so all its later reports include it. The exception in this rule
//! keeps reads from waiting for an entry that is stuck in a narrow link or a slow disk.
//!
//! An announced entry may never be committed, so a read that waits for one starts again under a new leader
//! ([`crate::reads`]). A node in repair runs no core, so it takes no shortcut. If its log is lost, the other members must
//! have all that was announced to it before it rejoins ([`Progress::announced`](crate::Progress::announced)).
//!
//! The transcripts 41 to 48 show these rules, and `tests/model` explores them. Each `CoreBug` is a deliberate defect that
//! the model must find. A node never has one.

use std::collections::BTreeMap;

use raft::eraftpb::{self, MessageType};
use raft::{ProgressState, StateRole};
use remex_model::{Index, NodeId, Term, VotingRole};

use super::Core;
use crate::reads::{ConfirmedRound, FollowerRead, round_of};
use crate::{CoreBug, Effect, Message};

/// Two nodes are a majority of at most this many voters.
const VOTERS_MAX: usize = 3;

/// On a leader: what it has announced to each follower in this term. A record stays when its follower ceases to be a partner.
#[derive(Debug, Default)]
pub(super) struct Announcements(BTreeMap<NodeId, Announced>);

#[derive(Debug, Default)]
struct Announced {
    index: Index,
    /// The newest round of reads to which the follower has responded.
    reported_round: u64,
    /// How far the log of the follower was synced then.
    reported_index: Index,
}

/// On a follower: an announcement that it has received. A later one compares as greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Announcement {
    pub(super) term: Term,
    pub(super) index: Index,
}

impl Announcements {
    /// Returns the last entry that was announced to a follower.
    pub(super) fn to(&self, follower: NodeId) -> Index {
        self.0.get(&follower).map_or(Index(0), |announced| announced.index)
    }

    /// Records how far a follower had synced when it sent a heartbeat response of this term.
    pub(super) fn record_report(&mut self, response: &eraftpb::Message, synced: Index) {
        let Some(round) = round_of(&response.context) else { return };
        let Some(announced) = self.0.get_mut(&NodeId(response.from)) else { return };
        if round > announced.reported_round {
            announced.reported_round = round;
            announced.reported_index = synced;
        }
    }
}

impl Core {
    /// Rule 1.
    fn is_partner(&self, follower: NodeId) -> bool {
        if !self.is_leader() || !self.raft.raft.commit_to_current_term() {
            return false;
        }
        if self.is_changing() && self.config.bug != Some(CoreBug::ShortcutDuringChange) {
            return false;
        }
        let role = self.membership.get(follower).map(|(_, role)| role);
        role == Some(VotingRole::Voter) && self.membership.voters().count() <= VOTERS_MAX
    }

    /// Rule 2, on the leader: announces the synced entries that are not committed yet.
    pub(super) fn announce_synced(&mut self, effects: &mut Vec<Effect>) {
        let mut index = Index(self.raft.raft.raft_log.persisted);
        if self.config.bug == Some(CoreBug::AnnouncedBeforeSync) {
            index = self.last_index();
        }
        if index <= self.commit() {
            return;
        }
        let term = Term(self.raft.raft.term);
        for follower in self.membership.voters() {
            let is_new = index > self.announcements.to(follower);
            if is_new && self.is_partner(follower) && self.can_use_announcement(follower) {
                self.announcements.0.entry(follower).or_default().index = index;
                self.send(follower, Message::Synced { term, index }, effects);
            }
        }
    }

    /// An announcement to a silent follower would only delay reads, because no report limits it.
    fn can_use_announcement(&self, follower: NodeId) -> bool {
        self.peer(follower).has_protocol_0_6
            && self.active_peers.is_active(follower)
            && self.mode_of(follower.get()) != Some(ProgressState::Snapshot)
    }

    /// Keeps an announcement, which usually arrives before this node has synced its entries.
    pub(super) fn handle_announcement(&mut self, from: NodeId, announcement: Announcement) {
        if self.follows(from) && announcement.term.get() == self.raft.raft.term {
            self.last_announcement = self.last_announcement.max(announcement);
        }
    }

    /// Rule 2, on a follower: commits the announced entries that it has synced.
    pub(super) fn commit_announced(&mut self) {
        let Announcement { term, index } = self.last_announcement;
        // In a later term, this node may have voted for a candidate that lacks the entries. And the membership of a
        // candidate must not change during its election.
        if term.get() != self.raft.raft.term || self.raft.raft.state != StateRole::Follower {
            return;
        }
        let log = &mut self.raft.raft.raft_log;
        let synced_by_both = index.get().min(log.persisted);
        if self.config.bug == Some(CoreBug::OldTermCommittedEarly) {
            log.commit_to(synced_by_both);
        }
        // This does nothing if the entry has another term.
        log.maybe_commit(synced_by_both, term.get());
    }

    /// Returns whether a message has only a commit index that its receiver derives from an announcement anyway. If that
    /// was lost, the next heartbeat has the index.
    pub(super) fn repeats_announcement(&self, message: &eraftpb::Message) -> bool {
        message.get_msg_type() == MessageType::MsgAppend
            && message.entries.is_empty()
            && self.mode_of(message.to) == Some(ProgressState::Replicate)
            && Index(message.commit) <= self.announcements.to(NodeId(message.to))
    }

    /// Rule 3, on a follower: returns the request for a round of reads. A new term restarts all rounds, so this node was
    /// in the named term when the round began.
    pub(super) fn read_request(&self, leader: NodeId, context: u64) -> Message {
        let term = self.peer(leader).has_protocol_0_6.then_some(self.leadership.term);
        Message::ReadRequest { run_id: self.config.run_id, context, term }
    }

    /// Rule 3, on the leader: responds to a partner at once, and to any other follower after a round of heartbeats.
    pub(super) fn handle_read_request(
        &mut self,
        read: FollowerRead,
        term: Option<Term>,
        effects: &mut Vec<Effect>,
    ) {
        if !self.is_leader() {
            return;
        }
        if term == Some(Term(self.raft.raft.term)) && self.is_partner(read.peer) {
            let index = self.commit().max(self.last_announced());
            self.respond_to_read(read, index, effects);
            if index == self.commit() {
                return;
            }
            // The announced entries may be slow. A round can find a lower index, and the follower uses whichever index it
            // reaches first. So the shortcut delays a read only if a follower falls silent after an announcement.
        }
        self.reads.add_follower_read(read);
    }

    /// Rule 4: returns the index for the reads of a round. It falls as the reports of the followers arrive.
    pub(super) fn read_index(&self, round: ConfirmedRound) -> Index {
        let believes_old_reports = self.config.bug == Some(CoreBug::OldReportBelieved);
        let mut index = round.index;
        for announced in self.announcements.0.values() {
            // Announcements after the start of the round cannot concern its reads.
            let mut may_have_committed = announced.index.min(round.announced);
            if announced.reported_round >= round.context
                || (believes_old_reports && announced.reported_round > 0)
            {
                may_have_committed = may_have_committed.min(announced.reported_index);
            }
            index = index.max(may_have_committed);
        }
        index
    }

    /// Rule 4: returns the last announced entry, which a read that begins now must include.
    pub(super) fn last_announced(&self) -> Index {
        if self.config.bug == Some(CoreBug::ReadAtLeaderCommit) {
            return Index(0);
        }
        let indexes = self.announcements.0.values().map(|announced| announced.index);
        indexes.max().unwrap_or_default()
    }
}
