//! The proposals of this node's clients, until this node has applied them or they time out.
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

/// A message with proposals gets one more period before its retry for each such size. An early copy would delay the original.
const BYTES_PER_RETRY_PERIOD: u64 = 2 << 20;

/// The term of the leader that received a proposal. `batch` is the number of the message to this
/// leader, or `None` if this node was the leader itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Sent {
    term: Term,
    batch: Option<u64>,
}

#[derive(Debug)]
struct Pending {
    command: Bytes,
    expires: u64,
    /// The last leader that received the proposal. If that leader has failed, the proposal waits
    /// for the next one.
    sent: Option<Sent>,
}

#[derive(Debug)]
struct Forwarded {
    term: Term,
    sent: u64,
    /// Size of the commands.
    bytes: u64,
    sequences: Vec<u64>,
}

/// The unresolved proposals of this run.
#[derive(Debug, Default)]
pub(crate) struct Proposals {
    run_id: u64,
    pending: BTreeMap<u64, Pending>,
    /// Proposals that must be sent to a leader.
    waiting: BTreeSet<u64>,
    /// Proposals that the leader refused, each with the number of the message that contained it.
    /// They are sent again only after the next tick. Otherwise, a leader that is transferring its
    /// leadership would get them in a loop.
    refused: Vec<(u64, u64)>,
    /// Messages to the leader with proposals that are not applied yet, by message number.
    forwarded: BTreeMap<u64, Forwarded>,
    last_batch: u64,
    /// The highest term of an applied entry.
    applied_term: Term,
}

impl Proposals {
    pub(crate) fn new(run_id: u64) -> Self {
        Self { run_id, ..Self::default() }
    }

    pub(crate) fn add(&mut self, sequence: u64, command: Bytes, expires: u64) {
        let pending = Pending { command, expires, sent: None };
        let before = self.pending.insert(sequence, pending);
        assert!(before.is_none(), "sequences are unique within a run");
        self.waiting.insert(sequence);
    }

    /// Number of proposals in memory, and of messages that forwarded them to the leader.
    pub(crate) fn unfinished(&self) -> usize {
        self.pending.len() + self.waiting.len() + self.refused.len() + self.forwarded.len()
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
        self.forwarded.insert(batch, Forwarded { term, sent: now, bytes, sequences });
        Message::Forward { run_id: self.run_id, batch, term, commands }
    }

    fn take(&mut self, sent: Sent, bytes_max: usize) -> Vec<EncodedProposal> {
        let mut bytes = 0;
        let mut taken = Vec::new();
        while let Some(&sequence) = self.waiting.first() {
            let pending = self.pending.get_mut(&sequence).expect("waiting proposals are pending");
            bytes += pending.command.len() + 20;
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

    /// Makes proposals wait again after the log rejected them.
    pub(crate) fn return_to_waiting(&mut self, proposals: &[EncodedProposal]) {
        for proposed in proposals {
            self.waiting.insert(proposed.id.sequence);
        }
    }

    /// Handles the response of a leader that has refused a message with proposals.
    pub(crate) fn refuse_forward(&mut self, batch: u64) {
        let Some(forwarded) = self.forwarded.remove(&batch) else { return };
        for sequence in forwarded.sequences {
            self.refused.push((sequence, batch));
        }
    }

    /// Makes refused proposals wait again, unless a later leader has received them.
    fn retry_refused(&mut self) {
        for (sequence, batch) in std::mem::take(&mut self.refused) {
            let sent = self.pending.get(&sequence).and_then(|pending| pending.sent);
            if sent.is_some_and(|sent| sent.batch == Some(batch)) {
                self.waiting.insert(sequence);
            }
        }
    }

    /// Handles the first entry of a new term. Proposals that an earlier leader received are lost
    /// now, so they wait again.
    pub(crate) fn start_term(&mut self, term: Term) {
        if std::mem::replace(&mut self.applied_term, term) == term {
            return;
        }
        let is_lost = |pending: &Pending| pending.sent.is_some_and(|sent| sent.term < term);
        let lost = self.pending.iter().filter(|(_, pending)| is_lost(pending));
        self.waiting.extend(lost.map(|(&sequence, _)| sequence));
        self.forwarded.retain(|_, forwarded| forwarded.term >= term);
    }

    /// Removes a proposal because its entry is applied next.
    pub(crate) fn resolve(&mut self, id: ProposalId) {
        if id.run_id() == self.run_id {
            self.pending.remove(&id.sequence);
            // It only waits if a faulty leader has refused it, or has committed it in a later term.
            self.waiting.remove(&id.sequence);
        }
    }

    /// Removes the proposals that have timed out. Returns the sequence of each, and whether it may
    /// still be applied. Refused proposals may be sent again.
    pub(crate) fn tick(&mut self, now: u64) -> Vec<(u64, bool)> {
        self.retry_refused();
        let expired = self.pending.extract_if(.., |_, pending| pending.expires <= now);
        expired.map(|(sequence, _)| (sequence, !self.waiting.remove(&sequence))).collect()
    }

    /// Returns the messages with proposals to which the leader of `term` has not responded for
    /// `retry_ticks`, or for longer if they are large. A repeated message has the same number.
    pub(crate) fn retries(&mut self, term: Term, now: u64, retry_ticks: u64) -> Vec<Message> {
        let (run_id, pending) = (self.run_id, &self.pending);
        let mut again = Vec::new();
        self.forwarded.retain(|&batch, forwarded| {
            let periods = 1 + forwarded.bytes / BYTES_PER_RETRY_PERIOD;
            if now < forwarded.sent + periods * retry_ticks {
                return true;
            }
            let sent = Some(Sent { term: forwarded.term, batch: Some(batch) });
            let commands: Vec<EncodedProposal> = forwarded
                .sequences
                .iter()
                .filter_map(|&sequence| {
                    let pending = pending.get(&sequence).filter(|found| found.sent == sent)?;
                    let id = ProposalId::new(run_id, sequence);
                    Some(EncodedProposal { id, command: pending.command.clone() })
                })
                .collect();
            if commands.is_empty() {
                return false;
            }
            if forwarded.term == term {
                forwarded.sent = now;
                again.push(Message::Forward { run_id, batch, term, commands });
            }
            true
        });
        again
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
        assert!(proposals.retries(Term(1), 12, 3).is_empty());
        proposals.resolve(commands[0].id);
        let (again, left) = number_and_commands(proposals.retries(Term(1), 13, 3).remove(0));
        assert_eq!((again, sequences(&left)), (first, vec![2]));
        assert!(proposals.retries(Term(2), 20, 3).is_empty(), "the forward names term 1");
        proposals.resolve(commands[1].id);
        assert!(proposals.retries(Term(1), 30, 3).is_empty());
        assert!(proposals.forwarded.is_empty());
    }

    #[test]
    fn expired_proposal_reports_whether_it_was_sent() {
        let mut proposals = with(&[1]);
        proposals.take_for_forward(Term(1), 0, usize::MAX);
        proposals.add(2, Bytes::new(), 100);
        assert_eq!(proposals.tick(99), []);
        assert_eq!(proposals.tick(100), [(1, true), (2, false)]);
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
        assert!(proposals.retries(Term(1), 17, 3).is_empty());
        assert_eq!(proposals.retries(Term(1), 18, 3).len(), 1);
    }
}
