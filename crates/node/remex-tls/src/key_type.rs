//! The type of the key in a certificate, and what Remex can do with it.

use std::fmt;

use rustls::pki_types::{AlgorithmIdentifier, alg_id};
use x509_parser::asn1_rs::{Any, Tag};
use x509_parser::public_key::PublicKey;
use x509_parser::x509::SubjectPublicKeyInfo;

pub(crate) const SUPPORTED_KEYS: &str = "use ECDSA with the named curve P-256, P-384 or P-521, \
    Ed25519, or RSA with 2048, 3072 or 4096 bits";

/// The first byte of a point with both coordinates: SEC 1, section 2.3.3.
pub(crate) const UNCOMPRESSED_POINT: u8 = 4;

/// The smallest exponent of RSA with which ring signs.
const SIGNING_EXPONENT_MIN: u64 = 65_537;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Curve {
    P256,
    P384,
    P521,
}

impl Curve {
    pub(crate) fn from_oid(oid: &str) -> Option<Self> {
        match oid {
            "1.2.840.10045.3.1.7" => Some(Self::P256),
            "1.3.132.0.34" => Some(Self::P384),
            "1.3.132.0.35" => Some(Self::P521),
            _ => None,
        }
    }

    pub(crate) fn id(self) -> AlgorithmIdentifier {
        match self {
            Self::P256 => alg_id::ECDSA_P256,
            Self::P384 => alg_id::ECDSA_P384,
            Self::P521 => alg_id::ECDSA_P521,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeyType {
    Ecdsa(Curve),
    /// Go verifies certificates with this curve, and Remex does not.
    EcdsaP224,
    Ed25519,
    Rsa {
        bits: usize,
        exponent: u64,
    },
    /// The description of a key that Go cannot use either.
    Other(String),
}

impl KeyType {
    pub(crate) fn of(key: &SubjectPublicKeyInfo<'_>) -> Self {
        let other = |text: &str| Self::Other(text.to_owned());
        match &*key.algorithm.algorithm.to_id_string() {
            "1.2.840.113549.1.1.1" => match key.parsed() {
                Ok(PublicKey::RSA(rsa)) => Self::Rsa {
                    bits: count_bits(rsa.modulus),
                    exponent: rsa.try_exponent().unwrap_or(u64::MAX),
                },
                _ => other("RSA with an invalid encoding"),
            },
            "1.2.840.10045.2.1" => Self::of_ecdsa(key),
            "1.3.101.112" => Self::Ed25519,
            "1.3.101.113" => other("Ed448"),
            "1.2.840.113549.1.1.10" => other("RSA-PSS"),
            "1.2.840.10040.4.1" => other("DSA"),
            oid => Self::Other(format!("OID {oid}")),
        }
    }

    fn of_ecdsa(key: &SubjectPublicKeyInfo<'_>) -> Self {
        let Some(oid) = key.algorithm.parameters.as_ref().and_then(read_oid) else {
            return Self::Other("ECDSA with explicit parameters".to_owned());
        };
        if key.subject_public_key.data.first() != Some(&UNCOMPRESSED_POINT) {
            return Self::Other("ECDSA with a compressed point".to_owned());
        }
        match Curve::from_oid(&oid) {
            Some(curve) => Self::Ecdsa(curve),
            None if oid == "1.3.132.0.33" => Self::EcdsaP224,
            None => Self::Other(format!("ECDSA with the curve {oid}")),
        }
    }

    /// Returns the identifier under which the TLS library verifies every kind of signature of such a key.
    pub(crate) fn verifier_id(&self) -> Option<AlgorithmIdentifier> {
        match self {
            Self::Ecdsa(curve) => Some(curve.id()),
            Self::Ed25519 => Some(alg_id::ED25519),
            // ring rounds the size up to whole bytes.
            Self::Rsa { bits: 2041..=8192, .. } => Some(alg_id::RSA_ENCRYPTION),
            Self::Rsa { .. } | Self::EcdsaP224 | Self::Other(_) => None,
        }
    }

    /// Returns whether ring verifies only two kinds of signature of such a key: PKCS #1 with SHA-256 or SHA-512.
    pub(crate) fn is_short_rsa(&self) -> bool {
        matches!(self, Self::Rsa { bits: 1024..=2040, .. })
    }

    pub(crate) fn can_sign(&self) -> bool {
        match self {
            Self::Ecdsa(_) | Self::Ed25519 => true,
            Self::Rsa { bits, exponent } => {
                matches!(bits, 2047 | 2048 | 3071 | 3072 | 4095 | 4096)
                    && *exponent >= SIGNING_EXPONENT_MIN
            }
            Self::EcdsaP224 | Self::Other(_) => false,
        }
    }

    /// Returns the error for such a key in the certificate of `owner`.
    pub(crate) fn explain_unsupported(&self, owner: impl fmt::Display) -> String {
        format!("the key of {owner} has the unsupported type {self}; {SUPPORTED_KEYS}")
    }
}

/// Returns `None` for a field of another type, which `Any::as_oid` does not check.
pub(crate) fn read_oid(field: &Any<'_>) -> Option<String> {
    if field.tag() != Tag::Oid {
        return None;
    }
    Some(field.as_oid().ok()?.to_id_string())
}

fn count_bits(number: &[u8]) -> usize {
    let Some((zeros, first)) = number.iter().enumerate().find(|(_, byte)| **byte != 0) else {
        return 0;
    };
    8 * (number.len() - zeros) - first.leading_zeros() as usize
}

impl fmt::Display for KeyType {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ecdsa(Curve::P256) => formatter.write_str("ECDSA P-256"),
            Self::Ecdsa(Curve::P384) => formatter.write_str("ECDSA P-384"),
            Self::Ecdsa(Curve::P521) => formatter.write_str("ECDSA P-521"),
            Self::EcdsaP224 => formatter.write_str("ECDSA P-224"),
            Self::Ed25519 => formatter.write_str("Ed25519"),
            Self::Rsa { bits, exponent: SIGNING_EXPONENT_MIN.. } => write!(formatter, "RSA {bits}"),
            Self::Rsa { bits, exponent } => {
                write!(formatter, "RSA {bits} with the exponent {exponent}")
            }
            Self::Other(description) => formatter.write_str(description),
        }
    }
}
