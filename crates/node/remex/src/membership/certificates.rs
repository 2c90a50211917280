//! Creates join tokens, and the certificates of nodes that have a token. A member without the key of the CA passes
//! these requests to the other members.

use std::sync::Arc;

use remex_input::hint::NodeOption::{Name, SecurityTransition};
use remex_model::{Error, ErrorCode, check_node_name};
use remex_tls::{Authority, JoinToken, Subject, VALIDITY};

use super::local::LocalNode;
use crate::Security;
use crate::peers::cluster::Cluster;
use crate::peers::protocol::ca_request::CaRequest;
use crate::peers::protocol::client::send_request;
use crate::peers::protocol::handshake::Handshake;
use crate::peers::protocol::request::PeerRequest;
use crate::peers::protocol::response::PeerResponse;
use crate::shared::rules::NodeRules;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::membership_service::certificates";

#[derive(Debug)]
pub(crate) struct CertificateIssuer {
    local: Arc<LocalNode>,
    rules: Arc<NodeRules>,
}

impl CertificateIssuer {
    pub(crate) fn new(local: Arc<LocalNode>, rules: Arc<NodeRules>) -> Self {
        Self { local, rules }
    }

    /// Carries out a request on this node, or on another member that has the key of the CA.
    pub(crate) async fn request(&self, request: CaRequest) -> Result<PeerResponse, Error> {
        if self.local.security.tls.is_none() {
            return Err(Error::new(ErrorCode::Conflict, "join tokens need a cluster with TLS")
                .hint("without TLS, a node joins without a token; for the TLS of `remex serve`, see: remex cert --help"));
        }
        if self.local.security.transition && matches!(request, CaRequest::CreateToken { .. }) {
            let detail = "this node creates no join tokens while it accepts clients without TLS";
            return Err(Error::new(ErrorCode::Conflict, detail)
                .hint(format!("restart the node without {SecurityTransition}")));
        }
        let replica = self.local.running_replica().ok_or_else(unavailable)?;
        let cluster = &replica.cluster;
        let failure = match self.authority() {
            Ok(Some(authority)) => return self.carry_out(&authority, cluster, request),
            // A stranger can request a certificate, and must not learn the names of files.
            Err(error) if matches!(request, CaRequest::CreateToken { .. }) => {
                Error::new(ErrorCode::Conflict, error.to_string())
                    .hint("to list the files of the CA, run: remex cert --help")
            }
            _ if self.local.security.tls.as_ref().is_some_and(|tls| tls.is_foreign()) => unavailable()
                .hint("with the options of etcd, a node joins with --peer-cert-file or --peer-auto-tls instead of a token"),
            Ok(None) | Err(_) => unavailable(),
        };
        // A token must never travel without encryption.
        let only_tls = Security { transition: false, ..self.local.security.clone() };
        let (request, limit) = (PeerRequest::Ca(request), self.local.timeouts.request);
        for peer in cluster.peers().values() {
            if peer.is_provisional() || !cluster.is_alive(peer) {
                continue;
            }
            let (member, handshake) = (peer.info().member, self.local.handshake());
            let address = &member.peer_address;
            match send_request(&only_tls, &handshake, address, Some(&member), &request, limit).await
            {
                Ok((_, PeerResponse::Error(error))) if error.code == ErrorCode::NotReady => {}
                Ok((_, PeerResponse::Error(error))) => return Err(error),
                Ok((_, response)) => return Ok(response),
                Err(reason) => {
                    tracing::debug!(
                        target: LOG_TARGET,
                        member = %member.name, %reason, "member did not respond to a request for the CA"
                    )
                }
            }
        }
        Err(failure)
    }

