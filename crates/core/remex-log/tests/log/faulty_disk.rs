//! A disk on which one chosen operation fails.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use remex_log::memory_disk::{MemoryDisk, MemoryFile};
use remex_log::{Disk, DiskFile};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Call {
    Create,
    Write,
    Sync,
    Rename,
    Remove,
    SyncDir,
    /// An operation that changes nothing: list, open, size or read.
    Read,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The error `EIO`. A failed write has changed half of its data. A failed sync has lost some
    /// sectors.
    Broken,
    /// The error `ENOSPC` (disk full). A failed write or sync has changed a part of the data.
    Full,
}

impl Fault {
    fn error(self) -> io::Error {
        match self {
            Self::Broken => io::Error::from_raw_os_error(5),
            Self::Full => io::Error::from_raw_os_error(28),
        }
    }
}

/// The operation that failed.
#[derive(Clone, Debug)]
pub(crate) struct FailedCall {
    pub(crate) call: Call,
    /// Name of the file, or an empty text for the directory.
    pub(crate) file: String,
    /// Position in the file for a read or write.
    pub(crate) offset: Option<u64>,
}

impl FailedCall {
    /// Whether a write or sync of a segment or of the directory failed.
    pub(crate) fn is_live(&self) -> bool {
        match self.call {
            Call::Write | Call::Sync => self.file.ends_with(".log"),
            Call::SyncDir => true,
            Call::Create | Call::Rename | Call::Remove | Call::Read => false,
        }
    }
}

#[derive(Debug, Default)]
struct Plan {
    changes: u64,
    reads: u64,
    /// While this is set, the disk neither counts operations nor simulates faults.
    suspended: bool,
    change: Option<(u64, Fault)>,
    read: Option<u64>,
    failed_call: Option<FailedCall>,
    /// Current names of the open files.
    names: BTreeMap<u64, String>,
    next_file: u64,
}

impl Plan {
    /// Counts an operation. Returns its fault, if one is planned.
    fn count(&mut self, call: Call, file: &str, offset: Option<u64>) -> Option<Fault> {
        if self.suspended {
            return None;
        }
        let fault = if call == Call::Read {
            self.reads += 1;
            (self.read == Some(self.reads)).then_some(Fault::Broken)
        } else {
            self.changes += 1;
            self.change.filter(|(at, _)| *at == self.changes).map(|(_, fault)| fault)
        }?;
        self.failed_call = Some(FailedCall { call, file: file.to_owned(), offset });
        Some(fault)
    }

    fn check(&mut self, call: Call, file: &str) -> io::Result<()> {
        self.count(call, file, None).map_or(Ok(()), |fault| Err(fault.error()))
    }
}

/// Clones share the same disk.
#[derive(Clone, Debug)]
pub(crate) struct FaultyDisk {
    pub(crate) memory: MemoryDisk,
    plan: Arc<Mutex<Plan>>,
}

#[derive(Debug)]
pub(crate) struct FaultyFile {
    disk: FaultyDisk,
    file: MemoryFile,
    number: u64,
}

impl FaultyDisk {
    pub(crate) fn new(seed: u64) -> Self {
        Self { memory: MemoryDisk::new(seed), plan: Arc::default() }
    }

    fn plan(&self) -> MutexGuard<'_, Plan> {
        self.plan.lock().expect("no test continues after a panic")
    }

    pub(crate) fn fail_change_at(&self, nth: u64, fault: Fault) {
        self.plan().change = Some((nth, fault));
    }

    pub(crate) fn fail_read_at(&self, nth: u64) {
        self.plan().read = Some(nth);
    }

    /// Returns how many operations changed the disk, and how many only read from it.
    pub(crate) fn calls(&self) -> (u64, u64) {
        let plan = self.plan();
        (plan.changes, plan.reads)
    }

    pub(crate) fn failed_call(&self) -> Option<FailedCall> {
        self.plan().failed_call.clone()
    }

    /// Runs an operation without counting it and without faults.
    pub(crate) fn without_counting<T>(&self, run_operation: impl FnOnce() -> T) -> T {
        self.plan().suspended = true;
        let result = run_operation();
        self.plan().suspended = false;
        result
    }

    fn opened(&self, name: &str, file: MemoryFile) -> FaultyFile {
        let mut plan = self.plan();
        plan.next_file += 1;
        let number = plan.next_file;
        plan.names.insert(number, name.to_owned());
        FaultyFile { disk: self.clone(), file, number }
    }
}

impl Disk for FaultyDisk {
    type File = FaultyFile;

    fn location(&self) -> String {
        "a faulty disk".to_owned()
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.plan().check(Call::Read, "")?;
        self.memory.list()
    }

    fn create(&self, name: &str) -> io::Result<FaultyFile> {
        self.plan().check(Call::Create, name)?;
        Ok(self.opened(name, self.memory.create(name)?))
    }

    fn open(&self, name: &str) -> io::Result<FaultyFile> {
        self.plan().check(Call::Read, name)?;
        Ok(self.opened(name, self.memory.open(name)?))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.plan().check(Call::Rename, from)?;
        self.memory.rename(from, to)?;
        for name in self.plan().names.values_mut().filter(|name| *name == from) {
            *name = to.to_owned();
        }
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.plan().check(Call::Remove, name)?;
        self.memory.remove(name)
    }

    fn sync_dir(&self) -> io::Result<()> {
        let fault = self.plan().count(Call::SyncDir, "", None);
        if fault.is_some() {
            self.memory.fail_sync_at(1);
        }
        let synced = self.memory.sync_dir();
        fault.map_or(synced, |fault| Err(fault.error()))
    }
}

impl FaultyFile {
    fn count(&self, call: Call, offset: Option<u64>) -> Option<Fault> {
        let mut plan = self.disk.plan();
        let name = plan.names.get(&self.number).cloned().expect("every open file has a name");
        plan.count(call, &name, offset)
    }
}

impl DiskFile for FaultyFile {
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        match self.count(Call::Write, Some(offset)) {
            None => self.file.write_all_at(bytes, offset),
            Some(fault) => {
                self.file.write_all_at(&bytes[..bytes.len() / 2], offset)?;
                Err(fault.error())
            }
        }
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        match self.count(Call::Read, Some(offset)) {
            None => self.file.read_at(buffer, offset),
            Some(fault) => Err(fault.error()),
        }
    }

    fn sync(&self) -> io::Result<()> {
        let fault = self.count(Call::Sync, None);
        if fault.is_some() {
            self.disk.memory.fail_sync_at(1);
        }
        let synced = self.file.sync();
        fault.map_or(synced, |fault| Err(fault.error()))
    }

    fn size(&self) -> io::Result<u64> {
        match self.count(Call::Read, None) {
            None => self.file.size(),
            Some(fault) => Err(fault.error()),
        }
    }
}
