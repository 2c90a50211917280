//! The certificate authority (CA) of a cluster: creating it, replacing it, and issuing certificates.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, KeyUsagePurpose, PublicKeyData, SubjectPublicKeyInfo,
};
use remex_input::lookup;
use ring::hmac;
use rustls::pki_types::CertificateDer;
use rustls::sign::SigningKey;
use x509_parser::certificate::X509Certificate;

use crate::certificate::{CLOCK_TOLERANCE, NODE_UNIT, parse_x509};
use crate::files::{self, Chain};
use crate::{
    Certificate, Error, Files, Kind, Subject, failed, nonce, pem, private_key, signing, validation,
};

/// Validity of a new CA, and the longest validity of other certificates.
pub const CA_VALIDITY: Duration = Duration::from_secs(3650 * 86_400);

/// Default validity of the certificates of nodes and clients.
pub const VALIDITY: Duration = Duration::from_secs(365 * 86_400);

/// Maximum number of hosts in a certificate.
const HOSTS_MAX: usize = 64;

/// A private key (ECDSA P-256) that has no certificate yet.
pub struct NewKey(pub(crate) KeyPair);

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
    key: Arc<dyn SigningKey>,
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
        lookup::find(&Files::of_ca(directory).cert).map_err(failed("cannot create a CA"))?;
        if Self::exists(directory) {
            return Err(Error::new(format!("{} already has a CA", directory.display())));
        }
        Self::create_beside(directory, Chain::new())
    }

    /// Returns whether a directory has the certificate or the key of a CA. Also returns true if the directory cannot be
    /// examined, so that no caller replaces a CA or continues without TLS.
    pub fn exists(directory: &Path) -> bool {
        let Files { cert, key, .. } = Files::of_ca(directory);
        lookup::may_exist(&cert) || lookup::may_exist(&key)
    }

    /// Creates a CA that signs all further certificates. The earlier CAs stay trusted.
    ///
    /// # Errors
    /// Fails if the directory has no CA, or cannot be written.
    pub fn add(directory: &Path) -> Result<Self, Error> {
        Self::create_beside(directory, pem::read_chain(&Files::of_ca(directory).cert)?)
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
    /// Fails if a file is missing, or the key is unsupported or belongs to no trusted CA.
    pub fn open(directory: &Path) -> Result<Self, Error> {
        let files = Files::of_ca(directory);
        Self::read(&files.cert, &files.key)
    }

    pub(crate) fn read(cacert: &Path, key_file: &Path) -> Result<Self, Error> {
        let trusted = pem::read_chain(cacert)?;
        let (file, der) = (key_file.display(), pem::read_key(key_file)?);
        let token_key = hmac::Key::new(hmac::HMAC_SHA256, der.secret_der());
        let mut cas = trusted.iter().filter_map(|der| Some((der, parse_x509(der).ok()?)));
        // Only the certificate shows which type an unsupported key has.
        let key = private_key::load(&der, key_file).map_err(|error| {
            let cause = cas.find_map(|(_, ca)| validation::check_signing_key(&ca).err());
            cause.map_or(error, |cause| cause.context(format!("cannot use {file}")))
        })?;
        let public_key = key.public_key().map(|it| it.to_vec());
        let own = cas.filter(|(_, ca)| Some(ca.public_key().raw) == public_key.as_deref());
        let Some((certificate, ca)) = own.max_by_key(|(_, ca)| ca.validity().not_after) else {
            return Err(Error::new(format!(
                "{file} belongs to no CA in {0}; use the key of one of these CAs, or if it is the key \
                 of an intermediate CA, add the certificate of that CA to {0}",
                cacert.display()
            )));
        };
        validation::check_ca(&ca).map_err(failed(format!("cannot use {}", cacert.display())))?;
        let certificate = certificate.clone();
        Ok(Self { key, certificate, trusted, token_key })
    }

    fn parsed(&self) -> X509Certificate<'_> {
        parse_x509(&self.certificate).expect("the certificate was parsed when it was read")
    }

    /// Returns whether this CA has signed a certificate.
    pub fn has_issued(&self, certificate: &Certificate) -> bool {
        parse_x509(&certificate.der).is_ok_and(|it| signing::has_signed(&self.parsed(), &it))
    }

    /// Returns whether any trusted CA has signed a certificate, or is named as its issuer.
    pub fn knows_issuer(&self, certificate: &Certificate) -> bool {
        let Ok(it) = parse_x509(&certificate.der) else { return false };
        // An unsupported signature cannot be verified, and earlier releases could write a wrong issuer.
        let mut trusted = self.trusted.iter().filter_map(|der| parse_x509(der).ok());
        trusted.any(|ca| {
            ca.subject().as_raw() == it.issuer().as_raw() || signing::has_signed(&ca, &it)
        })
    }

    /// Returns whether other CAs are trusted too. The CAs above an intermediate CA do not count.
    pub fn has_others(&self) -> bool {
        let own = self.chain();
        self.trusted.iter().any(|der| !own.contains(der))
    }

    /// Returns whether this CA is replacing other CAs, which are still trusted: the state after [`Authority::add`].
    pub fn is_replacing(&self) -> bool {
        // `add` puts the new CA first. In a file that was joined by hand, the first CA can be an older one.
        let start_s = |ca: &X509Certificate<'_>| ca.validity().not_before.timestamp();
        let is_older = |ca: X509Certificate<'_>| {
            start_s(&ca).saturating_add_unsigned(CLOCK_TOLERANCE.as_secs())
                < start_s(&self.parsed())
        };
        let first = &self.trusted[0];
        self.has_others() && (self.chain().contains(first) || parse_x509(first).is_ok_and(is_older))
    }

    /// Returns the certificate of this CA, followed by those of the trusted CAs above it.
    fn chain(&self) -> Chain {
        let (mut chain, mut last) = (vec![self.certificate.clone()], self.parsed());
        while last.issuer().as_raw() != last.subject().as_raw() {
            let others = self.trusted.iter().filter(|der| !chain.contains(der));
            let mut others = others.filter_map(|der| Some((der, parse_x509(der).ok()?)));
            let Some((der, parent)) = others.find(|(_, ca)| signing::has_signed(ca, &last)) else {
                break;
            };
            chain.push(der.clone());
            last = parent;
        }
        chain
    }

    /// Removes all CAs from a directory, except this CA and those above it.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn drop_others(&self, directory: &Path) -> Result<(), Error> {
        files::write_chain(&Files::of_ca(directory).cert, &self.chain())
    }

    /// Creates a key and its certificate in a directory. Replaces earlier files of the same subject.
    ///
    /// # Errors
    /// Fails like [`Authority::sign`], and then changes no file. Also fails if a file cannot be written.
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
    /// Fails if the subject or the key is invalid, if the CA is not valid now, or if the certificate would be
    /// unusable.
    pub fn sign(
        &self,
        subject: &Subject,
        public_key: &[u8],
        validity: Duration,
    ) -> Result<Vec<u8>, Error> {
        let name = subject.name.to_lowercase();
        let is_reserved = subject.kind != Kind::Client
            && (name == "ca" || name.starts_with("client-") || name.contains('/'));
        if is_reserved || name.is_empty() || name.contains(char::is_control) {
            return Err(Error::new(format!(
                "a certificate file cannot have the name {:?}; choose another name",
                subject.name
            )));
        }
        let key =
            SubjectPublicKeyInfo::from_der(public_key).map_err(failed("invalid public key"))?;
        let ca = self.parsed();
        validation::check_period(&ca)?;
        let certificate = signing::sign(parameters(subject, validity)?, &key, &ca, &*self.key)?;
        if subject.kind != Kind::Ca {
            validation::verify_new(
                &certificate,
                std::slice::from_ref(&self.certificate),
                subject.kind,
            )
            .map_err(failed(format!(
                "the new certificate of {} would be unusable",
                subject.name
            )))?;
        }
        Ok(certificate)
    }
}

fn parameters(subject: &Subject, validity: Duration) -> Result<CertificateParams, Error> {
    use ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
    let Subject { kind, name, hosts } = subject;
    if hosts.len() > HOSTS_MAX {
        return Err(Error::new(format!(
            "{name} has {} hosts; the limit is {HOSTS_MAX}",
            hosts.len()
        )));
    }
    if let Some(host) = hosts.iter().find(|host| !Subject::is_host(host)) {
        return Err(Error::new(format!(
            "{host:?} is not a host name or an IP address without a port"
        )));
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

/// Writes a new key, and a certificate that this key has signed.
///
/// # Errors
/// Fails if the subject has an invalid host, or a file cannot be written.
pub fn create_self_signed(files: &Files, subject: &Subject) -> Result<(), Error> {
    let key = KeyPair::generate().map_err(failed("cannot create a private key"))?;
    let certificate = parameters(subject, CA_VALIDITY)?.self_signed(&key);
    let certificate = certificate.map_err(failed("cannot create the certificate"))?;
    files::write_key(&files.key, key.serialized_der())?;
    files::write_chain(&files.cert, std::slice::from_ref(certificate.der()))
}
