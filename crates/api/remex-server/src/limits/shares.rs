//! [`Shares`]: how much of the memory for requests the running handlers of one user can have.
//!
//! A request waits for its share before it reserves memory, so the waiting requests of a user do not delay other users. The
//! share is free again when the response begins, because the server closes connections that do not read.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use remex_model::auth::Identity;
use remex_model::{Error, ErrorCode};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Requests that have a common limit. A number is the id of a user, or 0 while users are disabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Share {
    /// Requests that [compute](crate::Class::computes).
    Computing(u64),
    /// Other requests with a long body or response.
    Large(u64),
    /// The [jobs](crate::Class::is_job) of a user without the role root.
    OwnJobs(u64),
    /// The jobs of all callers with restrictions, or of all without. So the former cannot keep root out.
    GroupJobs {
        is_unrestricted: bool,
    },
    AllJobs,
    /// The memory of all jobs with a long body.
    JobMemory,
}

impl Share {
    /// Returns the shares in which a job takes one place, from the narrowest to the widest.
    pub(super) fn of_job(identity: Option<Identity>) -> Vec<Self> {
        match identity {
            Some(Identity { user_id, is_unrestricted: false, .. }) => vec![
                Self::OwnJobs(user_id),
                Self::GroupJobs { is_unrestricted: false },
                Self::AllJobs,
            ],
            _ => vec![Self::GroupJobs { is_unrestricted: true }, Self::AllJobs],
        }
    }

    /// Returns the number of bytes or jobs, if all requests together have `total` bytes.
    pub(super) fn size(self, total: u32) -> u32 {
        match self {
            Self::Computing(_) => total / 8,
            Self::Large(_) | Self::JobMemory => total / 4 * 3,
            Self::OwnJobs(_) => 1,
            Self::GroupJobs { .. } => 2,
            Self::AllJobs => 3,
        }
    }

    /// Returns the error for a request that has waited for this share until its deadline.
    pub(super) fn refusal(self) -> Error {
        let detail = match self {
            Self::Computing(_) => "other diffs and searches use their whole share of the memory",
            Self::Large(_) => "other requests of this user use their whole share of the memory",
            Self::OwnJobs(_) => "this node is busy with another undo of this user",
            Self::GroupJobs { .. } | Self::AllJobs | Self::JobMemory => {
                "this node is busy with other undos"
            }
        };
        Error::new(ErrorCode::Overloaded, detail)
            .hint("send fewer requests at the same time")
            .retry_after(1_000)
    }
}

/// The shares that are in use. Each has one permit for each free byte or place.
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
        let max = share.size(total);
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
    fn each_user_has_one_job_and_root_always_has_a_place() {
        let shares = Shares::default();
        let begin = |user_id| -> Option<Vec<_>> {
            let identity = Identity { user: None, user_id, is_unrestricted: user_id == 0 };
            let needed = Share::of_job(Some(identity)).into_iter();
            needed.map(|share| shares.take(share, 256, 1).now_or_never()).collect()
        };
        let jobs = [1, 1, 2, 3, 0, 0].map(begin);
        assert_eq!(jobs.map(|job| job.is_some()), [true, false, true, false, true, false]);
    }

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
