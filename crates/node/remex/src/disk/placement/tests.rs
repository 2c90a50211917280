#![expect(clippy::disallowed_methods, reason = "tests can access all files that they examine")]

use super::*;
use crate::disk::data_directory::Directory;
use crate::disk::identity::{Identity, Phase};

/// A data directory and other directories next to it.
struct TestDirectories {
    root: tempfile::TempDir,
}

impl TestDirectories {
    fn new() -> Self {
        Self { root: tempfile::tempdir().unwrap() }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().canonicalize().unwrap().join(name)
    }

    fn log_in(&self, name: &str) -> ParentDirs {
        [Some(self.path(name)), None, None]
    }

    fn open(&self, configured: &ParentDirs) -> Result<Directory, String> {
        Directory::open_with(&self.path("data"), configured).map_err(|error| error.to_string())
    }

    /// Creates a node whose log is in this directory.
    fn create_node(&self, parent_dir: &str) -> PathBuf {
        let directory = self.open(&self.log_in(parent_dir)).unwrap();
        fs::create_dir_all(directory.log()).unwrap();
        fs::write(directory.log().join("1.log"), "promises").unwrap();
        write_identity(&directory);
        directory.log()
    }
}

fn write_identity(directory: &Directory) {
    let identity = Identity {
        id: remex_model::NodeId(1),
        incarnation: remex_model::Incarnation(2),
        name: "n1".to_owned(),
        has_log: true,
        claims: Vec::new(),
        phase: Phase::Fresh,
    };
    directory.write_identity(&identity).unwrap();
}

const NO_SETTINGS: ParentDirs = [None, None, None];

fn move_all(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    fs::copy(from.join(OWNER), to.join(OWNER)).unwrap();
    fs::rename(from.join("log"), to.join("log")).unwrap();
}

#[test]
fn start_without_setting_uses_stored_directory() {
    let dirs = TestDirectories::new();
    let log = dirs.create_node("fast");
    assert_eq!(log, dirs.path("fast/log"));
    let directory = dirs.open(&NO_SETTINGS).unwrap();
    assert_eq!(directory.log(), log);
    assert_eq!(directory.engine(), dirs.path("data/engine"));
    assert_eq!(directory.snapshots(), dirs.path("data/snapshots"));
    drop(directory);
    assert_eq!(dirs.open(&dirs.log_in("fast")).unwrap().log(), log);
    // A symbolic link to the directory is the same directory.
    std::os::unix::fs::symlink(dirs.path("fast"), dirs.path("link")).unwrap();
    assert_eq!(dirs.open(&dirs.log_in("link")).unwrap().log(), log);
}

/// The log gets a new separate directory at the second start. Its path contains a symbolic link.
#[test]
fn new_directory_behind_symlink_is_found_at_next_start() {
    let dirs = TestDirectories::new();
    drop(dirs.open(&NO_SETTINGS).unwrap());
    fs::create_dir(dirs.path("disk")).unwrap();
    std::os::unix::fs::symlink(dirs.path("disk"), dirs.path("link")).unwrap();
    let log = dirs.create_node("link/new/folder");
    assert_eq!(log, dirs.path("disk/new/folder/log"));
    assert_eq!(dirs.open(&dirs.log_in("link/new/folder")).unwrap().log(), log);
    // The log must not be inside the directory of the engine, not even through a symbolic link.
    std::os::unix::fs::symlink(dirs.path("other/engine"), dirs.path("inside")).unwrap();
    let other = || Directory::open(&dirs.path("other")).unwrap();
    fs::create_dir(other().engine()).unwrap();
    let error = Directory::open_with(&dirs.path("other"), &dirs.log_in("inside/log"));
    assert!(error.unwrap_err().to_string().contains("or is inside of that directory"));
}

