use std::io::Write;

use remex_model::{ImportedChange, KeyRange, List, Revision};

use super::*;
use crate::export::bolt::{Pages, Tree};

const PAGE_BYTES: usize = 512;

type Entries = Vec<(Vec<u8>, Vec<u8>)>;

fn header(id: u64, kind: u16, count: usize) -> Vec<u8> {
    let count = u16::try_from(count).unwrap();
    [&id.to_le_bytes()[..], &kind.to_le_bytes(), &count.to_le_bytes(), &[0; 4]].concat()
}

fn leaf(id: u64, entries: &Entries) -> Vec<u8> {
    let (mut page, mut data) = (header(id, 2, entries.len()), Vec::new());
    for (index, (key, value)) in entries.iter().enumerate() {
        let distance = 16 * (entries.len() - index) + data.len();
        let fields = [0, distance, key.len(), value.len()];
        page.extend(fields.into_iter().flat_map(|it| u32::try_from(it).unwrap().to_le_bytes()));
        data.extend([&key[..], value].concat());
    }
    [page, data].concat()
}

fn revision(number: i64) -> Vec<u8> {
    [&number.to_be_bytes()[..], b"_", &[0; 8]].concat()
}

fn record(key: &'static str, mod_revision: i64, lease: i64) -> KeyValue {
    let value = mod_revision.to_string().into();
    KeyValue { key: key.into(), create_revision: 2, mod_revision, version: 1, value, lease }
}

/// Returns a database whose bucket `key` is a branch with these children. The pages 4 and 5 are leaves.
pub(crate) fn database(children: [u64; 2]) -> Vec<u8> {
    let put = |key, number, lease| (revision(number), record(key, number, lease).encode_to_vec());
    let deleted = KeyValue { key: "b".into(), ..KeyValue::default() }.encode_to_vec();
    let meta = |id: u64| {
        let start = [0xED0C_DAED_u32, 2, 512, 0].map(u32::to_le_bytes).concat();
        let fields = [start, [2, 0, 0, 6, id].map(u64::to_le_bytes).concat()].concat();
        [header(id, 4, 0), fields.clone(), bolt::checksum(&fields).to_le_bytes().into()].concat()
    };
    let inline = |key: &[u8], value| [vec![0; 16], leaf(0, &vec![(key.into(), value)])].concat();
    let buckets = vec![
        (b"key".into(), [3_u64, 0].map(u64::to_le_bytes).concat()),
        (b"lease".into(), inline(b"7", StoredLease { id: 7, ttl: 30 }.encode_to_vec())),
        (b"meta".into(), inline(b"finishedCompactRev", revision(9))),
    ];
    let branch = [0, children[0], 0, children[1]].map(u64::to_le_bytes).concat();
    let pages = [
        meta(0),
        meta(1),
        leaf(2, &buckets),
        [header(3, 1, 2), branch].concat(),
        leaf(4, &vec![put("c", 2, 8), put("a", 3, 0), put("b", 4, 0)]),
        leaf(5, &vec![put("a", 5, 7), ([revision(6), b"t".into()].concat(), deleted)]),
    ];
    let pad = |mut page: Vec<u8>| {
        page.resize(PAGE_BYTES, 0);
        page
    };
    pages.map(pad).concat()
}

fn with_hash(database: &[u8]) -> Vec<u8> {
    [database, &Sha256::digest(database)[..]].concat()
}

pub(crate) fn read(bytes: &[u8]) -> io::Result<EtcdSnapshot> {
    let mut file = tempfile::tempfile()?;
    file.write_all(bytes)?;
    EtcdSnapshot::read(file)
}

#[test]
fn snapshot_and_bare_database_have_the_newest_state() {
    for bytes in [database([4, 5]), with_hash(&database([4, 5]))] {
        let snapshot = read(&bytes).unwrap();
        let records: Vec<_> = snapshot.records().map(Result::unwrap).collect();
        assert_eq!(records, [record("a", 5, 7), record("c", 2, 0)]);
        assert_eq!((snapshot.revision, snapshot.leases), (9, [(7, 30)].into()));
    }
}

