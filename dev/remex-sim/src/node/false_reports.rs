//! Reports of a faulty member, which contain positions that this member cannot know.

use remex_consensus::{Mark, Marks, Message, RolledBack};
use remex_model::{Encoder, Index, NodeId, Term};
use remex_replica::{Input, PeerClaim, PeerRefusal};

use super::running::Running;
use crate::codec;
use crate::environment::Environment;
use crate::violation::{BrokenInvariant, NodeError};

/// No log has so many entries, and no cluster so many terms.
const HUGE: u64 = 1 << 62;

impl Running {
    /// Handles a false report of a member that is not the leader. The report is about the disks of
    /// members, the log of this node, or the disk of this node.
    pub(super) fn receive_false_report(&mut self, env: &mut Environment) -> Result<(), NodeError> {
        let PeerClaim { id, term, last_index, .. } = self.claim();
        let (core, leader) = (self.core(), self.core().leadership().leader);
        let members: Vec<_> = core.membership().members().map(|(member, _)| member.id).collect();
        let is_faulty = |member: &&NodeId| **member != id && Some(**member) != leader;
        let Some(&faulty) = members.iter().find(is_faulty) else { return Ok(()) };
        let mark = |term, index| Mark { term: Term(term), index: Index(index) };
        // A lagging member has not synced the last applied entry of this node.
        let reports = [mark(1, HUGE), mark(HUGE, 1), mark(1, core.applied().get())];
        let mut report = env.rng.pick(&reports);
        match env.rng.below(3) {
            0 => {
                let about = env.rng.pick(&members);
                self.learn_marks(faulty, &Marks::from_iter([(about, report)]), env);
            }
            1 => {
                let message = acknowledge(faulty, id, term)?;
                self.process.push_input(Input::Message { from: faulty, message }, env);
            }
            _ => {
                if leader.is_some() {
                    report = Mark { term, index: last_index.next() };
                }
                let found = Mark { term, index: last_index };
                let refusal = PeerRefusal::RolledBack(RolledBack { node: id, mark: report, found });
                self.refused(faulty, refusal, env)?;
            }
        }
        Ok(())
    }
}

/// Returns an acknowledgement for entries that do not exist.
fn acknowledge(from: NodeId, to: NodeId, term: Term) -> Result<Message, BrokenInvariant> {
    // The types of a Raft message and of an acknowledgement.
    let mut out = vec![1, 2];
    let mut encoder = Encoder::new(&mut out);
    // The fields after the term are: log term, index, commit, and the term of the commit.
    for number in [from.get(), to.get(), term.get(), 0, HUGE, 0, 0] {
        encoder.u64(number);
    }
    encoder.bool(false);
    encoder.u64(0);
    encoder.bytes(b"");
    encoder.count(0);
    codec::decode(&out.into(), Message::decode)
}
