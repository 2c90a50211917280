//! Copies the database of a running etcd, without its help.
//!
//! bbolt never overwrites a page of its newest transaction, but it can reuse that page in the next but one. So a read is valid
//! if no transaction was committed while it ran, and a busy etcd leaves only milliseconds for that. The bucket `key` can be
//! copied in many such reads, because etcd only appends to it, except during a compaction. The last read also takes the small
//! buckets, so the copy is the database of that moment.

use std::fs::File;
use std::io::{self, Seek};
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use crate::export::bolt::{Pages, Tree};
use crate::import::bolt::Database;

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
const PATIENCE: Duration = Duration::from_secs(120);

/// Pause before a copy begins again.
const PAUSE: Duration = Duration::from_millis(200);

type Rows = Vec<(Vec<u8>, Vec<u8>)>;

/// What one transaction of etcd contains from some row of the bucket `key` on.
#[derive(Debug, Default)]
struct Read {
    transaction: u64,
    /// The values of `scheduledCompactRev` and `finishedCompactRev`.
    compaction: [Vec<u8>; 2],
    keys: Rows,
    /// The rows of each small bucket, if `keys` reaches the end.
    small: Option<Vec<Rows>>,
}

impl Read {
    /// Returns whether a compaction may have removed rows since an earlier read. The copy could then have a key without
    /// the delete that has followed it.
    fn may_lack_rows_of(&self, earlier: &Self) -> bool {
        let [scheduled, finished] = &earlier.compaction;
        let is_compacting = scheduled != finished || self.compaction != earlier.compaction;
        is_compacting && self.transaction != earlier.transaction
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
        if started.elapsed() > PATIENCE {
            return Err(busy("it keeps compacting its history"));
        }
        std::thread::sleep(PAUSE);
        copy.set_len(0)?;
        copy.rewind()?;
    }
    Ok(())
}

/// Returns false if a compaction has interfered.
fn try_copy(
    source: &File,
    copy: &File,
    may_continue: &dyn Fn() -> io::Result<()>,
) -> io::Result<bool> {
    let mut pages = Pages::new(copy)?;
    let mut keys = Tree::<()>::new();
    let mut read = read_valid(source, &[])?;
    let small = loop {
        for (key, value) in &read.keys {
            keys.put(&mut pages, key, value, None)?;
        }
        may_continue()?;
        if let Some(small) = read.small {
            break small;
        }
        let (last, _) = read.keys.last().expect("a read that is not the last one has a row");
        let next = read_valid(source, &[&last[..], &[0]].concat())?;
        if next.may_lack_rows_of(&read) {
            return Ok(false);
        }
        read = next;
    };
    pages.add_bucket("key", keys)?;
    for (name, rows) in SMALL_BUCKETS.into_iter().zip(small) {
        let mut tree = Tree::<()>::new();
        for (key, value) in rows {
            tree.put(&mut pages, &key, &value, None)?;
        }
        pages.add_bucket(name, tree)?;
    }
    pages.finish()?;
    Ok(true)
}

/// Repeats a read with ever fewer rows, until etcd commits nothing while it runs.
fn read_valid(source: &File, start: &[u8]) -> io::Result<Read> {
    let started = Instant::now();
    let mut bytes_max = READ_BYTES_MAX;
    loop {
        let before = open(source)?;
        let read = read(&before, start, bytes_max);
        // Otherwise, the error of a reused page would look like damage.
        if open(source)?.transaction() == before.transaction() {
            return read;
        }
        if started.elapsed() > PATIENCE {
            return Err(busy("it commits too often"));
        }
        bytes_max = (bytes_max / 2).max(1);
    }
}

fn open(source: &File) -> io::Result<Database<'_>> {
    let open = || Database::open(source, source.metadata()?.len());
    // The header can be half written, or describe pages that the file has got after its length was read.
    open().or_else(|_| {
        std::thread::sleep(PAUSE);
        open()
    })
}

fn read(database: &Database<'_>, start: &[u8], bytes_max: usize) -> io::Result<Read> {
    let mut read = Read { transaction: database.transaction(), ..Read::default() };
    database.visit("meta", &mut |entry| {
        match entry.key {
            b"scheduledCompactRev" => read.compaction[0] = entry.value.to_vec(),
            b"finishedCompactRev" => read.compaction[1] = entry.value.to_vec(),
            _ => {}
        }
        Ok(())
    })?;
    let mut bytes = 0;
    let mut has_more = false;
    database.visit_from("key", start, &mut |entry| {
        has_more = bytes >= bytes_max;
        if has_more {
            return Ok(ControlFlow::Break(()));
        }
        bytes += entry.key.len() + entry.value.len();
        read.keys.push((entry.key.to_vec(), entry.value.to_vec()));
        Ok(ControlFlow::Continue(()))
    })?;
    if !has_more {
        read.small = Some(read_small_buckets(database)?);
    }
    Ok(read)
}

fn read_small_buckets(database: &Database<'_>) -> io::Result<Vec<Rows>> {
    let mut bytes = 0;
    let mut read_bucket = |name| {
        let mut rows = Rows::new();
        database.visit(name, &mut |entry| {
            bytes += entry.key.len() + entry.value.len();
            if bytes > SMALL_BYTES_MAX {
                return Err(io::Error::other("its leases and accounts have more than 1 GiB"));
            }
            rows.push((entry.key.to_vec(), entry.value.to_vec()));
            Ok(())
        })?;
        Ok(rows)
    };
    SMALL_BUCKETS.into_iter().map(&mut read_bucket).collect()
}

fn busy(cause: &str) -> io::Error {
    io::Error::new(
        io::ErrorKind::ResourceBusy,
        format!("cannot copy it from the running etcd, because {cause}"),
    )
}
