use remex_model::{Command, Value};

use super::walk::VISITS_MAX;
use super::*;
use crate::fake::{fake_call, record};

/// Returns the names on each page, with `+` before those of folders.
async fn pages(call: &Call, prefix: &[u8], browse: &Browse, limit: usize) -> Vec<String> {
    let mut list = List { range: KeyRange::prefix(prefix.to_vec()), limit, ..List::default() };
    let mut pages = Vec::new();
    loop {
        let page = page(call, &list, browse, Consistency::Linearizable).await.unwrap();
        let keys =
            page.items.iter().map(|(item, _)| item.key.as_bytes().escape_ascii().to_string());
        let folders = page.folders.iter().map(|it| format!("+{}", it.as_bytes().escape_ascii()));
        pages.push(keys.chain(folders).collect::<Vec<_>>().join(" "));
        let Some(after) = page.after else { return pages };
        list.after = Some(after);
    }
}

#[tokio::test(start_paused = true)]
async fn each_folder_appears_once_and_counts_for_the_limit() {
    let (fake, call) = fake_call();
    for key in
        [&b"a"[..], b"a/", b"a/b/c", b"a/b/d", b"a/e", b"a0", b"b::c", b"\xff\xff", b"\xff/x"]
    {
        fake.apply(Command::put(Key::new(key), Value::raw("1")));
    }
    let slash = Browse::folders("/");
    assert_eq!(pages(&call, b"", &slash, 2).await, ["a +a/", "a0 b::c", r"\xff\xff +\xff/"]);
    assert_eq!(pages(&call, b"a/", &slash, 1).await, ["a/", "+a/b/", "a/e"]);
    assert_eq!(pages(&call, b"a", &Browse { depth: 2, ..slash }, 9).await, ["a a/ a/e a0 +a/b/"]);
    assert_eq!(pages(&call, b"b", &Browse::folders("::"), 1).await, ["+b::"]);
    assert_eq!(pages(&call, b"\xff", &Browse::folders(vec![0xff]), 9).await, [r"\xff/x +\xff\xff"]);
}

#[tokio::test(start_paused = true)]
async fn large_folder_is_skipped_and_search_reads_it_in_bounded_pages() {
    let (fake, call) = fake_call();
    let keys = (0..VISITS_MAX + 2000).map(|number| Key::from(format!("big/{number}")));
    fake.state().store.keys.extend(keys.map(|key| (key, record(Revision(1), Value::raw("1"), 0))));
    fake.apply(Command::put("last".into(), Value::raw("Needle")));
    assert_eq!(pages(&call, b"", &Browse::folders("/"), 100).await, ["last +big/"]);
    let lists = std::mem::take(&mut fake.state().lists);
    let reads = Vec::from_iter(lists.iter().map(|list| (list.limit, list.keys_only)));
    assert_eq!(reads, [(16, true), (16, true), (1, false)], "only the value of `last` is read");
    assert_eq!(lists[1].options.at, Some(Revision(2)));
    assert_eq!(pages(&call, b"", &Browse::search("needle").with_values(), 100).await, ["", "last"]);
    assert_eq!(pages(&call, b"l", &Browse::search("needle"), 100).await, [""]);
}
