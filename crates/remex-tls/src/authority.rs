//! The certificate authority (CA) of a cluster: creating it, replacing it, and issuing certificates.

use std::fmt;
use std::path::Path;
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PublicKeyData, SubjectPublicKeyInfo,
};
use ring::hmac;
use rustls::pki_types::CertificateDer;

use crate::certificate::{CLOCK_TOLERANCE, NODE_UNIT};
use crate::files::{self, Chain};
use crate::{Certificate, Error, Files, Kind, Subject, failed, nonce};

/// Validity of a new CA, and the longest validity of other certificates.
pub const CA_VALIDITY: Duration = Duration::from_secs(3650 * 86_400);

/// Default validity of the certificates of nodes and clients.
pub const VALIDITY: Duration = Duration::from_secs(365 * 86_400);

/// Maximum number of hosts in a certificate.
const HOSTS_MAX: usize = 64;

/// A private key (ECDSA P-256) that has no certificate yet.
pub struct NewKey(KeyPair);

impl fmt::Debug for NewKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("NewKey")
    }
}

impl NewKey {
    /// Creates a random key.
    ///
    /// # Errors
    /// Fails if the system returns no random numbers.
    pub fn generate() -> Result<Self, Error> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256);
        key.map(Self).map_err(failed("cannot create a private key"))
    }

    /// Returns the public key for [`Authority::sign`].
    pub fn public_key(&self) -> Vec<u8> {
        self.0.subject_public_key_info()
    }

    /// Writes the key and then its certificate.
    ///
    /// # Errors
    /// Fails if a file cannot be written.
    pub fn store(&self, files: &Files, certificate: &[u8]) -> Result<(), Error> {
        files::write_key(&files.key, self.0.serialized_der())?;
        files::write_chain(&files.cert, &[certificate.into()])
    }
}

/// A CA with its private key.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    certificate: CertificateDer<'static>,
    /// All trusted CAs, including this CA.
    pub(crate) trusted: Chain,
    /// Signs join tokens.
    pub(crate) token_key: hmac::Key,
}

impl fmt::Debug for Authority {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Authority")
    }
}

impl Authority {
    /// Creates the first CA in a directory.
    ///
    /// # Errors
    /// Fails if the directory already has a CA, or cannot be written.
    pub fn create(directory: &Path) -> Result<Self, Error> {
        if Self::exists(directory) {
            return Err(Error(format!("{} already has a CA", directory.display())));
        }
        Self::create_beside(directory, Chain::new())
    }

    /// Returns whether a directory has the certificate or the key of a CA.
    pub fn exists(directory: &Path) -> bool {
        let Files { cert, key, .. } = Files::of_ca(directory);
        cert.exists() || key.exists()
    }

    /// Creates a CA that signs all further certificates. The earlier CAs stay trusted.
    ///
    /// # Errors
    /// Fails if the directory has no CA, or cannot be written.
    pub fn add(directory: &Path) -> Result<Self, Error> {
        Self::create_beside(directory, files::read_chain(&Files::of_ca(directory).cert)?)
    }

    fn create_beside(directory: &Path, mut trusted: Chain) -> Result<Self, Error> {
        let (files, key) = (Files::of_ca(directory), NewKey::generate()?.0);
        // Some TLS libraries find a CA only by its name, so each CA has another name.
        let [a, b, c, d, ..] = nonce()?;
        let name = format!("Remex CA {:08x}", u32::from_le_bytes([a, b, c, d]));
        let subject = Subject { kind: Kind::Ca, name, hosts: Vec::new() };
        let signed = parameters(&subject, CA_VALIDITY)?.self_signed(&key);
        trusted.insert(0, signed.map_err(failed("cannot create a CA"))?.into());
        files::write_chain(&files.cert, &trusted)?;
        files::write_key(&files.key, key.serialized_der())?;
        Self::open(directory)
    }

    /// Reads the CA of a directory.
    ///
    /// # Errors
    /// Fails if a file is missing, or the key belongs to no trusted CA.
    pub fn open(directory: &Path) -> Result<Self, Error> {
        let files = Files::of_ca(directory);
        Self::read(&files.cert, &files.key)
    }

