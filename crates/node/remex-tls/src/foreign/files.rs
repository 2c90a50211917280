//! Checks the files of a port with certificates that were made for etcd. What Go could use and Remex cannot is an error, so that
//! it shows before the first connection.

use std::path::Path;

use remex_input::shell::quoted;
use rustls::pki_types::UnixTime;
use rustls::sign::CertifiedKey;
use x509_parser::certificate::X509Certificate;

use super::parsed::Parsed;
use super::purpose::Purpose;
use super::refusal::Refusal;
use super::trust::ForeignTrust;
use crate::certificate::parse_x509;
use crate::files::Chain;
use crate::key_type::KeyType;
use crate::validation::{check_signing_key, key_mismatch};
use crate::{Error, failed, pem, private_key};

const LOG_TARGET: &str = "remex_tls::foreign_files";

/// Reads the key of the chain in the file `cert`. Only the other end of a connection judges the rest of the certificate.
pub(crate) fn certified_key(chain: Chain, cert: &Path, key: &Path) -> Result<CertifiedKey, Error> {
    let certificate = parse_x509(&chain[0]).map_err(failed(cert.display()))?;
    let der = pem::read_key(key)?;
    let loaded = check_signing_key(&certificate).and_then(|()| private_key::load(&der, key));
    let loaded = loaded.map_err(|error| needs_reissue(&error, &certificate, cert, key))?;
    if loaded.public_key().is_none_or(|public| public.as_ref() != certificate.public_key().raw) {
        return Err(key_mismatch(cert, key));
    }
    Ok(CertifiedKey::new(chain, loaded))
}

/// Fails if a certificate in the file `cacert` is invalid or needs a missing algorithm, or if none is usable.
pub(crate) fn check_trusted(trusted: &Chain, cacert: &Path) -> Result<(), Error> {
    let file = cacert.display();
    let mut unusable = Vec::new();
    for der in trusted {
        let ca = Parsed::new(der).map_err(|it| needs_new_ca(&it.explain().to_string(), cacert))?;
        let owner = ca.x509.subject();
        match KeyType::of(ca.x509.public_key()) {
            key if key.verifier_id().is_some() => {}
            key if key.is_short_rsa() => tracing::warn!(
                target: LOG_TARGET,
                %file, %owner, %key,
                "a trusted CA has a short key; this node refuses its signatures with SHA-384 or PSS"
            ),
            key @ KeyType::Other(_) => unusable.push(key.explain_unsupported(owner)),
            key => return Err(needs_new_ca(&key.explain_unsupported(owner), cacert)),
        }
    }
    if let Some(reason) = unusable.first()
        && unusable.len() == trusted.len()
    {
        return Err(needs_new_ca(reason, cacert));
    }
    for reason in unusable {
        tracing::warn!(
            target: LOG_TARGET,
            %file, %reason, "like etcd, this node refuses all certificates of one trusted CA"
        );
    }
    Ok(())
}

/// Verifies the chain in the file `cert` as another node with the same CAs does. Only a missing algorithm is an error, because
/// the other nodes may trust other CAs. Returns whether the chain is accepted.
pub(crate) fn check_as_peer(
    chain: &Chain,
    purpose: Purpose,
    trust: &ForeignTrust,
    cert: &Path,
) -> Result<bool, Error> {
    let file = cert.display();
    match trust.verify(&chain[0], &chain[1..], purpose, UnixTime::now()) {
        Ok(()) => Ok(true),
        Err(refusal @ Refusal::Unsupported(_)) => {
            Err(refusal.explain().context(format!("the other nodes cannot verify {file}")))
        }
        Err(refusal) => {
            tracing::warn!(
                target: LOG_TARGET,
                %file, reason = %refusal.explain(),
                "other nodes with the same trusted CAs refuse the certificate of this node"
            );
            Ok(false)
        }
    }
}

fn needs_new_ca(reason: &str, cacert: &Path) -> Error {
    Error::new(format!(
        "cannot verify certificates with {}: {reason}; remove this CA from the file, or create a \
         new CA and issue its certificates again: openssl req -x509 -nodes -newkey rsa:3072 \
         -days 3650 -subj /CN=etcd-ca -keyout new-ca.key -out new-ca.crt",
        cacert.display()
    ))
}

/// Adds the command that issues a certificate with the same subject and extensions for a new key.
fn needs_reissue(
    error: &Error,
    certificate: &X509Certificate<'_>,
    cert: &Path,
    key: &Path,
) -> Error {
    let [new_cert, new_key] = [cert, key].map(|path| quoted(&format!("{}.new", path.display())));
    let cert = quoted(&cert.to_string_lossy());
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
