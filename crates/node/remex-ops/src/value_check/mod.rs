//! Checks values against the settings `value-format` and `value-schema` (decision 031).
//!
//! Checks run outside of the async threads, in two *lanes*. Each value first gets a small budget in the quick lane. If that is
//! not enough, it waits for the slow lane. So expensive values delay only each other, and only one of them needs memory at a time.

mod candidate;
mod schemas;
mod stored;

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use bytes::Bytes;
pub use candidate::Candidate;
use remex_model::{Error, ErrorCode, Key, Write};
pub use stored::{ViolationPage, find_violations};
use tokio::sync::Semaphore;

use self::candidate::Verdict;
use crate::Call;
use crate::compute::compute_with;
use crate::import::entry::quoted;

/// After this time, a request with many values lets the other requests of its lane go first.
const TURN: Duration = Duration::from_millis(5);

static QUICK_THREADS: Semaphore = Semaphore::const_new(2);
static SLOW_THREADS: Semaphore = Semaphore::const_new(1);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Lane {
    #[default]
    Quick,
    Slow,
}

/// A value that its rule forbids.
#[derive(Debug)]
#[non_exhaustive]
pub struct Violation {
    /// The key of the value.
    pub key: Key,
    /// The rule and the place in the value. It continues the words "the value".
    pub reason: String,
}

impl From<Violation> for Error {
    fn from(Violation { key, reason }: Violation) -> Self {
        Self::new(ErrorCode::BadRequest, format!("the value for {} {reason}", quoted(&key)))
            .hint("correct the value; to see the rules for values, run: remex settings")
    }
}

/// Values that are checked in order.
#[derive(Default)]
struct Checks {
    waiting: VecDeque<Candidate>,
    /// The lane for the first waiting value.
    lane: Lane,
    violations: Vec<Violation>,
}

impl Checks {
    /// Waits for a thread, and checks the next values.
    async fn take_turn(mut self) -> Result<Self, Error> {
        let threads = match self.lane {
            Lane::Quick => &QUICK_THREADS,
            Lane::Slow => &SLOW_THREADS,
        };
        let work = move || {
            self.lane = self.run_turn();
            self
        };
        compute_with(threads, work).await
    }

    /// Returns the lane for the next turn.
    fn run_turn(&mut self) -> Lane {
        let start = Instant::now();
        while let Some(candidate) = self.waiting.pop_front() {
            match candidate.check(self.lane) {
                Verdict::Valid => {}
                Verdict::Invalid(reason) => {
                    self.violations.push(Violation { key: candidate.key, reason })
                }
                Verdict::NeedsSlowLane => {
                    self.waiting.push_front(candidate);
                    return Lane::Slow;
                }
            }
            if start.elapsed() >= TURN {
                break;
            }
        }
        Lane::Quick
    }
}

/// Returns the first value that violates its rule.
///
/// # Errors
/// Fails if the values are not checked by the deadline.
pub async fn first_violation(
    candidates: Vec<Candidate>,
    deadline: Instant,
) -> Result<Option<Violation>, Error> {
    let mut checks = Checks { waiting: candidates.into(), ..Checks::default() };
    while checks.violations.is_empty() && !checks.waiting.is_empty() {
        checks = until(deadline, checks.take_turn()).await?;
    }
    Ok(checks.violations.into_iter().next())
}

/// Checks a new value of the setting `value-schema`.
///
/// # Errors
/// Fails if the schema is invalid, exceeds a limit, or is not compiled by the deadline.
pub async fn check_schema(text: &[u8], deadline: Instant) -> Result<(), Error> {
    let text = Bytes::copy_from_slice(text);
    let compiling = compute_with(&SLOW_THREADS, move || schemas::compiled(&text).map(drop));
    until(deadline, compiling).await?.map_err(|reason| {
        Error::new(ErrorCode::BadRequest, format!("the schema cannot be used: {reason}")).hint(
            "correct the schema; to read it from a file, run: remex settings value-schema @FILE --prefix PREFIX",
        )
    })
}

/// Checks the values of a preview. Unlike [`Call::check_write`], it needs no permission to write.
pub(crate) async fn check_preview(call: &Call, writes: &[Write]) -> Result<(), Error> {
    let settings = call.settings().await?;
    let candidates = writes.iter().filter_map(|write| match write {
        Write::Put { key, value, lease } => {
            Candidate::new(settings.value_rules(), key, value, *lease)
        }
        _ => None,
    });
    match first_violation(candidates.collect(), call.deadline()).await? {
        Some(violation) => Err(violation.into()),
        None => Ok(()),
    }
}

async fn until<T>(
    deadline: Instant,
    check: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    tokio::time::timeout_at(deadline.into(), check).await.unwrap_or_else(|_elapsed| {
        let detail = "the check for value-format or value-schema did not finish in time";
        Err(Error::new(ErrorCode::Timeout, detail)
            .hint("retry, or write fewer values at once")
            .retry_after(1000))
    })
}
