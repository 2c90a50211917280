//! Tests the cleanup of a store that has too many tables for one merge, and that of packs.

use fastrand::Rng;
use remex_engine::{Cleanup, Engine, LsmEngine};

use crate::damage::files;
use crate::{Map, check, open, packs};

fn clean_up(engine: &LsmEngine, available_bytes: u64, mut between_steps: impl FnMut()) {
    let mut cleanup = Cleanup::default();
    for _ in 0..100 {
        match engine.clean_up(cleanup, available_bytes).unwrap() {
            Some(rest) => cleanup = rest,
            None => return,
        }
        between_steps();
    }
    panic!("the cleanup does not end");
}

#[test]
fn cleanup_removes_deleted_replaced_and_expired_rows_beside_writes() {
    for available_bytes in [0, u64::MAX] {
        let directory = tempfile::tempdir().unwrap();
        let engine = open(directory.path()).unwrap();
        let mut rng = Rng::with_seed(1);
        let mut map = Map::new();
        for key in 0..1024_u16 {
            map.insert(key.to_be_bytes().into(), (0..200).map(|_| rng.u8(..)).collect());
        }
        let put = |rows: &Map| {
            engine
                .ingest(&mut |sink| rows.iter().try_for_each(|(key, value)| sink.put(key, value)))
                .unwrap()
        };
        put(&map);
        engine.compact().unwrap();
        let full_bytes = engine.disk_bytes();

        engine.set_drop_filter(Box::new(|key, _| key[0] == 2));
        engine.ingest(&mut |sink| (0..=255).try_for_each(|key| sink.delete(&[1, key]))).unwrap();
        map.retain(|key, _| matches!(key[0], 0 | 3));
        put(&map);
        let first = map.clone().into_iter().take(1).collect();
        clean_up(&engine, available_bytes, || put(&first));
        let merged_bytes = engine.disk_bytes() - engine.unmerged_bytes();
        assert!(merged_bytes < full_bytes * 6 / 10, "{merged_bytes} of {full_bytes}");
        check(&engine, &map, &mut rng);

        clean_up(&engine, available_bytes, || ());
        let clean = files(directory.path());
        clean_up(&engine, available_bytes, || ());
        assert_eq!(files(directory.path()), clean);
    }
}

#[test]
fn cleanup_frees_packs_of_which_little_is_needed() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, mut map) = packs::filled(directory.path());
    let full_bytes = engine.disk_bytes();
    clean_up(&engine, 0, || ());
    assert_eq!(engine.disk_bytes(), full_bytes);

    engine.set_drop_filter(Box::new(|key, _| key[0] % 8 > 0));
    clean_up(&engine, 0, || ());
    assert!(engine.disk_bytes() < full_bytes / 6);
    map.retain(|key, _| key[0] % 8 == 0);
    check(&engine, &map, &mut Rng::with_seed(1));
}