    pub(crate) fn read(cacert: &Path, key_file: &Path) -> Result<Self, Error> {
        let trusted = files::read_chain(cacert)?;
        let key = KeyPair::try_from(&files::read_key(key_file)?);
        let key = key.map_err(failed(format!("{} is not a PKCS #8 key", key_file.display())))?;
        let public_key = key.subject_public_key_info();
        let has_key =
            |der: &[u8]| Certificate::parse(der).is_ok_and(|it| it.public_key == public_key);
        let certificate = trusted.iter().find(|der| has_key(der)).cloned().ok_or_else(|| {
            Error(format!("{} belongs to no CA in {}", key_file.display(), cacert.display()))
        })?;
        let token_key = hmac::Key::new(hmac::HMAC_SHA256, key.serialized_der());
        let issuer =
            Issuer::from_ca_cert_der(&certificate, key).map_err(failed(cacert.display()))?;
        Ok(Self { issuer, certificate, trusted, token_key })
    }

    /// Returns whether a certificate names this CA as its issuer.
    pub fn has_issued(&self, certificate: &Certificate) -> bool {
        Certificate::parse(&self.certificate).is_ok_and(|it| it.subject.name == certificate.issuer)
    }

    /// Returns whether a certificate names any trusted CA as its issuer.
    pub fn knows_issuer(&self, certificate: &Certificate) -> bool {
        let mut trusted = self.trusted.iter().filter_map(|der| Certificate::parse(der).ok());
        trusted.any(|ca| ca.subject.name == certificate.issuer)
    }

    /// Returns whether other CAs are trusted too.
    pub fn has_others(&self) -> bool {
        self.trusted.len() > 1
    }

    /// Makes this CA the only trusted CA of a directory.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn drop_others(&self, directory: &Path) -> Result<(), Error> {
        files::write_chain(&Files::of_ca(directory).cert, std::slice::from_ref(&self.certificate))
    }

    /// Creates a key and its certificate in a directory. Replaces earlier files of the same subject.
    ///
    /// # Errors
    /// Fails if the subject is invalid, or a file cannot be written.
    pub fn issue(
        &self,
        directory: &Path,
        subject: &Subject,
        validity: Duration,
    ) -> Result<Files, Error> {
        let files = match subject.kind {
            Kind::Client => Files::of_client(directory, &subject.name),
            Kind::Node | Kind::Ca => Files::of_node(directory, &subject.name),
        };
        let key = NewKey::generate()?;
        key.store(&files, &self.sign(subject, &key.public_key(), validity)?)?;
        Ok(files)
    }

    /// Returns the certificate of a node or a client for a public key.
    ///
    /// # Errors
    /// Fails if the subject or the key is invalid.
    pub fn sign(
        &self,
        subject: &Subject,
        public_key: &[u8],
        validity: Duration,
    ) -> Result<Vec<u8>, Error> {
        let name = subject.name.to_lowercase();
        let is_reserved =
            subject.kind != Kind::Client && (name == "ca" || name.starts_with("client-"));
        if is_reserved || name.is_empty() || name.contains(|c: char| c == '/' || c.is_control()) {
            return Err(Error(format!(
                "a certificate file cannot have the name {:?}; choose another name",
                subject.name
            )));
        }
        let key =
            SubjectPublicKeyInfo::from_der(public_key).map_err(failed("invalid public key"))?;
        let signed = parameters(subject, validity)?.signed_by(&key, &self.issuer);
        Ok(signed.map_err(failed("cannot sign the certificate"))?.der().to_vec())
    }
}

fn parameters(subject: &Subject, validity: Duration) -> Result<CertificateParams, Error> {
    use ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
    let Subject { kind, name, hosts } = subject;
    if hosts.len() > HOSTS_MAX {
        return Err(Error(format!("{name} has {} hosts; the limit is {HOSTS_MAX}", hosts.len())));
    }
    if let Some(host) = hosts.iter().find(|host| !Subject::is_host(host)) {
        return Err(Error(format!("{host:?} is not a host name or an IP address without a port")));
    }
    let mut parameters = CertificateParams::new(hosts.clone()).map_err(failed("invalid host"))?;
    parameters.not_before = (SystemTime::now() - CLOCK_TOLERANCE).into();
    parameters.not_after = (SystemTime::now() + validity.min(CA_VALIDITY)).into();
    parameters.serial_number = Some(nonce()?[..16].to_vec().into());
    parameters.distinguished_name = DistinguishedName::new();
    parameters.use_authority_key_identifier_extension = true;
    parameters.is_ca = IsCa::ExplicitNoCa;
    parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    match kind {
        Kind::Ca => {
            parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
            parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        }
        Kind::Node => {
            parameters.distinguished_name.push(DnType::OrganizationalUnitName, NODE_UNIT);
            parameters.extended_key_usages = vec![ServerAuth, ClientAuth];
        }
        Kind::Client => parameters.extended_key_usages = vec![ClientAuth],
    }
    parameters.distinguished_name.push(DnType::CommonName, name.as_str());
    Ok(parameters)
}
