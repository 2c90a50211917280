//! Checks certificates before their use, and explains in plain words why the TLS library refuses one.

use std::path::Path;
use std::sync::Arc;

use rustls::CertificateError;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use x509_parser::certificate::X509Certificate;
use x509_parser::time::ASN1Time;
use x509_parser::x509::X509Version;

use crate::certificate::{CLOCK_TOLERANCE, now_s, parse_x509, roots};
use crate::files::Chain;
use crate::key_type::KeyType;
use crate::provider::provider;
use crate::{Error, Kind, failed, pem, private_key};

/// Verifies a chain of at least one certificate as the other end of a connection will do at `time`.
pub(crate) fn verify(
    chain: &[CertificateDer<'_>],
    trusted: &[CertificateDer<'static>],
    kind: Kind,
    time: UnixTime,
) -> Result<(), Error> {
    let (first, rest, roots) = (&chain[0], &chain[1..], roots(trusted));
    let clients = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider());
    let clients = clients.build().map_err(failed("no CA is usable"))?;
    let verify = || {
        if kind == Kind::Node {
            let all = provider().signature_verification_algorithms.all;
            let parsed = ParsedCertificate::try_from(first)?;
            verify_server_cert_signed_by_trust_anchor(&parsed, &roots, rest, time, all)?;
        }
        clients.verify_client_cert(first, rest, time).map(drop)
    };
    verify().map_err(|error| match error {
        rustls::Error::InvalidCertificate(reason) => explain_chain(&reason, chain, trusted),
        other => Error::new(other.to_string()),
    })
}

/// Verifies a certificate that was just signed. The clock of this machine does not count.
pub(crate) fn verify_new(
    certificate: &[u8],
    trusted: &[CertificateDer<'static>],
    kind: Kind,
) -> Result<(), Error> {
    let start_s = parse_x509(certificate)?.validity().not_before.timestamp();
    let start = std::time::Duration::from_secs(start_s.try_into().unwrap_or(0));
    verify(&[certificate.into()], trusted, kind, UnixTime::since_unix_epoch(start))
}

/// Reads the key of the chain in the file `cert`, and checks that a connection can use both.
pub(crate) fn certified_key(chain: Chain, cert: &Path, key: &Path) -> Result<CertifiedKey, Error> {
    let der = pem::read_key(key)?;
    let supported =
        check_supported(&chain[0]).and_then(|()| check_signing_key(&parse_x509(&chain[0])?));
    supported.map_err(failed(format!("cannot use {}", cert.display())))?;
    let certified = CertifiedKey::new(chain, private_key::load(&der, key)?);
    match certified.keys_match() {
        Ok(()) => Ok(certified),
        Err(rustls::Error::InvalidCertificate(reason)) => {
            Err(explain(&reason).context(format!("cannot use {}", cert.display())))
        }
        Err(_) => Err(key_mismatch(cert, key)),
    }
}

pub(crate) fn key_mismatch(cert: &Path, key: &Path) -> Error {
    let (cert, key) = (cert.display(), key.display());
    Error::new(format!(
        "the key in {key} does not belong to the certificate in {cert}; use the key with which \
         the certificate was created"
    ))
}

/// Checks the version, the key and the signature of a certificate that is not a trusted CA.
fn check_supported(der: &[u8]) -> Result<(), Error> {
    let certificate = parse_x509(der)?;
    let name = certificate.subject();
    if certificate.version() != X509Version::V3 {
        return Err(Error::new(format!(
            "the certificate of {name} has the format X.509 v1; issue it again with an extension \
             such as subjectAltName, which selects v3"
        )));
    }
    check_key(&certificate)?;
    let Some(hash) = name_insecure_hash(&certificate) else { return Ok(()) };
    Err(Error::new(format!(
        "the certificate of {name} is signed with {hash}, which is insecure; issue it again with SHA-256"
    )))
}

/// Returns the hash in the signature of a certificate, if it is insecure.
pub(crate) fn name_insecure_hash(certificate: &X509Certificate<'_>) -> Option<&'static str> {
    match &*certificate.signature_algorithm.algorithm.to_id_string() {
        "1.2.840.113549.1.1.4" => Some("MD5"),
        "1.2.840.113549.1.1.5" | "1.2.840.10045.4.1" => Some("SHA-1"),
        _ => None,
    }
}

/// Fails if the TLS library cannot verify signatures of the key in a certificate.
fn check_key(certificate: &X509Certificate<'_>) -> Result<(), Error> {
    let key = KeyType::of(certificate.public_key());
    match key.verifier_id() {
        Some(_) => Ok(()),
        None => Err(Error::new(key.explain_unsupported(certificate.subject()))),
    }
}

/// Fails if the TLS library cannot sign with the key of a certificate.
pub(crate) fn check_signing_key(certificate: &X509Certificate<'_>) -> Result<(), Error> {
    let key = KeyType::of(certificate.public_key());
    if key.can_sign() {
        return Ok(());
    }
    Err(Error::new(key.explain_unsupported(certificate.subject())))
}

/// Checks that other programs accept certificates of this CA. The TLS library trusts any certificate as a CA.
pub(crate) fn check_ca(ca: &X509Certificate<'_>) -> Result<(), Error> {
    let usage = ca.key_usage().ok().flatten();
    // Version 1 has no extensions, and is valid for a root.
    let missing = if !ca.is_ca() && ca.version() != X509Version::V1 {
        "basicConstraints=CA:TRUE"
    } else if usage.is_some_and(|usage| !usage.value.key_cert_sign()) {
        "keyUsage=keyCertSign"
    } else {
        return Ok(());
    };
    Err(Error::new(format!(
        "{} is not a CA, so programs such as curl refuse its certificates; create its certificate \
         again with {missing}",
        ca.subject()
    )))
}

/// Checks that a CA is valid now. A wrong clock would otherwise put wrong times into its certificates.
pub(crate) fn check_period(ca: &X509Certificate<'_>) -> Result<(), Error> {
    let (start_s, end_s) =
        (ca.validity().not_before.timestamp(), ca.validity().not_after.timestamp());
    if now_s().saturating_add_unsigned(CLOCK_TOLERANCE.as_secs()) < start_s {
        return Err(not_valid_yet("the CA", start_s));
    }
    if end_s < now_s() {
        return Err(expired("the CA", end_s));
    }
    Ok(())
}

/// Like [`explain`], but also looks for the cause in the other certificates.
fn explain_chain(
    reason: &CertificateError,
    chain: &[CertificateDer<'_>],
    trusted: &[CertificateDer<'static>],
) -> Error {
    let error = explain(reason);
    let parsed: Vec<_> = chain.iter().filter_map(|der| parse_x509(der).ok()).collect();
    let Some(last) = parsed.last().filter(|_| !error.depends_on_clock()) else { return error };
    let is_issuer = |ca: &X509Certificate<'_>| {
        parsed.iter().any(|it| it.issuer().as_raw() == ca.subject().as_raw())
    };
    let cas = trusted.iter().filter_map(|der| parse_x509(der).ok());
    let cas: Vec<_> = cas.filter(is_issuer).collect();
    if cas.is_empty() {
        return Error::new(format!(
            "the issuer {} is not a trusted CA; use the file with that CA, or if it is an \
             intermediate CA, append its certificate to the file of this certificate",
            last.issuer()
        ));
    }
    let mut untrusted = chain.iter().filter(|der| !trusted.contains(der));
    let supported = untrusted.try_for_each(|der| check_supported(der));
    supported.and_then(|()| cas.iter().try_for_each(check_key)).err().unwrap_or(error)
}

/// Returns why a certificate is invalid, and what the user can do.
pub(crate) fn explain(reason: &CertificateError) -> Error {
    use CertificateError as Reason;
    let seconds = |time: &UnixTime| i64::try_from(time.as_secs()).unwrap_or(i64::MAX);
    Error::new(match reason {
        Reason::NotValidYetContext { not_before, .. } => {
            return not_valid_yet("the certificate", seconds(not_before));
        }
        Reason::ExpiredContext { not_after, .. } => {
            return expired("the certificate", seconds(not_after));
        }
        Reason::NotValidForNameContext { presented, .. } if presented.is_empty() => {
            "the certificate has no subject alternative names; issue it again with its hosts in \
             subjectAltName"
                .to_owned()
        }
        Reason::InvalidPurposeContext { required, .. } => format!(
            "the extended key usage of the certificate does not allow {required}; a node needs \
             serverAuth and clientAuth, and a user needs clientAuth"
        ),
        Reason::UnknownIssuer => "no trusted CA has issued the certificate".to_owned(),
        Reason::BadEncoding => "a certificate has an invalid encoding".to_owned(),
        Reason::BadSignature => {
            "the certificate is from another CA with the same name; use the CA that has signed it"
                .to_owned()
        }
        Reason::UnsupportedSignatureAlgorithmContext { .. }
        | Reason::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "the certificate has an unsupported signature; issue it again with SHA-256 or SHA-384"
                .to_owned()
        }
        Reason::Other(other) if other.0.is::<Error>() => other.0.to_string(),
        // The TLS library has only the name of a variant for these reasons.
        Reason::Other(other) => match &*other.to_string() {
            "NameConstraintViolation" => {
                "the name constraints of the CA exclude a name in the certificate; use a CA that \
                 permits all hosts of the node"
                    .to_owned()
            }
            "UnsupportedCriticalExtension" => {
                "the certificate has an unknown critical extension; issue it again without that \
                 extension"
                    .to_owned()
            }
            "EndEntityUsedAsCa" => "an intermediate certificate is not a CA; issue it again with \
                 basicConstraints=CA:TRUE"
                .to_owned(),
            name => format!("the certificate breaks the rule {name} of X.509"),
        },
        other => other.to_string(),
    })
}

fn not_valid_yet(what: &str, start_s: i64) -> Error {
    let (start, now) = (format_time(start_s), format_time(now_s()));
    Error::of_clock(format!(
        "{what} is not valid yet: it starts at {start}, and the clock of this machine shows {now}; \
         correct the clock, or wait"
    ))
}

fn expired(what: &str, end_s: i64) -> Error {
    let (end, now) = (format_time(end_s), format_time(now_s()));
    Error::of_clock(format!(
        "{what} has expired at {end}, and the clock of this machine shows {now}; replace {what}, \
         or correct the clock"
    ))
}

fn format_time(time_s: i64) -> String {
    ASN1Time::from_timestamp(time_s).map_or_else(|_| time_s.to_string(), |time| time.to_string())
}
