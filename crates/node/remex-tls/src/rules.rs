//! Decides which certificates of a trusted CA belong to nodes.

use std::path::{Path, PathBuf};

use remex_input::hint::NodeOption::PeerAdvertise;
use rustls::pki_types::CertificateDer;

use crate::certificate::is_valid_for;
use crate::{Error, ForeignRules, Kind, Subject};

/// How a node recognizes the certificates of nodes.
#[derive(Clone, Debug)]
pub(crate) enum Rules {
    /// Each node has its own certificate, with the subject `/OU=remex-node/CN=NAME`.
    Own,
    /// Every node may also use a certificate that is valid for the host of this node. The host identifies the
    /// certificate across renewals, which change its key and reach the nodes at different times.
    Shared { host: String },
    /// The certificates were made for etcd.
    Foreign(ForeignRules),
}

impl Rules {
    pub(crate) fn foreign(&self) -> Option<&ForeignRules> {
        match self {
            Self::Own | Self::Shared { .. } => None,
            Self::Foreign(rules) => Some(rules),
        }
    }

    pub(crate) fn client_identity(&self) -> Option<&(PathBuf, PathBuf)> {
        self.foreign()?.client_identity.as_ref()
    }

    /// Returns whether every node may use this certificate.
    pub(crate) fn is_shared(&self, der: &CertificateDer<'_>) -> bool {
        match self {
            Self::Own => false,
            Self::Shared { host } => is_valid_for(der, host),
            Self::Foreign(_) => true,
        }
    }

    /// Checks that the other nodes will recognize the certificate of this node.
    pub(crate) fn check_own(
        &self,
        file: &Path,
        der: &CertificateDer<'_>,
        subject: &Subject,
    ) -> Result<(), Error> {
        let file = file.display();
        match self {
            Self::Own if subject.kind != Kind::Node => Err(Error::new(format!(
                "{file} is not a node certificate, which has the subject /OU=remex-node/CN=NAME and is not a CA; \
                 in a file with several certificates, it must be the first one; if all nodes have this certificate, \
                 add --shared-cert"
            ))),
            Self::Shared { host } if !is_valid_for(der, host) => Err(Error::new(format!(
                "{file} is not valid for {host}, the host of this node in {PeerAdvertise}, but \
                 for [{}]; issue it again with the hosts of all nodes, or with a wildcard for \
                 them",
                subject.hosts.join(", ")
            ))),
            Self::Own | Self::Shared { .. } | Self::Foreign(_) => Ok(()),
        }
    }
}
