//! Remembers why this node has recently refused requests.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use remex_model::{Error, ErrorCode, RefusalCause};

use crate::unpoisoned::lock;

/// A refusal counts for this time, which covers the default scrape interval of Prometheus.
pub(crate) const RECENT: Duration = Duration::from_secs(60);

/// The time and the description of the last refusal for each cause.
#[derive(Debug, Default)]
pub(crate) struct Refusals(Mutex<BTreeMap<RefusalCause, (Instant, String)>>);

impl Refusals {
    pub(crate) fn record(&self, cause: RefusalCause, detail: &str) {
        let refusal = (Instant::now(), detail.to_owned());
        lock(&self.0).insert(cause, refusal);
    }

    /// Records an error if its code shows the cause, and returns it.
    pub(crate) fn note(&self, error: Error) -> Error {
        let cause = match error.code {
            ErrorCode::Overloaded => RefusalCause::Overloaded,
            ErrorCode::QuotaExceeded => RefusalCause::QuotaExceeded,
            ErrorCode::RateLimited => RefusalCause::RateLimited,
            _ => return error,
        };
        self.record(cause, &error.detail);
        error
    }

    /// Drops the refusals of quotas, so that their findings end as soon as an operator raises the limit.
    pub(crate) fn clear_quotas(&self) {
        let causes = [RefusalCause::QuotaExceeded, RefusalCause::RateLimited];
        lock(&self.0).retain(|cause, _| !causes.contains(cause));
    }

    /// Returns the description of the last refusal with this cause, if it is recent.
    pub(crate) fn recent(&self, cause: RefusalCause, now: Instant) -> Option<String> {
        let refusals = lock(&self.0);
        let (time, detail) = refusals.get(&cause)?;
        (now < *time + RECENT).then(|| detail.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_counts_for_a_limited_time_and_other_errors_never() {
        let (refusals, start) = (Refusals::default(), Instant::now());
        refusals.note(Error::new(ErrorCode::Overloaded, "busy"));
        refusals.note(Error::new(ErrorCode::Timeout, "late"));
        refusals.clear_quotas();
        assert_eq!(refusals.recent(RefusalCause::Overloaded, start).as_deref(), Some("busy"));
        assert_eq!(refusals.recent(RefusalCause::Overloaded, Instant::now() + RECENT), None);
    }
}
