//! Signatures of ECDSA with the curve P-521 or the hash SHA-512.

use p521::ecdsa::signature::hazmat::PrehashVerifier;
use p521::ecdsa::signature::{self, Signer as _};
use ring::digest::{self, SHA256, SHA384, SHA512};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer,
    alg_id,
};
use rustls::sign::{Signer, SigningKey, public_key_to_spki};
use rustls::{SignatureAlgorithm, SignatureScheme};

use crate::key_type::{Curve, UNCOMPRESSED_POINT};

/// The pairs of a curve and a hash that ring lacks. TLS 1.3 binds a scheme to one curve, and the TLS library takes the first
/// pair of the scheme for it. So P-521 is the first curve with SHA-512.
static PAIRS: [Pair; 5] = [
    Pair { curve: Curve::P521, hash: Hash::Sha512 },
    Pair { curve: Curve::P521, hash: Hash::Sha384 },
    Pair { curve: Curve::P521, hash: Hash::Sha256 },
    Pair { curve: Curve::P384, hash: Hash::Sha512 },
    Pair { curve: Curve::P256, hash: Hash::Sha512 },
];

#[derive(Debug)]
struct Pair {
    curve: Curve,
    hash: Hash,
}

#[derive(Clone, Copy, Debug)]
enum Hash {
    Sha256,
    Sha384,
    Sha512,
}

impl Hash {
    fn scheme(self) -> SignatureScheme {
        match self {
            Self::Sha256 => SignatureScheme::ECDSA_NISTP256_SHA256,
            Self::Sha384 => SignatureScheme::ECDSA_NISTP384_SHA384,
            Self::Sha512 => SignatureScheme::ECDSA_NISTP521_SHA512,
        }
    }

    fn digest(self, message: &[u8]) -> digest::Digest {
        match self {
            Self::Sha256 => digest::digest(&SHA256, message),
            Self::Sha384 => digest::digest(&SHA384, message),
            Self::Sha512 => digest::digest(&SHA512, message),
        }
    }
}

/// Adds the missing pairs to the algorithms of ring. The result is never freed, so a process calls this function once.
pub(super) fn extend(ring: WebPkiSupportedAlgorithms) -> WebPkiSupportedAlgorithms {
    let mut all = ring.all.to_vec();
    let mut schemes: Vec<_> =
        ring.mapping.iter().map(|(scheme, algorithms)| (*scheme, algorithms.to_vec())).collect();
    for pair in &PAIRS {
        all.push(pair);
        match schemes.iter_mut().find(|(scheme, _)| *scheme == pair.hash.scheme()) {
            Some((_, algorithms)) => algorithms.push(pair),
            None => schemes.push((pair.hash.scheme(), vec![pair])),
        }
    }
    let mapping: Vec<_> =
        schemes.into_iter().map(|(scheme, algorithms)| (scheme, &*algorithms.leak())).collect();
    WebPkiSupportedAlgorithms { all: all.leak(), mapping: mapping.leak() }
}

impl Pair {
    fn verify(&self, key: &[u8], hash: &[u8], signed: &[u8]) -> Result<(), signature::Error> {
        match self.curve {
            Curve::P256 => p256::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify_prehash(hash, &p256::ecdsa::Signature::from_der(signed)?),
            Curve::P384 => p384::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify_prehash(hash, &p384::ecdsa::Signature::from_der(signed)?),
            Curve::P521 => p521::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify_prehash(hash, &p521::ecdsa::Signature::from_der(signed)?),
        }
    }
}

impl SignatureVerificationAlgorithm for Pair {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        // Neither ring nor Go accepts a compressed point.
        if key.first() != Some(&UNCOMPRESSED_POINT) {
            return Err(InvalidSignature);
        }
        self.verify(key, self.hash.digest(message).as_ref(), signature).or(Err(InvalidSignature))
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.curve.id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        match self.hash {
            Hash::Sha256 => alg_id::ECDSA_SHA256,
            Hash::Sha384 => alg_id::ECDSA_SHA384,
            Hash::Sha512 => alg_id::ECDSA_SHA512,
        }
    }
}

/// A private key of the curve P-521. The `Debug` output of its field omits the secret.
#[derive(Clone, Debug)]
pub(crate) struct P521Key(pub(crate) p521::ecdsa::SigningKey);

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        if offered.contains(&self.scheme()) { Some(Box::new(self.clone())) } else { None }
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        let point = self.0.verifying_key().to_sec1_point(false);
        Some(public_key_to_spki(&alg_id::ECDSA_P521, point.as_bytes()))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rustls::Error> {
        let signature: Result<p521::ecdsa::DerSignature, _> = self.0.try_sign(message);
        let signature = signature.map_err(|error| rustls::Error::General(error.to_string()))?;
        Ok(signature.as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP521_SHA512
    }
}
