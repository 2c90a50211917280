//! Searches for a valid chain from a certificate to a trusted CA, through intermediate certificates in any order.
//!
//! The search follows only names. It verifies a complete chain from the CA downward, so that keys and constraints of a stranger
//! cost no processor time.

use rustls::CertificateError;
use rustls::pki_types::UnixTime;

use super::parsed::Parsed;
use super::purpose::Purpose;
use super::refusal::Refusal;
use super::{policies, signature};

/// Maximum number of issuers that one search tries, and of signatures that it verifies. Go has the same limit.
const ATTEMPTS_MAX: usize = 100;

pub(super) struct Search<'a> {
    trusted: &'a [Parsed<'a>],
    intermediates: &'a [Parsed<'a>],
    purpose: Purpose,
    now: UnixTime,
    issuers_left: usize,
    signatures_left: usize,
    /// The most helpful reason so far.
    refusal: Refusal,
}

impl<'a> Search<'a> {
    pub(super) fn new(
        trusted: &'a [Parsed<'a>],
        intermediates: &'a [Parsed<'a>],
        purpose: Purpose,
        now: UnixTime,
    ) -> Self {
        Self {
            trusted,
            intermediates,
            purpose,
            now,
            issuers_left: ATTEMPTS_MAX,
            signatures_left: ATTEMPTS_MAX,
            refusal: Refusal::Named(CertificateError::UnknownIssuer),
        }
    }

    pub(super) fn run(mut self, first: &'a Parsed<'a>) -> Result<(), Refusal> {
        if self.extend(&[first]) { Ok(()) } else { Err(self.refusal) }
    }

    /// Returns whether a valid chain begins with these certificates.
    fn extend(&mut self, chain: &[&'a Parsed<'a>]) -> bool {
        let Some(last) = chain.last() else { return false };
        let trusted = self.trusted.iter().map(|ca| (ca, true));
        let intermediates = self.intermediates.iter().map(|ca| (ca, false));
        for (ca, is_trusted) in trusted.chain(intermediates) {
            if !last.names_as_issuer(ca) || chain.iter().any(|it| is_same_owner(it, ca)) {
                continue;
            }
            let Some(left) = self.issuers_left.checked_sub(1) else { return false };
            self.issuers_left = left;
            let longer = [chain, &[ca]].concat();
            let is_found = if is_trusted { self.accept(&longer) } else { self.extend(&longer) };
            if is_found {
                return true;
            }
        }
        false
    }

    fn accept(&mut self, chain: &[&Parsed<'_>]) -> bool {
        let verified = self.verify_signatures(chain).and_then(|()| self.check_rules(chain));
        let Err(refusal) = verified else { return true };
        // A wrong signature only shows that two CAs have the same name, so every other reason is more helpful.
        if matches!(self.refusal, Refusal::Named(_)) {
            self.refusal = refusal;
        }
        false
    }

    fn verify_signatures(&mut self, chain: &[&Parsed<'_>]) -> Result<(), Refusal> {
        for [certificate, ca] in chain.array_windows().rev() {
            let left = self.signatures_left.checked_sub(1);
            self.signatures_left = left.ok_or(Refusal::Named(CertificateError::UnknownIssuer))?;
            signature::verify(&certificate.x509, &ca.x509)?;
        }
        Ok(())
    }

    fn check_rules(&self, chain: &[&Parsed<'_>]) -> Result<(), Refusal> {
        for (position, ca) in chain.iter().enumerate().skip(1) {
            if ca.check_period(self.now).is_err() {
                let validity = ca.x509.validity();
                let period = format!("from {} to {}", validity.not_before, validity.not_after);
                return Err(ca.refuse(&format!("is valid only {period}")));
            }
            ca.check_extensions(self.purpose)?;
            ca.check_may_sign(position + 1 == chain.len(), position - 1)?;
            let Some(constraints) = &ca.constraints else { continue };
            let mut names = chain[..position].iter().flat_map(|it| &it.names);
            if let Some(name) = names.find(|name| !constraints.allow(name)) {
                return Err(ca.refuse(&format!("has name constraints that do not allow {name}")));
            }
        }
        let all_policies: Vec<_> = chain.iter().map(|it| &it.policies).collect();
        if !policies::allow(&all_policies) {
            return Err(chain[0].refuse("lacks a certificate policy that its CAs require"));
        }
        Ok(())
    }
}

/// A chain has each owner once, even if several CAs have signed its key.
fn is_same_owner(left: &Parsed<'_>, right: &Parsed<'_>) -> bool {
    left.x509.subject().as_raw() == right.x509.subject().as_raw()
        && left.x509.public_key().raw == right.x509.public_key().raw
        && left.names == right.names
}
