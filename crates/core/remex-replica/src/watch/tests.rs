//! Tests of the watch hub, its interval tree and its buffers, without a node.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use remex_model::{Key, KeyRange, Record, Revision, Value};
use remex_state::Change;

use super::index::RangeIndex;
use super::{Next, Options, Signal};

type Hub = super::Hub<WakeUps>;
type Subscription = super::subscription::Subscription<WakeUps>;

/// A random number generator with a fixed seed.
struct Random(u64);

impl Random {
    fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) % end
    }

    /// Returns a random key, prefix or range.
    fn range(&mut self, keys: u64) -> KeyRange {
        let start = key(self.below(keys));
        match self.below(20) {
            0 => KeyRange { start, end: None },
            1..5 => KeyRange { start, end: Some(key(self.below(keys))) },
            5..10 => KeyRange::prefix(start.slice(..5)),
            _ => exactly(&start),
        }
    }
}

fn key(number: u64) -> Bytes {
    format!("{number:06}").into()
}

fn exactly(key: &Bytes) -> KeyRange {
    KeyRange { start: key.clone(), end: Some([&key[..], &[0]].concat().into()) }
}

#[test]
fn index_finds_the_same_ranges_as_a_list() {
    let mut random = Random(7);
    let (mut index, mut list) = (RangeIndex::new(1), Vec::new());
    for id in 0..3000_u64 {
        let range = random.range(500);
        index.insert(&range, id, id);
        list.push((range, id));
        if random.below(3) == 0 {
            let position = usize::try_from(random.below(list.len() as u64)).unwrap();
            let (range, id) = list.swap_remove(position);
            index.remove(&range, id);
        }
        let key = key(random.below(500));
        let mut found = Vec::new();
        index.find(&key, &mut |group| found.extend(group.values().copied()));
        found.sort_unstable();
        let mut expected: Vec<u64> =
            list.iter().filter(|(range, _)| range.contains(&key)).map(|&(_, id)| id).collect();
        expected.sort_unstable();
        assert_eq!(found, expected, "after {id} insertions");
    }
    for (range, id) in list {
        index.remove(&range, id);
    }
    assert_eq!(index.find(&key(1), &mut |_| panic!("the index is empty")), 0);
}

fn put(revision: u64, key: Bytes, value: usize) -> Change {
    let record = Record {
        create_revision: Revision(revision),
        mod_revision: Revision(revision),
        version: 1,
        lease: 0,
        owner: 0,
        time_ms: 0,
        value: Value::raw(vec![b'v'; value]),
    };
    Change {
        revision: Revision(revision),
        key: Key::new(key),
        record: Some(record),
        previous: None,
        is_expired: false,
    }
}

/// Passes the changes of one revision to their watchers. Returns the number of compared key ranges and
/// notified watchers.
fn write(hub: &Hub, changes: &[Change]) -> u64 {
    hub.publish(changes);
    std::iter::from_fn(|| hub.distribute_next()).sum()
}

/// Subscribes to a range from the next revision on.
fn follow(hub: &Hub, range: KeyRange, newest: u64) -> Arc<Subscription> {
    let subscription = hub.subscribe(vec![range], Revision(newest));
    assert!(hub.go_live(&subscription, Revision(newest)));
    subscription
}

fn next(subscription: &Subscription) -> Option<u64> {
    match subscription.take() {
        Next::Changes(changes) => Some(changes.revision().get()),
        Next::Wait => None,
        Next::ReadAfter(revision) => panic!("not live after {revision}"),
    }
}

/// Returns how many key ranges are compared and watchers notified per write, while this many watchers watch
/// other keys.
fn steps_per_write(watchers: u64) -> u64 {
    const WRITES: u64 = 500;
    let (hub, mut random) = (Hub::new(Options::new(1)), Random(watchers));
    let idle: Vec<_> = (0..watchers)
        .map(|number| {
            let key = key(2 * number);
            let range = match random.below(3) {
                0 => KeyRange::prefix(key),
                1 => KeyRange { start: key.clone(), end: Some([&key[..], b"/"].concat().into()) },
                _ => exactly(&key),
            };
            follow(&hub, range, 1)
        })
        .collect();
    let mut steps = 0;
    for revision in 2..2 + WRITES {
        let key = key(2 * random.below(watchers) + 1);
        steps += write(&hub, &[put(revision, key, 1)]);
    }
    for subscription in idle {
        assert_eq!(next(&subscription), None, "nothing was written to its keys");
    }
    steps / WRITES
}

#[test]
fn write_cost_grows_with_logarithm_of_idle_watchers() {
    let (few, many) = (steps_per_write(100), steps_per_write(10_000));
    assert!(many <= 4 * few, "{few} steps with 100 idle watchers, {many} with 10,000");
    assert!(many < 100, "{many} steps");
}

/// Counts how often a task is woken.
#[derive(Default)]
struct WakeUps(AtomicUsize);

