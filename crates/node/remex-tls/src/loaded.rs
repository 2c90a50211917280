//! One valid state of the files of a node, with the configurations of the TLS library for it.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::Resumption;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, ConfigBuilder, NamedGroup, ServerConfig, WantsVerifier};

use crate::certificate::parse_x509;
use crate::files::Chain;
use crate::foreign::purpose::Purpose;
use crate::provider::provider;
use crate::rules::Rules;
use crate::verifier::{NodeVerifier, client_builder};
use crate::{
    Certificate, ClientTls, Error, Files, Kind, Subject, failed, foreign, pem, validation,
};

const LOG_TARGET: &str = "remex_tls::node";

/// When the certificates of a node expire, in seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// Expiry of the certificate of the node.
    pub node_s: i64,
    /// Expiry of the CA that has signed the certificate of the node.
    pub ca_s: i64,
}

/// The certificates in the files. A new key always comes with a new certificate.
#[derive(PartialEq, Eq)]
pub(crate) struct Chains {
    pub(crate) own: Chain,
    /// The certificate of [`crate::ForeignRules::client_identity`].
    pub(crate) client: Option<Chain>,
    pub(crate) trusted: Chain,
}

pub(crate) struct Loaded {
    pub(crate) chains: Chains,
    pub(crate) subject: Subject,
    pub(crate) expiry: Expiry,
    /// The file with the certificate of this node that expires first.
    pub(crate) expiring_file: PathBuf,
    client_verifier: Arc<dyn ClientCertVerifier>,
    node_verifier: Arc<NodeVerifier>,
    pub(crate) for_any_client: Arc<ServerConfig>,
    pub(crate) for_known_clients: Arc<ServerConfig>,
    pub(crate) for_peers: Arc<ServerConfig>,
    pub(crate) for_new_nodes: Arc<ServerConfig>,
    pub(crate) to_peers: Arc<ClientConfig>,
    pub(crate) to_client_ports: ClientTls,
}

impl Chains {
    pub(crate) fn read(files: &Files, rules: &Rules) -> Result<Self, Error> {
        let own = pem::read_chain(&files.cert)?;
        let client = rules.client_identity().map(|(cert, _)| pem::read_chain(cert)).transpose()?;
        let trusted = match rules.foreign() {
            Some(_) => pem::read_foreign_cas(&files.cacert)?,
            None => pem::read_chain(&files.cacert)?,
        };
        Ok(Self { own, client, trusted })
    }

    /// Returns the chain with which this node is the server or the client of a connection, and its file.
    pub(crate) fn select<'a>(
        &'a self,
        purpose: Purpose,
        files: &'a Files,
        rules: &'a Rules,
    ) -> (&'a Chain, &'a Path) {
        match (purpose, &self.client, rules.client_identity()) {
            (Purpose::Client, Some(chain), Some((cert, _))) => (chain, cert),
            _ => (&self.own, &files.cert),
        }
    }

    /// Returns when the first certificate of this node expires, and its file.
    fn find_expiry(&self, files: &Files, rules: &Rules) -> Result<(Expiry, PathBuf), Error> {
        let read = |purpose| {
            let (chain, file) = self.select(purpose, files, rules);
            let node_s = Certificate::parse(&chain[0]).map_err(failed(file.display()))?.expires_s;
            let ca_s = ca_expiry(chain, &self.trusted).unwrap_or(node_s);
            Ok::<_, Error>((Expiry { node_s, ca_s }, file))
        };
        let (server, server_file) = read(Purpose::Server)?;
        let (client, client_file) = read(Purpose::Client)?;
        let file = if client.node_s < server.node_s { client_file } else { server_file };
        let node_s = server.node_s.min(client.node_s);
        Ok((Expiry { node_s, ca_s: server.ca_s.min(client.ca_s) }, file.to_owned()))
    }

    /// Reads the key of the port, and checks it together with the certificates.
    fn read_key(&self, files: &Files, rules: &Rules) -> Result<SingleCertAndKey, Error> {
        let Files { cert, key, cacert, .. } = files;
        if let Some(rules) = rules.foreign() {
            let key = foreign::files::certified_key(self.own.clone(), cert, key)?;
            if !rules.accepts_anyone {
                foreign::files::check_trusted(&self.trusted, cacert)?;
            }
            return Ok(key.into());
        }
        let key = validation::certified_key(self.own.clone(), cert, key)?;
        let action = format!("cannot use {} with {}", cert.display(), cacert.display());
        validation::verify(&self.own, &self.trusted, Kind::Node, UnixTime::now())
            .map_err(|error| error.context(action))?;
        if let Some(reason) = check_issuer(&self.own, &self.trusted) {
            let file = cacert.display();
            tracing::warn!(target: LOG_TARGET, %file, %reason, "some clients cannot verify this node");
        }
        Ok(key.into())
    }
}

