//! A certificate that the parser of Go accepts, and the checks that need no other certificate.

use std::collections::BTreeSet;
use std::time::Duration;

use rustls::CertificateError;
use rustls::pki_types::UnixTime;
use x509_parser::asn1_rs::{Any, Tag};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{ParsedExtension, X509Extension};
use x509_parser::x509::X509Version;

use super::constraints::Constraints;
use super::names::Name;
use super::policies::Policies;
use super::purpose::Purpose;
use super::refusal::Refusal;
use super::syntax::is_well_formed;

/// Alternative names, basic constraints, constraints on names, key usage, extended key usage, and the four about policies.
const INTERPRETED_EXTENSIONS: [&str; 9] = [
    "2.5.29.17",
    "2.5.29.19",
    "2.5.29.30",
    "2.5.29.15",
    "2.5.29.37",
    "2.5.29.32",
    "2.5.29.33",
    "2.5.29.36",
    "2.5.29.54",
];

/// The addresses of revocation lists. Go accepts this extension as critical, although it never fetches a list.
const DISTRIBUTION_POINTS: &str = "2.5.29.31";

/// Go reads an empty list of usages as no restriction.
const EMPTY_SEQUENCE: [u8; 2] = [0x30, 0];

pub(super) struct Parsed<'a> {
    pub(super) der: &'a [u8],
    pub(super) x509: X509Certificate<'a>,
    pub(super) names: Vec<Name<'a>>,
    pub(super) constraints: Option<Constraints<'a>>,
    pub(super) policies: Policies,
    /// The OID of a critical extension that Go does not fully understand. It matters only if a chain needs this certificate.
    unknown_extension: Option<String>,
}

impl<'a> Parsed<'a> {
    pub(super) fn new(der: &'a [u8]) -> Result<Self, Refusal> {
        let Ok(([], x509)) = x509_parser::parse_x509_certificate(der) else {
            return Err(Refusal::Named(CertificateError::BadEncoding));
        };
        let mut parsed = Self {
            der,
            x509: x509.clone(),
            names: Vec::new(),
            constraints: None,
            policies: Policies::new(x509.issuer().as_raw() == x509.subject().as_raw()),
            unknown_extension: None,
        };
        parsed.read(&x509).map_err(|reason| parsed.refuse(&reason))?;
        Ok(parsed)
    }

    fn read(&mut self, x509: &X509Certificate<'a>) -> Result<(), String> {
        if x509.signature_algorithm != x509.tbs_certificate.signature {
            return Err("names two algorithms for its signature".to_owned());
        }
        let mut attributes =
            x509.subject().iter_attributes().chain(x509.issuer().iter_attributes());
        if attributes.any(|attribute| decode_text(attribute.attr_value()).is_none()) {
            return Err("has an invalid string in its subject or its issuer".to_owned());
        }
        if x509.version() != X509Version::V3 && !x509.extensions().is_empty() {
            return Err("has extensions, but not the format X.509 v3".to_owned());
        }
        let mut seen = BTreeSet::new();
        for extension in x509.extensions() {
            let oid = extension.oid.to_id_string();
            if !seen.insert(oid.clone()) {
                return Err(format!("has the extension {oid} twice"));
            }
            let is_understood = self.read_extension(&oid, extension)?;
            if extension.critical && !is_understood {
                self.unknown_extension = Some(oid);
            }
        }
        Ok(())
    }

    /// Returns whether Go understands all of the extension.
    fn read_extension(&mut self, oid: &str, extension: &X509Extension<'a>) -> Result<bool, String> {
        if !is_well_formed(oid, extension.value) {
            return Err(format!("has an invalid extension {oid}"));
        }
        if !INTERPRETED_EXTENSIONS.contains(&oid) {
            return Ok(oid == DISTRIBUTION_POINTS);
        }
        match extension.parsed_extension() {
            ParsedExtension::SubjectAlternativeName(names) => {
                for name in &names.general_names {
                    self.names.extend(Name::read(name)?);
                }
                Ok(!self.names.is_empty())
            }
            ParsedExtension::NameConstraints(_) => {
                let constraints = self.constraints.insert(Constraints::read(extension.value)?);
                Ok(!constraints.has_unknown_kind)
            }
            ParsedExtension::ParseError { .. } => Err(format!("has an invalid extension {oid}")),
            other => self.policies.read(other).map(|()| true),
        }
    }

