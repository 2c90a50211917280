//! How an undo reads objects.
//!
//! - [`Source`] is the store or a backup, and reads pages of keys.
//! - [`Reader`] has the objects of one moment. It reads each of them once.
//! - `survey` looks at the whole cluster for objects that belong to the selected ones.
//! - `deletions` finds what was deleted in a period, and how it was just before.
//! - `backup` takes from a backup what one undo can need.
//!
//! Everything that stays in memory counts against a [`Budget`], so the size of the cluster cannot exhaust a node.

pub(super) mod backup;
pub(super) mod deletions;
mod reader;
mod source;
pub(super) mod survey;

use remex_model::{Error, ErrorCode, Revision};

pub(super) use self::reader::Reader;
pub use self::source::Backup;
pub(super) use self::source::{Folder, Source, Stored};
use super::facts::Version;

/// Maximum size of the objects in one [`Budget`]. Each counts with [`OBJECT_BYTES`] more than its value, for its decoded fields.
const BYTES_MAX: usize = 256 << 20;
const OBJECT_BYTES: usize = 2048;
/// The time to rewrite the references of an object grows with the square of their number.
const OWNERS_MAX: usize = 512;
/// The decoded facts may take this much memory, and [`FACTS_PER_STORED_BYTE`] times the size of their objects.
const FACT_BYTES_FREE: usize = 32 << 20;
const FACTS_PER_STORED_BYTE: usize = 4;
pub(super) const OBJECTS_MAX: usize = BYTES_MAX / OBJECT_BYTES;

/// This advice works for every selection, even for one kind in one namespace.
const HINT_FOR_TOO_MANY: &str =
    "select fewer objects at a time, for example by their labels or their names";

/// Limits the memory of the objects that a part of the undo keeps.
#[derive(Default)]
struct Budget {
    bytes: usize,
    stored_bytes: usize,
    fact_bytes: usize,
}

impl Budget {
    fn count_object(&mut self, version: &Version) -> Result<(), Error> {
        if version.owners.len() > OWNERS_MAX {
            let detail = format!("{} has more than {OWNERS_MAX} owners", version.id.describe());
            return Err(
                Error::new(ErrorCode::RequestTooLarge, detail).hint("leave it out with --except")
            );
        }
        self.check_facts(version, version.fact_bytes())?;
        self.count_bytes(OBJECT_BYTES.max(version.fact_bytes()) + version.bytes().len())
    }

    /// Keeps a small request from taking the whole budget.
    fn check_facts(&mut self, version: &Version, kept_bytes: usize) -> Result<(), Error> {
        self.stored_bytes += version.bytes().len();
        self.fact_bytes += kept_bytes;
        if self.fact_bytes <= FACT_BYTES_FREE + FACTS_PER_STORED_BYTE * self.stored_bytes {
            return Ok(());
        }
        let detail = format!(
            "objects such as {} have too many labels or references for one undo",
            version.id.describe()
        );
        Err(Error::new(ErrorCode::RequestTooLarge, detail).hint(HINT_FOR_TOO_MANY))
    }

    fn count_bytes(&mut self, bytes: usize) -> Result<(), Error> {
        self.bytes += bytes;
        if self.bytes <= BYTES_MAX {
            return Ok(());
        }
        let detail = format!("the objects of the undo need more than {} MiB", BYTES_MAX >> 20);
        Err(Error::new(ErrorCode::RequestTooLarge, detail).hint(HINT_FOR_TOO_MANY))
    }
}

/// Turns one kind of error into `None`.
pub(super) fn unless<T>(code: ErrorCode, result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.code == code => Ok(None),
        Err(error) => Err(error),
    }
}

pub(super) fn before(revision: Revision) -> Revision {
    Revision(revision.get().saturating_sub(1))
}