impl Signal for WakeUps {
    fn notify(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

#[test]
fn write_wakes_only_watchers_of_its_key() {
    let hub = Hub::new(Options::new(1));
    let watchers: Vec<_> =
        (0..10_000).map(|number| follow(&hub, exactly(&key(number)), 1)).collect();
    let wake_ups = || watchers.iter().map(|it| it.changed.0.load(Ordering::Relaxed)).sum::<usize>();
    for revision in 2..1002 {
        write(&hub, &[put(revision, key(10_000 + revision), 1)]);
    }
    assert_eq!(wake_ups(), 0, "after writes to other keys");
    write(&hub, &[put(1002, key(7), 1)]);
    assert_eq!(wake_ups(), 1, "after a write to one watched key");
}

#[test]
fn watchers_of_one_range_cost_other_writes_one_step() {
    let hub = Hub::new(Options::new(1));
    let watchers: Vec<_> = (0..10_000).map(|_| follow(&hub, KeyRange::prefix("app/"), 1)).collect();
    assert_eq!(write(&hub, &[put(2, "other".into(), 1)]), 1);
    assert!(write(&hub, &[put(3, "app/a".into(), 1)]) > 10_000);
    for watcher in &watchers {
        assert_eq!((next(watcher), next(watcher)), (Some(3), None));
        hub.unsubscribe(watcher);
    }
    assert_eq!(hub.watchers(), 0);
}

#[test]
fn slow_watcher_continues_from_history() {
    let hub = Hub::new(Options::new(1));
    let slow = follow(&hub, KeyRange::prefix("a"), 1);
    let mut revision = 1;
    while slow.is_live() {
        revision += 1;
        write(&hub, &[put(revision, "a".into(), 10_000)]);
        assert!(revision < 20, "the buffer is bounded");
    }
    assert_eq!(hub.slow_watchers(), 1);
    let buffered = revision - 1;
    assert!(
        buffered * 10_000 > hub.options.buffer_bytes_max as u64 / 2,
        "{buffered} revisions fill the buffer"
    );
    write(&hub, &[put(revision + 1, "a".into(), 1)]);
    for expected in 2..=buffered {
        assert_eq!(hub.position(&slow), Revision(expected - 1));
        assert_eq!(next(&slow), Some(expected));
    }
    let Next::ReadAfter(after) = slow.take() else { panic!("the watcher reads the history") };
    assert_eq!((after, hub.position(&slow)), (Revision(buffered), Revision(buffered)));
    // The watcher has read the stored history up to `revision`. Meanwhile, the hub has distributed the next
    // revision.
    assert!(!hub.go_live(&slow, Revision(revision)));
    assert!(hub.go_live(&slow, Revision(revision + 1)));
    write(&hub, &[put(revision + 2, "a".into(), 1)]);
    assert_eq!(next(&slow), Some(revision + 2));
}

#[test]
fn watchers_share_a_revision_that_is_larger_than_their_buffers() {
    let hub = Hub::new(Options::new(1));
    let watchers = [(); 2].map(|()| follow(&hub, KeyRange::prefix("a"), 1));
    write(&hub, &[put(2, "a".into(), 1 << 20)]);
    write(&hub, &[put(3, "a".into(), 1)]);
    let [Next::Changes(first), Next::Changes(second)] = watchers.each_ref().map(|it| it.take())
    else {
        panic!("the buffers have the revision")
    };
    assert!(Arc::ptr_eq(&first.released, &second.released));
    assert_eq!((next(&watchers[0]), next(&watchers[0])), (Some(3), None));
    (4..7).for_each(|revision| _ = write(&hub, &[put(revision, "a".into(), 1 << 20)]));
    assert_eq!(hub.slow_watchers(), 2, "a buffer takes only two large revisions");
}

#[test]
fn watcher_reads_history_after_gap() {
    let hub = Hub::new(Options::new(1));
    let watcher = follow(&hub, KeyRange::prefix("a"), 1);
    write(&hub, &[put(2, "b".into(), 1)]);
    assert_eq!(hub.position(&watcher), Revision(2), "progress without changes");
    // The node installs a snapshot, which replaces its state and skips revisions.
    hub.restart(Revision(50));
    // This watcher has already read the new state, so it has missed nothing.
    let newer = follow(&hub, KeyRange::prefix("a"), 50);
    write(&hub, &[put(51, "a".into(), 1)]);
    assert!(matches!(watcher.take(), Next::ReadAfter(Revision(2))));
    assert_eq!((next(&newer), next(&newer)), (Some(51), None));
    // The driver applies the last log entries again after a restart. The watcher must not get their changes
    // twice.
    hub.restart(Revision(49));
    write(&hub, &[put(50, "a".into(), 1)]);
    write(&hub, &[put(51, "a".into(), 1)]);
    write(&hub, &[put(52, "a".into(), 1)]);
    assert_eq!((next(&newer), next(&newer)), (Some(52), None));
}

#[test]
fn overlapping_ranges_get_a_revision_once() {
    let hub = Hub::new(Options::new(1));
    let ranges = vec![KeyRange::prefix("a"), KeyRange::prefix("ab"), KeyRange::prefix("x")];
    let watcher = hub.subscribe(ranges, Revision(1));
    assert!(hub.go_live(&watcher, Revision(1)));
    let keys = ["abc", "other", "x", "ab"];
    write(&hub, &keys.map(|key| put(2, key.into(), 1)));
    let Next::Changes(changes) = watcher.take() else { panic!("there are changes") };
    let keys: Vec<_> = changes.released.changes.iter().map(|change| change.key.as_text()).collect();
    assert_eq!(keys, [Some("abc"), Some("x"), Some("ab")]);
    assert!(matches!(watcher.take(), Next::Wait));
}
