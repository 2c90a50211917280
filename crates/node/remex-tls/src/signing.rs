//! Signs a certificate with the key of any supported CA.
//!
//! A verifier finds the CA by the exact bytes of its subject. rcgen cannot write every subject: it keeps only one
//! value of each field. With ring, it also reads only keys in PKCS #8. So rcgen writes a draft, and this module
//! replaces the issuer and the signature.

use rcgen::{CertificateParams, Issuer, KeyIdMethod, KeyPair, PublicKeyData};
use rustls::SignatureScheme;
use rustls::pki_types::{AlgorithmIdentifier, alg_id};
use rustls::sign::SigningKey;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::ParsedExtension;

use crate::certificate::parse_x509;
use crate::provider::provider;
use crate::{Error, failed};

/// The signature for each type of key.
const ALGORITHMS: [(SignatureScheme, AlgorithmIdentifier); 5] = [
    (SignatureScheme::ECDSA_NISTP256_SHA256, alg_id::ECDSA_SHA256),
    (SignatureScheme::ECDSA_NISTP384_SHA384, alg_id::ECDSA_SHA384),
    (SignatureScheme::ECDSA_NISTP521_SHA512, alg_id::ECDSA_SHA512),
    (SignatureScheme::ED25519, alg_id::ED25519),
    (SignatureScheme::RSA_PKCS1_SHA256, alg_id::RSA_PKCS1_SHA256),
];

/// Returns the certificate for a public key.
pub(crate) fn sign(
    mut parameters: CertificateParams,
    public_key: &impl PublicKeyData,
    ca: &X509Certificate<'_>,
    ca_key: &dyn SigningKey,
) -> Result<Vec<u8>, Error> {
    let choose =
        |(scheme, id): (_, AlgorithmIdentifier)| Some((ca_key.choose_scheme(&[scheme])?, id));
    let (signer, algorithm) = ALGORITHMS
        .into_iter()
        .find_map(choose)
        .ok_or_else(|| Error::new("the key of the CA has an unsupported type"))?;
    let algorithm = sequence(&[&algorithm]);

    let key_id = ca.iter_extensions().find_map(|it| match it.parsed_extension() {
        ParsedExtension::SubjectKeyIdentifier(id) => Some(id.0.to_vec()),
        _ => None,
    });
    parameters.use_authority_key_identifier_extension = key_id.is_some();
    let mut issuer = CertificateParams::default();
    issuer.key_identifier_method = KeyIdMethod::PreSpecified(key_id.unwrap_or_default());
    let draft_key = KeyPair::generate().map_err(failed("cannot create a key"))?;
    let draft = parameters.signed_by(public_key, &Issuer::new(issuer, draft_key));
    let draft = draft.map_err(failed("cannot create the certificate"))?;

    // The fields of `TBSCertificate`: RFC 5280, section 4.1.
    let fields = yasna::parse_der(parse_x509(draft.der())?.tbs_certificate.as_ref(), |reader| {
        reader.collect_sequence_of(|field| field.read_der())
    });
    let fields = fields.expect("rcgen writes valid DER");
    let [version, serial, _algorithm, _issuer, rest @ ..] = &fields[..] else {
        unreachable!("rcgen writes all fields of a certificate")
    };
    let body = sequence(&[version, serial, &algorithm, ca.subject().as_raw(), &rest.concat()]);
    let signature = signer.sign(&body).map_err(failed("cannot sign the certificate"))?;
    let signature =
        yasna::construct_der(|writer| writer.write_bitvec_bytes(&signature, 8 * signature.len()));
    Ok(sequence(&[&body, &algorithm, &signature]))
}

fn sequence(fields: &[&[u8]]) -> Vec<u8> {
    yasna::construct_der(|writer| {
        writer.write_sequence(|writer| writer.next().write_der(&fields.concat()));
    })
}

/// Returns whether the key of `ca` has signed a certificate.
pub(crate) fn has_signed(ca: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> bool {
    let (key, body) =
        (&ca.public_key().subject_public_key.data, certificate.tbs_certificate.as_ref());
    let mut algorithms = provider().signature_verification_algorithms.all.iter();
    algorithms.any(|it| it.verify_signature(key, body, &certificate.signature_value.data).is_ok())
}
