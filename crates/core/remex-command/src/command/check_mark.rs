//! [`CheckMark`]: names the rules against which a node has checked the values of a command.
//!
//! The node that receives a write may lag, and not know a new rule yet. So `apply` computes the mark again, and rejects a command
//! with another one. The node then repeats its check. A command without a value under a rule has no mark.
//!
//! The mark precedes the origin, so the fingerprint of a retry does not depend on it:
//!
//! ```text
//! u8 version = 3, u8 flags = 64, u64 mark
//! ```

use bytes::Bytes;

use crate::value_rules::ValueRules;
use crate::{DecodeError, Decoder, Error, ErrorCode, Op};

const START: [u8; 2] = [3, 64];

/// An odd number, so that a multiplication with it loses no bits.
const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;

/// A hash of the rule for each value of an operation. It needs cluster version 9, which a cluster with a rule has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckMark(u64);

impl CheckMark {
    /// The code of [`CheckMark::outdated`]. `apply` returns it for no other reason.
    pub const OUTDATED: ErrorCode = ErrorCode::NotReady;

    /// Returns the mark that an operation needs, or `None` if no rule applies to its values.
    #[inline]
    pub fn of(op: &Op, rules: &ValueRules) -> Option<Self> {
        if rules.is_empty() {
            return None;
        }
        let mut mark = None;
        for (position, put) in (1..).zip(op.puts()) {
            let Some(rule) = rules.find(put.key, put.lease) else { continue };
            let schema = rule.schema.map_or(0, |schema| schema.hash);
            let Self(hash) = mark.get_or_insert(Self(0));
            for number in [position, rule.format as u64, schema] {
                *hash = (hash.rotate_left(29) ^ number).wrapping_mul(MULTIPLIER);
            }
        }
        mark
    }

    /// Returns the error with which `apply` rejects a command that lacks the right mark.
    pub fn outdated() -> Error {
        Error::new(Self::OUTDATED, "the values were not checked against the current settings")
    }

    /// Returns an encoded command with this mark in front.
    pub fn attach(self, command: &[u8]) -> Bytes {
        [&START[..], &self.0.to_le_bytes(), command].concat().into()
    }

    /// Removes the mark from an encoded command, if it has one.
    ///
    /// # Errors
    /// Fails if the command ends within the mark.
    #[inline]
    pub fn take(command: &mut Bytes) -> Result<Option<Self>, DecodeError> {
        if !command.starts_with(&START) {
            return Ok(None);
        }
        let mut decoder = Decoder::new(command.slice(START.len()..));
        let mark = Self(decoder.u64("check mark")?);
        *command = decoder.rest();
        Ok(Some(mark))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ClusterSettings, Proposal, SettingChange, SettingId};

    #[test]
    fn encodings_of_schema_and_mark_never_change() {
        let change = SettingChange::parse(SettingId::VALUE_SCHEMA, "a".into(), "{}").unwrap();
        let mut settings = ClusterSettings::default();
        settings.change(&change);
        let encoded = Proposal::from(Op::Settings(vec![change])).to_bytes();
        assert!(
            encoded
                .ends_with(b"\x09\x0d\x01\0\0\0a\x01\x8a\x67\xb3\x55\xa3\x6f\x13\x44\x02\0\0\0{}")
        );

        let put = |key: &str| Op::put(key.into(), "1".into());
        assert_eq!(CheckMark::of(&put("b"), settings.value_rules()), None);
        let mark = CheckMark::of(&put("a"), settings.value_rules()).unwrap();
        let marked = mark.attach(&Proposal::from(put("a")).to_bytes());
        assert_eq!(marked[..10], [3, 64, 33, 26, 245, 61, 200, 54, 47, 72]);
        assert_eq!(Proposal::decode(marked).unwrap().op, put("a"));
    }
}