#[test]
fn entry_of_a_bumped_revision_has_no_key() {
    let (bump, later) = ((revision(1004), Vec::new()), record("d", 1005, 0).encode_to_vec());
    for (entries, expected) in
        [(vec![bump.clone()], (3, 1004)), (vec![bump, (revision(1005), later)], (4, 1005))]
    {
        let mut bytes = [&database([4, 5])[..5 * PAGE_BYTES], &leaf(5, &entries)].concat();
        bytes.resize(6 * PAGE_BYTES, 0);
        let snapshot = read(&bytes).unwrap();
        assert_eq!((snapshot.keys(), snapshot.revision), expected);
    }
}

#[test]
fn cycles_and_repeated_or_missing_pages_are_errors() {
    for children in [[3, 3], [4, 3], [4, 4], [5, 4], [4, 6], [4, 0], [4, u64::MAX]] {
        let error = read(&database(children)).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData, "{children:?}");
    }
}

#[test]
fn truncated_database_is_an_error() {
    let bytes = database([4, 5]);
    for end in (0..bytes.len()).step_by(8) {
        assert_eq!(read(&bytes[..end]).unwrap_err().kind(), io::ErrorKind::InvalidData, "{end}");
    }
}

#[test]
fn damage_never_panics_and_the_hash_detects_it() {
    let intact = with_hash(&database([4, 5]));
    let mut refused = 0;
    for seed in 0..2000 {
        let (mut random, mut bytes) = (fastrand::Rng::with_seed(seed), intact.clone());
        for _ in 0..random.usize(1..4) {
            let at = PAGE_BYTES * random.usize(..6) + random.usize(..160);
            bytes[at] = random.choice([0, 1, 3, 255, random.clone().u8(..)]).unwrap();
        }
        assert_eq!(read(&bytes).is_ok(), bytes == intact, "seed {seed}");
        match read(&bytes[..6 * PAGE_BYTES]) {
            Ok(snapshot) => assert!(snapshot.records().all(|it| it.is_ok()), "seed {seed}"),
            Err(_) => refused += 1,
        }
    }
    assert!(refused > 500, "{refused}");
}

