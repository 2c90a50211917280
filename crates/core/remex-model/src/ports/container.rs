//! Internal to Remex: a snapshot inside the database file of another store, which is its *container*.
//!
//! The container has the keys in its own format. It also carries the *rest*: the snapshot without the long values of these
//! keys. A node reads the snapshot through [`Place`]s, so it does not know the format of the container. Numbers are
//! little-endian.
//!
//! ```text
//! place:        u64 offset in the file, u64 length
//! at byte 128:  "REMEXINS", place of the list for the rest, place of the list for the table of values
//! list:         the places of blocks, which together are the rest or the table
//! table:        for each value that the rest lacks: u64 number of its row (ascending, from 0), place of the value
//! at the end:   SHA-256 of all previous bytes
//! ```

use std::fs::File;
use std::io;
use std::path::PathBuf;

use crate::auth::Rules;
use crate::{Index, Key, NodeId, Record, Revision, SnapshotSource, Term};

/// Position of [`MARK`]. The other store must overwrite it with its first change, which makes the snapshot outdated.
pub const MARK_OFFSET: u64 = 128;

/// Identifies a container that no other program has changed.
pub const MARK: [u8; 8] = *b"REMEXINS";

/// Consecutive bytes of a container.
// Exhaustive: it is part of the file format.
#[derive(Clone, Copy, Debug)]
pub struct Place {
    /// Position of the first byte.
    pub offset: u64,
    /// Number of bytes.
    pub bytes: u64,
}

impl Place {
    /// Returns the place as a container stores it.
    pub fn encode(self) -> Vec<u8> {
        [self.offset.to_le_bytes(), self.bytes.to_le_bytes()].concat()
    }

    /// Reads the bytes of [`Place::encode`].
    pub fn read(input: &mut impl io::Read) -> io::Result<Self> {
        let mut fields = [[0; 8]; 2];
        input.read_exact(fields.as_flattened_mut())?;
        let [offset, bytes] = fields.map(u64::from_le_bytes);
        Ok(Self { offset, bytes })
    }
}

/// Receives the contents of a snapshot, in the order of these methods. The rest arrives meanwhile through [`io::Write`].
pub trait Container: io::Write {
    /// Adds a current key. Returns whether the table of values will have its row, so that the rest can omit the value.
    fn add_key(&mut self, row: u64, key: &Key, record: &Record) -> io::Result<bool>;
    /// Adds a key that the last revision has deleted. The same revision may have created it again.
    fn add_deleted(&mut self, revision: Revision, key: &Key) -> io::Result<()>;
    /// Adds a lease or a session, in the order of the ids. The time is 0 if it has ended but still has keys.
    fn add_lease(&mut self, id: u64, ttl_ms: u64) -> io::Result<()>;
}

/// The contents of a snapshot that are small enough for memory.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Outline {
    /// The revision of the store.
    pub revision: Revision,
    /// The last applied log entry.
    pub entry: (Index, Term),
    /// The members with a vote.
    pub voters: Vec<NodeId>,
    /// The users, roles and tokens.
    pub rules: Rules,
    /// Whether a large delete has begun, and has not reached all its keys.
    pub is_deleting: bool,
}

/// What a node offers to an API that writes a container. Both methods block the thread.
pub trait Unpacker: Send + Sync {
    /// Passes the contents of a snapshot to a container.
    fn unpack(&self, source: SnapshotSource, container: &mut dyn Container) -> io::Result<Outline>;
    /// Returns the directory for temporary files. Fails if the node cannot spare this much more disk space.
    fn scratch_dir(&self, bytes: u64) -> io::Result<PathBuf>;
    /// Returns a number that changes while the creation of a snapshot makes progress.
    fn progress(&self) -> u64 {
        0
    }
    /// Returns a writer for a temporary file that does not delay the other work of the disk.
    fn pace_writing(&self, file: File) -> Box<dyn io::Write> {
        Box::new(file)
    }
    /// Returns a reader that is only as fast as the network can send the file without delaying writes.
    fn pace_sending(&self, file: File) -> Box<dyn io::Read + Send> {
        Box::new(file)
    }
}
