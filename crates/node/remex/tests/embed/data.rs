use std::collections::BTreeMap;

use remex::{
    Applied, Batch, Effect, ErrorCode, Field, KeyRange, Operations, Relation, Revision, Store,
    Transaction, json,
};
use serde::{Deserialize, Serialize};

use super::{TEST_TIMEOUT, alone, text};

#[tokio::test]
async fn h1_program_needs_directory_and_six_calls() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::builder(folder.path()).timeout(TEST_TIMEOUT).open().await.unwrap();
    let put = store.put("yes", "no").await.unwrap();
    assert_eq!((put.revision, put.previous), (Revision(2), None));
    let entry = store.get("yes").await.unwrap().unwrap();
    assert_eq!((entry.text(), entry.revision, entry.version), (Some("no"), Revision(2), 1));
    let deleted = store.delete("yes").await.unwrap();
    assert_eq!((deleted.revision, text(deleted.previous).as_deref()), (Revision(3), Some("no")));
    assert_eq!(store.get("yes").await.unwrap(), None);
    store.close().await.unwrap();
}

#[tokio::test]
async fn h5_missing_key_is_none_and_no_error() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    assert_eq!(store.get("missing").await.unwrap(), None);
    assert_eq!(store.stale().get("missing").await.unwrap(), None);
    assert_eq!(store.get_json::<u64>("missing").await.unwrap(), None);
    let deleted = store.delete("missing").await.unwrap();
    assert_eq!((deleted.revision, deleted.previous), (Revision(1), None), "nothing changed");
    // A key with an empty value exists.
    store.put("empty", "").await.unwrap();
    assert_eq!(text(store.get("empty").await.unwrap()).as_deref(), Some(""));
    store.close().await.unwrap();
}

#[tokio::test]
async fn too_long_keys_and_values_are_rejected_with_limit() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    store.put("k".repeat(128), "v".repeat(16 * 1024)).await.unwrap();
    let cases = [
        (store.put("k".repeat(129), "v").await.unwrap_err(), ErrorCode::KeyTooLong, "128"),
        (store.put("", "v").await.unwrap_err(), ErrorCode::InvalidKey, "empty"),
        (store.put("k", vec![0; 16_385]).await.unwrap_err(), ErrorCode::ValueTooLarge, "16384"),
        (store.get("").await.unwrap_err(), ErrorCode::InvalidKey, "empty"),
        (store.delete("k".repeat(129)).await.unwrap_err(), ErrorCode::KeyTooLong, "129"),
        (store.batch(Batch::new()).await.unwrap_err(), ErrorCode::BadRequest, "no writes"),
    ];
    for (error, code, says) in cases {
        assert_eq!((error.code, error.effect), (code, Effect::None), "{error}");
        assert!(error.detail.contains(says), "{error}");
    }
    assert_eq!(store.revision(), Revision(2), "no rejected write was applied");
    store.close().await.unwrap();
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Service {
    url: String,
    weight: f64,
    tags: Vec<String>,
}

#[tokio::test]
async fn json_values_round_trip() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    let service = Service {
        url: "http://live-test.ravendb.net".to_owned(),
        weight: 0.1,
        tags: vec!["ä".to_owned()],
    };
    store.put_json("service", &service).await.unwrap();
    assert_eq!(store.get_json("service").await.unwrap(), Some(service));
    let entry = store.get("service").await.unwrap().unwrap();
    assert!(entry.value.json, "the value is marked as JSON");
    assert!(entry.text().unwrap().starts_with("{\"url\":"), "{entry:?}");

    // A value that was written as text can be read as JSON if the text is valid JSON.
    store.put("number", "42").await.unwrap();
    assert_eq!(store.get_json("number").await.unwrap(), Some(42));
    let error = store.get_json::<Service>("number").await.unwrap_err();
    assert_eq!(error.code, ErrorCode::InvalidJson);
    assert!(error.detail.contains("\"number\"") && error.detail.contains("Service"), "{error}");

    let unnamed = BTreeMap::from([(vec![1], 2)]);
    let error = store.put_json("map", &unnamed).await.unwrap_err();
    assert_eq!((error.code, error.effect), (ErrorCode::InvalidJson, Effect::None));
    assert_eq!(store.get("map").await.unwrap(), None);
    store.close().await.unwrap();
}

