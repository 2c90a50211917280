//! Verifies the certificate of another node. Addresses of nodes change, so the host names in the certificate do not
//! count. The caller compares the name of the node with the membership.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WantsClientCert, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, VerifierBuilderError, WebPkiClientVerifier};
use rustls::{
    CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct, RootCertStore,
    SignatureScheme,
};
use tokio::net::TcpStream;

use crate::certificate::roots;
use crate::foreign::purpose::Purpose;
use crate::foreign::trust::{self, ForeignTrust};
use crate::provider::provider;
use crate::rules::Rules;
use crate::{Certificate, Kind, Stream};

/// Accepts the node certificates of the trusted CAs.
#[derive(Debug)]
pub(crate) struct NodeVerifier {
    pub(crate) roots: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
    rules: Rules,
    foreign: Option<ForeignTrust>,
}

pub(crate) fn client_builder() -> ConfigBuilder<ClientConfig, rustls::WantsVerifier> {
    let builder = ClientConfig::builder_with_provider(provider());
    builder.with_safe_default_protocol_versions().expect("ring supports TLS 1.2 and 1.3")
}

/// Starts TLS with a configuration of [`NodeVerifier::builder`].
pub(crate) async fn connect(config: Arc<ClientConfig>, socket: TcpStream) -> io::Result<Stream> {
    Stream::connect(config, IpAddr::from(Ipv4Addr::UNSPECIFIED).into(), socket).await
}

impl NodeVerifier {
    pub(crate) fn new(trusted: &[CertificateDer<'static>]) -> Arc<Self> {
        Self::with(trusted, Rules::Own)
    }

    pub(crate) fn with(trusted: &[CertificateDer<'static>], rules: Rules) -> Arc<Self> {
        let algorithms = provider().signature_verification_algorithms;
        let foreign = rules.foreign().map(|_| ForeignTrust::new(trusted));
        Arc::new(Self { roots: roots(trusted), algorithms, rules, foreign })
    }

    /// Returns two verifiers for clients of the same CAs. Only the second one requires a certificate.
    pub(crate) fn for_clients(
        &self,
    ) -> Result<[Arc<dyn ClientCertVerifier>; 2], VerifierBuilderError> {
        if let Some(foreign) = &self.foreign {
            return Ok([Arc::new(foreign.optional()), Arc::new(foreign.clone())]);
        }
        let clients =
            WebPkiClientVerifier::builder_with_provider(Arc::clone(&self.roots), provider());
        Ok([clients.clone().allow_unauthenticated().build()?, clients.build()?])
    }

    pub(crate) fn builder(self: Arc<Self>) -> ConfigBuilder<ClientConfig, WantsClientCert> {
        client_builder().dangerous().with_custom_certificate_verifier(self)
    }

    pub(crate) fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
    ) -> Result<(), rustls::Error> {
        if self.rules.foreign().is_some_and(|rules| rules.accepts_anyone) {
            return Ok(());
        }
        if let Some(foreign) = &self.foreign {
            return Ok(foreign.verify(
                certificate,
                intermediates,
                Purpose::Server,
                UnixTime::now(),
            )?);
        }
        let (parsed, now) = (ParsedCertificate::try_from(certificate)?, UnixTime::now());
        let all = self.algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, all)?;
        match self.rules.is_shared(certificate)
            || Certificate::parse(certificate).is_ok_and(|it| it.subject.kind == Kind::Node)
        {
            true => Ok(()),
            false => Err(CertificateError::InvalidPurpose.into()),
        }
    }
}

impl ServerCertVerifier for NodeVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _host: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.verify(certificate, intermediates).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        match &self.foreign {
            Some(_) => trust::verify_tls12_signature(message, certificate, signature),
            None => {
                crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
            }
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        match &self.foreign {
            Some(_) => trust::verify_tls13_signature(message, certificate, signature),
            None => {
                crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
            }
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
