//! Reads of leases, and the rules for new leases.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use crate::{Error, ErrorCode, Key, RequestKey, Revision, SessionRequest, Write};

/// Shortest time to live. etcd has the same limit with its default election timeout.
const TTL_MIN: Duration = Duration::from_secs(2);

/// Longest time to live, as in etcd.
const TTL_MAX: Duration = Duration::from_secs(9_000_000_000);

/// Longest time to live of a client session. Sessions are not listed, so an operator cannot close a forgotten session.
const SESSION_TTL_MAX: Duration = Duration::from_secs(2 * 3600);

/// Maximum number of leases, which every node keeps in memory. It is part of the log format.
pub const LEASES_MAX: usize = 2_000_000;

/// Maximum number of client sessions, in addition to [`LEASES_MAX`]. It is part of the log format.
pub const SESSIONS_MAX: usize = 100_000;

/// The lowest id of a client session. A session is a lease, but its id is higher than all ids that clients can choose. So no
/// client can attach keys to a session, or create an ended session again.
pub const SESSION_ID_MIN: u64 = 1 << 63;

/// A read of leases.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadLeases {
    /// Reads a page of all leases, ordered by their ids, without their keys. Omits client sessions.
    All {
        /// Last lease of the previous page; 0 for the first page.
        after: u64,
        /// Maximum number of leases in the page.
        limit: usize,
    },
    /// Reads one lease with a page of its keys.
    One {
        /// The lease.
        lease: u64,
        /// Last key of the previous page. `None` for the first page.
        after: Option<Key>,
        /// Maximum number of keys in the page.
        limit: usize,
    },
}

/// Response to [`ReadLeases`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeasePage {
    /// Revision of the store.
    pub revision: Revision,
    /// The leases. Empty if the requested lease does not exist.
    pub leases: Vec<Lease>,
    /// Whether there are more leases or keys after this page.
    pub more: bool,
}

/// A lease. The keys that are attached to it are deleted when its time to live has passed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lease {
    /// The id.
    pub id: u64,
    /// Time from a renewal to the end of the lease, in milliseconds.
    pub ttl_ms: u64,
    /// Time from now to the end of the lease, in milliseconds.
    pub remaining_ms: u64,
    /// Attached keys, in order. Empty in a page of all leases.
    pub keys: Vec<Key>,
}

impl Write {
    /// Returns a write that creates a lease. Raises a time to live of less than 2 seconds to 2 seconds.
    ///
    /// # Errors
    /// Returns an error if the time to live is longer than 9,000,000,000 seconds, or than 2 hours for a session.
    pub fn grant_lease(lease: u64, ttl: Duration) -> Result<Self, Error> {
        let (max, hint) = match lease {
            SESSION_ID_MIN.. => {
                (SESSION_TTL_MAX, "use a shorter time to live; each write renews the session")
            }
            _ => (TTL_MAX, "use a shorter time to live, or store the key without one"),
        };
        if ttl > max {
            let [ttl, max] = [ttl, max].map(remex_input::time::format);
            let detail = format!("the time to live is {ttl}, the limit is {max}");
            return Err(Error::new(ErrorCode::BadRequest, detail).hint(hint));
        }
        let ttl_ms = u64::try_from(ttl.max(TTL_MIN).as_millis()).expect("the limit fits");
        Ok(Self::GrantLease { lease, ttl_ms })
    }
}

/// Returns an id for a new lease, from 1 to `i64::MAX` as in etcd. It is random, or depends only on the
/// idempotency key if the request has one. So a retry of the request grants the same lease.
pub fn new_lease_id(request_key: Option<&RequestKey>) -> u64 {
    let number = match request_key {
        Some(RequestKey::Text(key)) => hash(key),
        Some(RequestKey::Session(SessionRequest { lease, number, .. })) => {
            hash(&[lease.to_le_bytes(), number.to_le_bytes()].concat())
        }
        // Each new `RandomState` has another random seed.
        None => RandomState::new().hash_one(()),
    };
    (number >> 1).max(1)
}

/// Returns a random id for a new client session.
pub fn new_session_id() -> u64 {
    SESSION_ID_MIN | new_lease_id(None)
}

/// Returns the key with which the owner of a lease takes a lock. etcd uses the same key.
pub fn lock_key(name: &str, lease: u64) -> Key {
    Key::from(format!("{}{lease:x}", lock_prefix(name)))
}

/// Returns the prefix of all keys of a lock. Other keys can also have this prefix: see [`is_lock_key`].
pub fn lock_prefix(name: &str) -> String {
    format!("{name}/")
}

/// Returns whether a key with this lease is in the queue of a lock. The key with the lowest create revision holds the lock.
/// Without this check, the key `app/config` would hold the lock `app` forever.
pub fn is_lock_key(name: &str, key: &Key, lease: u64) -> bool {
    lease != 0 && *key == lock_key(name, lease)
}

/// Returns the FNV-1a hash. All versions of Remex must return the same id, so the hasher of the standard
/// library cannot be used.
fn hash(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grant_lease_raises_short_times_and_rejects_long_ones() {
        let ttl_ms = |seconds| match Write::grant_lease(7, Duration::from_secs(seconds)) {
            Ok(Write::GrantLease { lease: 7, ttl_ms }) => Ok(ttl_ms),
            other => Err(other.unwrap_err().detail),
        };
        assert_eq!(ttl_ms(0), Ok(2_000));
        assert_eq!(ttl_ms(30), Ok(30_000));
        assert_eq!(ttl_ms(9_000_000_000), Ok(9_000_000_000_000));
        assert!(
            ttl_ms(9_000_000_001).is_err_and(|detail| detail.ends_with("the limit is 104166d16h"))
        );
    }

    #[test]
    fn new_lease_id_is_equal_only_for_retries() {
        let id = |key: &'static str| new_lease_id(Some(&RequestKey::Text(key.into())));
        assert_eq!((id("a"), id("a")), (0x57b1_ee26_4300_f646, id("a")));
        assert_ne!(id("a"), id("b"));
        assert_ne!(new_lease_id(None), new_lease_id(None));
        assert!((0..100).all(|_| (1..=u64::MAX / 2).contains(&new_lease_id(None))));
    }

    #[test]
    fn session_lives_at_most_two_hours() {
        let grant = |seconds| Write::grant_lease(SESSION_ID_MIN, Duration::from_secs(seconds));
        assert!(grant(7200).is_ok());
        assert_eq!(grant(7201).unwrap_err().code, ErrorCode::BadRequest);
    }
}
