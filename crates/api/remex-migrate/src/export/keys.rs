//! [`Keys`]: the bucket `key`, which etcd orders by revision.

use std::io;

use bytes::Bytes;
use prost::Message;
use remex_etcd::convert;
use remex_etcd::proto::KeyValue;
use remex_model::container::Place;
use remex_model::{Key, Record, Revision};

use super::bolt::{Pages, Tree};
use super::sorter::Sorter;

/// The rest repeats shorter values, because a place would save little space and cost a read.
const SHARED_BYTES_MIN: usize = 64;

/// Takes the place of a row in the rank of a delete, so that a delete precedes a put of its key in the same revision.
const NO_ROW: u64 = 0;

/// The current keys, and the deletes of the last revision. etcd lets a watch begin at the revision of its compaction, so all
/// changes of that revision must be in the file.
pub(super) struct Keys {
    /// Encoded [`KeyValue`]s, ranked by their revision and their row in the snapshot.
    sorter: Sorter,
    newest: Revision,
    pub(super) count: u64,
    pub(super) entry_bytes_max: usize,
}

impl Keys {
    pub(super) fn new(sorter: Sorter) -> Self {
        Self { sorter, newest: Revision(1), count: 0, entry_bytes_max: 0 }
    }

    /// Returns whether [`Keys::finish`] will report the place of the value.
    pub(super) fn add(&mut self, row: u64, key: &Key, record: &Record) -> io::Result<bool> {
        let kv = convert::key_value(key, record);
        self.count += 1;
        self.entry_bytes_max = self.entry_bytes_max.max(kv.key.len() + kv.value.len());
        self.add_change(record.mod_revision, row, &kv)?;
        Ok(is_shared(&kv))
    }

    pub(super) fn add_deleted(&mut self, revision: Revision, key: Bytes) -> io::Result<()> {
        self.add_change(revision, NO_ROW, &KeyValue { key, ..KeyValue::default() })
    }

    fn add_change(&mut self, revision: Revision, row: u64, kv: &KeyValue) -> io::Result<()> {
        self.newest = self.newest.max(revision);
        self.sorter.add((revision.get(), row), &kv.encode_to_vec())
    }

    /// Writes the bucket, and adds the places of the values to `places`. `advance` gets the size of each entry.
    pub(super) fn finish(
        mut self,
        pages: &mut Pages<'_>,
        last: Revision,
        places: &mut Sorter,
        mut advance: impl FnMut(usize) -> io::Result<()>,
    ) -> io::Result<()> {
        // etcdutl reports and bumps the revision of the last entry. No client can read or watch the empty key.
        if self.newest < last {
            self.add_deleted(last, Bytes::new())?;
        }
        let mut report = |tree: &mut Tree<(u64, Place)>| {
            tree.placed.drain(..).try_for_each(|((row, value), entry)| {
                places.add((row, 0), &Place { offset: entry + value.offset, ..value }.encode())
            })
        };
        let (mut tree, mut previous, mut number) = (Tree::new(), 0, 0);
        self.sorter.finish(|(revision, row), entry| {
            (previous, number) = (revision, if revision == previous { number + 1 } else { 0 });
            let (mut key, entry) = (revision_key(revision, number), Bytes::from(entry));
            key.extend((row == NO_ROW).then_some(b't'));
            tree.put(pages, &key, &entry, shared_value(&entry)?.map(|value| (row, value)))?;
            report(&mut tree)?;
            advance(key.len() + entry.len())
        })?;
        tree.end_leaf(pages)?;
        report(&mut tree)?;
        pages.add_bucket("key", tree)
    }
}

/// Encodes a revision, and the number of a change within it.
pub(super) fn revision_key(revision: u64, number: u64) -> Vec<u8> {
    [&revision.to_be_bytes()[..], b"_", &number.to_be_bytes()].concat()
}

fn is_shared(kv: &KeyValue) -> bool {
    kv.value.len() >= SHARED_BYTES_MIN
}

/// Returns the place of the value within an encoded [`KeyValue`], where only the lease follows it.
fn shared_value(entry: &Bytes) -> io::Result<Option<Place>> {
    let kv = KeyValue::decode(entry.clone())?;
    let end = entry.len() - KeyValue { lease: kv.lease, ..KeyValue::default() }.encoded_len();
    let bytes = kv.value.len() as u64;
    Ok(is_shared(&kv).then_some(Place { offset: end as u64 - bytes, bytes }))
}
