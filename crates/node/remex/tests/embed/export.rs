//! Export and import.

use std::io::Cursor;

use remex::ImportOptions;

use super::{alone, text};

#[tokio::test]
async fn export_and_import_restore_and_copy_a_prefix() {
    let directory = tempfile::tempdir().unwrap();
    let (store, files) =
        (alone(&directory.path().join("node")).await, directory.path().join("files"));
    let first = store.put("app/db/host", "old").await.unwrap().revision;
    store.put("app/db/host", "new").await.unwrap();
    store.put("app/name", "shop").await.unwrap();
    store.export_directory("app/", None, &files, false).await.unwrap();
    let mut export = store.export("app/", Some(first.get().into())).await.unwrap();
    let lines = export.next().await.unwrap().unwrap();
    assert_eq!(export.next().await.unwrap(), None);

    let mut options = ImportOptions::default();
    (options.prefix, options.prune) = (Some("app/".into()), true);
    // A task needs a future that is `Send`.
    let (other, pruning) = (store.clone(), options.clone());
    let import = tokio::spawn(async move { other.import(Cursor::new(lines), &pruning).await });
    let summary = import.await.unwrap().unwrap();
    assert_eq!((summary.writes, summary.counts.changed, summary.counts.removed), (1, 1, 1));
    assert_eq!(text(store.get("app/db/host").await.unwrap()).unwrap(), "old");

    options.prefix = Some("copy/".into());
    assert_eq!(store.import_directory(files, &options).await.unwrap().counts.added, 2);
    assert_eq!(text(store.get("copy/db/host").await.unwrap()).unwrap(), "new");
    store.close().await.unwrap();
}
