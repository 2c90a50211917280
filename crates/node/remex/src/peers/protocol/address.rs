//! Refuses nodes whose certificates are for another address, if the certificates were made for etcd.
//!
//! Releases up to 0.5 have admitted such members, and an upgrade must not split their cluster. So the members that a node knows
//! at its first start with this check are *exempt*, each until its certificate has matched once. A new or adopted cluster has
//! no exemptions. A node that joins later learns those in use from the members to which it connects.

use std::io;

use remex_model::Member;
use remex_tls::{Exemptions, Link, Location, Mismatch, Stream, Verified};
use tokio::sync::watch;

use super::handshake::Handshake;
use super::refusal::{Refusal, RefusalCode};
use crate::Security;

pub(crate) const REMEDY: &str = "issue a certificate for that address, or start all members with --peer-skip-client-san-verification";

impl Security {
    /// Returns `None` if this node checks no addresses.
    pub(crate) fn exemptions(&self) -> Option<&watch::Sender<Exemptions>> {
        self.tls.as_ref()?.exemptions()
    }
}

pub(crate) fn link(member: &Member, is_incoming: bool) -> Link {
    Link { id: member.id.get(), incarnation: member.incarnation.get(), is_incoming }
}

/// The comparison of the certificate at the other end of one connection with its address.
#[derive(Default)]
pub(crate) struct AddressCheck<'a> {
    /// `None` if nothing was compared.
    exemptions: Option<&'a watch::Sender<Exemptions>>,
    is_incoming: bool,
    mismatch: Option<Mismatch>,
}

impl<'a> AddressCheck<'a> {
    /// `dialed` is the peer address to which this node has connected, or `None` for an incoming connection.
    pub(crate) async fn run(
        security: &'a Security,
        stream: &Stream,
        certificate: Option<&Verified>,
        dialed: Option<&str>,
    ) -> io::Result<Self> {
        let Some(exemptions) = security.exemptions() else { return Ok(Self::default()) };
        let Some(certificate) = certificate else { return Ok(Self::default()) };
        let location = Location { ip: stream.remote_address()?.ip(), dialed };
        let mismatch = certificate.check_address(location).await.err();
        Ok(Self { exemptions: Some(exemptions), is_incoming: dialed.is_none(), mismatch })
    }

    /// Refuses a mismatch, even that of an exempt member.
    pub(crate) fn require_match(&self) -> Result<(), Refusal> {
        let Some(reason) = &self.mismatch else { return Ok(()) };
        Err(Refusal::new(RefusalCode::Other, format!("{reason}; {REMEDY}")))
    }

    /// Refuses a mismatch before the other node has named itself, unless it may be an exempt member.
    pub(super) fn admit_unnamed(&self) -> Result<(), Refusal> {
        let Some(exemptions) = self.exemptions else { return Ok(()) };
        let may_be_exempt =
            exemptions.borrow().links().any(|it| it.is_incoming == self.is_incoming);
        if may_be_exempt { Ok(()) } else { self.require_match() }
    }

    /// Refuses a mismatch unless the node is exempt, and updates the exemptions.
    pub(crate) fn admit(&self, remote: &Handshake) -> Result<(), Refusal> {
        let Some(exemptions) = self.exemptions else { return Ok(()) };
        let link = link(&remote.node, self.is_incoming);
        if let Some(mismatch) = &self.mismatch
            && !exemptions.borrow().allow(link, mismatch)
        {
            return self.require_match();
        }
        let is_news = exemptions.send_if_modified(|all| all.record(link, self.mismatch.clone()));
        if is_news && let Some(reason) = &self.mismatch {
            tracing::warn!(
                member = %remote.node.name, %reason,
                "an existing member stays connected, although etcd would refuse it; {REMEDY}"
            );
        }
        // Only a node that has proved the address at which this node has contacted it may exempt others.
        if !self.is_incoming && self.mismatch.is_none() {
            for link in remote.exemptions.links() {
                exemptions.send_if_modified(|all| all.grant(link));
            }
        }
        Ok(())
    }

    /// Adds the exemptions in use to the handshake with which this node replies.
    pub(crate) fn complete(&self, mut reply: Handshake) -> Handshake {
        if let Some(exemptions) = self.exemptions {
            for (link, _) in exemptions.borrow().in_use() {
                reply.exemptions.grant(link);
            }
        }
        reply
    }
}
