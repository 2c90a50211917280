//! The only module that names the storage library lsm-tree. `cargo xtask tidy` checks that.
//!
//! The engine needs items that the library hides from its documentation, and may change in any release. This module wraps
//! them in types with private fields, and exports only documented ones unchanged. It decides nothing: when to merge, and what
//! to index or cache, is up to its callers. Decision 024 says what we do if the library removes such an item.
//!
//! Some submodules also read the files of the library, to find damage that it does not report well:
//!
//! - `manifest` checks the list of all tables before the library opens the store.
//! - `archive` checks the section list at the end of each file.
//! - `damage` finds the damaged file after an error of the library.
//! - `damaged_manifest` and `damaged_table` read what is left of such files.

mod archive;
mod block;
mod caches;
mod damage;
mod damaged_manifest;
mod damaged_table;
mod lz4;
mod manifest;
mod table;
mod tree;

pub(super) use lsm_tree::compaction::filter;
pub(super) use lsm_tree::{AnyIngestion, Error, Result, SeqNo, Slice, UserKey};

pub(super) use self::block::{Block, BlockPlace, BlockRow, TableRow};
pub(super) use self::caches::{Caches, OpenFiles};
pub(super) use self::damage::{check_table, convert_error, locate_damage};
pub(super) use self::damaged_manifest::{find_runs, guess_runs};
pub(super) use self::damaged_table::{DamagedTable, TablePart};
pub(super) use self::lz4::decompress;
pub(super) use self::manifest::{ListedRun, ListedTable, Manifest};
pub(super) use self::table::Table;
pub(super) use self::tree::{Compaction, Tree};

/// The number of a table, which is also the name of its file. Later tables have higher ones.
pub(super) type TableId = u64;

/// Sequence number for all reads. It is higher than the number of any sorted run. Compaction uses
/// it too, so that it removes all overwritten rows and the library releases unused files
/// immediately.
const NEWEST: SeqNo = SeqNo::MAX;
