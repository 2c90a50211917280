//! A permission: a verb and a range of keys.

use std::fmt;

use crate::{Error, ErrorCode, KeyRange};

/// The kind of access to keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// Read, list, watch and compare keys, at any revision.
    Read,
    /// Put and delete keys. Does not include [`Verb::Read`].
    Write,
    /// Read and write keys, and change their settings.
    Admin,
}

impl Verb {
    /// All verbs. The position of a verb is its number in the log.
    pub const ALL: [Self; 3] = [Self::Read, Self::Write, Self::Admin];

    /// Returns the name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Admin => "admin",
        }
    }

    /// Returns the verb with this name.
    ///
    /// # Errors
    /// The error lists the verbs.
    pub fn parse(text: &str) -> Result<Self, Error> {
        Self::ALL.into_iter().find(|verb| verb.as_str() == text).ok_or_else(|| {
            Error::new(ErrorCode::BadRequest, format!("the verb `{text}` does not exist"))
                .hint("use read, write or admin")
        })
    }

    /// Returns whether a permission with this verb also allows `other`.
    pub fn includes(self, other: Self) -> bool {
        self == other || self == Self::Admin
    }
}

/// Allows one kind of access to a range of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permission {
    /// The kind of access.
    pub verb: Verb,
    /// The keys.
    pub range: KeyRange,
}

impl fmt::Display for Permission {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} on {}", self.verb.as_str(), describe_range(&self.range))
    }
}

/// Describes a range for people.
pub fn describe_range(range: &KeyRange) -> String {
    let start = String::from_utf8_lossy(&range.start);
    match &range.end {
        None if start.is_empty() => "all keys".to_owned(),
        None => format!("the keys from `{start}`"),
        Some(_) if range.as_key().is_some() => format!("the key `{start}`"),
        Some(_) if *range == KeyRange::prefix(range.start.clone()) => {
            format!("the prefix `{start}`")
        }
        Some(end) => {
            format!("the keys from `{start}` to before `{}`", String::from_utf8_lossy(end))
        }
    }
}