    /// Handles a request that another member has passed on. The listener has verified the certificate of the sender.
    pub(crate) fn handle_forwarded(
        &self,
        from: &Handshake,
        request: CaRequest,
    ) -> Result<PeerResponse, Error> {
        let replica = self.local.running_replica().ok_or_else(unavailable)?;
        let membership = replica.cluster.membership();
        if membership.get(from.node.id).is_none_or(|(member, _)| member.name != from.node.name) {
            return Err(unavailable());
        }
        let authority = self.authority().ok().flatten().ok_or_else(unavailable)?;
        self.carry_out(&authority, &replica.cluster, request)
    }

    fn carry_out(
        &self,
        authority: &Authority,
        cluster: &Cluster,
        request: CaRequest,
    ) -> Result<PeerResponse, Error> {
        // Without users, every client can create a join token. So enabling users makes these tokens invalid.
        let has_users = u8::from(self.rules.get().is_enabled);
        let scope = &[&cluster.id.get().to_le_bytes()[..], &[has_users]].concat();
        let (token, name, hosts, public_key) = match request {
            // Otherwise a stolen certificate of the old CA could get a token of the new CA.
            CaRequest::CreateToken { .. } if authority.has_others() => {
                let detail = "the cluster creates no join tokens while it trusts several CAs";
                return Err(Error::new(ErrorCode::Conflict, detail)
                    .hint("complete the replacement of the CA: remex cert rotate drop-ca"));
            }
            CaRequest::CreateToken { ttl_s } => {
                tracing::info!(target: LOG_TARGET, ttl_s, "created a join token");
                return Ok(PeerResponse::JoinToken(JoinToken::create(authority, scope, ttl_s)));
            }
            CaRequest::Sign { token, name, hosts, public_key } => (token, name, hosts, public_key),
        };
        let invalid = |detail: String| Error::new(ErrorCode::BadRequest, detail);
        if !token.is_valid(authority, scope) {
            let detail =
                "the join token is invalid, has expired, or is older than `remex auth enable`";
            return Err(invalid(detail.to_owned()));
        }
        check_node_name(&name).map_err(invalid)?;
        let membership = cluster.membership();
        // Without a leader, this node may not know all members.
        if cluster.leader().is_none() || membership.is_empty() {
            return Err(unavailable());
        }
        // A stopped member may have lost its certificate with its disk. The leader checks again that the member is
        // stopped, before the new node replaces it.
        if let Some((member, _)) = membership.named(&name) {
            let is_alive = cluster.peers().get(&member.id).is_some_and(|it| cluster.is_alive(it));
            if is_alive || member.id == cluster.local_member.id {
                let detail = format!("the cluster already has a member {name}, which is running");
                return Err(Error::new(ErrorCode::MemberExists, detail)
                    .hint(format!("choose another {Name}; to replace the member, stop it first")));
            }
            if !cluster.has_observed_peers() {
                let detail = format!("the cluster does not know yet whether {name} is running");
                return Err(Error::new(ErrorCode::NotReady, detail).retry_after(1000));
            }
        }
        let subject = Subject::node(&name, hosts);
        let certificate = authority.sign(&subject, &public_key, VALIDITY);
        let certificate = certificate.map_err(|error| invalid(error.to_string()))?;
        tracing::info!(
            target: LOG_TARGET,
            node = %name, hosts = %subject.hosts.join(","), "issued a certificate for a join token"
        );
        if let Some(tls) = &self.local.security.tls
            && let Err(error) = tls.files().record_joined(&name, &certificate)
        {
            tracing::warn!(
                target: LOG_TARGET,
                %error, "cannot record the new node beside the CA; `remex cert rotate` will omit this node"
            );
        }
        Ok(PeerResponse::Certificate(certificate))
    }

    fn authority(&self) -> Result<Option<Authority>, remex_tls::Error> {
        self.local.security.tls.as_ref().map_or(Ok(None), |tls| tls.try_authority())
    }
}

/// Strangers can receive this error, so it contains no names.
fn unavailable() -> Error {
    Error::new(ErrorCode::NotReady, "no running member has both a leader and the key of the CA")
        .hint("copy ca.key into the --tls directory of one member")
        .retry_after(1000)
}
