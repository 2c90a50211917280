//! The part of the model for the history, times and forgotten keys.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bytes::Bytes;
use fastrand::Rng;
use remex_engine::Engine;
use remex_model::{Key, KeyRange, List, PastChange, ReadHistory, ReadOptions, Revision};
use remex_state::{ReadError, State, revision_at};

use crate::generate::{KEYS, range};
use crate::history::all_pages;
use crate::model::Model;

#[derive(Default)]
pub(crate) struct Past {
    /// The time of each revision.
    times: BTreeMap<Revision, u64>,
    /// For each forgotten key, the revision that has replaced its last erased value.
    erased: BTreeMap<Key, Revision>,
}

impl Past {
    /// Stores the time of the revisions after `before`.
    pub(crate) fn note_times(&mut self, before: Revision, state: &State<impl Engine>) {
        let revisions = (before.get() + 1..=state.revision().get()).map(Revision);
        self.times.extend(revisions.map(|revision| (revision, state.time_ms())));
    }

    pub(crate) fn forget(&mut self, key: &Key, model: &Model) {
        let changes = model.changes(Revision(0));
        let last = changes.iter().rfind(|it| it.key == *key && it.previous.is_some());
        self.erased.extend(last.map(|change| (key.clone(), change.revision)));
    }

    /// Returns the revision from which on all keys are readable.
    pub(crate) fn oldest(&self, state: &State<impl Engine>) -> Revision {
        self.erased.values().copied().fold(state.oldest_revision(), Ord::max)
    }

    pub(crate) fn check(&self, rng: &mut Rng, state: &State<impl Engine>, model: &Model) {
        self.check_history(rng, state, model);
        self.check_time(rng, state);
        self.check_erased(rng, state, model);
    }

    fn check_history(&self, rng: &mut Rng, state: &State<impl Engine>, model: &Model) {
        let mut request = ReadHistory::default();
        let key = Key::new(KEYS[rng.usize(..KEYS.len())]);
        request.range = if rng.bool() { range(rng) } else { KeyRange::single(&key) };
        request.from = rng.bool().then(|| Revision(rng.u64(..=model.revision.get())));
        request.limit = 1 + rng.usize(..20);
        let mut expected = Vec::new();
        for change in model.changes(Revision(0)) {
            let (revision, retained) = (change.revision, state.oldest_revision());
            let oldest = self.erased.get(&change.key).copied().unwrap_or_default().max(retained);
            let is_shown = match &change.record {
                _ if revision > oldest => change.record.is_some() || change.previous.is_some(),
                Some(_) => change.record == model.get(change.key.bytes(), oldest),
                None => revision == oldest && oldest > retained,
            };
            let is_requested =
                request.range.contains(change.key.as_bytes()) && request.from <= Some(revision);
            if is_shown && is_requested {
                let mut past = PastChange::new(revision, change.key, change.record);
                past.previous = change.previous.filter(|_| revision > oldest);
                (past.is_expired, past.time_ms) = (change.is_expired, Some(self.times[&revision]));
                expected.push(past);
            }
        }
        expected.sort_by_key(|change| (Reverse(change.revision), change.key.clone()));
        assert_eq!(all_pages(state, request.clone()).0, expected, "{request:?}");
    }

    fn check_time(&self, rng: &mut Rng, state: &State<impl Engine>) {
        let Some(time_ms) = rng.choice(self.times.values()) else { return };
        let time_ms = (time_ms + rng.u64(..3)).saturating_sub(1);
        let written = self.times.iter().rfind(|(_, written_ms)| **written_ms <= time_ms);
        let expected = match time_ms >= state.time_ms() {
            true => state.revision(),
            false => written.map_or(Revision(1), |(revision, _)| *revision),
        };
        let found = revision_at(|| state, &KeyRange::all(), time_ms).unwrap().ok();
        assert_eq!(found, Some(expected).filter(|it| *it >= state.oldest_revision()), "{time_ms}");
    }

    /// A read returns the right keys or fails, and it fails if it needs an erased value.
    fn check_erased(&self, rng: &mut Rng, state: &State<impl Engine>, model: &Model) {
        let at = Revision(rng.u64(state.oldest_revision().get()..=model.revision.get()));
        let options = ReadOptions { at: Some(at), ..ReadOptions::default() };
        let list = List { range: range(rng), limit: 100, options, ..List::default() };
        let expected = model.list(&list.range, at);
        let is_erased = |key: &Key| self.erased.get(key).is_some_and(|until| at < *until);
        match state.list(&list) {
            Ok(page) => {
                assert!(!page.items.iter().any(|item| is_erased(&item.key)));
                let found = page.items.into_iter().map(|it| (it.key.bytes().clone(), it.record));
                assert_eq!(found.collect::<BTreeMap<Bytes, _>>(), expected);
            }
            Err(ReadError::Forgotten { key, .. }) => {
                assert!(is_erased(&key) && list.range.contains(key.as_bytes()));
            }
            Err(error) => panic!("{error}"),
        }
    }
}
