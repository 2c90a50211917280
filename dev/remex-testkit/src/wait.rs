//! Waits for events by polling, with a time limit that only a failing test reaches.
//!
//! A probe returns a `bool`, an `Option` or a `Result`. A wait ends with the first `true`, `Some` or `Ok`, and returns its
//! value. If the time limit passes, the message contains the last `Err`, so a probe can describe what it saw instead.

use std::fmt::Display;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::ensure;

/// Time limit for every event that a test waits for, and for every request of the harness, its nodes and its commands.
/// It only catches a hang, so it is long enough for a busy machine.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(60);

const POLL_PAUSE_MIN: Duration = Duration::from_millis(10);
const POLL_PAUSE_MAX: Duration = Duration::from_millis(200);

/// Maximum time that one attempt takes from [`TEST_TIMEOUT`]. Without it, the limit would expire if the virtual machine
/// is stopped for minutes.
const ATTEMPT_COST_MAX: Duration = Duration::from_secs(10);

/// The result of a probe.
pub trait Observation {
    /// What the wait returns.
    type Value;

    /// Returns the value.
    ///
    /// # Errors
    /// Describes the current state if the event has not happened.
    fn into_result(self) -> Result<Self::Value, String>;
}

impl Observation for bool {
    type Value = ();

    fn into_result(self) -> Result<(), String> {
        self.then_some(()).into_result()
    }
}

impl<T> Observation for Option<T> {
    type Value = T;

    fn into_result(self) -> Result<T, String> {
        self.ok_or_else(String::new)
    }
}

impl<T, E: Display> Observation for Result<T, E> {
    type Value = T;

    fn into_result(self) -> Result<T, String> {
        self.map_err(|seen| format!("{seen:#}"))
    }
}

/// Repeats a probe until it succeeds.
///
/// # Panics
/// Panics after [`TEST_TIMEOUT`].
#[track_caller]
pub fn until<O: Observation>(what: &str, mut probe: impl FnMut() -> O) -> O::Value {
    match Deadline::default().until(what, || Ok(probe())) {
        Ok(value) => value,
        Err(error) => panic!("{error}"),
    }
}

/// Like [`until`], but lets other tasks run.
///
/// # Panics
/// Panics after [`TEST_TIMEOUT`].
pub async fn until_async<O: Observation>(what: &str, probe: impl AsyncFnMut() -> O) -> O::Value {
    Deadline::after(TEST_TIMEOUT).until_async(what, probe).await
}

/// Waits for a future.
///
/// # Panics
/// Panics after half of [`TEST_TIMEOUT`], so before a request with that timeout ends.
pub async fn soon<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(TEST_TIMEOUT / 2, future).await.expect("the result arrives in time")
}

/// The time limit of one wait. The default is [`TEST_TIMEOUT`].
#[derive(Debug)]
pub struct Deadline {
    limit: Duration,
    attempt_cost_max: Duration,
    spent: Duration,
    last_attempt: Instant,
}

impl Default for Deadline {
    fn default() -> Self {
        Self { attempt_cost_max: ATTEMPT_COST_MAX, ..Self::after(TEST_TIMEOUT) }
    }
}

impl Deadline {
    /// Returns a limit that counts all time, also that of slow attempts.
    pub fn after(limit: Duration) -> Self {
        Self { limit, attempt_cost_max: limit, spent: Duration::ZERO, last_attempt: Instant::now() }
    }

    /// Repeats a probe until its observation is a success.
    ///
    /// # Errors
    /// Fails when the limit has passed, and at once if the probe itself fails.
    pub fn until<O: Observation>(
        mut self,
        what: &str,
        mut probe: impl FnMut() -> anyhow::Result<O>,
    ) -> anyhow::Result<O::Value> {
        loop {
            match probe()?.into_result() {
                Ok(value) => return Ok(value),
                Err(seen) => self.check(what, &seen)?,
            }
            thread::sleep(self.pause());
        }
    }

    /// Repeats a probe until it succeeds, and lets other tasks run.
    ///
    /// # Panics
    /// Panics when the limit has passed, also if the probe hangs.
    pub async fn until_async<O: Observation>(
        mut self,
        what: &str,
        mut probe: impl AsyncFnMut() -> O,
    ) -> O::Value {
        loop {
            let attempt = tokio::time::timeout(self.limit, probe()).await;
            match attempt.expect(what).into_result() {
                Ok(value) => return value,
                Err(seen) => self.check(what, &seen).unwrap_or_else(|error| panic!("{error}")),
            }
            tokio::time::sleep(self.pause()).await;
        }
    }

    /// Many probes start a process or fetch all metrics. A long wait polls less often, so that it leaves the
    /// processor to the nodes.
    fn pause(&self) -> Duration {
        (self.spent / 8).clamp(POLL_PAUSE_MIN, POLL_PAUSE_MAX)
    }

    fn check(&mut self, what: &str, seen: &str) -> anyhow::Result<()> {
        self.spent += self.last_attempt.elapsed().min(self.attempt_cost_max);
        self.last_attempt = Instant::now();
        ensure!(self.spent < self.limit, "waited {:?} for {what}\n{seen}", self.limit);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_returns_first_value_or_describes_last_observation() {
        let mut observations = [None, Some(1), Some(2)].into_iter();
        assert_eq!(until("a number", || observations.next().flatten()), 1);
        let late = Deadline::after(Duration::ZERO).until("a leader", || Ok(Err::<(), _>("term 3")));
        assert_eq!(late.unwrap_err().to_string(), "waited 0ns for a leader\nterm 3");
        let failed = Deadline::default().until::<bool>("a leader", || anyhow::bail!("n1 exited"));
        assert_eq!(failed.unwrap_err().to_string(), "n1 exited");
    }
}
