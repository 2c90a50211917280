//! Folders and searches.

use remex::{Browse, Key};

use super::alone;

#[tokio::test]
async fn browse_returns_folders_and_places_in_values() {
    let directory = tempfile::tempdir().unwrap();
    let store = alone(directory.path()).await;
    for (key, value) in [("app/db/host", "a\nDB1"), ("app/db/port", "5432"), ("app/name", "shop")] {
        store.put(key, value).await.unwrap();
    }
    let mut pages = store.browse("app/", Browse::folders("/"));
    let page = pages.next().await.unwrap().unwrap();
    assert_eq!(
        (page.entries[0].0.text(), page.folders),
        (Some("shop"), vec![Key::from("app/db/")])
    );
    assert!(pages.next().await.is_none());
    let page = store.browse("", Browse::search("db1").with_values()).next().await.unwrap().unwrap();
    let [(entry, Some(place))] = &page.entries[..] else { panic!("{page:?}") };
    assert_eq!((entry.key.as_text(), place.line), (Some("app/db/host"), 2));
    store.close().await.unwrap();
}
