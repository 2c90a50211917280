//! [`UnixTime`]: a time that a user has written without its `@`, so that it looks like a revision.

use std::fmt;
use std::time::{SystemTime, UNIX_EPOCH};

/// A client that follows the history may ask for a revision that is this far ahead of the node.
const REVISIONS_AHEAD_MAX: u64 = 1_000_000;

const YEAR_S: u64 = 365 * 86_400;

/// A number that looks like recent seconds or milliseconds since 1970. It displays as the user should have written it.
#[derive(Clone, Copy, Debug)]
pub struct UnixTime {
    number: u64,
    has_milliseconds: bool,
}

impl UnixTime {
    /// Returns `None` if the number is no time near `now`.
    pub fn recognize(number: u64, now: SystemTime) -> Option<Self> {
        let now_s = now.duration_since(UNIX_EPOCH).ok()?.as_secs();
        let recent = now_s.saturating_sub(10 * YEAR_S)..now_s + YEAR_S;
        if recent.contains(&number) {
            return Some(Self { number, has_milliseconds: false });
        }
        recent.contains(&(number / 1000)).then_some(Self { number, has_milliseconds: true })
    }

    /// Returns whether the number is too far ahead of the newest revision to be meant as a revision.
    pub fn is_no_revision(self, newest: u64) -> bool {
        self.number.saturating_sub(newest) > REVISIONS_AHEAD_MAX
    }
}

impl fmt::Display for UnixTime {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.has_milliseconds {
            true => write!(formatter, "@{}.{:03}", self.number / 1000, self.number % 1000),
            false => write!(formatter, "@{}", self.number),
        }
    }
}
