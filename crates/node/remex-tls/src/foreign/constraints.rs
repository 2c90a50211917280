//! The constraints of a CA on the alternative names in all certificates below it. As in Go, the subject is never constrained.

use std::net::IpAddr;

use x509_parser::asn1_rs::FromDer;
use x509_parser::extensions::GeneralName;

use super::names::{Name, is_domain, is_invalid_text, read_address, split_mailbox};
use super::syntax::{EXCLUDED, split};

pub(super) struct Constraints<'a> {
    permitted: Vec<Subtree<'a>>,
    excluded: Vec<Subtree<'a>>,
    /// Whether a constraint is for a kind of name that Go ignores, such as a directory name.
    pub(super) has_unknown_kind: bool,
}

enum Subtree<'a> {
    Dns(&'a str),
    UriHost(&'a str),
    EmailDomain(&'a str),
    Mailbox { local: String, domain: &'a str },
    Network { address: IpAddr, mask: IpAddr },
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum List {
    Permitted,
    Excluded,
}

impl<'a> Constraints<'a> {
    /// Reads the value of a [well-formed](super::syntax::is_well_formed) extension. The parser of certificates would drop a
    /// whole list because of one entry.
    pub(super) fn read(value: &'a [u8]) -> Result<Self, String> {
        const INVALID: &str = "has invalid name constraints";
        let mut permitted = Vec::new();
        let mut excluded = Vec::new();
        let mut has_unknown_kind = false;
        let lists = split(value).and_then(|outer| outer.first()?.parts()).ok_or(INVALID)?;
        for list in lists {
            for entry in split(list.content).ok_or(INVALID)? {
                let (_, base) = GeneralName::from_der(entry.content).or(Err(INVALID))?;
                match Subtree::read(&base)? {
                    Some(subtree) if list.tag == EXCLUDED => excluded.push(subtree),
                    Some(subtree) => permitted.push(subtree),
                    None => has_unknown_kind = true,
                }
            }
        }
        if permitted.is_empty() && excluded.is_empty() && !has_unknown_kind {
            return Err("has empty name constraints".to_owned());
        }
        Ok(Self { permitted, excluded, has_unknown_kind })
    }

    /// Returns whether a certificate below the CA may have this name.
    pub(super) fn allow(&self, name: &Name<'_>) -> bool {
        // A malformed name is refused even if no constraint is of its kind.
        if !is_comparable(name) {
            return false;
        }
        let mut excluded = self.excluded.iter().filter_map(|it| it.contains(name, List::Excluded));
        if excluded.any(|is_inside| is_inside) {
            return false;
        }
        let permitted = self.permitted.iter().filter_map(|it| it.contains(name, List::Permitted));
        // Without a permitted subtree of its kind, every name is permitted.
        permitted.reduce(|left, right| left || right).unwrap_or(true)
    }
}

fn is_comparable(name: &Name<'_>) -> bool {
    match *name {
        Name::Dns(name) => is_domain(name),
        Name::Email(address) => split_mailbox(address).is_some(),
        Name::Ip(_) => true,
        Name::Uri { host, .. } => {
            let is_address = host.contains([':', '[']) || host.parse::<IpAddr>().is_ok();
            !host.is_empty() && !is_address && is_domain(host)
        }
    }
}

impl<'a> Subtree<'a> {
    /// Returns `None` for another kind of name.
    fn read(base: &GeneralName<'a>) -> Result<Option<Self>, String> {
        let is_valid =
            |domain: &str| domain != "." && is_domain(domain.strip_prefix('.').unwrap_or(domain));
        let read = match *base {
            GeneralName::DNSName(domain) => is_valid(domain).then_some(Self::Dns(domain)),
            GeneralName::URI(domain) => {
                let is_address = domain.parse::<IpAddr>().is_ok();
                (is_valid(domain) && !is_address).then_some(Self::UriHost(domain))
            }
            GeneralName::RFC822Name(address) if address.contains('@') => {
                split_mailbox(address).map(|(local, domain)| Self::Mailbox { local, domain })
            }
            GeneralName::RFC822Name(domain) => {
                is_valid(domain).then_some(Self::EmailDomain(domain))
            }
            GeneralName::IPAddress(bytes) => Self::read_network(bytes),
            _ if is_invalid_text(base) => None,
            _ => return Ok(None),
        };
        read.map(Some)
            .ok_or_else(|| format!("has the invalid name constraint {:?}", base.to_string()))
    }

    fn read_network(bytes: &[u8]) -> Option<Self> {
        let (address, mask) = bytes.split_at(bytes.len() / 2);
        let address = read_address(address)?;
        let mask = read_address(mask)?;
        let bits = to_bits(mask);
        let is_prefix = bits.leading_ones() == bits.count_ones();
        is_prefix.then_some(Self::Network { address, mask })
    }

    /// Returns `None` if the name is of another kind.
    fn contains(&self, name: &Name<'_>, list: List) -> Option<bool> {
        Some(match (self, *name) {
            (Self::Dns(domain), Name::Dns(host))
            | (Self::UriHost(domain), Name::Uri { host, .. }) => is_within(host, domain, list),
            (Self::EmailDomain(domain), Name::Email(address)) => {
                split_mailbox(address).is_some_and(|(_, host)| is_within(host, domain, list))
            }
            (Self::Mailbox { local, domain }, Name::Email(address)) => split_mailbox(address)
                .is_some_and(|(user, host)| user == *local && host.eq_ignore_ascii_case(domain)),
            (Self::Network { address, mask }, Name::Ip(host)) => {
                host.is_ipv4() == address.is_ipv4()
                    && (to_bits(host) ^ to_bits(*address)) & to_bits(*mask) == 0
            }
            _ => return None,
        })
    }
}

/// Returns the bits of an address, with its first bit as the highest one.
fn to_bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => u128::from(address.to_bits()) << 96,
        IpAddr::V6(address) => address.to_bits(),
    }
}

/// A domain contains itself and its subdomains. With a leading dot, it contains only its subdomains. Unlike RFC 5280, Go has
/// this rule also for URIs and email addresses.
fn is_within(host: &str, domain: &str, list: List) -> bool {
    let host = host.to_ascii_lowercase();
    let domain = domain.to_ascii_lowercase();
    let is_below =
        |labels: &str| domain.starts_with('.') || labels.is_empty() || labels.ends_with('.');
    if domain.is_empty() || host.strip_suffix(&domain).is_some_and(is_below) {
        return true;
    }
    // `*.example.org` would be valid for the excluded `secret.example.org`.
    match (host.split_once('.'), domain.split_once('.')) {
        (Some((first, parent)), Some((_, excluded_parent))) if list == List::Excluded => {
            first.starts_with('*') && parent == excluded_parent
        }
        _ => false,
    }
}
