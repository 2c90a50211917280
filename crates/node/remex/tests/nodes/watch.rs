//! Clients that watch keys receive every change once, also after failures.

use std::sync::Arc;

use remex::Node;
use remex_model::{
    Command, ErrorCode, KeyRange, Outcome, Revision, RevisionChanges, Service, Value, Watch,
    Watcher, Write,
};
use remex_testkit::embedded::Cluster;

use super::{TEST_TIMEOUT, config, context, put, wait_for_leader, write};

async fn watch(
    service: &Arc<dyn Service>,
    ranges: &[KeyRange],
    from: Option<Revision>,
) -> Box<dyn Watcher> {
    let watch = Watch { ranges: ranges.to_vec(), from };
    service.watch(&context(), watch).await.expect("the watch opens")
}

async fn next(watcher: &mut Box<dyn Watcher>) -> Arc<RevisionChanges> {
    let next = tokio::time::timeout(TEST_TIMEOUT, watcher.next()).await.expect("a change in time");
    next.expect("the watch continues")
}

/// The value of the last write of the test.
const LAST: &[u8] = b"last";

/// Returns all changes up to the write of [`LAST`].
async fn until_last(mut watcher: Box<dyn Watcher>) -> Vec<Arc<RevisionChanges>> {
    let mut seen: Vec<Arc<RevisionChanges>> = Vec::new();
    let is_last = |changes: &RevisionChanges| {
        let mut records = changes.changes.iter().filter_map(|change| change.record.as_ref());
        records.any(|record| record.value.bytes == LAST)
    };
    while !seen.last().is_some_and(|changes| is_last(changes)) {
        let before = watcher.position();
        seen.push(next(&mut watcher).await);
        assert!(before < watcher.position(), "the position rises");
    }
    seen
}

/// Writes a mixture of puts, deletes and batches to the keys of three prefixes.
async fn write_much(service: Arc<dyn Service>, writer: u64) {
    for number in 0..150_u64 {
        let key = |prefix: &str| format!("{prefix}/{}", (number * 7 + writer) % 10).as_str().into();
        let value = || Value::raw(format!("{writer}:{number}"));
        let put = |prefix| Write::Put { key: key(prefix), value: value(), lease: 0 };
        let writes = match number % 5 {
            0 => vec![put("a"), Write::Delete { key: key("b") }, put("c")],
            1 => vec![Write::Delete { key: key("a") }],
            2 => vec![put("b")],
            _ => vec![put("a")],
        };
        let command = Command { writes, ..Command::default() };
        // Some writes fail while there is no leader.
        drop(service.write(&context(), command).await);
    }
}

fn of_ranges(all: &[Arc<RevisionChanges>], ranges: &[KeyRange]) -> Vec<RevisionChanges> {
    let is_watched = |key: &[u8]| ranges.iter().any(|range| range.contains(key));
    let revisions = all.iter().map(|all| {
        let changes = all.changes.iter().filter(|change| is_watched(change.key.as_bytes()));
        RevisionChanges { revision: all.revision, changes: changes.cloned().collect() }
    });
    revisions.filter(|it| !it.changes.is_empty()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watchers_see_every_change_once_despite_leader_crash() {
    let mut cluster = Cluster::founded(&["n1", "n2", "n3"]).await;
    let leader = wait_for_leader(&cluster).await;
    let alive: Vec<_> = ["n1", "n2", "n3"].into_iter().filter(|name| *name != leader).collect();
    let ranges = [
        vec![KeyRange::all()],
        vec![KeyRange::prefix("a/")],
        vec![KeyRange { start: "b/3".into(), end: Some("b/30".into()) }, KeyRange::prefix("end")],
        vec![KeyRange::prefix("c"), KeyRange { start: "c/5".into(), end: None }],
    ];
    let first = put(&cluster.service("n1"), "end", "first").await;
    let (mut prompt, mut slow) = (Vec::new(), Vec::new());
    for name in &alive {
        for ranges in &ranges {
            let service = cluster.service(name);
            let watcher = watch(&service, ranges, Some(first)).await;
            prompt.push((ranges, tokio::spawn(until_last(watcher))));
            slow.push((ranges, watch(&service, ranges, Some(first)).await));
        }
    }
    let services = alive.iter().cycle().map(|name| cluster.service(name));
    let writers: Vec<_> =
        (0..4).zip(services).map(|(id, service)| tokio::spawn(write_much(service, id))).collect();
    cluster.kill(leader);
    for writer in writers {
        writer.await.unwrap();
    }
    let put_last = |key: &str| Write::Put { key: key.into(), value: Value::raw(LAST), lease: 0 };
    let writes = vec![put_last("a/end"), put_last("end"), put_last("c/end")];
    let service = cluster.service(alive[0]);
    let last = write(&service, Command { writes, ..Command::default() }).await;
    let Outcome::Written(last) = last.expect("there is a new leader") else { panic!("refused") };

    let all = until_last(watch(&service, &[KeyRange::all()], Some(first)).await).await;
    let revisions: Vec<_> = all.iter().map(|changes| changes.revision.get()).collect();
    let expected: Vec<_> = (first.get()..=last.revision.get()).collect();
    assert_eq!(revisions, expected, "each revision once, in order");
    for (ranges, reader) in prompt {
        same(&reader.await.unwrap(), &of_ranges(&all, ranges));
    }
    for (ranges, watcher) in slow {
        same(&until_last(watcher).await, &of_ranges(&all, ranges));
    }
}

fn same(seen: &[Arc<RevisionChanges>], expected: &[RevisionChanges]) {
    assert_eq!(seen.len(), expected.len());
    for (seen, expected) in seen.iter().zip(expected) {
        assert_eq!(**seen, *expected);
    }
}

#[tokio::test]
async fn watch_error_contains_reason() {
    let folder = tempfile::tempdir().unwrap();
    let config = remex::Config { history_bytes: 2000, ..config(folder.path()) };
    let node = Node::open(config).await.unwrap();
    let service = node.service();
    let everything = [KeyRange::all()];
    let mut late = watch(&service, &everything, Some(Revision(0))).await;
    let mut future = watch(&service, &everything, Some(Revision(102))).await;
    for number in 0..100 {
        put(&service, "key", &number.to_string()).await;
    }
    // The watcher has never read, and the history no longer contains all changes.
    let mut error = late.next().await.unwrap_err();
    assert_eq!(error.code, ErrorCode::Compacted);
    let oldest = error.revision.expect("where a new watch can start");
    assert!(oldest > Revision(2));
    for (ranges, code) in [
        (vec![KeyRange::all()], ErrorCode::Compacted),
        (vec![], ErrorCode::BadRequest),
        (vec![KeyRange { start: "b".into(), end: Some("a".into()) }], ErrorCode::BadRequest),
    ] {
        let watch = Watch { ranges, from: Some(Revision(2)) };
        error = service.watch(&context(), watch).await.unwrap_err();
        assert_eq!(error.code, code);
    }
    assert_eq!(next(&mut watch(&service, &everything, Some(oldest)).await).await.revision, oldest);

    let mut now = watch(&service, &everything, None).await;
    let last = put(&service, "key", "last").await;
    assert_eq!(last, Revision(102));
    for watcher in [&mut now, &mut future] {
        assert_eq!(next(watcher).await.revision, last);
        assert_eq!(watcher.position(), last);
    }
    node.shutdown().await.unwrap();
    assert_eq!(now.next().await.unwrap_err().code, ErrorCode::Draining);
    assert_eq!(now.position(), last, "another node can continue from here");
}
