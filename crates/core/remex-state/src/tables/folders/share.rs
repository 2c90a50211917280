//! Decides which folders lose history when they exceed a size limit together.

use std::collections::BinaryHeap;

use super::folder::Folder;
use super::prefix_map::PrefixMap;
use super::roots::Kind;
use crate::tables::history::History;
use crate::tables::meta::Meta;

/// A full history frees this fraction (1/64) more than it must, so that few log entries visit all folders.
const SLACK_PART: u64 = 64;

/// Watches and paged lists need the revisions of this time, at whose end an API server would compact etcd.
const RECENT_MS: u64 = 5 * 60 * 1000;

/// The size of a history counts this many times if it has more than recent revisions. A strict protection of recent
/// revisions would let one burst erase all quiet folders.
const OLD_WEIGHT: u64 = 4;

/// The size of heartbeats counts this many times, because people rarely need them.
const HEARTBEAT_WEIGHT: u64 = 4;

/// The store's own rows may always take this fraction of the limit (1/4), because their expiry shortens every folder.
const STORE_PART: u64 = 4;

/// The greatest candidate loses history first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    weighted_bytes: u64,
    position: usize,
}

impl Candidate {
    fn new(folder: &Folder, position: usize, now_ms: u64) -> Option<Self> {
        let mut weighted_bytes = weigh(&folder.history, now_ms);
        if matches!(folder.kind, Kind::Expendable(it) if !it.is_mixed) {
            weighted_bytes = weighted_bytes.saturating_mul(HEARTBEAT_WEIGHT);
        }
        (weighted_bytes > 0).then_some(Self { weighted_bytes, position })
    }
}

fn weigh(history: &History, now_ms: u64) -> u64 {
    let is_old = history.first_mark_ms().is_some_and(|it| now_ms.saturating_sub(it) >= RECENT_MS);
    history.sizes().0.saturating_mul(if is_old { OLD_WEIGHT } else { 1 })
}

/// Shortens the largest histories until they fit into a limit. With an `owner`, these are that folder and its members.
/// Otherwise they are all folders and the store.
pub(super) fn fit(
    folders: &mut PrefixMap<Folder>,
    owner: Option<usize>,
    bytes_max: u64,
    meta: &mut Meta,
) {
    let is_store = owner.is_none();
    let mut total_bytes = if is_store { meta.history.sizes().0 } else { 0 };
    let mut candidates = Vec::new();
    for (position, entry) in folders.entries.iter().enumerate() {
        if is_store || owner == Some(position) || owner == entry.value.owner {
            total_bytes = total_bytes.saturating_add(entry.value.bytes());
            candidates.extend(Candidate::new(&entry.value, position, meta.time_ms));
        }
    }
    let mut candidates = BinaryHeap::from(candidates);
    while total_bytes > bytes_max - bytes_max / SLACK_PART
        && let Some(Candidate { weighted_bytes, position }) = candidates.pop()
    {
        let folder = &mut folders[position];
        let is_store_largest = is_store
            && meta.history.sizes().0 > bytes_max / STORE_PART
            && weigh(&meta.history, meta.time_ms) >= weighted_bytes;
        let history = if is_store_largest { &mut meta.history } else { &mut folder.history };
        let freed_bytes = history.shrink(meta.revision, meta.time_ms, is_store);
        total_bytes = total_bytes.saturating_sub(freed_bytes);
        candidates.extend(Candidate::new(folder, position, meta.time_ms));
    }
}
