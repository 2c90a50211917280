//! Planned faults of the simulated disk.

use std::io;

#[derive(Clone, Debug, Default)]
pub(super) struct Power {
    /// Number of writes, syncs, and changes of file names.
    pub(super) changes: u64,
    pub(super) writes: u64,
    pub(super) syncs: u64,
    pub(super) cut_at: Option<u64>,
    pub(super) fail_write_at: Option<u64>,
    pub(super) fail_sync_at: Option<u64>,
    pub(super) is_cut: bool,
    pub(super) full: bool,
    pub(super) full_at: Option<u64>,
    /// Maximum total size of all files.
    pub(super) capacity: Option<u64>,
}

impl Power {
    pub(super) fn check(&self) -> io::Result<()> {
        if self.is_cut { Err(io::Error::other("simulated power failure")) } else { Ok(()) }
    }

    fn change(&mut self) -> io::Result<()> {
        self.changes += 1;
        self.full |= self.full_at == Some(self.changes);
        self.is_cut |= self.cut_at.is_some_and(|at| self.changes >= at);
        self.check()
    }

    /// Counts a change of a file name. If a power failure is planned for this change, returns an
    /// error before it happens.
    pub(super) fn change_names(&mut self) -> io::Result<()> {
        self.check()?;
        self.change()
    }

    pub(super) fn write(&mut self) -> io::Result<()> {
        self.writes += 1;
        self.change()?;
        match self.fail_write_at == Some(self.writes) {
            true => Err(io::Error::other("simulated write error")),
            false => Ok(()),
        }
    }

    pub(super) fn sync(&mut self) -> io::Result<()> {
        self.syncs += 1;
        self.change()?;
        match self.fail_sync_at == Some(self.syncs) {
            true => Err(io::Error::other("simulated sync error")),
            false => Ok(()),
        }
    }

    /// Cancels all planned faults and restores the power.
    pub(super) fn restore(&mut self) {
        (self.cut_at, self.fail_write_at, self.fail_sync_at) = (None, None, None);
        self.full_at = None;
        self.is_cut = false;
    }
}
