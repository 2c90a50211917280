//! Verifies the other end of a connection by the rules of Go.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, SignatureScheme};

use super::parsed::Parsed;
use super::purpose::Purpose;
use super::refusal::Refusal;
use super::search::Search;
use crate::certificate::parse_x509;
use crate::key_type::KeyType;
use crate::provider::provider;

/// The trusted certificates of a port or a client. Each of them is valid itself, and can be the CA of others.
#[derive(Clone, Debug)]
pub(crate) struct ForeignTrust {
    trusted: Arc<[CertificateDer<'static>]>,
    /// The subject of each certificate in `trusted`.
    subjects: Arc<[DistinguishedName]>,
    requires_certificate: bool,
}

impl ForeignTrust {
    pub(crate) fn new(trusted: &[CertificateDer<'static>]) -> Self {
        let with_subject = |der: &CertificateDer<'static>| {
            let subject = parse_x509(der).ok()?.subject().as_raw().to_vec();
            Some((der.clone(), DistinguishedName::from(subject)))
        };
        let (trusted, subjects): (Vec<_>, Vec<_>) = trusted.iter().filter_map(with_subject).unzip();
        Self { trusted: trusted.into(), subjects: subjects.into(), requires_certificate: true }
    }

    /// Returns a verifier that also accepts clients without a certificate.
    pub(crate) fn optional(&self) -> Self {
        Self { requires_certificate: false, ..self.clone() }
    }

    pub(crate) fn verify(
        &self,
        first: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        purpose: Purpose,
        now: UnixTime,
    ) -> Result<(), Refusal> {
        let first = Parsed::new(first)?;
        let rest: Vec<_> = rest.iter().map(|der| Parsed::new(der)).collect::<Result<_, _>>()?;
        first.check_period(now).map_err(Refusal::Named)?;
        first.check_extensions(purpose)?;
        let key_type = KeyType::of(first.x509.public_key());
        if key_type.verifier_id().is_none() {
            return Err(Refusal::Unsupported(key_type.explain_unsupported(first.x509.subject())));
        }
        if self.trusted.iter().any(|der| **der == *first.der) {
            return Ok(());
        }
        // A file can have all public CAs, so only those with the name of an issuer are parsed.
        let mut cas = Vec::new();
        for (der, subject) in self.trusted.iter().zip(&*self.subjects) {
            let mut chain = rest.iter().chain([&first]);
            if chain.any(|it| it.x509.issuer().as_raw() == subject.as_ref()) {
                cas.extend(Parsed::new(der).ok());
            }
        }
        Search::new(&cas, &rest, purpose, now).run(&first)
    }
}

/// For TLS 1.2, the library has no function that takes a key instead of a certificate.
pub(crate) fn verify_tls12_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, rustls::Error> {
    let certificate = parse_x509(certificate).or(Err(CertificateError::BadEncoding))?;
    let key_id = KeyType::of(certificate.public_key()).verifier_id();
    let key = &certificate.public_key().subject_public_key.data;
    let schemes = provider().signature_verification_algorithms.mapping.iter();
    let mut algorithms = schemes.filter(|it| it.0 == signed.scheme).flat_map(|it| it.1);
    match algorithms.find(|it| Some(it.public_key_alg_id()) == key_id) {
        Some(it) if it.verify_signature(key, message, signed.signature()).is_ok() => {
            Ok(HandshakeSignatureValid::assertion())
        }
        _ => Err(CertificateError::BadSignature.into()),
    }
}

pub(crate) fn verify_tls13_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, rustls::Error> {
    let certificate = parse_x509(certificate).or(Err(CertificateError::BadEncoding))?;
    let key = certificate.public_key().raw.into();
    let algorithms = provider().signature_verification_algorithms;
    crypto::verify_tls13_signature_with_raw_key(message, &key, signed, &algorithms)
}

impl ClientCertVerifier for ForeignTrust {
    fn client_auth_mandatory(&self) -> bool {
        self.requires_certificate
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        first: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        self.verify(first, rest, Purpose::Client, now)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider().signature_verification_algorithms.supported_schemes()
    }
}

/// Verifies a member of etcd for a client. Unlike between nodes, the host counts.
impl ServerCertVerifier for ForeignTrust {
    fn verify_server_cert(
        &self,
        first: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.verify(first, rest, Purpose::Server, now)?;
        let parsed = Parsed::new(first)?;
        let host = host.to_str();
        if parsed.names.iter().any(|name| name.covers(&host)) {
            return Ok(ServerCertVerified::assertion());
        }
        let names: Vec<String> = parsed.names.iter().map(ToString::to_string).collect();
        Err(parsed
            .refuse(&format!("is not valid for {host}, but for [{}]", names.join(", ")))
            .into())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider().signature_verification_algorithms.supported_schemes()
    }
}
