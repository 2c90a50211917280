//! Tests the merges that wait under heavy writes, and the reads of the many runs meanwhile.

use std::ops::Bound::Unbounded;

use fastrand::Rng;
use remex_engine::{Direction, Engine, LsmEngine, LsmOptions, Pace};

use crate::{Map, check, ingest, key, run};

#[test]
fn busy_engine_merges_after_more_runs_or_a_scan_or_when_it_is_calm() {
    let (directory, mut rng) = (tempfile::tempdir().unwrap(), Rng::with_seed(1));
    let engine = LsmEngine::open(directory.path(), LsmOptions::default()).unwrap();
    let mut add =
        |runs| (0..runs).for_each(|it| ingest(&engine, &run(&mut rng, &mut Map::new(), it)));
    let merges = |pace| {
        while engine.maintain_staggered(0, pace).unwrap() {}
        engine.unmerged_bytes() == 0
    };
    add(47);
    assert!(!merges(Pace::Busy));
    add(1);
    assert!(merges(Pace::Busy));

    add(12);
    assert!(!merges(Pace::Busy));
    drop(engine.scan(Unbounded, Unbounded, Direction::Forward));
    assert!(merges(Pace::Busy));

    add(12);
    assert!(!merges(Pace::Busy), "the scan counts only for one merge");
    assert!(merges(Pace::Calm));
}

fn check_newest_rows(runs: u32) {
    let (directory, mut rng) = (tempfile::tempdir().unwrap(), Rng::with_seed(2));
    let (engine, mut map) = (crate::open(directory.path()).unwrap(), Map::new());
    for number in 0..runs {
        // Like the run of a sweep, some runs have no key.
        let rows = (number % 7 > 0).then(|| run(&mut rng, &mut map, number));
        ingest(&engine, &rows.unwrap_or_default());
        for key in map.keys().cloned().chain(std::iter::repeat_with(|| key(&mut rng)).take(30)) {
            assert_eq!(
                engine.get(&key).unwrap().map(Vec::from).as_ref(),
                map.get(&key),
                "{number}"
            );
        }
        if number % 25 == 0 {
            check(&engine, &map, &mut rng);
        }
    }
}

#[test]
fn reads_find_the_newest_row_among_some_runs() {
    check_newest_rows(30);
}

#[test]
#[ignore = "slow"]
fn reads_find_the_newest_row_among_many_runs() {
    check_newest_rows(130);
}
