//! Writes a snapshot of Remex as a database of etcd ([reference](../../../../../docs/reference/etcd-api.md#snapshots)).
//!
//! - `bolt`, `sorter`: the pages of the file, and the order of its keys. Neither needs more memory for more keys.
//! - `keys`, `accounts`: the buckets of etcd. They are compacted at the revision of the snapshot.
//! - `rest`: the bucket from which Remex restores everything else. etcd ignores it, but keeps it forever. Its mark is in the
//!   unused part of the first header, which bbolt erases with its first change. So Remex never restores an outdated bucket.
//! - `warnings`: what cannot go back to etcd.

mod accounts;
pub(crate) mod bolt;
mod keys;
mod on_node;
mod rest;
mod sorter;
mod warnings;

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;

use prost::Message;
use remex_etcd::convert;
use remex_model::container::{Container, MARK, MARK_OFFSET, Outline};
use remex_model::padding::HASH_BYTES;
use remex_model::{Key, Record, Revision, SESSION_ID_MIN};
use sha2::{Digest, Sha256};

use self::bolt::{Pages, Tree};
use self::keys::{Keys, revision_key};
pub use self::on_node::write_on_node;
use self::rest::Rest;
use self::sorter::{Pace, Sorter};
use crate::import::bolt::Database;
use crate::import::snapshot::StoredLease;

/// The memory of each of the two sorts.
const SORT_BYTES: usize = 8 << 20;

/// [`Export::check`] runs after this much work.
const CHECK_BYTES: usize = 1 << 20;

/// The bucket with the warnings, one on each line.
const NOTES: &str = "remex_notes";

/// What no database of etcd can contain.
pub const NOT_IN_ETCD: &str =
    "etcd gets no history, settings, quotas, backup schedule or audit log";

/// How to write a database.
#[expect(missing_debug_implementations, reason = "it contains a closure")]
pub struct Export<'a> {
    /// The directory for temporary files, which are as large as the current keys and values.
    pub scratch_dir: &'a Path,
    /// Whether Remex can restore the file too.
    pub has_rest: bool,
    /// The quota that etcd will have, if it is known.
    pub quota_bytes: Option<u64>,
    /// Runs regularly, and can end the export with an error.
    pub check: &'a dyn Fn() -> io::Result<()>,
}

/// Describes a complete database.
#[derive(Debug)]
#[non_exhaustive]
pub struct Exported {
    /// The revision of the store.
    pub revision: Revision,
    /// Number of current keys.
    pub keys: u64,
    /// Length of the file, with its hash.
    pub bytes: u64,
    /// What would stop working in etcd, and the remedies.
    pub warnings: Vec<String>,
}

impl Export<'_> {
    /// Writes the snapshot that `unpack` provides to an empty file, followed by the hash that `etcdutl` expects.
    ///
    /// # Errors
    /// Returns the errors of `unpack`, of [`Export::check`], and of the files.
    pub fn write<E: From<io::Error>>(
        &self,
        file: &File,
        unpack: impl FnOnce(&mut dyn Container) -> Result<Outline, E>,
    ) -> Result<Exported, E> {
        let exported = self.write_without_hash(file, &|file| Box::new(file), unpack)?;
        append_hash(file, &mut Work { check: self.check, unchecked_bytes: 0 })?;
        Ok(exported)
    }

    /// Like [`Self::write`], on the disk of a running node. The caller computes the hash while it sends the file, which
    /// saves one read of it.
    fn write_without_hash<E: From<io::Error>>(
        &self,
        file: &File,
        pace: Pace<'_>,
        unpack: impl FnOnce(&mut dyn Container) -> Result<Outline, E>,
    ) -> Result<Exported, E> {
        let mut buckets = Buckets {
            pages: Pages::with_writer(file, pace(file.try_clone()?))?,
            keys: Keys::new(Sorter::new(self.scratch_dir, SORT_BYTES, pace)?),
            leases: Tree::new(),
            used_sessions: BTreeSet::new(),
            rest: self.has_rest.then(Rest::new),
            work: Work { check: self.check, unchecked_bytes: 0 },
        };
        let outline = unpack(&mut buckets)?;
        Ok(self.finish(file, pace, buckets, &outline)?)
    }

    fn finish(
        &self,
        file: &File,
        pace: Pace<'_>,
        buckets: Buckets<'_>,
        outline: &Outline,
    ) -> io::Result<Exported> {
        let Buckets { mut pages, keys, leases, rest, mut work, .. } = buckets;
        let (count, mut warnings) = (keys.count, warnings::of_accounts(&outline.rules));
        warnings.extend(outline.is_deleting.then(|| warnings::DELETING.to_owned()));
        warnings.extend(warnings::of_largest_entry(keys.entry_bytes_max));
        let mut places = Sorter::new(self.scratch_dir, SORT_BYTES, pace)?;
        keys.finish(&mut pages, outline.revision, &mut places, |bytes| work.add(bytes))?;
        pages.add_bucket("lease", leases)?;
        accounts::write(&mut pages, &outline.rules)?;
        pages.add_small_bucket("meta", meta(outline))?;
        // A restore creates new members. Without a version in `cluster`, every release of etcd accepts the file.
        for name in ["alarm", "cluster", "members", "members_removed"] {
            pages.add_small_bucket(name, Vec::new())?;
        }
        let rest_bytes = rest.as_ref().map_or(0, |rest| rest.bytes);
        let mark = rest.map(|rest| rest.finish(&mut pages, places)).transpose()?;
        warnings.extend(warnings::of_size(pages.bytes(), rest_bytes, self.quota_bytes));
        if self.has_rest {
            pages.add_small_bucket(NOTES, vec![("warnings", warnings.join("\n").into())])?;
        }
        pages.finish()?;
        file.write_all_at(&mark.unwrap_or_default(), MARK_OFFSET)?;
        let bytes = file.metadata()?.len() + HASH_BYTES;
        Ok(Exported { revision: outline.revision, keys: count, bytes, warnings })
    }
}

