use super::*;

fn written(seed: u64) -> (MemoryDisk, MemoryFile) {
    let disk = MemoryDisk::new(seed);
    let file = disk.create("a").unwrap();
    disk.sync_dir().unwrap();
    file.write_all_at(&[1; 4096], 0).unwrap();
    file.sync().unwrap();
    (disk, file)
}

#[test]
fn power_failure_keeps_synced_data_and_some_sectors() {
    let mut incomplete = 0;
    for seed in 0..100 {
        let (disk, file) = written(seed);
        file.write_all_at(&[2; 2048], 1024).unwrap();
        disk.power_cut();
        let bytes = disk.bytes("a").unwrap();
        assert_eq!(bytes.len(), 4096);
        assert!(bytes[..1024].iter().chain(&bytes[3072..]).all(|byte| *byte == 1));
        let new = bytes[1024..3072].chunks(512).filter(|sector| sector[0] == 2).count();
        assert!(bytes.chunks(512).all(|sector| sector.iter().all(|byte| *byte == sector[0])));
        incomplete += usize::from(new > 0 && new < 4);
        assert!(file.sync().is_err(), "the file was opened before the power cut");
    }
    assert!(incomplete > 10, "only {incomplete} of 100 writes were incomplete");
}

#[test]
fn rename_is_durable_only_after_directory_sync() {
    let mut lost = 0;
    for seed in 0..100 {
        let (disk, _file) = written(seed);
        disk.rename("a", "b").unwrap();
        disk.power_cut();
        let names = disk.list().unwrap();
        assert!(names == ["a"] || names == ["b"]);
        lost += usize::from(names == ["a"]);
    }
    assert!((20..80).contains(&lost));
}

#[test]
fn failed_sync_leaves_wrong_page_cache() {
    let mut lies = 0;
    for seed in 0..100 {
        let (disk, file) = written(seed);
        file.write_all_at(&[2; 4096], 0).unwrap();
        disk.fail_sync_at(1);
        assert!(file.sync().is_err());
        assert!(file.sync().is_ok(), "the second sync reports success");
        assert_eq!(disk.bytes("a").unwrap(), [2; 4096]);
        disk.drop_caches();
        lies += usize::from(disk.bytes("a").unwrap() != [2; 4096]);
    }
    assert!(lies > 90);
}

#[test]
fn planned_power_failure_interrupts_change() {
    let (disk, file) = written(7);
    disk.cut_power_at(2);
    file.write_all_at(&[2; 512], 0).unwrap();
    assert!(!disk.is_powered_off());
    assert!(file.write_all_at(&[2; 512], 512).is_err());
    assert!(disk.is_powered_off() && disk.list().is_err() && file.size().is_err());
    disk.power_cut();
    assert!(!disk.is_powered_off());
    disk.open("a").unwrap();
}

/// A file is created and removed without a sync of its directory, and the process is killed. If a
/// power failure then brings the name back, the file must have its synced content.
#[test]
fn undone_removal_restores_file_content() {
    let mut undone = 0;
    for seed in 0..50 {
        let disk = MemoryDisk::new(seed);
        let file = disk.create("a").unwrap();
        file.write_all_at(b"content", 0).unwrap();
        file.sync().unwrap();
        drop(file);
        disk.remove("a").unwrap();
        disk.kill_process();
        disk.power_cut();
        for name in disk.list().unwrap() {
            assert_eq!(disk.open(&name).unwrap().size().unwrap(), 7);
            assert_eq!(disk.bytes(&name).unwrap(), b"content");
            undone += 1;
        }
    }
    assert!(undone > 0, "no power failure has undone the removal");
}

#[test]
fn full_disk_allows_only_overwriting() {
    let (disk, file) = written(7);
    disk.set_full(true);
    file.write_all_at(&[3; 512], 0).unwrap();
    let error = file.write_all_at(&[3; 512], 4096).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::StorageFull);
    assert_eq!(disk.create("b").unwrap_err().kind(), io::ErrorKind::StorageFull);
}

#[test]
fn same_seed_has_same_faults() {
    let run = |seed| {
        let (disk, file) = written(seed);
        file.write_all_at(&[2; 4096], 0).unwrap();
        disk.power_cut();
        disk.bytes("a")
    };
    assert!((0..20).all(|seed| run(seed) == run(seed)));
    assert!((1..20).any(|seed| run(seed) != run(0)));
}
