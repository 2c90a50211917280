//! The proposals of this node's clients, until this node has applied them or they time out.
//!
//! A proposal *waits* until there is a leader, is then *sent* to it, and is *resolved* when this node applies its entry. If
//! the leader refuses or loses it, it waits again. The run id of the node and a sequence number identify a proposal, and all
//! times are ticks. In this module, `batch` is the number of a message that forwards proposals to the leader.
//!
//! # A retry never applies a proposal twice
//!
//! Each proposal is given to the leader of one term T. If this node is the leader, it appends the
//! proposal itself. Otherwise it sends the proposal to the leader, in a message that names the term
//! T. The leader appends it only in this term, and only once ([`crate::received_forwards`]). So the
//! log can contain the proposal only in an entry of term T.
//!
//! Terms never decrease along the log. Once this node applies an entry of a later term, it has
//! already applied all committed entries of term T. If the proposal was not among them, the
//! proposal is lost and **can be proposed again**. So the failure of a leader delays a write, but
//! the client still learns its outcome.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use remex_command::EncodedProposal;
use remex_model::{ProposalId, Term};

use crate::Message;

/// The retry of a message waits another `retry_ticks` for each multiple of this size. A large message takes long to arrive, and
/// an early copy would delay it further.
const BYTES_PER_RETRY_PERIOD: u64 = 2 << 20;

/// Size of the id and the length that precede each command in a log entry.
const HEAD_BYTES: usize = 20;

/// How a proposal was given to a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Sent {
    /// The term of that leader.
    term: Term,
    /// The number of the message to the leader, or `None` if this node was the leader itself.
    batch: Option<u64>,
}

/// An unresolved proposal.
#[derive(Debug)]
struct Pending {
    command: Bytes,
    expires_at: u64,
    /// The last leader that received the proposal. If that leader has failed, the proposal waits
    /// for the next one.
    sent: Option<Sent>,
}

/// A message with proposals that this node may have to send again.
#[derive(Debug)]
struct Forwarded {
    term: Term,
    sent_at: u64,
    /// Size of the commands.
    bytes: u64,
    sequences: Vec<u64>,
}

/// A proposal that the leader has refused, and the number of the message that contained it.
#[derive(Debug)]
struct Refused {
    sequence: u64,
    batch: u64,
}

/// A proposal that has timed out.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Expired {
    pub(crate) sequence: u64,
    /// Whether a leader may have appended it. Otherwise its client can be sure that nothing was written.
    pub(crate) may_be_applied: bool,
}

/// The unresolved proposals of this run.
#[derive(Debug, Default)]
pub(crate) struct Proposals {
    run_id: u64,
    /// All unresolved proposals, by sequence. The other fields refer to them.
    pending: BTreeMap<u64, Pending>,
    /// Proposals that must be sent to a leader.
    waiting: BTreeSet<u64>,
    /// These are sent again only after the next tick. Otherwise, a leader that is transferring its
    /// leadership would get them in a loop.
    refused: Vec<Refused>,
    /// Messages to the leader with proposals that are not applied yet, by message number.
    forwarded: BTreeMap<u64, Forwarded>,
    /// The number of the newest message.
    last_batch: u64,
    /// The highest term of an applied entry.
    applied_term: Term,
}

impl Proposals {
    pub(crate) fn new(run_id: u64) -> Self {
        Self { run_id, ..Self::default() }
    }

    pub(crate) fn add(&mut self, sequence: u64, command: Bytes, expires_at: u64) {
        let pending = Pending { command, expires_at, sent: None };
        let before = self.pending.insert(sequence, pending);
        assert!(before.is_none(), "sequences are unique within a run");
        self.waiting.insert(sequence);
    }

    /// Number of proposals in memory, and of messages that forwarded them to the leader.
    pub(crate) fn unfinished(&self) -> usize {
        self.pending.len() + self.waiting.len() + self.refused.len() + self.forwarded.len()
    }

