//! What an undo has written, as the history of one key records it.
//!
//! Each write of an undo also puts a [`Mark`] into the key [`Registry::undo_mark`], in the same revision. So the record cannot
//! differ from the writes, even after a crash. The log folds these writes into one row, and the undo of that row reverses them.

use remex_model::{Error, ErrorCode, Key, KeyRange, Record, Revision};
use remex_ops::Call;
use serde::{Deserialize, Serialize};

use crate::history::HistoryPages;
use crate::{ObjectId, Registry};

/// Number of marks in one read.
pub(crate) const READ_MARKS: usize = 256;
/// Maximum size of the marks of one undo.
const BYTES_MAX: usize = 32 << 20;

/// Identifies an undo. A request that completes an interrupted undo has the same one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct UndoId {
    /// The revision at which the list was made. All writes are later.
    pub(crate) planned: u64,
    /// Distinguishes two lists from the same revision.
    pub(crate) digest: u32,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Mark {
    pub(crate) undo: UndoId,
    /// The key of the object that this revision writes.
    pub(crate) key: String,
}

impl Mark {
    /// Returns `None` for a mark of release 0.5, which is empty.
    pub(crate) fn decode(record: &Record) -> Option<Self> {
        serde_json::from_slice(&record.value.bytes).ok()
    }
}

pub(crate) struct UndoWrite {
    pub(crate) revision: Revision,
    pub(crate) id: ObjectId,
}

#[derive(Default)]
pub(crate) struct Journal {
    /// Oldest first. An object can occur twice.
    pub(crate) writes: Vec<UndoWrite>,
    /// Whether the first writes may no longer be in the history.
    pub(crate) is_cut_short: bool,
}

impl Journal {
    /// Reads the writes of an undo up to the revision `last`.
    pub(crate) async fn read(
        call: &Call,
        registry: &Registry,
        undo: UndoId,
        last: Revision,
    ) -> Result<Self, Error> {
        let mark = KeyRange::single(&registry.undo_mark());
        let mut pages =
            HistoryPages::new(call, mark, last, READ_MARKS).since(Revision(undo.planned));
        let mut journal = Self::default();
        let mut bytes = 0;
        while let Some(page) = pages.next().await? {
            for change in page.changes {
                let mark = change.record.as_ref().and_then(Mark::decode);
                let Some(mark) = mark.filter(|mark| mark.undo == undo) else { continue };
                bytes += size_of::<UndoWrite>() + mark.key.len();
                let Some(id) = registry.parse(&Key::from(mark.key)) else { continue };
                journal.writes.push(UndoWrite { revision: change.revision, id });
            }
            if bytes > BYTES_MAX {
                let detail = format!("the list of an undo has more than {} MiB", BYTES_MAX >> 20);
                return Err(Error::new(ErrorCode::RequestTooLarge, detail));
            }
            journal.is_cut_short = page.end.is_some_and(|end| end.revision.get() > undo.planned);
        }
        journal.writes.reverse();
        Ok(journal)
    }
}
