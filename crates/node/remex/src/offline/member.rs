//! The name and the address that a data directory has stored for its node.

use std::path::Path;
use std::sync::Arc;

use remex_model::{Member, Membership};

use crate::disk::data_directory::{Directory, read_identity};
use crate::disk::identity::{Identity, Phase};
use crate::disk::peer_marks::PeerMarks;
use crate::disk::placement;
use crate::{Config, OpenError};

/// Returns the last known membership, and the entry of this node in it. Takes no lock, so the node may be running.
pub fn last_membership(data_dir: &Path) -> Option<(Member, Arc<Membership>)> {
    let Identity { id, phase, .. } = read_identity(&data_dir.join("identity")).ok()??;
    let Phase::Member { initial_members, .. } = phase else { return None };
    let mut membership = PeerMarks::read_unlocked(data_dir).membership;
    if membership.is_empty() && !initial_members.is_empty() {
        membership = Arc::new(Membership::initial(initial_members));
    }
    Some((membership.get(id)?.0.clone(), membership))
}

/// Gives a stopped node the name in its configuration. The leader stores the name once the node connects.
///
/// # Errors
/// Returns an error if the directory is in use or cannot be written.
pub fn rename(config: &Config) -> Result<(), OpenError> {
    let directory = Directory::open_with(&config.data_dir, &placement::configured(config))?;
    let Some(identity) = directory.read_identity()? else { return Ok(()) };
    directory.write_identity(&Identity { name: config.node_name(), ..identity })
}