#[test]
fn changed_directory_is_refused_until_part_is_moved() {
    let dirs = TestDirectories::new();
    dirs.create_node("old");
    let (old, new) = (dirs.path("old"), dirs.path("new"));
    let error = dirs.open(&dirs.log_in("new")).unwrap_err();
    for want in [old.to_str().unwrap(), new.to_str().unwrap(), "--log-dir", "cp -a "] {
        assert!(error.contains(want), "{error}");
    }
    assert!(!new.exists(), "a failed start creates no directory");
    // The new log directory must contain both the log and the file `owner`, which identifies the node.
    // Otherwise, the start fails.
    fs::create_dir(&new).unwrap();
    fs::copy(old.join(OWNER), new.join(OWNER)).unwrap();
    dirs.open(&dirs.log_in("new")).unwrap_err();
    fs::remove_dir_all(&new).unwrap();
    fs::create_dir(&new).unwrap();
    fs::rename(old.join("log"), new.join("log")).unwrap();
    dirs.open(&dirs.log_in("new")).unwrap_err();
    fs::copy(old.join(OWNER), new.join(OWNER)).unwrap();
    assert_eq!(dirs.open(&dirs.log_in("new")).unwrap().log(), new.join("log"));
    assert_eq!(dirs.open(&NO_SETTINGS).unwrap().log(), new.join("log"), "the directory is stored");
    // Moves the log back into the data directory.
    move_all(&new, &dirs.path("data"));
    let error = dirs.open(&NO_SETTINGS).unwrap_err();
    assert!(error.contains("--log-dir") && error.contains("which is empty"), "{error}");
    assert_eq!(dirs.open(&dirs.log_in("data")).unwrap().log(), dirs.path("data/log"));
    assert_eq!(dirs.open(&NO_SETTINGS).unwrap().log(), dirs.path("data/log"));
}

#[test]
fn new_log_dir_setting_is_refused_until_log_is_moved() {
    let dirs = TestDirectories::new();
    dirs.create_node("data");
    let error = dirs.open(&dirs.log_in("fast")).unwrap_err();
    assert!(error.contains("Omit --log-dir"), "{error}");
    move_all(&dirs.path("data"), &dirs.path("fast"));
    assert_eq!(dirs.open(&dirs.log_in("fast")).unwrap().log(), dirs.path("fast/log"));
}

#[test]
fn missing_mount_is_an_error_and_directory_is_not_created() {
    let dirs = TestDirectories::new();
    let log = dirs.create_node("fast");
    fs::rename(dirs.path("fast"), dirs.path("away")).unwrap();
    for configured in [NO_SETTINGS, dirs.log_in("fast")] {
        let error = dirs.open(&configured).unwrap_err();
        assert!(error.contains("mounted") && error.contains("owner"), "{error}");
        assert!(!dirs.path("fast").exists());
    }
    // An unmounted disk leaves an empty mount point.
    fs::create_dir(dirs.path("fast")).unwrap();
    dirs.open(&NO_SETTINGS).unwrap_err();
    assert_eq!(fs::read_dir(dirs.path("fast")).unwrap().count(), 0);
    // An operator who copies the file `owner` into an empty directory confirms that the data is lost.
    fs::copy(dirs.path("data/owner"), dirs.path("fast/owner")).unwrap();
    assert!(!holds_anything(&dirs.open(&NO_SETTINGS).unwrap().log()).unwrap());
    fs::remove_dir_all(dirs.path("fast")).unwrap();
    fs::rename(dirs.path("away"), dirs.path("fast")).unwrap();
    assert_eq!(dirs.open(&NO_SETTINGS).unwrap().log(), log);
}

#[test]
fn directory_belongs_to_one_node_and_must_be_empty_at_first() {
    let dirs = TestDirectories::new();
    dirs.create_node("fast");
    let other = Directory::open_with(&dirs.path("other"), &dirs.log_in("fast"));
    let error = other.unwrap_err().to_string();
    assert!(error.contains("belongs to another node"), "{error}");
    assert!(error.contains(dirs.path("data").to_str().unwrap()), "{error}");
    // The node can start with the correct setting afterwards.
    Directory::open(&dirs.path("other")).unwrap();

    fs::create_dir(dirs.path("full")).unwrap();
    fs::write(dirs.path("full/letter"), "dear").unwrap();
    let foreign = Directory::open_with(&dirs.path("third"), &dirs.log_in("full"));
    assert!(foreign.unwrap_err().to_string().contains("contains letter"));
    fs::remove_file(dirs.path("full/letter")).unwrap();
    fs::create_dir(dirs.path("full/lost+found")).unwrap();
    Directory::open_with(&dirs.path("third"), &dirs.log_in("full")).unwrap();

    // A data directory cannot be the parent directory of another node's log.
    let nested = Directory::open_with(&dirs.path("fourth"), &dirs.log_in("other"));
    assert!(nested.unwrap_err().to_string().contains("belongs to another node"));
    Directory::open(&dirs.path("fast")).unwrap_err();
}

