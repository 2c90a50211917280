//! Finds histories that end before the age in the setting `history-age`.

use bytes::Bytes;
use remex_model::{Limits, SettingId};

use super::Tables;
use super::history::History;
use crate::options::Retention;

/// The history loses whole changes, so it can be smaller than its limit by the size of a large value.
const CHANGE_BYTES_MAX: u64 = 2 << 20;

/// A history that another limit ends before its age limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShortHistory {
    /// The prefix with its own limits, or empty for the whole store.
    pub prefix: Bytes,
    /// The limit that ends the history.
    pub limit: HistoryLimit,
    /// Age of the oldest readable revision.
    pub kept_ms: u64,
    /// The configured age.
    pub age_ms: u64,
}

/// A limit of the history, with its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HistoryLimit {
    /// The setting `history-bytes`.
    Bytes(u64),
    /// The setting `history-revisions`.
    Revisions(u64),
    /// The part of this node's disk that history may take, in bytes.
    Disk(u64),
    /// The quota of this node, in bytes.
    Quota(u64),
}

impl ShortHistory {
    /// Returns the short histories of the store, and of the prefixes that have their own age limit.
    pub(crate) fn find(tables: &Tables, now_ms: u64) -> Vec<Self> {
        let Tables { meta, settings, space, .. } = tables;
        let store = Bytes::new();
        let huge_bytes = if meta.has_huge_values { Limits::HUGE_VALUE_BYTES_MAX } else { 0 };
        let change_bytes_max = CHANGE_BYTES_MAX + huge_bytes as u64;
        let histories = [(&store, &meta.history)].into_iter().chain(settings.histories());
        let check = |(prefix, history): (&Bytes, &History)| {
            let (own, space_bytes) = match prefix.is_empty() {
                true => (space.retention, space.history_bytes_max()),
                false => (Retention::UNLIMITED, u64::MAX),
            };
            let retention = settings.retention(prefix, own);
            let (kept_ms, age_ms) = (history.age_ms(now_ms), retention.history_age_ms);
            let has_age_limit = prefix.is_empty() || age_ms < u64::MAX;
            if !has_age_limit || history.oldest().get() <= 1 || kept_ms >= age_ms {
                return None;
            }
            let (bytes, revisions) = (retention.history_bytes_max, retention.revisions_max);
            let history_bytes_max = match prefix.is_empty() {
                true => tables.timeline().lasting_retention().history_bytes_max,
                false => bytes,
            };
            let enforced = Retention { history_bytes_max, ..retention };
            let first = history.before(meta.revision, revisions.saturating_sub(1));
            // A limit that was raised since it has removed history no longer counts.
            let limit = match history.limiting_setting(meta.revision, now_ms, &enforced)? {
                SettingId::HISTORY_REVISIONS if first >= history.oldest() => {
                    HistoryLimit::Revisions(revisions)
                }
                SettingId::HISTORY_BYTES
                    if has_reached(history, history_bytes_max, change_bytes_max) =>
                {
                    match space.options.quota_bytes {
                        _ if bytes < space_bytes => HistoryLimit::Bytes(bytes),
                        Some(quota) if space_bytes < space.history_disk_bytes => {
                            HistoryLimit::Quota(quota)
                        }
                        Some(_) | None => HistoryLimit::Disk(space_bytes),
                    }
                }
                _ => return None,
            };
            Some(Self { prefix: prefix.clone(), limit, kept_ms, age_ms })
        };
        histories.filter_map(check).collect()
    }
}

fn has_reached(history: &History, bytes_max: u64, change_bytes_max: u64) -> bool {
    let (kept, total) = history.sizes();
    total > bytes_max && kept.saturating_add(bytes_max / 16 + change_bytes_max) > bytes_max
}
