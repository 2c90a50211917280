//! Locks and elections in requests and responses. [`remex_ops::lock`] has the algorithm.

mod wire;

use remex_input::hint::for_http;
use remex_model::{Error, ErrorCode, Revision};
use remex_ops::lock::{Acquisition, LockKey, LockName};

pub(crate) use wire::{HINT, HeldBody, LockBody, LockKeyBody, RequestBody, WAIT_MAX};

use super::query::Query;
use super::{lease, path};
use crate::parse::key_text;

/// Maximum number of characters of the holder's value in an error message.
const VALUE_CHARS_MAX: usize = 100;

/// Returns the name of the lock of a request, given the end of its path.
pub(crate) fn name(encoded: &str, query: &Query<'_>) -> Result<LockName, Error> {
    let name = path::name(encoded, query)?;
    if name.is_empty() {
        return Err(Error::new(ErrorCode::InvalidKey, "the name of the lock is empty")
            .hint(for_http("add a name, as in /v1/locks/jobs")));
    }
    Ok(LockName::new(key_text(&name)?))
}

/// Returns the key of the client and the revision of the store, or the reason why the client does not hold the lock.
pub(crate) fn granted(name: &LockName, result: Acquisition) -> Result<(LockKey, Revision), Error> {
    match result {
        Acquisition::Granted { key, revision } => Ok((key, revision)),
        Acquisition::Held { holder, value } => {
            let value: String =
                String::from_utf8_lossy(&value.bytes).chars().take(VALUE_CHARS_MAX).collect();
            let by = if value.is_empty() { String::new() } else { format!("`{value}` with ") };
            let (name, lease) = (name.as_str(), lease::text(holder.lease));
            let detail = format!("the lock `{name}` is held by {by}the lease {lease}");
            Err(Error::new(ErrorCode::LockHeld, detail))
        }
        Acquisition::KeyLost { lease } => {
            let detail = format!("the key of the lease {} was deleted", lease::text(lease));
            Err(Error::new(ErrorCode::LeaseNotFound, detail)
                .hint("the lease may have expired: renew it while you wait for the lock"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_path(path: &str) -> Result<LockName, Error> {
        name(path, &Query::parse(None, &[])?)
    }

    #[test]
    fn name_in_path_is_decoded() {
        assert_eq!(in_path("app%2Fjobs"), Ok(LockName::new("app/jobs")));
    }

    #[test]
    fn empty_and_unprintable_names_are_rejected() {
        for path in ["", "a%00", "%FF"] {
            assert_eq!(in_path(path).unwrap_err().code, ErrorCode::InvalidKey, "{path}");
        }
    }
}
