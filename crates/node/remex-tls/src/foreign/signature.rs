//! Verifies the signature of a CA in a certificate.

use ring::signature::{
    RSA_PKCS1_1024_8192_SHA256_FOR_LEGACY_USE_ONLY, RSA_PKCS1_1024_8192_SHA512_FOR_LEGACY_USE_ONLY,
    UnparsedPublicKey,
};
use rustls::CertificateError;
use rustls::pki_types::{AlgorithmIdentifier, alg_id};
use x509_parser::certificate::X509Certificate;
use x509_parser::signature_algorithm::RsaSsaPssParams;

use super::refusal::Refusal;
use crate::key_type::KeyType;
use crate::provider::provider;
use crate::validation::name_insecure_hash;

pub(super) fn verify(
    certificate: &X509Certificate<'_>,
    ca: &X509Certificate<'_>,
) -> Result<(), Refusal> {
    let algorithm = identify(certificate)?;
    let key_type = KeyType::of(ca.public_key());
    let key = &ca.public_key().subject_public_key.data;
    let body = certificate.tbs_certificate.as_ref();
    let signature = &certificate.signature_value.data;
    let is_signed = if let Some(key_id) = key_type.verifier_id() {
        let mut verifiers = provider().signature_verification_algorithms.all.iter();
        let verifier = verifiers
            .find(|it| it.public_key_alg_id() == key_id && it.signature_alg_id() == algorithm);
        verifier.is_some_and(|it| it.verify_signature(key, body, signature).is_ok())
    } else if key_type.is_short_rsa() {
        let verifier = if algorithm == alg_id::RSA_PKCS1_SHA256 {
            &RSA_PKCS1_1024_8192_SHA256_FOR_LEGACY_USE_ONLY
        } else if algorithm == alg_id::RSA_PKCS1_SHA512 {
            &RSA_PKCS1_1024_8192_SHA512_FOR_LEGACY_USE_ONLY
        } else {
            return Err(Refusal::Unsupported(format!(
                "the key of {} has the type {key_type}, whose signatures with SHA-384 or PSS are \
                 unsupported; issue the certificate of {} again with SHA-256",
                ca.subject(),
                certificate.subject()
            )));
        };
        UnparsedPublicKey::new(verifier, key).verify(body, signature).is_ok()
    } else {
        return Err(Refusal::Unsupported(key_type.explain_unsupported(ca.subject())));
    };
    if is_signed { Ok(()) } else { Err(Refusal::Named(CertificateError::BadSignature)) }
}

/// Returns the algorithm of the signature in the encoding of the TLS library. Go accepts other encodings of its parameters too.
fn identify(certificate: &X509Certificate<'_>) -> Result<AlgorithmIdentifier, Refusal> {
    let oid = certificate.signature_algorithm.algorithm.to_id_string();
    let known = match &*oid {
        "1.2.840.113549.1.1.10" => identify_pss(certificate),
        "1.2.840.113549.1.1.11" => Some(alg_id::RSA_PKCS1_SHA256),
        "1.2.840.113549.1.1.12" => Some(alg_id::RSA_PKCS1_SHA384),
        "1.2.840.113549.1.1.13" => Some(alg_id::RSA_PKCS1_SHA512),
        "1.2.840.10045.4.3.2" => Some(alg_id::ECDSA_SHA256),
        "1.2.840.10045.4.3.3" => Some(alg_id::ECDSA_SHA384),
        "1.2.840.10045.4.3.4" => Some(alg_id::ECDSA_SHA512),
        "1.3.101.112" => Some(alg_id::ED25519),
        _ => None,
    };
    known.ok_or_else(|| {
        let explain = |algorithm| {
            let owner = certificate.subject();
            format!(
                "the certificate of {owner} is signed with {algorithm}; issue it again with SHA-256"
            )
        };
        match name_insecure_hash(certificate) {
            // Go accepted SHA-1 until 1.17.
            Some(hash) => Refusal::Unsupported(explain(format!("{hash}, which is insecure"))),
            None => Refusal::Invalid(explain(format!("the unknown variant {oid} of a signature"))),
        }
    })
}

/// Go requires one hash for the message and the mask, and a salt of the size of that hash.
fn identify_pss(certificate: &X509Certificate<'_>) -> Option<AlgorithmIdentifier> {
    let parameters = certificate.signature_algorithm.parameters.as_ref()?;
    let parameters = RsaSsaPssParams::try_from(parameters).ok()?;
    let hash = parameters.hash_algorithm_oid();
    if parameters.mask_gen_algorithm().ok()?.hash != *hash {
        return None;
    }
    match (&*hash.to_id_string(), parameters.salt_length()) {
        ("2.16.840.1.101.3.4.2.1", 32) => Some(alg_id::RSA_PSS_SHA256),
        ("2.16.840.1.101.3.4.2.2", 48) => Some(alg_id::RSA_PSS_SHA384),
        ("2.16.840.1.101.3.4.2.3", 64) => Some(alg_id::RSA_PSS_SHA512),
        _ => None,
    }
}