#[tokio::test]
async fn conditional_write_fails_after_newer_write() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    let first = store.put_if_absent("lock", "me").await.unwrap().revision;
    let error = store.put_if_absent("lock", "you").await.unwrap_err();
    assert_eq!((error.code, error.revision), (ErrorCode::AlreadyExists, Some(first)));
    let second = store.put_if_revision("lock", "me again", first).await.unwrap();
    assert_eq!(text(second.previous).as_deref(), Some("me"));
    let error = store.put_if_revision("lock", "you", first).await.unwrap_err();
    assert_eq!((error.code, error.revision), (ErrorCode::RevisionMismatch, Some(second.revision)));
    assert!(error.detail.contains("lock"), "{error}");
    let error = store.delete_if_revision("lock", first).await.unwrap_err();
    assert_eq!((error.code, error.effect), (ErrorCode::RevisionMismatch, Effect::None));
    store.delete_if_revision("lock", second.revision).await.unwrap();
    let error = store.put_if_revision("lock", "you", second.revision).await.unwrap_err();
    assert_eq!((error.code, error.revision), (ErrorCode::RevisionMismatch, None));
    store.close().await.unwrap();
}

/// Eight tasks increment one counter with compare-and-set.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn compare_and_set_loses_no_increment() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    store.put_json("counter", &0).await.unwrap();
    let mut tasks = tokio::task::JoinSet::new();
    for _ in 0..8 {
        let store = store.clone();
        tasks.spawn(async move {
            let mut done = 0;
            while done < 20 {
                let entry = store.get("counter").await.unwrap().unwrap();
                let next = json(&(entry.json::<u64>().unwrap() + 1)).unwrap();
                match store.put_if_revision("counter", next, entry.revision).await {
                    Ok(_) => done += 1,
                    Err(error) => assert_eq!(error.code, ErrorCode::RevisionMismatch, "{error}"),
                }
            }
        });
    }
    tasks.join_all().await;
    assert_eq!(store.get_json("counter").await.unwrap(), Some(160));
    store.close().await.unwrap();
}

#[tokio::test]
async fn batch_is_applied_completely_or_not_at_all() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    store.put("b", "old").await.unwrap();
    let batch = Batch::new().put("a", json(&1).unwrap()).delete("b").put("c", "3").if_absent("a");
    let receipt = store.batch(batch.clone()).await.unwrap();
    assert_eq!(receipt.revision, Revision(3));
    let previous: Vec<_> = receipt.previous.into_iter().map(text).collect();
    assert_eq!(previous, [None, Some("old".to_owned()), None]);
    let listing = store.list("").await.unwrap();
    assert_eq!(listing.revision, Revision(3));
    assert!(listing.entries.iter().all(|entry| entry.revision == Revision(3)));

    let error = store.batch(batch.put("d", "4")).await.unwrap_err();
    assert_eq!((error.code, error.revision), (ErrorCode::AlreadyExists, Some(Revision(3))));
    let large = Batch::new().put("e", "5").put("f", vec![0; 20_000]);
    let error = store.batch(large).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::ValueTooLarge);
    assert!(error.detail.contains("operation 1"), "{error}");
    assert_eq!(
        store.list("").await.unwrap(),
        listing,
        "no write of the failed batches was applied"
    );

    let moved = Batch::new().put("g", "6").if_exists("a").if_revision("c", Revision(3));
    assert_eq!(store.batch(moved).await.unwrap().revision, Revision(4));
    let replaced = Batch::new().put("g", "7").if_value("g", "6");
    assert_eq!(store.batch(replaced.clone()).await.unwrap().revision, Revision(5));
    let error = store.batch(replaced).await.unwrap_err();
    assert_eq!((error.code, error.revision), (ErrorCode::RevisionMismatch, Some(Revision(5))));
    store.close().await.unwrap();
}

