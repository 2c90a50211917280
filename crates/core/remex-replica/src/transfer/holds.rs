//! Keeps the log entries that members need after a snapshot.

use std::collections::BTreeMap;
use std::time::Duration;

use remex_model::Index;

/// The log is kept for at least this time after a transfer, so that the member can install the
/// snapshot.
const INSTALL_TIME_MIN: Duration = Duration::from_secs(120);

/// Installing a snapshot takes at most this many times as long as its transfer.
const INSTALL_FACTOR: u32 = 2;

/// Id of a snapshot transfer to a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Hold(u64);

/// The log entries that must be kept for members that receive a snapshot.
#[derive(Clone, Debug, Default)]
pub struct LogHolds {
    last: u64,
    held: BTreeMap<Hold, Transfer>,
}

/// The log entries that members need after their snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NeededLog {
    /// Members need all entries after this one.
    pub after: Index,
    /// Whether the transfer of a snapshot is running.
    pub is_transferring: bool,
}

/// A running or completed transfer of a snapshot.
#[derive(Clone, Copy, Debug)]
struct Transfer {
    /// The entry after which the member needs the log.
    after: Index,
    began: Duration,
    /// The time when the log may be trimmed. `None` during the transfer.
    until: Option<Duration>,
}

impl LogHolds {
    /// Starts a transfer. From now on, the log keeps the entries after `after`.
    pub fn start(&mut self, after: Index, now: Duration) -> Hold {
        self.last += 1;
        let hold = Hold(self.last);
        self.held.insert(hold, Transfer { after, began: now, until: None });
        hold
    }

    /// Ends a transfer, which may be incomplete.
    pub fn end(&mut self, hold: Hold, now: Duration) {
        if let Some(transfer) = self.held.get_mut(&hold) {
            let took = now.saturating_sub(transfer.began);
            transfer.until = Some(now + INSTALL_TIME_MIN.max(took * INSTALL_FACTOR));
        }
    }

    /// Returns the entries that the log must keep.
    pub fn needed(&mut self, now: Duration) -> Option<NeededLog> {
        self.held.retain(|_, transfer| transfer.until.is_none_or(|until| until > now));
        let after = self.held.values().map(|transfer| transfer.after).min()?;
        let is_transferring = self.held.values().any(|transfer| transfer.until.is_none());
        Some(NeededLog { after, is_transferring })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_is_kept_longer_after_a_long_transfer() {
        let seconds = Duration::from_secs;
        let mut holds = LogHolds::default();
        let (short, long) = (holds.start(Index(9), seconds(0)), holds.start(Index(5), seconds(0)));
        holds.end(short, seconds(1));
        let needed = |is_transferring| Some(NeededLog { after: Index(5), is_transferring });
        assert_eq!(holds.needed(seconds(1_000)), needed(true));
        holds.end(long, seconds(1_000));
        assert_eq!(holds.needed(seconds(2_999)), needed(false));
        assert_eq!(holds.needed(seconds(3_000)), None);
    }
}
