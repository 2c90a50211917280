//! How an undo reads objects.
//!
//! - [`Source`] is the store or a backup, and reads pages of keys.
//! - [`Reader`] has the objects of one moment. It reads each of them once.
//! - `survey` looks at the whole cluster for objects that belong to the selected ones.
//! - `backup` takes from a backup what one undo can need.
//!
//! Everything that stays in memory counts against a [`Budget`], so the size of the cluster cannot exhaust a node.

pub(super) mod backup;
mod reader;
mod source;
pub(super) mod survey;

use remex_model::{Error, ErrorCode};

pub(super) use self::reader::Reader;
pub use self::source::Backup;
pub(super) use self::source::{Source, Stored};

/// Maximum size of the objects in one [`Budget`]. Each counts with [`OBJECT_BYTES`] more than its value, for its decoded fields.
const BYTES_MAX: usize = 256 << 20;
const OBJECT_BYTES: usize = 2048;
pub(super) const OBJECTS_MAX: usize = BYTES_MAX / OBJECT_BYTES;

/// This advice works for every selection, even for one kind in one namespace.
const HINT_FOR_TOO_MANY: &str =
    "select fewer objects at a time, for example by their labels or their names";

/// Limits the memory of the objects that a part of the undo keeps.
#[derive(Default)]
struct Budget {
    bytes: usize,
}

impl Budget {
    fn count_object(&mut self, value_bytes: usize) -> Result<(), Error> {
        self.count_bytes(OBJECT_BYTES + value_bytes)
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