#[tokio::test]
async fn named_batch_is_applied_once() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    let batch = Batch::new().put("account", "paid").named("payment-17");
    let first = store.batch(batch.clone()).await.unwrap();
    assert!(!first.repeated);
    store.put("account", "empty").await.unwrap();
    let again = store.batch(batch).await.unwrap();
    assert!(again.repeated);
    assert_eq!(again.revision, first.revision);
    assert_eq!(text(store.get("account").await.unwrap()).as_deref(), Some("empty"));
    let error = store.batch(Batch::new().delete("account").named("payment-17")).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::Conflict);
    store.close().await.unwrap();
}

#[tokio::test]
async fn all_pages_of_a_list_have_one_revision() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    for hundred in 0..25 {
        for half in 0..2 {
            let keys = (0..50).map(|number| format!("k/{:04}", 100 * hundred + 50 * half + number));
            let batch = keys.fold(Batch::new(), |batch, key| batch.put(&key, key.as_bytes()));
            store.batch(batch).await.unwrap();
        }
    }
    store.put("l", "not among them").await.unwrap();
    let mut pages = store.pages("k/");
    let first = pages.next().await.unwrap().unwrap();
    assert_eq!(first.entries.len(), 1000);
    store.delete("k/2499").await.unwrap();
    store.put("k/1500", "new").await.unwrap();
    let mut entries = first.entries;
    while let Some(page) = pages.next().await {
        let page = page.unwrap();
        assert_eq!(page.revision, first.revision);
        entries.extend(page.entries);
    }
    assert_eq!(entries.len(), 2500);
    assert!(entries.is_sorted_by(|a, b| a.key < b.key));
    assert!(entries.iter().all(|entry| entry.key.as_bytes() == entry.bytes()));
    assert_eq!(store.list("k/").await.unwrap().entries.len(), 2499);

    let empty = store.list("nothing/").await.unwrap();
    assert!(empty.entries.is_empty());
    assert_eq!(empty.revision, store.revision());
    store.close().await.unwrap();
}

#[tokio::test]
async fn get_at_returns_earlier_value() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    let first = store.put("k", "1").await.unwrap().revision;
    let second = store.put("k", "2").await.unwrap().revision;
    assert_eq!(text(store.get_at("k", first).await.unwrap()).as_deref(), Some("1"));
    assert_eq!(text(store.get_at("k", second).await.unwrap()).as_deref(), Some("2"));
    assert_eq!(store.get_at("k", Revision(1)).await.unwrap(), None);
    let error = store.get_at("k", second.next()).await.unwrap_err();
    assert_eq!((error.code, error.revision), (ErrorCode::FutureRevision, Some(second)));
    store.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transaction_applies_branch_and_returns_its_results() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    let take = |owner: &str| {
        Transaction::new()
            .if_absent("lock")
            .then(Operations::new().put("lock", owner).put("count", "1").list("", 1))
            .otherwise(Operations::new().get("lock").delete_prefix("co"))
    };
    let first = store.transaction(take("one").named("first")).await.unwrap();
    let put = |version| Applied::Put { create_revision: first.revision, version };
    assert!(first.succeeded);
    assert_eq!(first.results[..2], [put(1), put(1)]);
    let Applied::Read { entries, more: true } = &first.results[2] else { panic!("{first:?}") };
    assert_eq!((entries.len(), entries[0].key.as_text()), (1, Some("count")));

    let repeated = store.transaction(take("one").named("first")).await.unwrap();
    assert!(repeated.repeated && repeated.results[2].entries().is_empty());
    let second = store.transaction(take("two")).await.unwrap();
    assert!(!second.succeeded);
    assert_eq!(second.results[0].entries()[0].text(), Some("one"));
    assert_eq!(second.results[1], Applied::Delete { count: 1 });

    let at_least = Transaction::new()
        .if_exists("lock")
        .if_revision("lock", first.revision)
        .if_value("lock", "one")
        .compare(KeyRange::prefix("l"), Relation::Greater, Field::Version(0));
    let inner = Transaction::new().then(Operations::new().transaction(at_least));
    let result = store.transaction(inner).await.unwrap();
    assert_eq!(result.results, [Applied::Transaction { succeeded: true, results: vec![] }]);
    assert_eq!(result.revision, second.revision, "a transaction without writes takes no revision");
    let error = store.transaction(Transaction::new().then(Operations::new().put("", "1"))).await;
    assert_eq!(error.unwrap_err().detail, "then[0]: the key is empty");
    store.close().await.unwrap();
}
