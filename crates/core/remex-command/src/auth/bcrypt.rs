//! Password hashes that etcd can check, which uses bcrypt.
//!
//! The fields of [`PasswordHash`] are frozen. Its 32 bytes have room for the 23 bytes of bcrypt, the cost, and a mark that
//! an output of Argon2id has with a probability of 2^-64.

use std::fmt;
use std::ops::RangeInclusive;

use base64::Engine;
use base64::alphabet::BCRYPT;
use base64::engine::general_purpose::{GeneralPurpose, NO_PAD};

use super::PasswordHash;
use crate::{Error, ErrorCode};

const MARK: &[u8; 8] = b"\0bcrypt\0";

/// Each step doubles the time of a check. The default of etcd is 10, and 14 takes about a second.
const COSTS: RangeInclusive<u8> = 4..=14;

const BASE64: GeneralPurpose =
    GeneralPurpose::new(&BCRYPT, NO_PAD.with_decode_allow_trailing_bits(true));

/// The parts of a bcrypt hash besides [`PasswordHash::salt`].
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct BcryptHash {
    /// Binary logarithm of the number of rounds.
    pub cost: u8,
    /// The output, without its last byte.
    pub output: [u8; 23],
}

impl fmt::Debug for BcryptHash {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("BcryptHash(..)")
    }
}

impl PasswordHash {
    /// Parses a text such as `$2a$10$…`. Only nodes of cluster version 4 can check the password.
    ///
    /// # Errors
    /// Fails if the text is no bcrypt hash, or if a check would take too long.
    pub fn from_bcrypt(text: &[u8]) -> Result<Self, Error> {
        parse(text).filter(|hash| hash.as_bcrypt().is_some()).ok_or_else(|| {
            let (min, max) = COSTS.into_inner();
            let detail =
                format!("the password hash is not a bcrypt hash with a cost from {min} to {max}");
            Error::new(ErrorCode::BadRequest, detail)
                .hint("set the password again: remex auth user passwd USER")
        })
    }

    /// Returns the parts of a hash of [`PasswordHash::from_bcrypt`], and `None` for Argon2id.
    pub fn as_bcrypt(&self) -> Option<BcryptHash> {
        let (&cost, output) = self.hash.strip_suffix(MARK)?.split_last()?;
        COSTS.contains(&cost).then_some(BcryptHash { cost, output: output.try_into().ok()? })
    }

    /// The inverse of [`PasswordHash::from_bcrypt`].
    pub fn to_bcrypt(&self) -> Option<String> {
        let BcryptHash { cost, output } = self.as_bcrypt()?;
        Some(format!("$2a${cost:02}${}{}", BASE64.encode(self.salt), BASE64.encode(output)))
    }
}

fn parse(text: &[u8]) -> Option<PasswordHash> {
    let fields: Vec<_> = str::from_utf8(text).ok()?.splitn(4, '$').collect();
    let ["", "2a" | "2b" | "2y", cost, digits] = fields[..] else { return None };
    let (salt, output) = digits.split_at_checked(22)?;
    let hash = [&BASE64.decode(output).ok()?[..], &[cost.parse().ok()?], MARK].concat();
    Some(PasswordHash {
        salt: BASE64.decode(salt).ok()?.try_into().ok()?,
        hash: hash.try_into().ok()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_complete_hashes_with_a_bearable_cost_are_accepted() {
        let digits = "CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW";
        let cost = |text: String| {
            PasswordHash::from_bcrypt(text.as_bytes())
                .ok()
                .and_then(|it| it.as_bcrypt())
                .map(|it| it.cost)
        };
        let heads = ["$2a$05$", "$2y$14$", "$2a$15$", "$2a$03$", "$2x$05$", "$2a$05$é", ""];
        let costs = heads.map(|head| cost(format!("{head}{digits}")));
        assert_eq!(costs, [Some(5), Some(14), None, None, None, None, None]);
        assert!((0..digits.len()).all(|end| cost(format!("$2a$05${}", &digits[..end])).is_none()));
        let text = format!("$2a$05${digits}");
        assert_eq!(PasswordHash::from_bcrypt(text.as_bytes()).unwrap().to_bcrypt(), Some(text));
        assert!(PasswordHash::default().as_bcrypt().is_none());
    }
}
