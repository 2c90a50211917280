//! Injects faults into the file system calls of a node.
//!
//! The library `shim.c` replaces these calls in the process of the node, so a test needs neither root nor a change of the
//! node. It needs Linux and a C compiler.
//!
//! - [`Plan`]: the node is killed at a call, or the call fails
//! - [`SlowDisk`]: calls take longer, or wait until the test continues them
//! - [`SyncedFiles`]: the files that a power failure would leave

mod slow_disk;
mod synced_files;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use tempfile::TempDir;

pub use self::slow_disk::SlowDisk;
pub use self::synced_files::SyncedFiles;

/// Source code of the library.
const SOURCE: &str = include_str!("shim.c");

/// The bytes of the library. A file in a static would never be deleted.
static COMPILED: LazyLock<Vec<u8>> = LazyLock::new(compile);

fn compile() -> Vec<u8> {
    let directory = tempfile::tempdir().expect("a test can create a temporary directory");
    let library = directory.path().join("shim.so");
    let source = directory.path().join("shim.c");
    fs::write(&source, SOURCE).expect("a test can write to its temporary directory");
    let compiler = Command::new("cc")
        .args(["-shared", "-fPIC", "-O1", "-o"])
        .args([&library, &source])
        .output()
        .expect("the C compiler cc is installed");
    let messages = String::from_utf8_lossy(&compiler.stderr);
    assert!(compiler.status.success(), "cannot compile shim.c: {messages}");
    fs::read(library).expect("the compiler has written the library")
}

/// The fault that happens at a system call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The process is killed before the call.
    Before,
    /// The process is killed after half of a write, or after any other system call.
    Half,
    /// The process is killed before the call, and everything that it has not synced is lost. See [`SyncedFiles`].
    PowerFailure,
    /// The call fails with an input/output error.
    Eio,
    /// The system call fails because the disk is full.
    Enospc,
    /// A `write` call writes only the first half of the data, and returns its length.
    Short,
}

impl Fault {
    fn as_str(self) -> &'static str {
        match self {
            Self::Before | Self::PowerFailure => "before",
            Self::Half => "half",
            Self::Eio => "eio",
            Self::Enospc => "enospc",
            Self::Short => "short",
        }
    }
}

/// Selects the system calls that are counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Calls {
    /// All calls that change files.
    All,
    /// Calls that write data.
    Writes,
    /// Syncs of files and directories.
    Syncs,
}

/// The faults during one run of a node. Without a fault, the system calls are only counted.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// Only calls for files whose path contains this text are counted.
    pub only: &'static str,
    /// Only calls of this kind are counted.
    pub calls: Calls,
    /// The fault, the number of the first failing call (from 1), and how many calls fail in a row.
    pub fault: Option<(Fault, usize, usize)>,
}

impl Plan {
    /// Counts every call.
    pub const COUNT: Self = Self { only: "", calls: Calls::All, fault: None };

    /// Returns whether the process must exit after the fault.
    pub fn is_fatal(self) -> bool {
        matches!(
            self.fault,
            Some((Fault::Before | Fault::Half | Fault::PowerFailure | Fault::Eio, ..))
        )
    }
}

/// The compiled library.
#[derive(Debug)]
pub struct Shim {
    library: PathBuf,
    /// Dropping this directory deletes the compiled `shim.c`.
    _directory: TempDir,
}

impl Shim {
    /// Writes the library to a temporary file. The first call compiles it.
    ///
    /// # Panics
    /// Panics if the compiler `cc` is missing or reports an error.
    pub fn build() -> Self {
        let directory = tempfile::tempdir().expect("a test can create a temporary directory");
        let library = directory.path().join("shim.so");
        fs::write(&library, &*COMPILED).expect("a test can write to its temporary directory");
        Self { library, _directory: directory }
    }

    /// Returns environment variables that add `seconds` to the wall clock of a process.
    pub fn shift_clock(&self, seconds: i64) -> Vec<(String, String)> {
        let library = ("LD_PRELOAD".to_owned(), self.library.display().to_string());
        vec![library, ("RIG_CLOCK_S".to_owned(), seconds.to_string())]
    }