impl Loaded {
    pub(crate) fn new(chains: Chains, files: &Files, rules: &Rules) -> Result<Self, Error> {
        let own = Certificate::parse(&chains.own[0]).map_err(failed(files.cert.display()))?;
        rules.check_own(&files.cert, &chains.own[0], &own.subject)?;
        let key = Arc::new(chains.read_key(files, rules)?);
        let client_key = match (&chains.client, rules.client_identity()) {
            (Some(chain), Some((cert, key))) => {
                Arc::new(foreign::files::certified_key(chain.clone(), cert, key)?.into())
            }
            _ => Arc::clone(&key),
        };
        let nodes = NodeVerifier::with(&chains.trusted, rules.clone());
        let [optional, required] = nodes.for_clients().map_err(failed(files.cacert.display()))?;
        let to_client_ports = client_builder()
            .with_root_certificates(Arc::clone(&nodes.roots))
            .with_client_cert_resolver(client_key.clone());
        let mut to_peers = Arc::clone(&nodes).builder().with_client_cert_resolver(client_key);
        to_peers.resumption = Resumption::disabled();
        let server = |verifier, protocols| server_config(&key, verifier, protocols, rules);
        let http = ["h2", "http/1.1", "http/1.0"];
        let (expiry, expiring_file) = chains.find_expiry(files, rules)?;
        Ok(Self {
            for_any_client: server(optional, &http[..])?,
            for_known_clients: server(Arc::clone(&required), &http)?,
            for_peers: server(Arc::clone(&required), &[])?,
            for_new_nodes: server(WebPkiClientVerifier::no_client_auth(), &[])?,
            to_peers: Arc::new(to_peers),
            to_client_ports: ClientTls::fixed(to_client_ports),
            chains,
            subject: own.subject,
            expiry,
            expiring_file,
            client_verifier: required,
            node_verifier: nodes,
        })
    }

    /// Returns whether a new connection with this chain at the other end would pass the handshake now.
    pub(crate) fn trusts(&self, chain: &[CertificateDer<'_>], purpose: Purpose) -> bool {
        let [first, rest @ ..] = chain else { return false };
        match purpose {
            Purpose::Server => self.node_verifier.verify(first, rest).is_ok(),
            Purpose::Client => {
                self.client_verifier.verify_client_cert(first, rest, UnixTime::now()).is_ok()
            }
        }
    }
}

/// Returns why programs other than Remex would refuse the CA of a chain.
fn check_issuer(chain: &Chain, trusted: &Chain) -> Option<Error> {
    let last = parse_x509(chain.last()?).ok()?;
    let mut cas = trusted.iter().filter_map(|der| parse_x509(der).ok());
    validation::check_ca(&cas.find(|ca| ca.subject().as_raw() == last.issuer().as_raw())?).err()
}

/// Returns the earliest expiry of the intermediate certificates and the CA of a chain.
fn ca_expiry(chain: &Chain, trusted: &Chain) -> Option<i64> {
    let issuer = Certificate::parse(chain.last()?).ok()?.issuer;
    let roots = trusted.iter().filter_map(|der| Certificate::parse(der).ok());
    let root_s = roots.filter(|it| it.subject.name == issuer).map(|it| it.expires_s).max();
    let intermediates = chain[1..].iter().filter_map(|der| Certificate::parse(der).ok());
    intermediates.map(|it| it.expires_s).chain(root_s).min()
}

fn server_config(
    key: &Arc<SingleCertAndKey>,
    verifier: Arc<dyn ClientCertVerifier>,
    protocols: &[&str],
    rules: &Rules,
) -> Result<Arc<ServerConfig>, Error> {
    let builder = match rules.foreign() {
        Some(rules) => rules.server_builder()?,
        None => own_server_builder(),
    };
    let accepts_anyone = rules.foreign().is_some_and(|rules| rules.accepts_anyone);
    let verifier = if accepts_anyone { WebPkiClientVerifier::no_client_auth() } else { verifier };
    let mut config = builder.with_client_cert_verifier(verifier).with_cert_resolver(key.clone());
    config.alpn_protocols = protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
    // A resumed session would skip the verification of the certificate.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}

/// Follows Mozilla's intermediate configuration, which has no key exchange with P-521. Certificates with that curve still work.
fn own_server_builder() -> ConfigBuilder<ServerConfig, WantsVerifier> {
    let mut provider = Arc::unwrap_or_clone(provider());
    provider.kx_groups.retain(|group| group.name() != NamedGroup::secp521r1);
    let builder = ServerConfig::builder_with_provider(Arc::new(provider));
    builder.with_safe_default_protocol_versions().expect("ring supports TLS 1.2 and 1.3")
}
