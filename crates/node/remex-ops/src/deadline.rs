//! The time limits of a request.

use std::time::{Duration, Instant};

use remex_model::Error;

/// Time after a deadline until [`within`] ends a call. `Service` and `Admin` should return by the deadline, because
/// only they know whether a write was proposed.
const GRACE: Duration = Duration::from_millis(500);

/// Longer times count as a year, because an [`Instant`] can overflow.
const DURATION_MAX: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// The rule that gives each call of the service its deadline.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline {
    pub(crate) timeout: Duration,
    /// The start of the timeout. `None` gives each call the full timeout.
    pub(crate) start: Option<Instant>,
    /// End of the client's own timeout, if it has one.
    pub(crate) client: Option<Instant>,
}

impl Deadline {
    pub(crate) fn per_call(timeout: Duration) -> Self {
        Self { timeout, start: None, client: None }
    }

    pub(crate) fn get(&self) -> Instant {
        self.after(self.start.unwrap_or_else(now), self.timeout)
    }

    /// Returns the end of a duration, or the end of the client's timeout if that is earlier.
    pub(crate) fn after(&self, start: Instant, duration: Duration) -> Instant {
        let end = start + duration.min(DURATION_MAX);
        self.client.map_or(end, |client| client.min(end))
    }
}

/// Returns the time of the clock that the timers use, which a test can pause.
pub(crate) fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

/// Waits for a call of `Service` or `Admin` until shortly after its deadline.
///
/// # Errors
/// Returns the error of the call, or the error that `late` creates if the call ignores its deadline.
pub async fn within<T>(
    deadline: Instant,
    call: impl Future<Output = Result<T, Error>>,
    late: impl FnOnce() -> Error,
) -> Result<T, Error> {
    let result = tokio::time::timeout_at((deadline + GRACE).into(), call).await;
    result.unwrap_or_else(|_elapsed| Err(late()))
}
