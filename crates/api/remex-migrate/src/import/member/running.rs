//! Copies the database of a running etcd, without its help. Its API would need credentials that a member's options do not
//! contain.
//!
//! A plain copy of the file would mix pages of different transactions. bbolt, the storage library of etcd, never
//! overwrites a page of its newest transaction, but it can reuse that page in the next but one. So a read is valid if no
//! transaction was committed while it ran, and a busy etcd leaves only milliseconds for that.
//!
//! The bucket (table) `key` has the history, ordered by revision. It can be copied in many such short reads, because etcd
//! only appends to it, except during a compaction. The last read also takes the small buckets, so the copy is the database
//! of that moment.

use std::fs::File;
use std::io::{self, Seek};
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use crate::export::bolt::{Pages, Tree};
use crate::import::bolt::{Database, Entry};

/// All buckets except `key` that an adoption reads.
const SMALL_BUCKETS: [&str; 9] = [
    "alarm",
    "auth",
    "authRoles",
    "authUsers",
    "cluster",
    "lease",
    "members",
    "members_removed",
    "meta",
];

/// Size of the keys in one read while etcd does not interrupt it.
const READ_BYTES_MAX: usize = 1 << 20;

/// Maximum size of the small buckets together.
const SMALL_BYTES_MAX: usize = 1 << 30;

/// Time limit for reads that etcd keeps interrupting, and for its compactions.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Pause before a copy begins again.
const PAUSE: Duration = Duration::from_millis(200);

/// One row of a bucket.
#[derive(Debug)]
struct Row {
    key: Vec<u8>,
    value: Vec<u8>,
}

impl Row {
    fn of(entry: Entry<'_>) -> Self {
        Self { key: entry.key.to_vec(), value: entry.value.to_vec() }
    }
}

/// The revisions of etcd's last begun compaction, and of its last finished compaction.
#[derive(Debug, Default, PartialEq, Eq)]
struct Compaction {
    scheduled: Vec<u8>,
    finished: Vec<u8>,
}

/// What one transaction of etcd contains from some row of the bucket `key` on.
#[derive(Debug, Default)]
struct Read {
    transaction: u64,
    compaction: Compaction,
    keys: Vec<Row>,
    /// The rows of each of the [`SMALL_BUCKETS`], if `keys` reaches the end.
    small_buckets: Option<Vec<Vec<Row>>>,
}

impl Read {
    /// Returns whether a compaction may have removed rows since an earlier read. The copy could then have a key without
    /// the delete that has followed it.
    fn may_lack_rows_of(&self, earlier: &Self) -> bool {
        if self.transaction == earlier.transaction {
            return false;
        }
        // A compaction removes rows in many transactions, so it also counts if it was only running.
        let was_running = earlier.compaction.scheduled != earlier.compaction.finished;
        was_running || self.compaction != earlier.compaction
    }
}

/// Writes a database to `copy` with the content that `source` has at one moment. `may_continue` is called between two reads.
pub(super) fn copy(
    source: &File,
    mut copy: &File,
    may_continue: &dyn Fn() -> io::Result<()>,
) -> io::Result<()> {
    let started = Instant::now();
    while !try_copy(source, copy, may_continue)? {
        if started.elapsed() > TIMEOUT {
            return Err(busy("it keeps compacting its history"));
        }
        std::thread::sleep(PAUSE);
        copy.set_len(0)?;
        copy.rewind()?;
    }
    Ok(())
}