/// Returns a store with these changes. Each has its key, its revision, its version and the size of its value.
fn with_changes(changes: &[(&'static str, i64, i64, usize)]) -> EtcdSnapshot {
    let file = tempfile::tempfile().unwrap();
    let mut pages = Pages::new(&file).unwrap();
    let mut keys = Tree::<()>::new();
    let mut created = BTreeMap::new();
    for &(key, mod_revision, version, value_bytes) in changes {
        let create_revision = *created.entry(key).or_insert(mod_revision);
        let value = vec![7; value_bytes].into();
        let kv =
            KeyValue { key: key.into(), create_revision, mod_revision, version, value, lease: 0 };
        let suffix: &[u8] = if version == 0 { b"t" } else { b"" };
        let row = [&revision(mod_revision), suffix].concat();
        keys.put(&mut pages, &row, &kv.encode_to_vec(), None).unwrap();
    }
    pages.add_bucket("key", keys).unwrap();
    pages.finish().unwrap();
    EtcdSnapshot::read(file).unwrap()
}

#[test]
fn history_begins_with_the_last_revision_that_cannot_be_repeated() {
    let oldest = |changes: &[_]| with_changes(changes).oldest().get();
    assert_eq!(oldest(&[("a", 2, 1, 1), ("a", 3, 2, 1), ("a", 4, 0, 0)]), 1);
    assert_eq!(oldest(&[("a", 2, 1, 1), ("b", 9, 1, 1)]), 8, "revisions are missing");
    assert_eq!(
        oldest(&[("a", 2, 1, 1), ("a", 3, 5, 1), ("a", 4, 6, 1)]),
        3,
        "versions are missing"
    );
    assert_eq!(
        oldest(&[("a", 2, 1, 17 << 20), ("a", 3, 2, 17 << 20), ("b", 4, 1, 1)]),
        3,
        "too large"
    );
    let replaced = |bytes| oldest(&[("a", 2, 1, bytes), ("a", 3, 2, 1), ("b", 4, 1, 1)]);
    assert_eq!([10 << 20, (10 << 20) + 1].map(replaced), [1, 3], "no cluster has such a value");
}

#[test]
fn changes_and_earlier_keys_are_found_at_every_depth_of_the_tree() {
    let changes = Vec::from_iter((2..1000).map(|revision| ("a", revision, revision - 1, 1900)));
    let snapshot = with_changes(&changes);
    for after in [1, 2, 231, 232, 233, 234, 500, 998, 999] {
        let mut found = Vec::new();
        let mut note = |change: ImportedChange| {
            found.push(change.revision.get());
            Ok(())
        };
        snapshot.visit_changes(Revision(after), Revision(after + 3), &mut note).unwrap();
        assert_eq!(found, Vec::from_iter(after + 1..=(after + 3).min(999)));
        let earlier = snapshot.as_of(Revision(after)).unwrap();
        assert_eq!(earlier.outline(b"a").map_or(0, |it| it.version), after - 1);
    }
}

#[test]
fn versions_have_each_revision_since_the_compaction() {
    let mut bytes = database([4, 5]);
    let compaction = bytes.windows(17).position(|it| it == revision(9)).unwrap();
    bytes[compaction..][..17].copy_from_slice(&revision(3));
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(&bytes).unwrap();
    let versions = EtcdVersions::read(file).unwrap();
    let list = |at| {
        let mut list = List { range: KeyRange::all(), limit: 1, ..List::default() };
        list.options.at = Some(Revision(at));
        let mut found = String::new();
        loop {
            let page = versions.list(&list).unwrap()?;
            let item = &page.items[0];
            found += &format!("{}{} ", item.key.as_text().unwrap(), item.record.mod_revision);
            list.after = Some(item.key.clone());
            if !page.more {
                return Some(found);
            }
        }
    };
    for (at, keys) in [(3, "a3 c2 "), (4, "a3 b4 c2 "), (5, "a5 b4 c2 "), (6, "a5 c2 ")] {
        assert_eq!(list(at).unwrap(), keys);
    }
    assert_eq!([list(2), list(7)], [None, None]);
}

#[test]
fn no_reader_accepts_the_format_of_a_later_release() {
    let versions = [
        ("", true),
        ("3.6.0", true),
        ("3.7.0", true),
        ("3.8.0", false),
        ("3.10.0", false),
        ("4.0.0", false),
        ("x", false),
    ];
    for (version, is_known) in versions {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut pages = Pages::new(file.as_file()).unwrap();
        let mut meta = Tree::<()>::new();
        meta.put(&mut pages, b"storageVersion", version.as_bytes(), None).unwrap();
        pages.add_bucket("key", Tree::<()>::new()).unwrap();
        pages.add_bucket("meta", meta).unwrap();
        pages.finish().unwrap();
        assert_eq!(EtcdSnapshot::read(file.reopen().unwrap()).is_ok(), is_known, "{version}");
        assert_eq!(EtcdVersions::read(file.reopen().unwrap()).is_ok(), is_known, "{version}");
        // With a known format, the error is about the missing log.
        let error = crate::import::EtcdMember::read(file.path(), file.path()).unwrap_err();
        assert_eq!(error.to_string().contains("storageVersion"), !is_known, "{version}");
    }
}

#[test]
fn sums_show_an_overwritten_value_but_no_compaction() {
    let sum = |changes: &[_]| with_changes(changes).sums.of(sums::Span { from: 4, through: 5 });
    let mut changes = [("a", 2, 1, 1), ("a", 3, 0, 0), ("b", 4, 1, 1), ("b", 5, 2, 1)];
    let whole = sum(&changes);
    assert_eq!([sum(&changes[1..]), sum(&changes[2..])], [whole; 2]);
    changes[2] = ("b", 4, 1, 9);
    assert_eq!(sum(&changes).keys, whole.keys);
    assert_ne!(sum(&changes).history, whole.history);
}
