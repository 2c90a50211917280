//! [`Report`]: what a salvage could not save.

use std::ops::RangeInclusive;

use remex_model::{Index, KeyRange};
use remex_state::Losses;

/// What a salvage could not save.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    pub(super) losses: Losses,
    /// Unreadable entries of the log, each range with the time of the entry before it.
    pub(super) lost_entries: Vec<(RangeInclusive<Index>, u64)>,
    /// The last known entry and the last known time, if further entries may have existed.
    pub(super) unknown_after: Option<(Index, u64)>,
}

impl Report {
    /// Returns whether the new cluster requires a login, although the old one may have had no users.
    pub fn is_locked(&self) -> bool {
        self.losses.is_locked
    }

    /// Returns a line for each loss, but names at most `keys_max` keys of each kind.
    pub fn describe(&self, keys_max: usize) -> Vec<String> {
        const EFFECT: &str =
            "keys, users and permissions that they changed have their earlier state";
        let Losses { lost_keys, lost_ranges, unsure_keys, unsure_tables, .. } = &self.losses;
        let mut lines = Vec::new();
        for (entries, time_ms) in &self.lost_entries {
            let (first, last, since) = (entries.start(), entries.end(), describe_time(*time_ms));
            lines.push(format!(
                "LOST    the writes in the log entries {first} to {last}{since}: {EFFECT}"
            ));
        }
        if let Some((last, time_ms)) = self.unknown_after {
            let since = describe_time(time_ms);
            lines.push(format!("LOST    any writes after log entry {last}{since}: {EFFECT}"));
        }
        lines.extend(lost_ranges.iter().map(describe_range));
        for (label, keys, effect) in
            [("LOST  ", lost_keys, ""), ("UNSURE", unsure_keys, " may lack its last change")]
        {
            lines.extend(
                keys.iter()
                    .take(keys_max)
                    .map(|key| format!("{label}  key {}{effect}", quote(key))),
            );
            if keys.len() > keys_max {
                lines.push(format!("{label}  further keys: {}", keys.len() - keys_max));
            }
        }
        lines.extend(
            unsure_tables
                .iter()
                .map(|name| format!("UNSURE  {name} may be incomplete or outdated")),
        );
        if self.losses.is_history_lost {
            lines.push("LOST    the history: the earlier values of all keys".to_owned());
        }
        if self.is_locked() {
            lines.push(
                "UNSURE  whether users were enabled, so the new cluster requires a login"
                    .to_owned(),
            );
        }
        if lines.is_empty() {
            lines.push("The damage costs no data.".to_owned());
        }
        lines
    }
}

fn describe_range(range: &KeyRange) -> String {
    let bounds = match (&range.start[..], &range.end) {
        ([], None) => return "LOST    possibly all keys that are not in the log".to_owned(),
        ([], Some(end)) => format!(" before {}", quote(end)),
        (start, None) => format!(" after {}", quote(start)),
        (start, Some(end)) => format!(" between {} and {}", quote(start), quote(end)),
    };
    format!("LOST    possibly keys{bounds} whose names are unknown")
}

fn describe_time(time_ms: u64) -> String {
    match i64::try_from(time_ms).map(jiff::Timestamp::from_millisecond) {
        Ok(Ok(time)) if time_ms > 0 => format!(", not before {time}"),
        Ok(_) | Err(_) => String::new(),
    }
}

fn quote(key: &[u8]) -> String {
    match str::from_utf8(key) {
        Ok(text) => format!("{text:?}"),
        Err(_) => format!("\"{}\"", key.escape_ascii()),
    }
}
