//! Finds the sorted runs of a store whose manifest may be damaged. The module `manifest` describes its format.

use std::io;
use std::path::Path;

use bytes::Bytes;
use remex_input::lookup;
use xxhash_rust::xxh3::xxh3_128;

use super::archive;
use super::manifest::{ListedRun, ListedTable, decode_runs};
use crate::lsm::damaged_file::{Corrector, DamagedFile};

/// Returns the sorted runs, newest first, or `None` if no manifest is readable.
pub(crate) fn find_runs(directory: &Path) -> io::Result<Option<Vec<ListedRun>>> {
    let current = DamagedFile::open(&directory.join("current"))?.read(0, 24)?;
    let checksum = current.last_chunk().map_or(0, |bytes| u128::from_le_bytes(*bytes));
    // The flipped bit may be in the checksum itself.
    let is_current = |content: &[u8]| (xxh3_128(content) ^ checksum).count_ones() <= 1;
    for number in list_numbers(directory, "v")? {
        let mut content =
            DamagedFile::open(&directory.join(format!("v{number}")))?.read(0, u64::MAX)?;
        let is_confirmed = Corrector::default().correct(&mut content, is_current);
        let content = Bytes::from(content);
        let sections = archive::sections_in(&content).unwrap_or_default();
        let section = sections.iter().find(|section| section.name == "tables");
        let Some(runs) = section.and_then(|section| decode_runs(&content, section)) else {
            continue;
        };
        // Without its checksum, a manifest must name exactly the tables that exist.
        let mut listed: Vec<u64> =
            runs.iter().flat_map(|run| &run.tables).map(|table| table.id).collect();
        listed.sort_unstable_by(|one, other| other.cmp(one));
        if is_confirmed || listed == list_numbers(&directory.join("tables"), "")? {
            return Ok(Some(runs));
        }
    }
    Ok(None)
}

/// Returns each table as a run. A later table usually has newer rows, but not if a compaction has written it.
pub(crate) fn guess_runs(directory: &Path) -> io::Result<Vec<ListedRun>> {
    let run = |id| ListedRun { level: 0, tables: vec![ListedTable { id, seqno: 0 }] };
    Ok(list_numbers(&directory.join("tables"), "")?.into_iter().map(run).collect())
}

/// Returns the numbers that follow a prefix in the names of files, highest first.
fn list_numbers(folder: &Path, prefix: &str) -> io::Result<Vec<u64>> {
    let names = lookup::list_contents(folder)?;
    let digits = names.iter().filter_map(|name| name.to_str()?.strip_prefix(prefix));
    let mut numbers: Vec<u64> = digits.filter_map(|digits| digits.parse().ok()).collect();
    numbers.sort_unstable_by(|one, other| other.cmp(one));
    Ok(numbers)
}
