//! Shows that the checks can fail: they reject a real stale read, and falsified copies of a real recording.

use std::sync::LazyLock;

use remex_etcd::Status;
use remex_etcd::proto::Event;
use remex_testkit::wait;

use super::checks::{self, Check};
use super::recorder::Recorder;
use super::recording::{FIRST_REVISION, Notification, Recording, revision_of};
use super::request::{KEYS, Request, Response};
use super::{NODES, start_as_etcd};
use crate::cluster::{prepare, start};

// The positions of the calls in `RECORDING`.
const FIRST_READ: usize = 1;
const OVERWRITE: usize = 2;
const SECOND_READ: usize = 3;
const TXN: usize = 4;
const PAST_READ: usize = 6;
const COMPACTED_READ: usize = 8;

// The positions of its watches.
const ALL_KEYS: usize = 0;
const ONE_KEY: usize = 1;

static RECORDING: LazyLock<Recording> = LazyLock::new(record);

/// Records fixed calls on one node. Each watch gets one response for each of the revisions 2 to 5, and then progress.
#[tokio::main(flavor = "current_thread")]
async fn record() -> Recording {
    let mut cluster = prepare(1);
    start_as_etcd(&mut cluster);
    let recorder = Recorder::new(&cluster);
    let connection = recorder.connect(0).await.unwrap();
    let watches = [(KEYS, FIRST_REVISION), (&KEYS[..1], FIRST_REVISION)];
    let mut stream = connection.watch(&watches).await.unwrap();
    let value = |text: &str| Some(text.to_owned());
    for request in [
        Request::Put("a", "1".to_owned()),
        Request::Read(KEYS),
        Request::Put("a", "2".to_owned()),
        Request::Read(KEYS),
        Request::Txn { expected: value("2"), writes: [("a", value("3")), ("b", value("4"))] },
        Request::Delete(KEYS),
        Request::ReadAt(KEYS, 3),
        Request::Compact(4),
    ] {
        let revision = connection.call(request).await.unwrap().revision;
        while stream.continuation().iter().any(|(_, next)| *next <= revision) {
            wait::soon(stream.receive()).await.unwrap();
        }
    }
    connection.call(Request::ReadAt(KEYS, 3)).await.unwrap_err();
    while !matches!(last_notification(&recorder), Some(Notification::Progress(_))) {
        wait::soon(stream.receive()).await.unwrap();
    }
    let recording = recorder.recording().clone();
    checks::check_all(&recording).unwrap();
    recording
}

fn last_notification(recorder: &Recorder) -> Option<Notification> {
    recorder.recording().watches[ONE_KEY].notifications.last().cloned()
}

#[track_caller]
fn assert_rejects(check: Check, reason: &str, falsify: impl FnOnce(&mut Recording)) {
    let mut recording = RECORDING.clone();
    falsify(&mut recording);
    let violation = check(&recording).expect_err("the check finds the falsification");
    assert!(violation.contains(reason), "{violation}");
    assert!(checks::check_all(&recording).is_err());
}

fn response(recording: &mut Recording, call: usize) -> &mut Response {
    recording.calls[call].result.as_mut().unwrap()
}

/// Returns the events of the response with this revision.
fn events(recording: &mut Recording, watch: usize, revision: i64) -> &mut Vec<Event> {
    let mut notifications = recording.watches[watch].notifications.iter_mut();
    let found = notifications.find_map(|notification| match notification {
        Notification::Events(it) if it.first().map(revision_of) == Some(revision) => Some(it),
        _ => None,
    });
    found.unwrap()
}

fn notifications(recording: &mut Recording) -> &mut Vec<Notification> {
    &mut recording.watches[ONE_KEY].notifications
}

