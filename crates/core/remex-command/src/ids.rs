//! Numbers and identifiers. Each has its own type, so that the compiler finds mix-ups.

use std::fmt;

/// Defines a type around `u64`, and the function that displays it.
macro_rules! number {
    ($(#[$doc:meta])* $name:ident, $display:path) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub u64);

        impl $name {
            /// Returns the value as an integer.
            pub const fn get(self) -> u64 {
                self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                $display(&self.0, formatter)
            }
        }
    };
}

number! {
    /// Position of an entry in the replicated log. The first entry has index 1 (Raft §5.3).
    Index, fmt::Display::fmt
}
number! {
    /// Raft term. Each election starts a new term (Raft §5.1). 0 before the first election.
    Term, fmt::Display::fmt
}
number! {
    /// Revision of the store. Every command that changes a key increments it. An empty store has
    /// revision 1, as in etcd. 0 stands for "no revision".
    Revision, fmt::Display::fmt
}
number! {
    /// Id of a node: a random number, drawn at the first start and never used again. Never 0.
    NodeId, hexadecimal
}
number! {
    /// Id of a cluster: a mostly random number, drawn when the cluster is created.
    ClusterId, hexadecimal
}
number! {
    /// Id of a data directory: a random number, drawn at the first use of the directory. It shows that a
    /// node lost its data or runs on a copy.
    Incarnation, hexadecimal
}

fn hexadecimal(id: &u64, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
    write!(formatter, "{id:016x}")
}

impl Index {
    /// Returns the index of the next log entry.
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl Revision {
    /// Returns the revision after this one. Saturates at `u64::MAX`, which a client can send but no store reaches.
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl NodeId {
    /// Parses 1 to 16 hexadecimal digits, the format of [`fmt::Display`].
    pub fn parse(text: &str) -> Option<Self> {
        if text.is_empty() || text.len() > 16 {
            return None;
        }
        u64::from_str_radix(text, 16).ok().map(Self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_accepts_displayed_id_and_rejects_other_text() {
        let id = NodeId(0x0123_4567_89ab_cdef);
        assert_eq!(id.to_string(), "0123456789abcdef");
        assert_eq!(NodeId::parse(&id.to_string()), Some(id));
        assert_eq!(NodeId::parse(""), None);
        assert_eq!(NodeId::parse("00000000000000001"), None);
        assert_eq!(NodeId::parse("xyz"), None);
    }
}
