//! Check: the response to a write matches the receipt of the write in the replicated state.

use std::collections::BTreeMap;

use bytes::Bytes;
use remex_command::{Applied, Batch, Index, NodeId, ProposalId, Receipt, Revision};
use xxhash_rust::xxh3::xxh3_64;

use crate::violation::CheckResult;

/// Maps the hash of each command to its receipts on the first node that applied it. A command that
/// was proposed several times has several receipts.
#[derive(Debug, Default)]
pub(crate) struct AcknowledgedWrites(BTreeMap<u64, Vec<(Index, bool, Revision)>>);

impl AcknowledgedWrites {
    pub(crate) fn applied(
        &mut self,
        index: Index,
        batch: &Batch,
        receipts: &[(ProposalId, Receipt)],
    ) {
        for (proposed, (_, receipt)) in batch.commands.iter().zip(receipts) {
            let (written, revision) = summary(receipt);
            let known = self.0.entry(xxh3_64(&proposed.command)).or_default();
            known.push((index, written, revision));
        }
    }

    /// Checks a response that a node sends to a client. The node has applied all entries up to
    /// `applied`.
    pub(crate) fn check(
        &self,
        node: NodeId,
        command: &Bytes,
        receipt: &Receipt,
        applied: Index,
    ) -> CheckResult {
        let (written, revision) = summary(receipt);
        let known = self.0.get(&xxh3_64(command)).map_or(&[][..], Vec::as_slice);
        let is_known = known.iter().any(|&(index, its_written, its_revision)| {
            index <= applied && (its_written, its_revision) == (written, revision)
        });
        ensure!(
            is_known,
            "acknowledged_writes",
            "node {node} at entry {applied} responds with {receipt:?}; the command had the receipts {known:?}"
        );
        Ok(())
    }
}

fn summary(receipt: &Receipt) -> (bool, Revision) {
    (!matches!(receipt.applied, Applied::Declined(_)), receipt.revision)
}
