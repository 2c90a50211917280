//! Keeps large values and packs of cold ones in files of their own, so that compaction moves only small [`Reference`]s.
//!
//! Each value gets an *address*: its position in the sequence of all bytes that the store has ever appended to value
//! files. A file holds some ranges of this sequence, and never changes. To free space, `sweep` copies the needed values of
//! adjacent files. They keep their addresses, so no row changes, and several rows can share a value. A `copy` may consist
//! of several files, which are *siblings*: the list has the same first address for all of them.
//!
//! Each value file has a small `head_file`, for reads that need only the first bytes of its values.
//!
//! Invariants:
//!
//! - The [`FileList`] is the value of the last row of each sorted run, so rows and files change in one atomic step.
//! - A file is durable before a list names it. It is deleted when no view lists it, or at the next start.
//! - An address is never used twice, and is in at most one listed file. Only the addresses of siblings interleave.
//! - A value is removed only if each row with its address is replaced or accepted by the drop filter. So reads may skip a
//!   row whose value was removed, as if compaction had already dropped it.

#![warn(clippy::indexing_slicing)]

mod build_heads;
mod cached_file;
mod copy;
mod damaged_values;
mod extent;
mod file;
mod format;
mod head_file;
mod head_folder;
mod list;
mod needed;
mod pieces;
mod plan;
mod reader;
mod sweep;
mod unread;
mod writer;

pub(super) use self::damaged_values::{DamagedValues, FoundValue};
pub(super) use self::file::{Folder, ValueFile};
pub(super) use self::format::{Content, Reference};
pub(super) use self::list::FileList;
pub(super) use self::plan::Thoroughness;
pub(super) use self::reader::{Reader, Windows};
pub(super) use self::sweep::Sweeper;
pub(super) use self::unread::ValueSource;
pub(super) use self::writer::Appender;