    /// Returns a refusal whose reason continues "the certificate of NAME".
    pub(super) fn refuse(&self, reason: &str) -> Refusal {
        Refusal::Invalid(format!("the certificate of {} {reason}", self.x509.subject()))
    }

    /// Returns the last common name, as Go does.
    pub(super) fn common_name(&self) -> String {
        let name = self.x509.subject().iter_common_name().last();
        name.and_then(|name| decode_text(name.attr_value())).unwrap_or_default()
    }

    pub(super) fn names_as_issuer(&self, ca: &Parsed<'_>) -> bool {
        self.x509.issuer().as_raw() == ca.x509.subject().as_raw()
    }

    pub(super) fn check_period(&self, now: UnixTime) -> Result<(), CertificateError> {
        let start_s = self.x509.validity().not_before.timestamp();
        let end_s = self.x509.validity().not_after.timestamp();
        let now_s = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        let to_time = |time_s: i64| {
            UnixTime::since_unix_epoch(Duration::from_secs(time_s.try_into().unwrap_or(0)))
        };
        if now_s < start_s {
            Err(CertificateError::NotValidYetContext { time: now, not_before: to_time(start_s) })
        } else if end_s < now_s {
            Err(CertificateError::ExpiredContext { time: now, not_after: to_time(end_s) })
        } else {
            Ok(())
        }
    }

    /// Checks the extensions that count for every certificate of a chain, including its trusted CA.
    pub(super) fn check_extensions(&self, purpose: Purpose) -> Result<(), Refusal> {
        if let Some(oid) = &self.unknown_extension {
            return Err(self.refuse(&format!("has the unsupported critical extension {oid}")));
        }
        let Ok(Some(usage)) = self.x509.extended_key_usage() else { return Ok(()) };
        let (is_listed, name) = match purpose {
            Purpose::Server => (usage.value.server_auth, "serverAuth"),
            Purpose::Client => (usage.value.client_auth, "clientAuth"),
        };
        let is_empty = self.x509.iter_extensions().any(|it| {
            matches!(it.parsed_extension(), ParsedExtension::ExtendedKeyUsage(_))
                && it.value == EMPTY_SEQUENCE
        });
        if is_listed || usage.value.any || is_empty {
            return Ok(());
        }
        Err(self.refuse(&format!("has an extended key usage without {name}")))
    }

    /// Checks that this CA may sign a certificate that is followed by so many further intermediate certificates.
    pub(super) fn check_may_sign(
        &self,
        is_trusted: bool,
        intermediates: usize,
    ) -> Result<(), Refusal> {
        // Older formats have no extensions, and are valid for a root.
        let is_old_root = is_trusted && self.x509.version() != X509Version::V3;
        if !self.x509.is_ca() && !is_old_root {
            return Err(self.refuse("has signed another one, but lacks basicConstraints=CA:TRUE"));
        }
        if let Ok(Some(usage)) = self.x509.key_usage()
            && usage.value.flags != 0
            && !usage.value.key_cert_sign()
        {
            return Err(self.refuse("has signed another one, but lacks keyUsage=keyCertSign"));
        }
        if let Ok(Some(constraints)) = self.x509.basic_constraints()
            && let Some(max) = constraints.value.path_len_constraint
            && intermediates > max as usize
        {
            let reason = format!("has pathlen:{max}, but the chain below it has more CAs");
            return Err(self.refuse(&reason));
        }
        Ok(())
    }
}

/// Decodes the value of a field in a subject.
fn decode_text(value: &Any<'_>) -> Option<String> {
    let bytes = value.data;
    let is_printable = |byte: &u8| byte.is_ascii_alphanumeric() || b" '()+,-./:=?*&".contains(byte);
    let is_valid = match value.tag() {
        Tag::Utf8String => true,
        Tag::PrintableString => bytes.iter().all(is_printable),
        Tag::Ia5String => bytes.is_ascii(),
        Tag::NumericString => bytes.iter().all(|byte| byte.is_ascii_digit() || *byte == b' '),
        // Go reads this type as Latin-1.
        Tag::T61String => return Some(bytes.iter().copied().map(char::from).collect()),
        Tag::BmpString => {
            let (units, []) = bytes.as_chunks() else { return None };
            let units = units.strip_suffix(&[[0, 0]]).unwrap_or(units);
            return units
                .iter()
                .map(|unit| char::from_u32(u16::from_be_bytes(*unit).into()))
                .collect();
        }
        _ => false,
    };
    if is_valid { String::from_utf8(bytes.to_vec()).ok() } else { None }
}
