//! [`Differences`]: the keys that a copy has read, but not written yet.
//!
//! The store needs the changes of a gap in the order of their revisions, which is known only at the end of the copy. So their
//! values wait in a temporary file without a name.

use std::collections::BTreeMap;
use std::io::{self, Read, Seek, SeekFrom, Write};

use bytes::Bytes;
use prost::Message;
use remex_etcd::proto::KeyValue;
use tempfile::SpooledTempFile;

use crate::import::Error;

/// The file is created only for more data than this. A first copy normally stays below.
const MEMORY_BYTES: usize = 64 << 20;

pub(super) struct Differences {
    /// The last change of each key.
    places: BTreeMap<Bytes, Place>,
    file: SpooledTempFile,
    /// Size of all changes, including those that later ones have replaced.
    pub(super) bytes: usize,
}

/// Where a change is in the file.
#[derive(Clone, Copy)]
pub(super) struct Place {
    pub(super) revision: i64,
    offset: usize,
    pub(super) bytes: usize,
}

impl Differences {
    pub(super) fn new() -> Self {
        Self { places: BTreeMap::new(), file: SpooledTempFile::new(MEMORY_BYTES), bytes: 0 }
    }

    /// Replaces the earlier change of the same key. A delete has the version 0.
    pub(super) fn add(&mut self, change: &KeyValue) -> Result<(), Error> {
        let encoded = change.encode_to_vec();
        self.file.seek(SeekFrom::Start(self.bytes as u64)).map_err(Error::TemporaryFile)?;
        self.file.write_all(&encoded).map_err(Error::TemporaryFile)?;
        let revision = if change.version == 0 { i64::MAX } else { change.mod_revision };
        let place = Place { revision, offset: self.bytes, bytes: encoded.len() };
        // Without the copy, the key would keep its whole page in memory.
        self.places.insert(Bytes::copy_from_slice(&change.key), place);
        self.bytes += encoded.len();
        Ok(())
    }

    /// Returns the changes in the order of their revisions. That of a delete is usually unknown, so it gets `end`.
    pub(super) fn sorted(&self, end: i64) -> Vec<Place> {
        let mut places = Vec::from_iter(self.places.values().copied());
        for place in &mut places {
            place.revision = place.revision.min(end);
        }
        places.sort_by_key(|place| place.revision);
        places
    }

    pub(super) fn read(&mut self, place: Place) -> io::Result<KeyValue> {
        let mut encoded = vec![0; place.bytes];
        self.file.seek(SeekFrom::Start(place.offset as u64))?;
        self.file.read_exact(&mut encoded)?;
        let change = KeyValue::decode(Bytes::from(encoded))?;
        Ok(KeyValue { mod_revision: place.revision, ..change })
    }
}
