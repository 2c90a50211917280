//! The bytes of a [`Proposal`](crate::Proposal) in the log, and of a [`Receipt`](crate::Receipt) in the state.
//!
//! Released bytes never change, because members of different releases apply the same log, and recognize a retry by the hash of
//! its bytes. So the format is less regular than the types, and this module hides the difference.
//!
//! Numbers are little-endian. The descriptions of all encodings use these names:
//!
//! ```text
//! bytes:     u32 length, that many bytes
//! range:     bytes start, u8 has end, [bytes end]
//! condition: u8 predicate (0 revision, 1 exists, 2 absent, 3 value), bytes key, [u64 revision | bytes value]
//! ```

mod primitives;
mod proposal;
mod receipt;
#[cfg(test)]
mod tests;

pub use primitives::{DecodeError, Decoder, Encoder};
pub(crate) use proposal::{ABORT, tag};
