//! Checks the files of a port with certificates that were made for etcd, whose TLS library has more algorithms.

use remex_input::shell::quoted;
use rustls::pki_types::UnixTime;
use rustls::sign::CertifiedKey;
use x509_parser::certificate::X509Certificate;

use crate::certificate::parse_x509;
use crate::files::Chain;
use crate::foreign_trust::{ForeignTrust, Purpose};
use crate::validation::{check_key, explain, key_mismatch};
use crate::{Error, Files, failed, pem};

/// The OID of signatures with ECDSA and SHA-512.
const ECDSA_SHA512: &str = "1.2.840.10045.4.3.4";

/// Reads the key of a chain. Only the other end of a connection judges the rest of the certificate.
pub(crate) fn certified_key(chain: &Chain, files: &Files) -> Result<CertifiedKey, Error> {
    let (certificate, der) = (parse_x509(&chain[0])?, pem::read_key(&files.key)?);
    let key = check_key(&certificate).and_then(|()| pem::load_key(der, &files.key));
    let key = key.map_err(|error| needs_reissue(&error, &certificate, files))?;
    if key.public_key().is_none_or(|public| public.as_ref() != certificate.public_key().raw) {
        return Err(key_mismatch(&files.cert, &files.key));
    }
    Ok(CertifiedKey::new(chain.clone(), key))
}

/// Fails if no trusted certificate has a supported key, and warns if only some have one.
pub(crate) fn check_trusted(trusted: &Chain, files: &Files) -> Result<(), Error> {
    let check = |der: &[u8]| parse_x509(der).and_then(|ca| check_key(&ca));
    let mut errors: Vec<Error> = trusted.iter().filter_map(|der| check(der).err()).collect();
    if errors.len() == trusted.len() {
        return errors.pop().map_or(Ok(()), |error| Err(needs_new_ca(&error, files)));
    }
    for reason in errors {
        let file = files.cacert.display();
        tracing::warn!(%file, %reason, "this node refuses all certificates of one trusted CA");
    }
    Ok(())
}

/// Verifies the certificate of this node as another node with the same CAs does. Only a missing algorithm is an error, because
/// the other nodes may trust other CAs.
pub(crate) fn check_as_peer(chain: &Chain, trusted: &Chain, files: &Files) -> Result<(), Error> {
    let trust = ForeignTrust::new(trusted);
    let verify = |purpose| trust.verify(&chain[0], &chain[1..], purpose, UnixTime::now());
    let Err(rustls::Error::InvalidCertificate(reason)) =
        [Purpose::Client, Purpose::Server].into_iter().try_for_each(verify)
    else {
        return Ok(());
    };
    let parsed: Result<Vec<_>, _> = chain.iter().map(|der| parse_x509(der)).collect();
    let parsed = parsed.map_err(failed(files.cert.display()))?;
    for ca in trust.issuers(&parsed).chain(&chain[1..]) {
        check_key(&parse_x509(ca)?).map_err(|error| needs_new_ca(&error, files))?;
    }
    if parsed[0].signature_algorithm.algorithm.to_id_string() == ECDSA_SHA512 {
        let error = Error::new("the other nodes cannot verify a signature with ECDSA and SHA-512");
        return Err(needs_reissue(&error, &parsed[0], files));
    }
    tracing::warn!(
        file = %files.cert.display(), cacert = %files.cacert.display(), reason = %explain(&reason),
        "other nodes with the same trusted CAs refuse the certificate of this node"
    );
    Ok(())
}

fn needs_new_ca(error: &Error, files: &Files) -> Error {
    Error::new(format!(
        "cannot verify certificates with {}: {error}; create a new CA, and issue all certificates \
         again: openssl req -x509 -nodes -newkey rsa:3072 -days 3650 -subj /CN=etcd-ca \
         -keyout new-ca.key -out new-ca.crt",
        files.cacert.display()
    ))
}

/// Adds the command that issues a certificate with the same subject and extensions for a new key.
fn needs_reissue(error: &Error, certificate: &X509Certificate<'_>, files: &Files) -> Error {
    let [new_cert, new_key] =
        [&files.cert, &files.key].map(|path| quoted(&format!("{}.new", path.display())));
    let cert = quoted(&files.cert.to_string_lossy());
    let signing = match certificate.issuer().as_raw() == certificate.subject().as_raw() {
        true => format!("-signkey {new_key}"),
        false => "-CA CA_CERT -CAkey CA_KEY".to_owned(),
    };
    Error::new(format!(
        "cannot use {cert}: {error}; issue it again with OpenSSL 3, and use the two new files: \
         openssl ecparam -genkey -noout -name prime256v1 -out {new_key} && \
         openssl x509 -x509toreq -in {cert} -signkey {new_key} -copy_extensions copy | \
         openssl x509 -req {signing} -copy_extensions copy -days 365 -out {new_cert}"
    ))
}
