//! Reads certificates and private keys in the format PEM. For another format, the error names the conversion.

use std::path::Path;
use std::sync::Arc;

use remex_input::text;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::SigningKey;

use crate::Error;
use crate::files::{Chain, FILE_BYTES_MAX};
use crate::provider::provider;

pub(crate) const SUPPORTED_KEYS: &str =
    "use ECDSA with the named curve P-256 or P-384, Ed25519, or RSA with 2048 to 4096 bits";

#[derive(Clone, Copy)]
enum Wanted {
    Certificate,
    Key,
}

/// Returns at least one certificate.
pub(crate) fn read_chain(path: &Path) -> Result<Chain, Error> {
    read(path, Wanted::Certificate, |pem| {
        let chain = CertificateDer::pem_slice_iter(pem).collect::<Result<Chain, _>>();
        chain.ok().filter(|chain| !chain.is_empty())
    })
}

/// Reads a key in the format PKCS #8, PKCS #1 or SEC1.
pub(crate) fn read_key(path: &Path) -> Result<PrivateKeyDer<'static>, Error> {
    // The error of the parser can quote a line of the key.
    read(path, Wanted::Key, |pem| PrivateKeyDer::from_pem_slice(pem).ok())
}

/// Prepares the key of the file `path` for signing.
pub(crate) fn load_key(
    key: PrivateKeyDer<'static>,
    path: &Path,
) -> Result<Arc<dyn SigningKey>, Error> {
    provider().key_provider.load_private_key(key).map_err(|_has_no_details| {
        let file = path.display();
        Error::new(format!(
            "the key in {file} is damaged or of an unsupported type; {SUPPORTED_KEYS}"
        ))
    })
}

fn read<T>(path: &Path, wanted: Wanted, parse: fn(&[u8]) -> Option<T>) -> Result<T, Error> {
    let reason = match text::read_lossy(path, FILE_BYTES_MAX) {
        Ok(text) => match parse(text.as_bytes()) {
            Some(found) => return Ok(found),
            None => format!("{} {}", path.display(), describe_text(&text, wanted)),
        },
        Err(error) => error.to_string(),
    };
    // A pipe cannot be read a second time.
    #[expect(clippy::disallowed_methods, reason = "the first read has already found the error")]
    let bytes = path.is_file().then(|| text::read_bytes(path, FILE_BYTES_MAX).ok()).flatten();
    Err(Error::new(match describe_binary(&bytes.unwrap_or_default(), wanted) {
        Some(format) => format!("{} {format}", path.display()),
        None => reason,
    }))
}

fn describe_text(text: &str, wanted: Wanted) -> &'static str {
    let has = |part| text.contains(part);
    match wanted {
        Wanted::Certificate if has("BEGIN CERTIFICATE-") => {
            "has an incomplete or damaged certificate; copy the file again"
        }
        Wanted::Certificate if has("CERTIFICATE REQUEST-") => {
            "is a request for a certificate; let the CA sign it, and use the result"
        }
        Wanted::Certificate if has("BEGIN PKCS7-") => {
            "has the format PKCS #7; convert it with `openssl pkcs7 -print_certs -in FILE`"
        }
        Wanted::Certificate if has("TRUSTED CERTIFICATE-") => {
            "has trust settings of OpenSSL; remove them with `openssl x509 -in FILE`"
        }
        Wanted::Certificate if has("PRIVATE KEY-") => {
            "has a private key and no certificate; check whether the two files are swapped"
        }
        Wanted::Certificate => {
            "has no certificate in PEM format; use a file with the line BEGIN CERTIFICATE"
        }
        Wanted::Key if has("BEGIN ENCRYPTED PRIVATE KEY-") || has("4,ENCRYPTED") => {
            "has an encrypted key; remove the passphrase with `openssl pkey -in FILE`"
        }
        Wanted::Key if has("BEGIN OPENSSH") => {
            "is a key for SSH; use the key with which the certificate was created"
        }
        Wanted::Key if has("PRIVATE KEY-") => {
            "has a key that is incomplete, damaged, or not PKCS #8, PKCS #1 or SEC1; copy the file again"
        }
        Wanted::Key if has("BEGIN CERTIFICATE-") => {
            "has a certificate and no private key; check whether the two files are swapped"
        }
        Wanted::Key => {
            "has no private key in PEM format; use a file with the line BEGIN PRIVATE KEY"
        }
    }
}

/// Recognizes an ASN.1 sequence. Its first field is the version, which is 3 only in PKCS #12.
fn describe_binary(bytes: &[u8], wanted: Wanted) -> Option<&'static str> {
    let fields = match bytes {
        [0x30, 0x82, _, _, fields @ ..]
        | [0x30, 0x81, _, fields @ ..]
        | [0x30, 0x80, fields @ ..] => fields,
        [0x30, length, fields @ ..] if usize::from(*length) == fields.len() => fields,
        _ => return None,
    };
    Some(match (fields.starts_with(&[2, 1, 3]), wanted) {
        (true, Wanted::Certificate) => {
            "has the format PKCS #12; convert it to PEM with `openssl pkcs12 -nokeys -in FILE`"
        }
        (true, Wanted::Key) => {
            "has the format PKCS #12; convert it to PEM with `openssl pkcs12 -nocerts -nodes -in FILE`"
        }
        (false, Wanted::Certificate) => {
            "has the format DER; convert it to PEM with `openssl x509 -inform der -in FILE`"
        }
        (false, Wanted::Key) => {
            "has the format DER; convert it to PEM with `openssl pkey -inform der -in FILE`"
        }
    })
}
