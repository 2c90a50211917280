//! The revocation list of a port, as etcd reads it.
//!
//! Only the serial numbers count: neither the issuer of the list, nor its signature, nor its dates. A user who can write the file
//! can also replace the trusted CAs.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use remex_input::text;
use rustls::pki_types::CertificateDer;
use x509_parser::num_bigint::{BigInt, BigUint};
use x509_parser::x509::X509Version;

use super::refusal::Refusal;
use crate::certificate::parse_x509;
use crate::{Error, failed, pem};

/// Maximum size of the file, which is enough for 300,000 certificates.
const LIST_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// Two writes within this time can leave the same time of change, on the coarsest file systems.
const TIME_RESOLUTION: Duration = Duration::from_secs(2);

const PEM_LABEL: &str = "X509 CRL";

pub(crate) struct RevocationList {
    path: PathBuf,
    /// The last valid content of the file.
    serials: Mutex<Arc<Serials>>,
    /// The version of the file that was read last, and the result. Held during a read, so that older content never replaces
    /// newer content.
    last_read: Mutex<Option<(Version, Result<(), Error>)>>,
    /// Lets only one connection at a time occupy a thread for the file.
    turn: tokio::sync::Mutex<()>,
}

#[derive(Default, PartialEq, Eq)]
pub(crate) struct Serials {
    revoked: BTreeSet<BigUint>,
    has_old_format: bool,
}

#[derive(PartialEq, Eq)]
struct Version {
    device: u64,
    inode: u64,
    bytes: u64,
    changed_at: SystemTime,
}

impl RevocationList {
    pub(crate) fn new(path: PathBuf) -> Self {
        let turn = tokio::sync::Mutex::default();
        Self { path, serials: Mutex::default(), last_read: Mutex::default(), turn }
    }

    /// Reads the file, unless it is unchanged.
    pub(crate) fn refresh(&self) -> Result<(), Error> {
        let mut last_read = lock(&self.last_read);
        let action = format!("cannot use the revocation list {}", self.path.display());
        let version = read_version(&self.path).map_err(failed(&action))?;
        if let Some((known, result)) = &*last_read
            && *known == version
        {
            return result.clone();
        }
        let is_settled = version.changed_at.elapsed().is_ok_and(|age| age > TIME_RESOLUTION);
        // A failed read can have a passing cause, such as a lack of file descriptors, so it is not remembered.
        let bytes = text::read_bytes(&self.path, LIST_BYTES_MAX).map_err(failed(&action))?;
        let result = parse(&bytes).map(|serials| self.replace(serials)).map_err(failed(&action));
        *last_read = is_settled.then(|| (version, result.clone()));
        result
    }

    fn replace(&self, serials: Serials) {
        if *self.serials() != serials {
            *lock(&self.serials) = Arc::new(serials);
        }
    }

    /// Returns the last valid content. The pointer changes only with the content.
    pub(crate) fn serials(&self) -> Arc<Serials> {
        Arc::clone(&lock(&self.serials))
    }

    /// Checks the certificates of a new connection against the present file. An unusable file admits no certificate.
    pub(crate) async fn admit(
        self: &Arc<Self>,
        chain: &[CertificateDer<'_>],
    ) -> Result<(), Refusal> {
        let _turn = self.turn.lock().await;
        let list = Arc::clone(self);
        let refreshed = tokio::task::spawn_blocking(move || list.refresh()).await;
        let refreshed = refreshed.unwrap_or_else(|stopped| Err(Error::new(stopped.to_string())));
        refreshed.and_then(|()| self.check(chain)).map_err(|it| Refusal::Invalid(it.to_string()))
    }

    /// Checks all certificates that the other end has sent against the last valid content.
    pub(crate) fn check(&self, chain: &[CertificateDer<'_>]) -> Result<(), Error> {
        let serials = self.serials();
        for der in chain {
            let certificate = parse_x509(der)?;
            let serial = read_serial(certificate.raw_serial());
            if serials.revoked.contains(&serial) {
                return Err(Error::new(format!(
                    "the certificate of {} is revoked: {} has its serial number {serial:X}",
                    certificate.subject(),
                    self.path.display()
                )));
            }
        }
        Ok(())
    }

    /// Returns whether the file has further lists, which neither etcd nor Remex reads.
    pub(crate) fn has_ignored_lists(&self) -> bool {
        let bytes = text::read_bytes(&self.path, LIST_BYTES_MAX).unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        pem::blocks(&text).filter(|block| block.label == PEM_LABEL).count() > 1
    }

    pub(crate) fn has_old_format(&self) -> bool {
        self.serials().has_old_format
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn read_version(path: &Path) -> Result<Version, String> {
    let metadata = std::fs::metadata(path).map_err(|error| error.to_string())?;
    // Opening a pipe would wait for a writer.
    if !metadata.is_file() {
        return Err("it is not a regular file".to_owned());
    }
    // Unlike the time of modification, no program can set this time.
    let changed = Duration::new(
        metadata.ctime().try_into().unwrap_or(0),
        metadata.ctime_nsec().try_into().unwrap_or(0),
    );
    Ok(Version {
        device: metadata.dev(),
        inode: metadata.ino(),
        bytes: metadata.len(),
        changed_at: SystemTime::UNIX_EPOCH + changed,
    })
}

fn parse(bytes: &[u8]) -> Result<Serials, &'static str> {
    let invalid = "it is incomplete, or neither DER nor PEM that begins with the line BEGIN X509 \
        CRL; check it with `openssl crl -in FILE`, and use the output";
    let decoded;
    let is_pem = bytes.starts_with(format!("-----BEGIN {PEM_LABEL}").as_bytes());
    let der = if is_pem {
        let text = String::from_utf8_lossy(bytes);
        decoded = pem::blocks(&text).next().and_then(|block| block.der).ok_or(invalid)?;
        &decoded
    } else {
        bytes
    };
    let Ok(([], list)) = x509_parser::parse_x509_crl(der) else { return Err(invalid) };
    let revoked = list.iter_revoked_certificates().map(|it| read_serial(it.raw_serial()));
    let has_old_format = is_pem || list.version() != Some(X509Version::V2);
    Ok(Serials { revoked: revoked.collect(), has_old_format })
}

/// etcd ignores the sign of a serial number.
fn read_serial(bytes: &[u8]) -> BigUint {
    BigInt::from_signed_bytes_be(bytes).into_parts().1
}