    /// Returns the number of the newest unfinished message to the leader of `term`, or 0.
    pub(crate) fn last_forward(&self, term: Term) -> u64 {
        match self.forwarded.last_key_value() {
            Some((&batch, forwarded)) if forwarded.term == term => batch,
            _ => 0,
        }
    }

    pub(crate) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Takes waiting proposals of up to about `bytes_max` bytes, so that this node appends them.
    pub(crate) fn take_for_append(&mut self, term: Term, bytes_max: usize) -> Vec<EncodedProposal> {
        self.take(Sent { term, batch: None }, bytes_max)
    }

    /// Takes waiting proposals of up to about `bytes_max` bytes, to send them to the leader of
    /// `term`.
    pub(crate) fn take_for_forward(&mut self, term: Term, now: u64, bytes_max: usize) -> Message {
        self.last_batch += 1;
        let batch = self.last_batch;
        let commands = self.take(Sent { term, batch: Some(batch) }, bytes_max);
        let sequences = commands.iter().map(|proposed| proposed.id.sequence).collect();
        let bytes = commands.iter().map(|proposed| proposed.command.len() as u64).sum();
        self.forwarded.insert(batch, Forwarded { term, sent_at: now, bytes, sequences });
        Message::Forward { run_id: self.run_id, batch, term, commands }
    }

    /// Takes the oldest waiting proposals, and records how they are sent.
    fn take(&mut self, sent: Sent, bytes_max: usize) -> Vec<EncodedProposal> {
        let mut bytes = 0;
        let mut taken = Vec::new();
        while let Some(&sequence) = self.waiting.first() {
            let pending = self.pending.get_mut(&sequence).expect("waiting proposals are pending");
            bytes += HEAD_BYTES + pending.command.len();
            // The first proposal may exceed the limit, or it would wait forever.
            if !taken.is_empty() && bytes > bytes_max {
                break;
            }
            self.waiting.pop_first();
            assert!(
                pending.sent.is_none_or(|before| before.term <= sent.term),
                "a proposal never returns to the leader of an earlier term"
            );
            pending.sent = Some(sent);
            let id = ProposalId::new(self.run_id, sequence);
            taken.push(EncodedProposal { id, command: pending.command.clone() });
        }
        taken
    }

    /// Makes proposals wait again after this node, as the leader, could not append them.
    pub(crate) fn return_to_waiting(&mut self, proposals: &[EncodedProposal]) {
        for proposed in proposals {
            self.waiting.insert(proposed.id.sequence);
        }
    }

    /// Handles the response of a leader that has refused a message with proposals.
    pub(crate) fn refuse_forward(&mut self, batch: u64) {
        let Some(forwarded) = self.forwarded.remove(&batch) else { return };
        for sequence in forwarded.sequences {
            self.refused.push(Refused { sequence, batch });
        }
    }

    /// Makes refused proposals wait again.
    fn retry_refused(&mut self) {
        for Refused { sequence, batch } in std::mem::take(&mut self.refused) {
            let Some(pending) = self.pending.get(&sequence) else { continue };
            // If a later leader has received the proposal since, another copy could be applied twice.
            if pending.sent.is_some_and(|sent| sent.batch == Some(batch)) {
                self.waiting.insert(sequence);
            }
        }
    }

    /// Notes the term of the entry that is applied next. If it is a new term, the unresolved proposals that an earlier
    /// leader received are lost, so they wait again.
    pub(crate) fn start_term(&mut self, term: Term) {
        if self.applied_term == term {
            return;
        }
        self.applied_term = term;
        for (&sequence, pending) in &self.pending {
            if pending.sent.is_some_and(|sent| sent.term < term) {
                self.waiting.insert(sequence);
            }
        }
        self.forwarded.retain(|_, forwarded| forwarded.term >= term);
    }

