//! Reads certificates and private keys in the format PEM. For another format, the error names the conversion.

use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use remex_input::text;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::Error;
use crate::files::{Chain, FILE_BYTES_MAX};

#[derive(Clone, Copy)]
enum Wanted {
    Certificate,
    Key,
}

/// Returns at least one certificate.
pub(crate) fn read_chain(path: &Path) -> Result<Chain, Error> {
    read(path, Wanted::Certificate, |pem| {
        let chain = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Chain, _>>();
        chain.ok().filter(|chain| !chain.is_empty())
    })
}

/// Returns at least one certificate. Like etcd in its file of CAs, it accepts a certificate under any label.
pub(crate) fn read_foreign_cas(path: &Path) -> Result<Chain, Error> {
    read(path, Wanted::Certificate, |pem| {
        let mut cas = Chain::new();
        for Block { label, der } in blocks(pem) {
            if label == "CERTIFICATE" {
                cas.push(der?.into());
            } else if let Some(der) = der
                && matches!(x509_parser::parse_x509_certificate(&der), Ok(([], _)))
            {
                cas.push(der.into());
            }
        }
        (!cas.is_empty()).then_some(cas)
    })
}

/// Reads a key in the format PKCS #8, PKCS #1 or SEC1. As in Go, the content decides between them, not the label.
pub(crate) fn read_key(path: &Path) -> Result<PrivateKeyDer<'static>, Error> {
    read(path, Wanted::Key, |pem| {
        let mut keys = blocks(pem).filter(|block| block.label.ends_with("PRIVATE KEY"));
        keys.find_map(|block| PrivateKeyDer::try_from(block.der?).ok())
    })
}

pub(crate) struct Block<'a> {
    pub(crate) label: &'a str,
    /// `None` if the block is incomplete, damaged or encrypted.
    pub(crate) der: Option<Vec<u8>>,
}

/// Returns the blocks with any label. The parser of the TLS library skips the labels that it does not know.
pub(crate) fn blocks(pem: &str) -> impl Iterator<Item = Block<'_>> {
    let starts = pem.match_indices("-----BEGIN ");
    // A block in a comment does not count.
    let starts = starts.filter(|(at, _)| *at == 0 || pem[..*at].ends_with(['\n', '\r']));
    starts.map(|(at, marker)| {
        let mut parts = pem[at + marker.len()..].split("-----");
        let label = parts.next().unwrap_or_default();
        let body = parts.next().unwrap_or_default();
        let is_complete = parts.next().and_then(|end| end.strip_prefix("END ")) == Some(label);
        Block { label, der: if is_complete { decode_body(body) } else { None } }
    })
}

fn decode_body(body: &str) -> Option<Vec<u8>> {
    if body.contains("4,ENCRYPTED") {
        return None;
    }
    // A line with a colon is a header.
    let lines = body.split(['\n', '\r']).filter(|line| !line.contains(':'));
    let base64: String = lines.flat_map(str::split_whitespace).collect();
    STANDARD_NO_PAD.decode(base64.trim_end_matches('=')).ok()
}

fn read<T>(path: &Path, wanted: Wanted, parse: fn(&str) -> Option<T>) -> Result<T, Error> {
    let reason = match text::read_lossy(path, FILE_BYTES_MAX) {
        Ok(text) => match parse(&text) {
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
