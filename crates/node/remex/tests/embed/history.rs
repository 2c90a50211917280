#![expect(clippy::unwrap_used, reason = "a test panics at an unexpected result")]

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use remex::model::{Caller, Consistency};
use remex::{Batch, Key, KeyDifference, KeyRange, Moment, Revision, Store};
use remex_ops::Call;
use remex_ops::diff::{self, Comparison};

use super::{TEST_TIMEOUT, alone, text};

#[tokio::test]
async fn history_has_changes_with_their_differences_and_times() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    let first = store.put("app/a", r#"{"n":1}"#).await.unwrap().revision;
    store.put("other", "x").await.unwrap();
    store.put("app/a", r#"{"n":2}"#).await.unwrap();
    store.delete("app/a").await.unwrap();
    let (mut history, mut summaries) = (store.history_prefix("app/"), Vec::new());
    while let Some(change) = history.next().await.unwrap() {
        assert!(change.time_ms.is_some());
        summaries.push(KeyDifference::from(change).difference.summary);
    }
    assert_eq!(summaries, [r#"removed: {"n":2}"#, "/n: 1 → 2", r#"added: {"n":1}"#]);
    assert_eq!(history.end(), None);
    let oldest = store.history("app/a").to(first.get()).next().await.unwrap().unwrap();
    assert_eq!(oldest.revision, first);
    let last = store.diff("app/a").next().await.unwrap().unwrap();
    assert_eq!(last.difference.summary, summaries[0]);

    let mut differences = store.diff_prefix("").from(first.get());
    assert_eq!(
        differences.next().await.unwrap().unwrap().difference.summary,
        r#"removed: {"n":1}"#
    );
    assert_eq!(differences.next().await.unwrap().unwrap().key, Key::from("other"));

    let old = store.get_as_of("app/a", Moment::Revision(first.get())).await.unwrap();
    assert_eq!(text(old).unwrap(), r#"{"n":1}"#);
    let hour = Duration::from_secs(3600);
    #[expect(clippy::disallowed_methods, reason = "a user names times by the wall clock")]
    let future = SystemTime::now() + hour;
    for (moment, count) in [(Moment::Ago(hour), 0), (future.into(), 1)] {
        assert_eq!(store.list_as_of("", moment).await.unwrap().entries.len(), count);
    }
    store.close().await.unwrap();
}

async fn values(store: &Store, revision: Revision) -> BTreeMap<Key, Vec<u8>> {
    let listing = store.list_as_of("k/", revision.get().into()).await.unwrap();
    listing.entries.into_iter().map(|entry| (entry.key, entry.value.bytes.to_vec())).collect()
}

#[tokio::test]
async fn both_methods_of_a_comparison_find_the_keys_that_differ() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::builder(folder.path()).timeout(TEST_TIMEOUT).open().await.unwrap();
    let (mut random, key) = (fastrand::Rng::with_seed(3), |number: usize| format!("k/{number:04}"));
    let mut revisions = vec![store.revision()];
    for round in 0..30 {
        let mut batch = Batch::new();
        for number in 0..3000 {
            batch = match (round < 24, random.usize(..500)) {
                (true, _) if number % 30 == round => batch.put(key(number), "0"),
                (false, value @ 0..3) => batch.put(key(number), value.to_string()),
                (false, 3) => batch.delete(key(number)),
                _ => batch,
            };
        }
        revisions.push(store.batch(batch).await.unwrap().revision);
    }
    let call = Call::new(store.service(), Caller::Node, TEST_TIMEOUT);
    for (from, to, limit) in [(24, 30, 7), (29, 25, 1000), (22, 27, 100), (27, 27, 1)] {
        let (from, to) = (revisions[from], revisions[to]);
        let (old, new) = (values(&store, from).await, values(&store, to).await);
        let keys = (0..3000).map(|number| Key::from(key(number)));
        let expected: Vec<_> = keys.filter(|key| old.get(key) != new.get(key)).collect();
        for skips_history in [false, true] {
            let mut comparison = Comparison::new(KeyRange::prefix("k/"), from, to);
            comparison.skips_history = skips_history;
            let (mut next, mut found) = (Some(comparison), Vec::new());
            while let Some(rest) = next {
                let page = diff::compare(&call, &rest, limit, Consistency::Stale).await.unwrap();
                assert!(page.keys.len() <= limit);
                found.extend(page.keys.into_iter().map(|changed| changed.key));
                next = page.next;
            }
            assert_eq!(found, expected, "{from} {to} {skips_history}");
        }
    }
    store.close().await.unwrap();
}