    /// Removes a proposal because its entry is applied next. Ignores those of other nodes and of earlier runs.
    pub(crate) fn resolve(&mut self, id: ProposalId) {
        if id.run_id() == self.run_id {
            self.pending.remove(&id.sequence);
            // An applied proposal is in `waiting` only if a faulty leader has refused it, or has committed it in a later term.
            self.waiting.remove(&id.sequence);
        }
    }

    /// Makes refused proposals wait again, and removes those that have timed out.
    pub(crate) fn tick(&mut self, now: u64) -> Vec<Expired> {
        // This comes first, so that a refused proposal that expires now counts as certainly not applied.
        self.retry_refused();
        let mut expired = Vec::new();
        for (sequence, _) in self.pending.extract_if(.., |_, pending| pending.expires_at <= now) {
            let was_waiting = self.waiting.remove(&sequence);
            expired.push(Expired { sequence, may_be_applied: !was_waiting });
        }
        expired
    }

    /// Returns the messages whose proposals are still unresolved after `retry_ticks`, or later if they are large. A repeated
    /// message has the same number, by which the leader of `term` recognizes it. Also forgets finished messages.
    ///
    /// Short retries leave out the proposals. On a narrow link the original is usually only late, and copies would delay
    /// all later messages.
    pub(crate) fn retries(
        &mut self,
        term: Term,
        now: u64,
        retry_ticks: u64,
        are_short: bool,
    ) -> Vec<Message> {
        let run_id = self.run_id;
        let mut messages = Vec::new();
        self.forwarded.retain(|&batch, forwarded| {
            if !forwarded.is_due(now, retry_ticks) {
                return true;
            }
            let mut commands = forwarded.unresolved(run_id, batch, &self.pending);
            if commands.is_empty() {
                return false;
            }
            // A later leader must not get the proposals before `start_term` has shown that they are lost.
            if forwarded.term == term {
                forwarded.sent_at = now;
                if are_short {
                    commands.clear();
                }
                messages.push(Message::Forward { run_id, batch, term, commands });
            }
            true
        });
        messages
    }
}

impl Forwarded {
    fn is_due(&self, now: u64, retry_ticks: u64) -> bool {
        let periods = 1 + self.bytes / BYTES_PER_RETRY_PERIOD;
        now >= self.sent_at + periods * retry_ticks
    }

