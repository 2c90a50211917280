//! The structure of the extensions that Go parses.
//!
//! The parser of certificates skips an optional part that it cannot read, and all bytes after the last part that it knows. A
//! restriction in these bytes would be lost, so each extension must pass this check before its content counts.

#![warn(clippy::indexing_slicing)]

use x509_parser::asn1_rs::{Any, FromDer};

const BOOLEAN: u8 = 0x01;
const INTEGER: u8 = 0x02;
const BIT_STRING: u8 = 0x03;
const OCTET_STRING: u8 = 0x04;
const OID: u8 = 0x06;
const SEQUENCE: u8 = 0x30;
const REQUIRE_POLICY: u8 = 0x80;
const INHIBIT_MAPPING: u8 = 0x81;
const PERMITTED: u8 = 0xA0;
pub(super) const EXCLUDED: u8 = 0xA1;

/// One value in DER.
#[derive(Clone, Copy)]
pub(super) struct Element<'a> {
    pub(super) tag: u8,
    pub(super) content: &'a [u8],
}

/// Returns `None` unless every byte belongs to an element.
pub(super) fn split(mut bytes: &[u8]) -> Option<Vec<Element<'_>>> {
    let mut elements = Vec::new();
    while let [tag, length @ ..] = bytes {
        // DER allows only the shortest form of a length, and no extension has a tag of several bytes.
        if matches!(length, [0x81, 0..0x80, ..] | [0x82..=0xFF, 0, ..]) || tag & 0x1F == 0x1F {
            return None;
        }
        let (rest, value) = Any::from_der(bytes).ok()?;
        elements.push(Element { tag: *tag, content: value.data });
        bytes = rest;
    }
    Some(elements)
}

/// Returns whether the value of an extension has the structure of RFC 5280, section 4.2, as far as Go reads it.
pub(super) fn is_well_formed(oid: &str, value: &[u8]) -> bool {
    let has_structure: fn(Element<'_>) -> bool = match oid {
        // The identifiers of the keys of the subject and of the issuer
        "2.5.29.14" => |it| it.tag == OCTET_STRING,
        "2.5.29.35" => |it| it.parts().is_some(),
        // Key usage and extended key usage
        "2.5.29.15" => |it| it.tag == BIT_STRING,
        "2.5.29.37" => |it| it.is_list_of(Element::is_oid),
        // Alternative names, basic constraints and name constraints
        "2.5.29.17" => |it| it.is_list_of(Element::is_name),
        "2.5.29.19" => |it| it.has_optional_fields([BOOLEAN, INTEGER]),
        "2.5.29.30" => |it| {
            it.has_optional_fields([PERMITTED, EXCLUDED]) && it.is_list_of(Element::has_subtrees)
        },
        // The addresses of revocation lists
        "2.5.29.31" => |it| it.is_list_of(|point| point.parts().is_some()),
        // Policies, and the addresses of the issuer
        "2.5.29.32" | "1.3.6.1.5.5.7.1.1" => {
            |it| it.is_list_of(|entry| entry.starts_with(Element::is_oid))
        }
        // Policy mappings, policy constraints, and the limit for `anyPolicy`
        "2.5.29.33" => |it| it.is_list_of(Element::is_mapping),
        "2.5.29.36" => |it| it.has_optional_fields([REQUIRE_POLICY, INHIBIT_MAPPING]),
        "2.5.29.54" => |it| it.tag == INTEGER,
        _ => return true,
    };
    matches!(split(value).as_deref(), Some(&[only]) if has_structure(only))
}

impl Element<'_> {
    /// Returns the elements of a sequence.
    pub(super) fn parts(self) -> Option<Vec<Self>> {
        if self.tag == SEQUENCE { split(self.content) } else { None }
    }

    fn is_list_of(self, is_valid: fn(Self) -> bool) -> bool {
        self.parts().is_some_and(|parts| parts.into_iter().all(is_valid))
    }

    fn starts_with(self, is_valid: fn(Self) -> bool) -> bool {
        matches!(self.parts().as_deref(), Some(&[first, ..]) if is_valid(first))
    }

    /// Returns whether a sequence has only these fields, each at most once, in this order.
    fn has_optional_fields(self, tags: [u8; 2]) -> bool {
        let Some(fields) = self.parts() else { return false };
        let mut remaining = tags.into_iter();
        fields.iter().all(|field| remaining.any(|tag| tag == field.tag))
    }

    fn has_subtrees(self) -> bool {
        let Some(subtrees) = split(self.content) else { return false };
        subtrees.iter().all(|subtree| subtree.starts_with(Self::is_name))
    }

    fn is_mapping(self) -> bool {
        matches!(self.parts().as_deref(), Some([old, new]) if old.is_oid() && new.is_oid())
    }

    /// The highest bit of a byte says that its number continues, and no number may begin with zeros.
    fn is_oid(self) -> bool {
        let is_complete = matches!(self.content, [.., 0..0x80]);
        let mut numbers = self.content.split_inclusive(|byte| *byte < 0x80);
        self.tag == OID && is_complete && !numbers.any(|number| number.starts_with(&[0x80]))
    }

    /// The parser would read a DNS name, an IP address, a URI or an email address also from a constructed element.
    fn is_name(self) -> bool {
        !matches!(self.tag, 0xA1 | 0xA2 | 0xA6 | 0xA7)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// OpenSSL omits such identifiers, so `chains.txt` cannot have these cases.
    #[test]
    fn key_identifier_of_another_type_is_malformed() {
        assert!(!is_well_formed("2.5.29.14", &[SEQUENCE, 0]));
        assert!(!is_well_formed("2.5.29.35", &[OCTET_STRING, 0]));
    }
}
