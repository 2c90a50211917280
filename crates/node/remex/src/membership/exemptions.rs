//! Keeps the exemptions from the [check of addresses](crate::peers::protocol::address) across restarts.

use std::sync::Arc;

use remex_model::{Membership, NodeId};
use remex_tls::Exemptions;

use super::local::LocalNode;
use crate::OpenError;
use crate::disk::exemptions;
use crate::disk::identity::Phase;
use crate::disk::peer_marks::PeerMarks;
use crate::peers::protocol::address::link;

/// Loads the exemptions before the node accepts connections.
pub(crate) fn load(local: &LocalNode) -> Result<(), OpenError> {
    let Some(current) = local.security.exemptions() else {
        // Members can join unchecked now, so the next start with the check counts as the first one.
        return exemptions::remove(local.directory.path());
    };
    let membership = PeerMarks::read(&local.directory).membership;
    let stored = exemptions::read(local.directory.path())?;
    let mut loaded = stored.unwrap_or_else(|| exempt_known_members(local, &membership));
    loaded.retain(|link| !membership.was_removed(NodeId(link.id)));
    store(local, &loaded);
    current.send_replace(loaded);
    Ok(())
}

fn exempt_known_members(local: &LocalNode, membership: &Membership) -> Exemptions {
    let mut exemptions = Exemptions::default();
    let Phase::Member { initial_members, .. } = local.identity.phase() else { return exemptions };
    // The copy of the membership can be missing after a crash.
    let mut known = if membership.is_empty() { initial_members } else { Vec::new() };
    known.extend(membership.members().map(|(member, _)| member.clone()));
    known.extend(local.identity.claims());
    let own = local.member().id;
    // At the first start after an adoption, all members of the copy are pending, so none becomes exempt.
    for member in known.iter().filter(|it| it.id != own && !it.is_pending()) {
        exemptions.grant(link(member, true));
        exemptions.grant(link(member, false));
    }
    exemptions
}

/// Stores each change. Never returns.
pub(crate) async fn store_changes(local: Arc<LocalNode>) {
    let Some(current) = local.security.exemptions() else { return std::future::pending().await };
    let mut changes = current.subscribe();
    // Members may have connected since `load`.
    changes.mark_changed();
    while changes.changed().await.is_ok() {
        let changed = changes.borrow_and_update().clone();
        let local = Arc::clone(&local);
        tokio::task::spawn_blocking(move || store(&local, &changed)).await.ok();
    }
}

/// A full disk must not stop the node.
fn store(local: &LocalNode, exemptions: &Exemptions) {
    if let Err(error) = exemptions::write(&local.directory, exemptions) {
        tracing::warn!(
            %error,
            "cannot store which members may have a certificate for another address; the next start tries again"
        );
    }
}