    /// Returns the proposals of this message that are still pending, and that no later message has taken over. `batch` is the
    /// number of this message.
    fn unresolved(
        &self,
        run_id: u64,
        batch: u64,
        pending: &BTreeMap<u64, Pending>,
    ) -> Vec<EncodedProposal> {
        let in_this_message = Some(Sent { term: self.term, batch: Some(batch) });
        let mut commands = Vec::new();
        for &sequence in &self.sequences {
            let Some(proposal) = pending.get(&sequence) else { continue };
            if proposal.sent == in_this_message {
                let id = ProposalId::new(run_id, sequence);
                commands.push(EncodedProposal { id, command: proposal.command.clone() });
            }
        }
        commands
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(sequences: &[u64]) -> Proposals {
        let mut proposals = Proposals::new(7);
        for &sequence in sequences {
            proposals.add(sequence, Bytes::from_static(b"x"), 100);
        }
        proposals
    }

    fn sequences(commands: &[EncodedProposal]) -> Vec<u64> {
        commands.iter().map(|proposed| proposed.id.sequence).collect()
    }

    /// Takes all waiting proposals for a message to the leader. Returns the number of the message,
    /// and the proposals.
    fn forward(proposals: &mut Proposals, term: u64, now: u64) -> (u64, Vec<EncodedProposal>) {
        number_and_commands(proposals.take_for_forward(Term(term), now, usize::MAX))
    }

    fn number_and_commands(forward: Message) -> (u64, Vec<EncodedProposal>) {
        let Message::Forward { batch, commands, .. } = forward else { unreachable!() };
        (batch, commands)
    }

    #[test]
    fn later_term_makes_lost_proposals_wait_again() {
        let mut proposals = with(&[1, 2, 3]);
        let taken = proposals.take_for_append(Term(4), usize::MAX);
        proposals.resolve(taken[0].id);
        proposals.start_term(Term(4));
        assert!(!proposals.has_waiting());
        proposals.start_term(Term(5));
        assert_eq!(sequences(&proposals.take_for_append(Term(5), usize::MAX)), [2, 3]);
    }

    #[test]
    fn proposal_that_a_faulty_leader_commits_in_a_later_term_is_not_sent_again() {
        let mut proposals = with(&[1, 2]);
        let (_, forwarded) = forward(&mut proposals, 4, 0);
        proposals.start_term(Term(5));
        proposals.resolve(forwarded[0].id);
        assert_eq!(sequences(&proposals.take_for_append(Term(5), usize::MAX)), [2]);
    }

    #[test]
    fn proposals_of_the_new_leader_do_not_wait_again() {
        let mut proposals = with(&[1]);
        proposals.take_for_forward(Term(5), 0, usize::MAX);
        proposals.start_term(Term(5));
        assert!(!proposals.has_waiting());
    }

    #[test]
    fn retry_of_a_forward_keeps_its_number() {
        let mut proposals = with(&[1, 2]);
        let (first, commands) = forward(&mut proposals, 1, 10);
        assert!(proposals.retries(Term(1), 12, 3, false).is_empty());
        proposals.resolve(commands[0].id);
        let (again, left) = number_and_commands(proposals.retries(Term(1), 13, 3, false).remove(0));
        assert_eq!((again, sequences(&left)), (first, vec![2]));
        assert!(proposals.retries(Term(2), 20, 3, false).is_empty(), "the forward names term 1");
        proposals.resolve(commands[1].id);
        assert!(proposals.retries(Term(1), 30, 3, false).is_empty());
        assert!(proposals.forwarded.is_empty());
    }

    #[test]
    fn expired_proposal_reports_whether_it_was_sent() {
        let mut proposals = with(&[1]);
        proposals.take_for_forward(Term(1), 0, usize::MAX);
        proposals.add(2, Bytes::new(), 100);
        assert_eq!(proposals.tick(99), []);
        let sent = Expired { sequence: 1, may_be_applied: true };
        let waiting = Expired { sequence: 2, may_be_applied: false };
        assert_eq!(proposals.tick(100), [sent, waiting]);
        assert!(!proposals.has_waiting());
    }

    #[test]
    fn refusal_has_no_effect_after_a_later_leader_got_the_proposal() {
        let mut proposals = with(&[1]);
        let (first, _) = forward(&mut proposals, 1, 0);
        proposals.refuse_forward(first);
        proposals.start_term(Term(2));
        proposals.take_for_forward(Term(2), 0, usize::MAX);
        assert_eq!(proposals.tick(1), []);
        assert!(!proposals.has_waiting(), "the proposal could be applied twice");
    }

    #[test]
    fn refused_proposals_wait_again_only_once() {
        let mut proposals = with(&[1]);
        let (first, _) = forward(&mut proposals, 1, 0);
        proposals.refuse_forward(first);
        assert!(!proposals.has_waiting(), "the retry waits for the next tick");
        assert_eq!(proposals.tick(1), []);
        assert!(proposals.has_waiting());
        let (second, _) = forward(&mut proposals, 1, 1);
        proposals.refuse_forward(first);
        assert_eq!(proposals.tick(2), []);
        assert!(!proposals.has_waiting(), "a late refusal of an old forward has no effect");
        assert_ne!(first, second);
    }

    #[test]
    fn large_forward_waits_longer_for_its_retry() {
        let mut proposals = Proposals::new(7);
        proposals.add(1, vec![0; 10 << 20].into(), 100);
        forward(&mut proposals, 1, 0);
        assert!(proposals.retries(Term(1), 17, 3, false).is_empty());
        assert_eq!(proposals.retries(Term(1), 18, 3, false).len(), 1);
    }
}
