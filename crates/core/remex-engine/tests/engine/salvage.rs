//! Tests that the copy of a damaged store differs from it only where its report says so.

use std::fs;
use std::ops::Bound;

use fastrand::Rng;
use remex_engine::{Direction, Engine, Unreadable};

use crate::damage::{files, store};
use crate::{Map, open};

/// Damages each file at some random positions, one at a time, and passes the expected and the copied rows to `check`.
fn salvage_after(damage: fn(&mut [u8]), check: impl Fn(&Map, &Map, &Unreadable) -> bool) {
    let source = tempfile::tempdir().unwrap();
    let expected = store(source.path());
    let mut rng = Rng::with_seed(3);
    for path in files(source.path()) {
        let intact = fs::read(&path).unwrap();
        for position in [0, rng.usize(..intact.len()), intact.len() - 1] {
            let mut damaged = intact.clone();
            damage(&mut damaged[position..]);
            fs::write(&path, damaged).unwrap();
            let target = tempfile::tempdir().unwrap();
            let copy = open(target.path()).unwrap();
            let unreadable = copy.salvage(source.path(), 0).unwrap();
            let rows = copy
                .scan(Bound::Unbounded, Bound::Unbounded, Direction::Forward)
                .map(Result::unwrap);
            let copied = rows.map(|(key, value)| (key.to_vec(), value.to_vec())).collect();
            assert!(check(&expected, &copied, &unreadable), "{} at {position}", path.display());
        }
        fs::write(&path, intact).unwrap();
    }
}

#[test]
fn flipped_bit_in_any_file_loses_no_row() {
    salvage_after(
        |bytes| bytes[0] ^= 8,
        |expected, copied, unreadable| unreadable.is_empty() && expected == copied,
    );
}

#[test]
fn every_missing_or_outdated_row_is_reported() {
    let overwrite = |bytes: &mut [u8]| bytes.iter_mut().take(100).for_each(|byte| *byte = 0x55);
    salvage_after(overwrite, |expected, copied, unreadable| {
        let Unreadable { holes, lost, unsure, .. } = unreadable;
        expected.keys().chain(copied.keys()).all(|key| {
            let may_be_absent =
                lost.contains(key) || holes.iter().any(|it| it.after < *key && *key < it.before);
            expected.get(key) == copied.get(key)
                || unsure.contains(key)
                || may_be_absent && !copied.contains_key(key)
        })
    });
}