#[tokio::test]
async fn serializable_read_on_a_lagging_node_is_not_linearizable() {
    let mut cluster = start(NODES);
    let recorder = Recorder::new(&cluster);
    cluster.node(0).kill().unwrap();
    let mut attempts = 0..;
    let mut put = || Request::Put("a", attempts.next().unwrap().to_string());
    wait::until_async("a write", async || recorder.call(1, put()).await).await;
    checks::check_linearizability(&recorder.recording()).unwrap();

    // Without the other nodes, the first one cannot catch up.
    cluster.nodes_mut().iter_mut().for_each(|node| node.kill().unwrap());
    cluster.node(0).start().unwrap();
    let read = async || recorder.call(0, Request::SerializableRead(KEYS)).await;
    wait::until_async("a serializable read", read).await;
    let violation = checks::check_linearizability(&recorder.recording()).unwrap_err();
    assert!(violation.contains("key \"a\" is not linearizable"), "{violation}");
}

#[test]
fn checks_reject_falsified_reads() {
    let make_stale = |it: &mut Recording| {
        it.calls[SECOND_READ].result = it.calls[FIRST_READ].result.clone();
    };
    assert_rejects(checks::check_linearizability, "not linearizable", make_stale);
    assert_rejects(checks::check_revisions, "a read found revision 2", make_stale);
    assert_rejects(checks::check_revisions, "goes back", |it| response(it, PAST_READ).revision = 4);
    assert_rejects(checks::check_reads, "the store had", |it| {
        response(it, PAST_READ).records = response(it, FIRST_READ).records.clone();
    });
    assert_rejects(checks::check_errors, "unexpected error", |it| {
        it.calls[PAST_READ].result = Err(Status::FUTURE_REVISION);
    });
}

#[test]
fn checks_reject_falsified_writes() {
    assert_rejects(checks::check_writes, "no watch got revision 3", |it| {
        events(it, ALL_KEYS, 3).clear();
    });
    // Half of the transaction is applied.
    assert_rejects(checks::check_writes, "the watches got", |it| {
        events(it, ALL_KEYS, 4).truncate(1);
    });
    // The write is applied, although its error says that it was not.
    assert_rejects(checks::check_writes, "no call explains", |it| {
        it.calls[OVERWRITE].result = Err(Status::NO_LEADER);
    });
    assert_rejects(checks::check_reads, "had to write", |it| {
        *response(it, TXN) = Response { is_refused: true, ..response(it, SECOND_READ).clone() };
    });
}

#[test]
fn checks_reject_missing_repeated_and_reordered_events() {
    assert_rejects(checks::check_watch_gaps, "instead of", |it| events(it, ONE_KEY, 3).clear());
    assert_rejects(checks::check_watch_order, "[4] after 5", |it| notifications(it).reverse());
    assert_rejects(checks::check_watch_order, "[5] after 5", |it| {
        let repeated = Notification::Events(events(it, ONE_KEY, 5).clone());
        notifications(it).push(repeated);
    });
}

#[test]
fn checks_reject_falsified_prev_kv() {
    let assert_rejects = |falsify: fn(&mut Recording)| {
        assert_rejects(checks::check_prev_kv, "prev_kv must be", falsify);
    };
    assert_rejects(|it| events(it, ONE_KEY, 5)[0].prev_kv = None);
    assert_rejects(|it| events(it, ONE_KEY, 4)[0].prev_kv = events(it, ONE_KEY, 2)[0].kv.clone());
    assert_rejects(|it| response(it, OVERWRITE).records[0].version += 1);
}

#[test]
fn checks_reject_progress_that_overtakes_an_event_or_goes_back() {
    assert_rejects(checks::check_progress, "overtakes", |it| notifications(it).rotate_right(1));
    assert_rejects(checks::check_progress, "goes back", |it| {
        notifications(it).push(Notification::Progress(4));
    });
}

#[test]
fn checks_reject_history_that_ends_too_early_or_too_late() {
    assert_rejects(checks::check_compactions, "no compaction explains", |it| {
        it.calls[PAST_READ].result = Err(Status::COMPACTED);
    });
    assert_rejects(checks::check_compactions, "no compaction explains the end", |it| {
        notifications(it).push(Notification::Compacted { received_at: u64::MAX });
    });
    assert_rejects(checks::check_compactions, "has read a compacted revision", |it| {
        it.calls[COMPACTED_READ].result = it.calls[PAST_READ].result.clone();
    });
}