#[test]
fn copy_of_data_directory_cannot_use_same_log() {
    let dirs = TestDirectories::new();
    dirs.create_node("fast");
    let first = dirs.open(&NO_SETTINGS).unwrap();
    fs::create_dir(dirs.path("copy")).unwrap();
    for name in ["identity", "places", "owner"] {
        fs::copy(dirs.path("data").join(name), dirs.path("copy").join(name)).unwrap();
    }
    let error = Directory::open(&dirs.path("copy")).unwrap_err().to_string();
    assert!(error.contains("in use by another process"), "{error}");
    first.unlock();
    Directory::open(&dirs.path("copy")).unwrap();
}

#[test]
fn all_parts_can_share_a_parent_directory() {
    let dirs = TestDirectories::new();
    let parent_dir = Some(dirs.path("disk"));
    let directory = dirs.open(&[parent_dir.clone(), parent_dir.clone(), parent_dir]).unwrap();
    assert_eq!(directory.log(), dirs.path("disk/log"));
    assert_eq!(directory.engine(), dirs.path("disk/engine"));
    assert_eq!(directory.snapshots(), dirs.path("disk/snapshots"));
    directory.unlock();
    dirs.open(&NO_SETTINGS).unwrap();
}

#[test]
fn nested_directories_are_refused() {
    let dirs = TestDirectories::new();
    let inside = dirs.open(&dirs.log_in("data/fast")).unwrap_err();
    assert!(inside.contains("or is inside of that directory"), "{inside}");
    let configured = [Some(dirs.path("disk/engine")), Some(dirs.path("disk")), None];
    let error = dirs.open(&configured).unwrap_err();
    assert!(error.contains("or is inside of that directory"), "{error}");
    dirs.open(&[Some(dirs.path("a")), Some(dirs.path("b")), None]).unwrap();
}

#[test]
fn interrupted_first_start_is_repeated() {
    let dirs = TestDirectories::new();
    let data_dir = dirs.path("data");
    // The first start was interrupted: only one of two directories outside of the data directory contains the
    // file `owner`, which identifies the node.
    fs::create_dir_all(&data_dir).unwrap();
    fs::create_dir_all(dirs.path("fast")).unwrap();
    let parent_dirs = [Some(dirs.path("fast")), Some(dirs.path("big")), None];
    let places_file = PlacesFile { mark: 7, is_complete: false, parent_dirs: parent_dirs.clone() };
    places_file.write(&data_dir).unwrap();
    places_file.write_owner(&data_dir, &dirs.path("fast")).unwrap();
    // The operator can change the paths in the settings until the node has a log.
    dirs.open(&dirs.log_in("fast")).unwrap();
    let places_file = PlacesFile::read(&data_dir).unwrap().unwrap();
    assert!(places_file.is_complete);
    assert_eq!((places_file.mark, places_file.parent_dirs), (7, dirs.log_in("fast")));
    let directory = dirs.open(&parent_dirs).unwrap();
    assert_eq!(directory.engine(), dirs.path("big/engine"));
}

#[test]
fn directory_of_old_version_contains_all_parts() {
    let dirs = TestDirectories::new();
    let log = dirs.create_node("data");
    for name in ["places", "owner"] {
        fs::remove_file(dirs.path("data").join(name)).unwrap();
    }
    dirs.open(&dirs.log_in("fast")).unwrap_err();
    assert_eq!(dirs.open(&NO_SETTINGS).unwrap().log(), log);
    // The file `owner` shows that a node has used this directory. So the start fails if the list of its
    // directories (`places`) is missing.
    fs::remove_file(dirs.path("data/places")).unwrap();
    let error = dirs.open(&NO_SETTINGS).unwrap_err();
    assert!(error.contains("is missing"), "{error}");
}

#[test]
fn quarantine_stays_on_same_disk() {
    let dirs = TestDirectories::new();
    dirs.create_node("fast");
    let directory = dirs.open(&NO_SETTINGS).unwrap();
    fs::create_dir_all(directory.engine()).unwrap();
    fs::write(directory.engine().join("current"), "table").unwrap();
    directory.quarantine().unwrap();
    assert!(dirs.path("fast/set-aside/log/1.log").exists());
    assert!(dirs.path("data/set-aside/engine/current").exists());
    assert!(!directory.log().exists() && !directory.engine().exists());
    // Data that is moved to quarantine does not overwrite older data there.
    fs::create_dir_all(directory.log()).unwrap();
    fs::write(directory.log().join("2.log"), "later").unwrap();
    crate::disk::quarantine::keep_part(directory.data_dirs(), DataPart::Log).unwrap();
    assert!(dirs.path("fast/set-aside/log.2/2.log").exists());
    assert!(dirs.path("fast/set-aside/log/1.log").exists() && !directory.log().exists());
}
