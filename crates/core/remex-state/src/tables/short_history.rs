//! Finds histories that end before the age in the setting `history-age`.

use bytes::Bytes;
use remex_model::{Limits, SettingId};

use super::Tables;
use super::history::History;
use super::meta::Meta;
use crate::options::Retention;

/// The history loses whole changes, so it can be smaller than its limit by the size of a large value.
const CHANGE_BYTES_MAX: u64 = 2 << 20;

/// A history that another limit ends before its age limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShortHistory {
    /// The prefix with its own limits, or empty for the whole store.
    pub prefix: Bytes,
    /// The folder that a limit of the whole store has shortened most. Empty for keys without a folder of their own.
    pub folder: Bytes,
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
        let mut found = Vec::from_iter(Self::of_store(tables, now_ms));
        for folder in tables.settings.folders.configured() {
            if folder.limits.history_age_ms == u64::MAX || folder.is_displaced {
                continue;
            }
            let kept_bytes = folder.history.sizes().0;
            let short =
                Self::check(folder.history, kept_bytes, &folder.limits, &tables.meta, now_ms);
            found.extend(short.map(|it| Self { prefix: folder.prefix.clone(), ..it }));
        }
        found
    }

    fn of_store(tables: &Tables, now_ms: u64) -> Option<Self> {
        let Tables { meta, settings, space, .. } = tables;
        let mut limits = settings.retention(space.retention);
        let space_bytes = space.history_bytes_max();
        limits.history_bytes_max = limits.history_bytes_max.min(space_bytes);
        let check = |history| Self::check(history, tables.history_bytes(), &limits, meta, now_ms);
        let displaced = settings.folders.most_displaced(&meta.history).and_then(|folder| {
            Some(Self { folder: folder.prefix.clone(), ..check(folder.history)? })
        });
        let lasting = settings.folders.configured().filter(|it| it.is_lasting && it.is_displaced);
        let mut lasting = lasting.filter_map(|folder| {
            let limits = Retention { history_age_ms: folder.limits.history_age_ms, ..limits };
            let short = Self::check(folder.history, tables.history_bytes(), &limits, meta, now_ms)?;
            Some(Self { folder: folder.prefix.clone(), ..short }).filter(|it| it.age_ms != u64::MAX)
        });
        let mut short = displaced.or_else(|| check(&meta.history)).or_else(|| lasting.next())?;
        if short.limit == HistoryLimit::Bytes(space_bytes) {
            short.limit = match space.options.quota_bytes {
                Some(quota) if space_bytes < space.history_disk_bytes => HistoryLimit::Quota(quota),
                Some(_) | None => HistoryLimit::Disk(space_bytes),
            };
        }
        Some(short)
    }

    /// `kept_bytes` is the size of all history that counts for the limits.
    fn check(
        history: &History,
        kept_bytes: u64,
        limits: &Retention,
        meta: &Meta,
        now_ms: u64,
    ) -> Option<Self> {
        let Retention { history_bytes_max, history_age_ms: age_ms, revisions_max } = *limits;
        let kept_ms = history.age_ms(now_ms);
        if history.oldest().get() <= 1 || kept_ms >= age_ms {
            return None;
        }
        let first = history.before(meta.revision, revisions_max.saturating_sub(1));
        // A limit that was raised since it has removed history no longer counts.
        let limit = match history.limiting_setting(meta.revision, now_ms, limits)? {
            SettingId::HISTORY_REVISIONS if first >= history.oldest() => {
                HistoryLimit::Revisions(revisions_max)
            }
            SettingId::HISTORY_BYTES
                if has_reached(history, kept_bytes, history_bytes_max, meta) =>
            {
                HistoryLimit::Bytes(history_bytes_max)
            }
            _ => return None,
        };
        Some(Self { prefix: Bytes::new(), folder: Bytes::new(), limit, kept_ms, age_ms })
    }
}

fn has_reached(history: &History, kept_bytes: u64, bytes_max: u64, meta: &Meta) -> bool {
    let huge_bytes = if meta.has_huge_values { Limits::HUGE_VALUE_BYTES_MAX } else { 0 };
    let margin_bytes = bytes_max / 16 + CHANGE_BYTES_MAX + huge_bytes as u64;
    let (readable_bytes, total_bytes) = history.sizes();
    let dropped_bytes = total_bytes - readable_bytes;
    kept_bytes.saturating_add(dropped_bytes.min(margin_bytes)) > bytes_max
}
