//! Several engines in a process that has a low limit for open files.

use std::collections::BTreeMap;
use std::fs::File;
use std::process::Command;

use remex_engine::Engine;
use remex_input::open_files::FileBudget;

use crate::{ingest, lock_child_processes, open};

const LIMIT: usize = 256;

#[test]
fn engines_leave_the_files_of_clients_free_and_close_their_own() {
    let budget = FileBudget::of_process();
    if budget.limit != LIMIT {
        // Under an emulator, the shell cannot start this program directly.
        let processor = std::env::consts::ARCH.to_uppercase();
        let runner = format!("$CARGO_TARGET_{processor}_UNKNOWN_LINUX_GNU_RUNNER");
        // The limit must not apply to the other tests.
        let script = format!("ulimit -n {LIMIT} && exec {runner} \"$0\" open_files::");
        let program = std::env::current_exe().unwrap();
        let _child_processes = lock_child_processes();
        let output = Command::new("sh").args(["-c", &script]).arg(program).output().unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
        return;
    }
    let _clients: Vec<_> = (0..budget.clients).map(|_| File::open("/dev/null").unwrap()).collect();
    let count_open = || std::fs::read_dir("/dev/fd").unwrap().count();
    let open_before = count_open();
    let directories = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let engines = directories.each_ref().map(|it| open(it.path()).unwrap());
    // The files of all engines have the same numbers, but other values.
    for (value, engine) in (0..).zip(&engines) {
        for key in 0..50 {
            ingest(
                engine,
                &BTreeMap::from([0, key].map(|key| (vec![key], Some(vec![value; 200])))),
            );
            assert_eq!(engine.get(&[key]).unwrap().unwrap(), vec![value; 200]);
        }
    }
    for (value, engine) in (0..).zip(&engines) {
        engine.compact().unwrap();
        assert_eq!(engine.get(&[7]).unwrap().unwrap(), vec![value; 200]);
    }
    drop(engines);
    assert_eq!(count_open(), open_before);
}
