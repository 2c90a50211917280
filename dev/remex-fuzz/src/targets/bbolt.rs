//! A database of etcd: the pages of bbolt, etcd's tables in them, and the snapshot of Remex within an export.

use std::fs::{self, File};
use std::hint::black_box;

use anyhow::Result;
use remex_migrate::import::{EtcdMember, EtcdSnapshot, EtcdVersions};
use remex_model::{KeyRange, List};
use remex_state::snapshot::Reader;

use crate::fixtures;
use crate::input::{Input, inactive_damage, part, without_padding};

const PAGE: u8 = b'P';
const PAGE_BYTES: usize = 4096;

pub(super) fn run(input: &[u8]) -> Result<()> {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let path = folder.path().join("db");
    fs::write(&path, build_database(&Input::split(input))).expect("the folder has space");

    // This reads the members and the alarms, and then fails because the log is missing.
    EtcdMember::read(&path, folder.path()).ok();
    remex::fuzzing::open_snapshot(&path).and_then(Reader::verify).ok();
    read_keys(&EtcdSnapshot::read(File::open(&path)?)?)?;
    let all = List { range: KeyRange::all(), limit: 100, ..List::default() };
    EtcdVersions::read(File::open(&path)?)?.list(&all)?;
    Ok(())
}

/// Reads the keys and their history, as an adoption does.
pub(super) fn read_keys(state: &EtcdSnapshot) -> Result<()> {
    black_box(state.needs());
    black_box(state.restarted_leases());
    black_box(state.newest_stored());
    state.current().try_for_each(|change| change.map(drop))?;
    state.last_changes(1 << 20)?;
    state.measure_changes(state.oldest())?;
    state.as_of(state.oldest())?;
    state.visit_changes(state.oldest(), state.newest(), &mut |_| Ok(()))?;
    Ok(())
}

/// The result has no SHA-256 at its end, like the database of a member.
fn build_database(input: &Input<'_>) -> Vec<u8> {
    let mut file = Vec::new();
    for data in input.list(PAGE) {
        let mut page = [0; PAGE_BYTES];
        let length = data.len().min(PAGE_BYTES);
        page[..length].copy_from_slice(&data[..length]);
        file.extend_from_slice(&page);
    }
    // Only the first two pages have a checksum: FNV-1a of the 56 bytes after the header.
    for page in file.chunks_mut(PAGE_BYTES).take(2) {
        let add = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        let checksum = page[16..72].iter().fold(0xcbf2_9ce4_8422_2325, add);
        page[72..80].copy_from_slice(&checksum.to_le_bytes());
    }
    input.damage(0, &mut file);
    file
}

pub(super) fn read_database_of_etcd() -> Result<Vec<u8>> {
    fixtures::read_dumped("adopted.hex", "member/snap/db")
}

pub(super) fn seeds() -> Result<Vec<Vec<u8>>> {
    let mut databases = fixtures::read_of_all_releases("etcdctl.snapshot")?;
    databases.retain(|file| EtcdSnapshot::is_start(file));
    databases.push(read_database_of_etcd()?);
    Ok(databases.iter().map(|database| split_pages(database)).collect())
}

fn split_pages(database: &[u8]) -> Vec<u8> {
    let mut seed = inactive_damage();
    for page in database.chunks_exact(PAGE_BYTES) {
        seed.extend(part(PAGE, without_padding(page)));
    }
    seed
}
