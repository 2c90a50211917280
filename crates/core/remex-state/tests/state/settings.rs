//! Tests the stored settings of the cluster.

use std::sync::Arc;

use remex_engine::MemoryEngine;
use remex_model::{KeyRange, Revision, Setting, Write};
use remex_state::{Options, State};

use crate::listing::{apply, put};

fn limit_history(prefix: &'static str, bytes: u64) -> Write {
    Write::Set { setting: Setting::HistoryBytes, prefix: prefix.into(), value: Some(bytes) }
}

/// Returns a state that may keep 1 MB of history, after 100 writes of 1,000 bytes.
fn busy_state(options: Options) -> State<MemoryEngine> {
    let mut state = State::open(Arc::new(MemoryEngine::new()), options, None).unwrap();
    apply(&mut state, vec![limit_history("", 1_000_000)]);
    for _ in 0..100 {
        apply(&mut state, vec![put("busy", &"v".repeat(1000))]);
    }
    state
}

#[test]
fn first_value_keeps_existing_value() {
    let (mut state, settings) =
        (busy_state(Options::default()), [Setting::HistoryBytes, Setting::KeyChars]);
    apply(&mut state, settings.map(|setting| Write::SetFirst { setting, value: 7 }).into());
    assert_eq!(settings.map(|setting| state.settings().get(setting)), [Some(1_000_000), Some(7)]);
}

#[test]
fn small_disk_limits_history_despite_setting() {
    let state = busy_state(Options { history_disk_bytes: 10_000, ..Options::default() });
    assert!(state.oldest_revision() > Revision(90));
}

#[test]
fn history_is_shortened_by_halves() {
    let mut state = busy_state(Options::default());
    let oldest = [(); 8].map(|()| {
        state.shorten_history(2);
        state.oldest_revision().get()
    });
    assert_eq!(oldest, [52, 77, 89, 95, 98, 100, 101, 101]);
}

#[test]
fn auto_compaction_keeps_its_age_despite_a_lower_setting() {
    let mut options = Options::default();
    options.retention.history_age_ms = 0;
    options.space.compaction_age = Some(std::time::Duration::from_secs(3600));
    assert_eq!(busy_state(options).oldest_revision(), Revision(1));
}

#[test]
fn size_limit_of_prefix_ignores_changes_of_other_keys() {
    let mut state = busy_state(Options::default());
    apply(&mut state, vec![limit_history("quiet/", 10_000)]);
    assert_eq!(state.oldest_in(&KeyRange::prefix("quiet/")), Revision(1));
}
