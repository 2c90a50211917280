//! Simulates a power failure.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use super::Shim;

/// Copies of all files and directories that a process has synced, with their content at the last sync.
///
/// A real power failure can leave more than that, for example files that were written long ago. A program must survive both.
#[derive(Debug)]
pub struct SyncedFiles {
    /// The directory of the copies. The file `ID` has the content of a file, or the ids and names in a directory.
    copies: PathBuf,
    data_directory: PathBuf,
}

impl SyncedFiles {
    /// Prepares the copies for a process with this data directory. Another directory whose name starts with the same name
    /// and `-` belongs to the data directory, too.
    ///
    /// # Panics
    /// Panics if the parent of the data directory is not writable.
    pub fn new(data_directory: &Path) -> Self {
        let copies = data_directory.with_extension("synced");
        fs::create_dir(&copies).expect("the parent of the data directory is writable");
        Self { copies, data_directory: data_directory.to_owned() }
    }

    /// Returns environment variables for the process.
    pub fn variables(&self, shim: &Shim) -> Vec<(String, String)> {
        let mut variables = shim.load(&self.data_directory).to_vec();
        variables.push(("RIG_SYNCED".to_owned(), self.copies.display().to_string()));
        variables
    }

    /// Removes everything from the data directory that the process has not synced. The process must have exited.
    ///
    /// # Panics
    /// Panics if the files cannot be replaced.
    pub fn cut_power(self) {
        let parent = self.data_directory.parent().expect("a data directory has a parent");
        let name = self.data_directory.file_name().expect("a data directory has a name");
        let name = name.to_string_lossy();
        let is_data = |found: &str| {
            found.strip_prefix(&*name).is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
        };
        for entry in fs::read_dir(parent).expect("the parent of the data directory exists") {
            let path = entry.expect("the directory is readable").path();
            if path.file_name().is_some_and(|found| is_data(&found.to_string_lossy())) {
                fs::remove_dir_all(path).expect("the data directory can be deleted");
            }
        }
        for (id, name) in self.entries(&id_of_directory(parent)) {
            if is_data(&name) {
                self.restore(&id, &parent.join(name));
            }
        }
        fs::remove_dir_all(&self.copies).expect("the copies can be deleted");
    }

    /// Returns the ids and names of the files in a directory. A directory that was never synced is empty.
    fn entries(&self, id: &str) -> Vec<(String, String)> {
        let list = fs::read_to_string(self.copies.join(id)).unwrap_or_default();
        let entries = list.lines().filter_map(|line| line.split_once(' '));
        entries.map(|(id, name)| (id.to_owned(), name.to_owned())).collect()
    }

    /// Creates a file or directory with its last synced content. A file that was never synced is empty.
    fn restore(&self, id: &str, path: &Path) {
        if id.starts_with('d') {
            fs::create_dir(path).expect("the directory can be created");
            for (id, name) in self.entries(id) {
                self.restore(&id, &path.join(name));
            }
        } else if fs::copy(self.copies.join(id), path).is_err() {
            File::create(path).expect("the file can be created");
        }
    }
}

/// Returns the id that `shim.c` gives to a directory.
fn id_of_directory(path: &Path) -> String {
    let info = fs::metadata(path).expect("the directory exists");
    let created = info.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    let created = created.unwrap_or_default();
    format!("d{}-{}-{}", info.ino(), created.as_secs(), created.subsec_nanos())
}