    /// Returns environment variables with which the wall clock of a process steps when the symbolic link `link` appears. Its
    /// target is the number of seconds.
    pub fn step_clock(&self, link: &Path) -> Vec<(String, String)> {
        [self.shift_clock(0), vec![("RIG_STEP".to_owned(), link.display().to_string())]].concat()
    }

    /// Returns environment variables for a process with the data directory `root`. The library writes one line to `trace`
    /// for each counted call.
    ///
    /// # Panics
    /// Panics if the parent of the data directory does not exist.
    pub fn variables(&self, root: &Path, trace: &Path, plan: Plan) -> Vec<(String, String)> {
        let (fault, point, span) =
            plan.fault.map_or(("", 0, 0), |(fault, point, span)| (fault.as_str(), point, span));
        let calls = match plan.calls {
            Calls::All => "all",
            Calls::Writes => "write",
            Calls::Syncs => "sync",
        };
        let variables = [
            ("RIG_ONLY", plan.only.to_owned()),
            ("RIG_CALLS", calls.to_owned()),
            ("RIG_FAULT", fault.to_owned()),
            ("RIG_POINT", point.to_string()),
            ("RIG_SPAN", span.to_string()),
            ("RIG_TRACE", trace.display().to_string()),
        ];
        let variables = variables.into_iter().map(|(name, value)| (name.to_owned(), value));
        self.load(root).into_iter().chain(variables).collect()
    }

    /// Returns environment variables that load the library into a process with the data directory `root`.
    ///
    /// # Panics
    /// Panics if the parent of the data directory does not exist.
    fn load(&self, root: &Path) -> [(String, String); 2] {
        // The library compares `root` with the real paths of files, so symbolic links must be resolved.
        let parent = root.parent().and_then(|parent| fs::canonicalize(parent).ok());
        let name = root.file_name().expect("a data directory has a name");
        let root = parent.expect("the parent of the data directory exists").join(name);
        [
            ("LD_PRELOAD".to_owned(), self.library.display().to_string()),
            ("RIG_ROOT".to_owned(), root.display().to_string()),
        ]
    }
}

/// The counted system calls of one run of a node.
#[derive(Debug)]
pub struct Trace {
    /// Each line has the number and name of a call, the path below the data directory, and `FAULT` if a fault was injected.
    lines: Vec<String>,
}

impl Trace {
    /// Reads the file that the library has written.
    pub fn read(path: &Path) -> Self {
        // The file does not exist if the node made no counted call.
        let text = fs::read_to_string(path).unwrap_or_default();
        Self { lines: text.lines().map(str::to_owned).collect() }
    }

    /// Returns the number of calls.
    pub fn calls(&self) -> usize {
        self.lines.len()
    }

    /// Returns the path of each call, below the data directory.
    pub fn paths(&self) -> impl Iterator<Item = &str> {
        self.lines.iter().map(|line| line.split(' ').nth(2).unwrap_or_default())
    }

    /// Returns the name and the path of each sync and rename. A rename has the new path.
    pub fn syncs_and_renames(&self) -> Vec<&str> {
        let calls = self.lines.iter().filter_map(|line| Some(line.split_once(' ')?.1));
        let names = ["fsync ", "fdatasync ", "rename "];
        calls.filter(|call| names.iter().any(|name| call.starts_with(name))).collect()
    }

    /// Returns the calls with an injected fault.
    pub fn faults(&self) -> Vec<&str> {
        let faults = self.lines.iter().filter(|line| line.ends_with(" FAULT"));
        faults.map(String::as_str).collect()
    }

    /// Returns the syncs of the first file with an injected fault that happened after this fault.
    pub fn syncs_after_fault(&self) -> Vec<&str> {
        let lines = self.lines.iter().map(String::as_str);
        let mut rest = lines.skip_while(|line| !line.ends_with(" FAULT"));
        let Some(file) = rest.next().and_then(|line| line.split(' ').nth(2)) else {
            return Vec::new();
        };
        rest.filter(|line| line.contains("sync") && line.split(' ').nth(2) == Some(file)).collect()
    }
}
