//! Verifies certificates that were made for etcd, by the rules of Go.
//!
//! The TLS library follows the rules of browsers, which differ in both directions. It trusts a CA that has expired or may not
//! sign, so it gets only the usable CAs. It also refuses certificates that `openssl` creates by default: those of X.509 v1, and
//! those that are a CA themselves. Such a chain gets a second check, which accepts only simple chains: in order, and without
//! constraints on names or policies.

use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{self, CryptoProvider};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, SignatureScheme};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{ParsedExtension, X509Extension};

use crate::certificate::{parse_x509, roots};
use crate::provider::provider;
use crate::signing::has_signed;
use crate::validation::check_ca;

/// Certificates after this many in a chain do not count.
const CHAIN_LENGTH_MAX: usize = 8;

/// The end of a connection that has sent a certificate.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Purpose {
    Server,
    Client,
}

/// The trusted certificates of a port. Each of them is valid itself, and can be the CA of others.
#[derive(Clone, Debug)]
pub(crate) struct ForeignTrust {
    trusted: Vec<CertificateDer<'static>>,
    /// The subject of each certificate in `trusted`.
    subjects: Vec<DistinguishedName>,
    provider: Arc<CryptoProvider>,
    requires_certificate: bool,
}

impl ForeignTrust {
    pub(crate) fn new(trusted: &[CertificateDer<'static>]) -> Self {
        let with_subject = |der: &CertificateDer<'static>| {
            let subject = parse_x509(der).ok()?.subject().as_raw().to_vec();
            Some((der.clone(), DistinguishedName::from(subject)))
        };
        let (trusted, subjects) = trusted.iter().filter_map(with_subject).unzip();
        Self { trusted, subjects, provider: provider(), requires_certificate: true }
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
    ) -> Result<(), rustls::Error> {
        let mut chain = vec![parse(first)?];
        chain.extend(rest.iter().take(CHAIN_LENGTH_MAX - 1).filter_map(|der| parse(der).ok()));
        let is_usable = |der: &&CertificateDer<'_>| {
            parse(der).is_ok_and(|ca| check_ca(&ca).is_ok() && is_current(&ca, now))
        };
        let cas: Vec<_> = self.issuers(&chain).filter(is_usable).cloned().collect();
        let Err(error) = self.verify_with_library(first, rest, &cas, purpose, now) else {
            return Ok(());
        };
        let is_trusted = self.trusted.contains(first) && is_valid(&chain[0], purpose, now);
        let mut cas = cas.iter().filter_map(|der| parse(der).ok());
        match is_trusted || cas.any(|ca| is_simple_chain(&chain, &ca, purpose, now)) {
            true => Ok(()),
            false => Err(error),
        }
    }

    /// Returns the trusted certificates that have the name of an issuer in the chain.
    pub(crate) fn issuers(
        &self,
        chain: &[X509Certificate<'_>],
    ) -> impl Iterator<Item = &CertificateDer<'static>> {
        self.trusted.iter().zip(&self.subjects).filter_map(move |(der, subject)| {
            chain.iter().any(|it| it.issuer().as_raw() == subject.as_ref()).then_some(der)
        })
    }

    fn verify_with_library(
        &self,
        first: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        cas: &[CertificateDer<'static>],
        purpose: Purpose,
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        let (roots, provider) = (roots(cas), Arc::clone(&self.provider));
        match purpose {
            Purpose::Server => {
                let all = provider.signature_verification_algorithms.all;
                let parsed = ParsedCertificate::try_from(first)?;
                verify_server_cert_signed_by_trust_anchor(&parsed, &roots, rest, now, all)
            }
            Purpose::Client => {
                let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider).build();
                let verifier = verifier.map_err(|_has_no_ca| CertificateError::UnknownIssuer)?;
                verifier.verify_client_cert(first, rest, now).map(drop)
            }
        }
    }
}

fn parse(der: &[u8]) -> Result<X509Certificate<'_>, CertificateError> {
    parse_x509(der).map_err(|_invalid| CertificateError::BadEncoding)
}

/// Follows the chain from the CA to its first certificate, so that only verified keys cost processor time.
fn is_simple_chain<'a>(
    chain: &[X509Certificate<'a>],
    ca: &X509Certificate<'a>,
    purpose: Purpose,
    now: UnixTime,
) -> bool {
    let last = chain.iter().position(|it| it.issuer().as_raw() == ca.subject().as_raw());
    let Some(last) = last else { return false };
    let path: Vec<_> = chain[..=last].iter().chain([ca]).collect();
    let has_issued = |(intermediates, pair): (usize, &[&X509Certificate<'_>])| {
        let (certificate, issuer) = (pair[0], pair[1]);
        let constraints = issuer.basic_constraints().ok().flatten();
        let intermediates_max = constraints.and_then(|it| it.value.path_len_constraint);
        certificate.issuer().as_raw() == issuer.subject().as_raw()
            && check_ca(issuer).is_ok()
            && intermediates_max.is_none_or(|max| intermediates <= max as usize)
            && has_signed(issuer, certificate)
    };
    path.iter().all(|it| is_valid(it, purpose, now))
        // A certificate of X.509 v1 may sign only if it is trusted itself.
        && chain[1..=last].iter().all(|intermediate| intermediate.is_ca())
        && path.windows(2).enumerate().rev().all(has_issued)
}

/// Checks everything in a certificate that does not depend on its issuer.
fn is_valid(certificate: &X509Certificate<'_>, purpose: Purpose, now: UnixTime) -> bool {
    let permits = |extension: &X509Extension<'_>| match extension.parsed_extension() {
        ParsedExtension::ExtendedKeyUsage(usage) => match purpose {
            Purpose::Server => usage.any || usage.server_auth,
            Purpose::Client => usage.any || usage.client_auth,
        },
        ParsedExtension::BasicConstraints(_)
        | ParsedExtension::KeyUsage(_)
        | ParsedExtension::SubjectAlternativeName(_)
        | ParsedExtension::CertificatePolicies(_) => true,
        ParsedExtension::NameConstraints(_)
        | ParsedExtension::PolicyConstraints(_)
        | ParsedExtension::ParseError { .. } => false,
        _ => !extension.critical,
    };
    let has_duplicates = certificate.extensions_map().is_err();
    is_current(certificate, now) && !has_duplicates && certificate.iter_extensions().all(permits)
}

fn is_current(certificate: &X509Certificate<'_>, now: UnixTime) -> bool {
    let validity = certificate.validity();
    let period_s = validity.not_before.timestamp()..=validity.not_after.timestamp();
    i64::try_from(now.as_secs()).is_ok_and(|now_s| period_s.contains(&now_s))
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
        self.verify(first, rest, Purpose::Client, now).map(|()| ClientCertVerified::assertion())
    }

    /// For TLS 1.2, the library has no function that takes a key instead of a certificate.
    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let certificate = parse(certificate)?;
        let key = &certificate.public_key().subject_public_key.data;
        let schemes = self.provider.signature_verification_algorithms.mapping.iter();
        let mut algorithms = schemes.filter(|it| it.0 == signed.scheme).flat_map(|it| it.1);
        match algorithms.any(|it| it.verify_signature(key, message, signed.signature()).is_ok()) {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let certificate = parse(certificate)?;
        let key = certificate.public_key().raw.into();
        let algorithms = &self.provider.signature_verification_algorithms;
        crypto::verify_tls13_signature_with_raw_key(message, &key, signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
