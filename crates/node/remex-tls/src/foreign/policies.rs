//! Certificate policies: RFC 5280, section 6.1. They can refuse a chain only if one of its certificates requires a policy.
//!
//! etcd accepts every policy. So the only question is whether one policy holds through the whole chain, and the last level of
//! the RFC's tree answers it.

use std::collections::BTreeSet;

use x509_parser::extensions::ParsedExtension;

const ANY_POLICY: &str = "2.5.29.32.0";

/// The extensions of one certificate. Each number counts the certificates after which a rule begins to apply.
#[derive(Default)]
pub(super) struct Policies {
    /// Whether the subject is also the issuer, as with the new key of a CA. Such a certificate is not counted.
    is_self_issued: bool,
    asserted: BTreeSet<String>,
    /// A policy of the issuer, and its name in the certificates of the subject.
    mappings: Vec<(String, String)>,
    require_after: Option<u32>,
    inhibit_mapping_after: Option<u32>,
    inhibit_any_after: Option<u32>,
}

impl Policies {
    pub(super) fn new(is_self_issued: bool) -> Self {
        Self { is_self_issued, ..Self::default() }
    }

    /// Ignores extensions about other subjects.
    pub(super) fn read(&mut self, extension: &ParsedExtension<'_>) -> Result<(), String> {
        match extension {
            ParsedExtension::CertificatePolicies(policies) => {
                self.asserted = policies.iter().map(|it| it.policy_id.to_id_string()).collect();
                if self.asserted.len() != policies.len() {
                    return Err("has a policy twice".to_owned());
                }
            }
            ParsedExtension::PolicyMappings(list) => {
                for mapping in &list.mappings {
                    let old = mapping.issuer_domain_policy.to_id_string();
                    self.mappings.push((old, mapping.subject_domain_policy.to_id_string()));
                }
            }
            ParsedExtension::PolicyConstraints(constraints) => {
                self.require_after = constraints.require_explicit_policy;
                self.inhibit_mapping_after = constraints.inhibit_policy_mapping;
            }
            ParsedExtension::InhibitAnyPolicy(it) => self.inhibit_any_after = Some(it.skip_certs),
            _ => {}
        }
        Ok(())
    }

    /// Returns the policies that hold in this certificate, if its issuer expects those in `expected`.
    fn select(&self, expected: &BTreeSet<String>, allows_any: bool) -> BTreeSet<String> {
        let mut valid = self.asserted.clone();
        let asserts_any = valid.remove(ANY_POLICY);
        if !expected.contains(ANY_POLICY) {
            valid.retain(|policy| expected.contains(policy));
        }
        if asserts_any && allows_any {
            valid.extend(expected.iter().cloned());
        }
        valid
    }

    /// Returns the policies that the next certificate may assert, or `None` if a mapping is invalid.
    fn map(&self, valid: &BTreeSet<String>, allows_mapping: bool) -> Option<BTreeSet<String>> {
        let mut expected = valid.clone();
        for (old, _) in &self.mappings {
            expected.remove(old);
        }
        if !allows_mapping {
            return Some(expected);
        }
        for (old, new) in &self.mappings {
            if old == ANY_POLICY || new == ANY_POLICY {
                return None;
            }
            if valid.contains(old) || valid.contains(ANY_POLICY) {
                expected.insert(new.clone());
            }
        }
        Some(expected)
    }
}

/// Returns whether the policies allow a chain. It begins with the certificate of the other end, and ends with a trusted one,
/// whose own policies do not count.
pub(super) fn allow(chain: &[&Policies]) -> bool {
    let [first, intermediates @ .., _trusted] = chain else { return true };
    let mut expected = BTreeSet::from([ANY_POLICY.to_owned()]);
    let [mut until_required, mut until_no_mapping, mut until_no_any] = [u32::MAX; 3];
    for own in intermediates.iter().rev() {
        let valid = own.select(&expected, until_no_any > 0 || own.is_self_issued);
        let Some(mapped) = own.map(&valid, until_no_mapping > 0) else { return false };
        expected = mapped;
        let count_down = |left: u32, own_limit: Option<u32>| {
            left.saturating_sub(u32::from(!own.is_self_issued)).min(own_limit.unwrap_or(u32::MAX))
        };
        until_required = count_down(until_required, own.require_after);
        until_no_mapping = count_down(until_no_mapping, own.inhibit_mapping_after);
        until_no_any = count_down(until_no_any, own.inhibit_any_after);
    }
    let is_required = until_required <= 1 || first.require_after == Some(0);
    !is_required || !first.select(&expected, until_no_any > 0).is_empty()
}