/// Returns whether a database of etcd has a snapshot of Remex that etcd has not outdated.
pub fn has_snapshot(file: &File) -> bool {
    let mut mark = [0; MARK.len()];
    file.read_exact_at(&mut mark, MARK_OFFSET).is_ok() && mark == MARK
}

/// Returns the warnings of the export that has created a file. `None` if it is no database with a snapshot of Remex.
pub fn stored_warnings(file: &File) -> Option<Vec<String>> {
    let (database, mut warnings) = (Database::open(file, file.metadata().ok()?.len()).ok()?, None);
    let visited = database.visit(NOTES, &mut |entry| {
        warnings = Some(String::from_utf8_lossy(entry.value).lines().map(str::to_owned).collect());
        Ok(())
    });
    visited.ok().and(warnings)
}

/// The buckets that grow while the snapshot is read.
struct Buckets<'a> {
    pages: Pages<'a>,
    keys: Keys,
    leases: Tree<()>,
    /// The client sessions that have keys. Only these are leases for etcd.
    used_sessions: BTreeSet<u64>,
    rest: Option<Rest>,
    work: Work<'a>,
}

impl Container for Buckets<'_> {
    fn add_key(&mut self, row: u64, key: &Key, record: &Record) -> io::Result<bool> {
        if record.lease >= SESSION_ID_MIN {
            self.used_sessions.insert(record.lease);
        }
        self.work.add(record.value.bytes.len())?;
        self.keys.add(row, key, record)
    }

    fn add_deleted(&mut self, revision: Revision, key: &Key) -> io::Result<()> {
        self.keys.add_deleted(revision, key.bytes().clone())
    }

    fn add_lease(&mut self, id: u64, ttl_ms: u64) -> io::Result<()> {
        if id >= SESSION_ID_MIN && !self.used_sessions.contains(&id) {
            return Ok(());
        }
        // The remaining time is omitted: an etcd without checkpoints would use it for every renewal.
        let ttl = convert::signed(ttl_ms.div_ceil(1000).max(1));
        let lease = StoredLease { id: convert::lease_id(id), ttl }.encode_to_vec();
        self.leases.put(&mut self.pages, &id.to_be_bytes(), &lease, None)
    }
}

impl Write for Buckets<'_> {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.work.add(data.len())?;
        if let Some(rest) = &mut self.rest {
            rest.write(&mut self.pages, data)?;
        }
        Ok(data.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Decides when [`Export::check`] runs.
struct Work<'a> {
    check: &'a dyn Fn() -> io::Result<()>,
    unchecked_bytes: usize,
}

impl Work<'_> {
    fn add(&mut self, bytes: usize) -> io::Result<()> {
        self.unchecked_bytes += bytes;
        if self.unchecked_bytes < CHECK_BYTES {
            return Ok(());
        }
        self.unchecked_bytes = 0;
        (self.check)()
    }
}

/// Has the fields of etcd 3.5, which 3.6 upgrades. With the `storageVersion` of 3.6, etcd 3.4.31 and later would panic.
fn meta(outline: &Outline) -> Vec<(&'static str, Vec<u8>)> {
    let (index, term) = outline.entry;
    let voters: Vec<u64> = outline.voters.iter().map(|id| id.get()).collect();
    let members = serde_json::json!({ "voters": voters, "auto_leave": false });
    let mut entries = vec![
        ("consistent_index", index.get().to_be_bytes().to_vec()),
        ("term", term.get().to_be_bytes().to_vec()),
        ("confState", members.to_string().into()),
    ];
    if let revision @ 2.. = outline.revision.get() {
        let names = ["scheduledCompactRev", "finishedCompactRev"];
        entries.extend(names.map(|name| (name, revision_key(revision, 0))));
    }
    entries
}

fn append_hash(mut file: &File, work: &mut Work<'_>) -> io::Result<()> {
    file.rewind()?;
    let (mut hash, mut buffer) = (Sha256::new(), vec![0; 256 * 1024]);
    while let count @ 1.. = file.read(&mut buffer)? {
        hash.update(&buffer[..count]);
        work.add(count)?;
    }
    file.write_all(&hash.finalize())
}
