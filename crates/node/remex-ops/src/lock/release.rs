//! Releases a lock, or a place in its queue.

use remex_model::{Consistency, Error, ErrorCode, Get, Key, ReadOptions, Write, Written};

use super::LockName;
use crate::Call;

/// How a client gives up its key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Release {
    /// Revokes the lease, which deletes all its keys.
    Lease(u64),
    /// Deletes only this key.
    Key(Key),
}

/// Removes a key from the queue of a lock.
///
/// # Errors
/// [`ErrorCode::KeyNotFound`] if the key does not belong to the lock. See also [`Call::write`].
pub async fn release(call: &Call, name: &LockName, release: Release) -> Result<Written, Error> {
    let (key, write) = match release {
        Release::Lease(lease) => (name.key(lease), Write::RevokeLease { lease }),
        Release::Key(key) => (key.clone(), Write::Delete { key }),
    };
    let get = Get { key: key.clone(), options: ReadOptions::default() };
    let found = call.get(get, Consistency::Linearizable).await?;
    if !found.record.is_some_and(|record| name.has(&key, &record)) {
        let key = String::from_utf8_lossy(key.as_bytes());
        let detail = format!("the lock `{}` has no key `{key}`", name.as_str());
        return Err(Error::new(ErrorCode::KeyNotFound, detail)
            .hint("the lock was released before, or its lease has expired"));
    }
    call.write_all(vec![write]).await
}
