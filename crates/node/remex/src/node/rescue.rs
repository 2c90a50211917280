//! Decides what a node does about damage that no other voter can repair.

use remex_input::lookup::Need;
use remex_replica::{Damage, Damaged, Step};

use crate::OpenError;
use crate::disk::peer_marks::PeerMarks;
use crate::disk::quarantine::{describe_failure, salvage_hint};
use crate::disk::random;
use crate::node::repair::{self, LOG_TARGET};
use crate::replica::rebuild::{self, Rebuild};
use crate::replica::recovery::RecoveryParameters;
use crate::requests::context::NodeContext;

/// Lets the only voter repair its data from its own files. Returns `None` if other members must help. Blocks the thread.
pub(super) fn run(node_context: &NodeContext, damage: &Damage) -> Result<Option<Step>, OpenError> {
    let NodeContext { config, directory, local, .. } = node_context;
    // Data that seems to be lost may be intact on a disk that is not mounted.
    directory.data_dirs().check_files(Need::Write)?;
    let Some(joined) = local.identity.joined_cluster() else { return Ok(None) };
    let parameters = RecoveryParameters {
        config,
        space: node_context.space_options,
        directory,
        cluster: joined.cluster,
        node: local.member().id,
        initial_members: &joined.members,
        has_log: local.identity.has_log(),
        run_id: random::id()?,
    };
    let has_addresses = !repair::addresses(node_context).is_empty();
    if has_addresses && (damage.part == Damaged::RolledBack || !parameters.was_only_voter()) {
        return Ok(None);
    }
    tracing::error!(
        target: LOG_TARGET,
        cause = damage.part.as_str(), %damage,
        "data of this node is damaged; trying to rebuild the data from its own files"
    );
    let message = match rebuild::run(&parameters) {
        Ok(Rebuild::Done) => {
            node_context.measurements.repairs(damage.part).add();
            tracing::warn!(
                target: LOG_TARGET,
                "rebuilt the data without a loss, and moved the damaged files to the folder `set-aside`; check the disk"
            );
            return Ok(Some(Step::Run));
        }
        Ok(Rebuild::FoundCopy) => {
            tracing::warn!(
                target: LOG_TARGET,
                "an older copy was written over the data directory, as in a rollback of kubeadm; \
                 continuing with that copy, and moved the later writes to the folder `set-aside`"
            );
            return Ok(Some(Step::Run));
        }
        Ok(Rebuild::NotNeeded) => format!(
            "{damage}. A second read found all files intact, and nothing was changed; check the \
             memory and the disk, and start the node again"
        ),
        Ok(Rebuild::Impossible) => format!(
            "this node cannot repair its damaged data without a loss, and knows no other voter: \
             {damage}. Nothing was changed; {}",
            salvage_hint(directory.path())
        ),
        Err(error) => format!(
            "{damage}. The repair needs disk space for a copy of the data, and has failed: {}. \
             No data was deleted; remove the cause, and start the node again",
            describe_failure(directory.path(), &error)
        ),
    };
    // A learner can send a snapshot, but cannot admit a node with a new id. Without the file `members`, any node may exist.
    let may_get_help = match PeerMarks::read(directory).membership.len() {
        0 => true,
        1 => false,
        _ => damage.part == Damaged::Engine,
    };
    if has_addresses && may_get_help {
        tracing::error!(target: LOG_TARGET, reason = %message, "cannot rebuild the data; contacting the other nodes");
        return Ok(None);
    }
    Err(OpenError::Recovery(message))
}