/// Makes one attempt at the whole copy. Returns false if a compaction has interfered.
fn try_copy(
    source: &File,
    copy: &File,
    may_continue: &dyn Fn() -> io::Result<()>,
) -> io::Result<bool> {
    let mut pages = Pages::new(copy)?;
    let mut keys = Tree::<()>::new();
    let mut read = read_valid(source, &[])?;
    let small_buckets = loop {
        for Row { key, value } in &read.keys {
            keys.put(&mut pages, key, value, None)?;
        }
        may_continue()?;
        if let Some(small_buckets) = read.small_buckets {
            break small_buckets;
        }
        let last = read.keys.last().expect("a read that is not the last one has a row");
        let after_last = [&last.key[..], &[0]].concat();
        let next = read_valid(source, &after_last)?;
        if next.may_lack_rows_of(&read) {
            return Ok(false);
        }
        read = next;
    };
    pages.add_bucket("key", keys)?;
    for (name, rows) in SMALL_BUCKETS.into_iter().zip(small_buckets) {
        let mut tree = Tree::<()>::new();
        for Row { key, value } in rows {
            tree.put(&mut pages, &key, &value, None)?;
        }
        pages.add_bucket(name, tree)?;
    }
    pages.finish()?;
    Ok(true)
}

/// Reads rows from the key `start` on, and repeats that until etcd commits nothing meanwhile.
fn read_valid(source: &File, start: &[u8]) -> io::Result<Read> {
    let started = Instant::now();
    let mut bytes_max = READ_BYTES_MAX;
    loop {
        let before = open(source)?;
        let result = read(&before, start, bytes_max);
        let after = open(source)?;
        // An error counts only after this check too, because a reused page looks like damage.
        if after.transaction() == before.transaction() {
            return result;
        }
        if started.elapsed() > TIMEOUT {
            return Err(busy("it commits too often"));
        }
        // A shorter read is more likely to fit between two commits.
        bytes_max = (bytes_max / 2).max(1);
    }
}

/// Opens the newest transaction of the database.
fn open(source: &File) -> io::Result<Database<'_>> {
    let try_open = || Database::open(source, source.metadata()?.len());
    if let Ok(database) = try_open() {
        return Ok(database);
    }
    // The header can be half written, or describe pages that the file has got after its length was read.
    std::thread::sleep(PAUSE);
    try_open()
}

/// Reads about `bytes_max` bytes of rows from the key `start` on, but at least one row if any is left.
fn read(database: &Database<'_>, start: &[u8], bytes_max: usize) -> io::Result<Read> {
    let mut read = Read { transaction: database.transaction(), ..Read::default() };
    database.visit("meta", &mut |entry| {
        match entry.key {
            b"scheduledCompactRev" => read.compaction.scheduled = entry.value.to_vec(),
            b"finishedCompactRev" => read.compaction.finished = entry.value.to_vec(),
            _ => {}
        }
        Ok(())
    })?;
    let mut bytes = 0;
    let mut has_more = false;
    database.visit_from("key", start, &mut |entry| {
        if bytes >= bytes_max {
            has_more = true;
            return Ok(ControlFlow::Break(()));
        }
        bytes += entry.key.len() + entry.value.len();
        read.keys.push(Row::of(entry));
        Ok(ControlFlow::Continue(()))
    })?;
    // These buckets change in place, so they fit the keys only if they come from the same transaction as the last key.
    if !has_more {
        read.small_buckets = Some(read_small_buckets(database)?);
    }
    Ok(read)
}

fn read_small_buckets(database: &Database<'_>) -> io::Result<Vec<Vec<Row>>> {
    let mut buckets = Vec::new();
    let mut bytes = 0;
    for name in SMALL_BUCKETS {
        let mut rows = Vec::new();
        database.visit(name, &mut |entry| {
            bytes += entry.key.len() + entry.value.len();
            if bytes > SMALL_BYTES_MAX {
                return Err(io::Error::other("its leases and accounts have more than 1 GiB"));
            }
            rows.push(Row::of(entry));
            Ok(())
        })?;
        buckets.push(rows);
    }
    Ok(buckets)
}

fn busy(cause: &str) -> io::Error {
    io::Error::new(
        io::ErrorKind::ResourceBusy,
        format!("cannot copy it from the running etcd, because {cause}"),
    )
}
