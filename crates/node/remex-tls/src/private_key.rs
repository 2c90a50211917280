//! Prepares a private key for signing.

use std::path::Path;
use std::sync::Arc;

use rustls::pki_types::PrivateKeyDer;
use rustls::sign::SigningKey;
use x509_parser::asn1_rs::{Any, FromDer, Tag};

use crate::Error;
use crate::key_type::{Curve, SUPPORTED_KEYS, read_oid};
use crate::provider::{P521Key, provider};

/// The number of fields in a key of RSA with more than two primes: RFC 8017, appendix A.1.2.
const MULTI_PRIME_FIELDS: usize = 10;

/// Loads the key of the file `path`.
pub(crate) fn load(key: &PrivateKeyDer<'_>, path: &Path) -> Result<Arc<dyn SigningKey>, Error> {
    if let Some(loaded) = load_with_ring(key).or_else(|| load_ecdsa(key)) {
        return Ok(loaded);
    }
    let fields = unwrap_key(key).map(|(fields, _)| fields).unwrap_or_default();
    let cause = match fields.len() {
        MULTI_PRIME_FIELDS => "has the unsupported type RSA with more than two primes",
        _ => "is damaged or of an unsupported type",
    };
    Err(Error::new(format!("the key in {} {cause}; {SUPPORTED_KEYS}", path.display())))
}

fn load_with_ring(key: &PrivateKeyDer<'_>) -> Option<Arc<dyn SigningKey>> {
    provider().key_provider.load_private_key(key.clone_key()).ok()
}

/// Like Go, reads only the curve and the secret number. ring also needs the optional public half, which Java's `keytool`
/// omits, and a secret number of exactly the size of the curve.
fn load_ecdsa(key: &PrivateKeyDer<'_>) -> Option<Arc<dyn SigningKey>> {
    // `ECPrivateKey`: RFC 5915, section 3.
    let (fields, outer_curve) = unwrap_key(key)?;
    let [_version, secret, optional @ ..] = &fields[..] else { return None };
    let inner_curve = optional.iter().find(|field| field.tag() == Tag(0));
    let inner_curve = inner_curve.and_then(|field| read_curve(&Any::from_der(field.data).ok()?.1));
    let zeros = secret.data.iter().take_while(|byte| **byte == 0).count();
    let secret = &secret.data[zeros..];
    let complete = match outer_curve.or(inner_curve)? {
        Curve::P256 => p256::SecretKey::from_slice(secret).ok()?.to_sec1_der().ok()?,
        Curve::P384 => p384::SecretKey::from_slice(secret).ok()?.to_sec1_der().ok()?,
        Curve::P521 => {
            return Some(Arc::new(P521Key(p521::ecdsa::SigningKey::from_slice(secret).ok()?)));
        }
    };
    load_with_ring(&PrivateKeyDer::Sec1(complete.as_slice().into()))
}

/// Returns the fields of a key without the envelope of PKCS #8, and the curve that this envelope names.
fn unwrap_key<'a>(key: &'a PrivateKeyDer<'_>) -> Option<(Vec<Any<'a>>, Option<Curve>)> {
    let fields = read_sequence(key.secret_der())?;
    let PrivateKeyDer::Pkcs8(_) = key else { return Some((fields, None)) };
    // `PrivateKeyInfo`: RFC 5208, section 5.
    let [_version, algorithm, inner, ..] = &fields[..] else { return None };
    let curve = read_fields(algorithm.data)?.get(1).and_then(read_curve);
    Some((read_sequence(inner.data)?, curve))
}

fn read_curve(field: &Any<'_>) -> Option<Curve> {
    Curve::from_oid(&read_oid(field)?)
}

fn read_sequence(der: &[u8]) -> Option<Vec<Any<'_>>> {
    let (_, sequence) = Any::from_der(der).ok()?;
    read_fields(sequence.data)
}

fn read_fields(mut content: &[u8]) -> Option<Vec<Any<'_>>> {
    let mut fields = Vec::new();
    while !content.is_empty() {
        let (rest, field) = Any::from_der(content).ok()?;
        fields.push(field);
        content = rest;
    }
    Some(fields)
}
