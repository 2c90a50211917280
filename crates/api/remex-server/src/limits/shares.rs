//! [`Shares`]: how much of the memory for requests the running handlers of one user can have.
//!
//! A request waits for its share before it reserves memory, so the waiting requests of a user do not delay other users. The
//! share is free again when the response begins, because the server closes connections that do not read.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Requests that have a common limit. Each variant has the id of a user, or 0 while users are disabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Share {
    /// Requests that [compute](crate::Class::computes).
    Computing(u64),
    /// Other requests with a long body or response.
    Large(u64),
}

/// The shares that are in use. Each has one permit for each free byte.
#[derive(Debug, Default)]
pub(super) struct Shares(Mutex<BTreeMap<Share, Weak<Semaphore>>>);

impl Shares {
    /// Waits until a share of `total` bytes has this many free bytes. A larger request needs the whole share.
    pub(super) async fn take(
        &self,
        share: Share,
        total: u32,
        bytes: usize,
    ) -> OwnedSemaphorePermit {
        let max = match share {
            Share::Computing(_) => total / 8,
            Share::Large(_) => total / 4 * 3,
        };
        let permits = u32::try_from(bytes).unwrap_or(max).min(max);
        let permit = self.open(share, max).acquire_many_owned(permits).await;
        permit.expect("the semaphore is never closed")
    }

    fn open(&self, share: Share, max: u32) -> Arc<Semaphore> {
        let mut shares = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        shares.get(&share).and_then(Weak::upgrade).unwrap_or_else(|| {
            let free = Arc::new(Semaphore::new(max as usize));
            shares.retain(|_, other| other.strong_count() > 0);
            shares.insert(share, Arc::downgrade(&free));
            free
        })
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn user_with_both_shares_leaves_memory_to_others() {
        let shares = Shares::default();
        let take_all = |share| {
            Vec::from_iter(std::iter::from_fn(|| shares.take(share, 256, 8).now_or_never()))
        };
        let taken = [Share::Computing(1), Share::Large(1), Share::Computing(2)].map(take_all);
        assert_eq!(taken.map(|permits| permits.len()), [4, 24, 4]);
        assert_eq!(take_all(Share::Computing(1)).len(), 4);
        assert_eq!(shares.0.lock().unwrap().len(), 1);
    }
}
