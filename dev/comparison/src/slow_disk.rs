//! Syncs of 3 ms for any program, by means of `slow_sync.c`.

use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use rustix::fs::OFlags;

use crate::process::{output, quantile};

/// The duration of a sync on a cloud disk.
const SYNC: Duration = Duration::from_millis(3);

/// With this first argument and a directory, the comparison only calls [`print_sync_times`].
pub(crate) const PROBE: &str = "probe-syncs";

const PROBE_WRITES: usize = 100;

#[derive(Clone, Debug)]
pub(crate) struct SlowDisk {
    wrapper: PathBuf,
    /// The time that is added to the syncs of the real disk.
    delay: Duration,
}

impl SlowDisk {
    /// Compiles the wrapper, and chooses its delay. Also returns the measured time of a write with `fdatasync`.
    pub(crate) fn prepare(directory: &Path) -> anyhow::Result<(Self, Duration)> {
        let (source, wrapper) = (directory.join("slow_sync.c"), directory.join("slow_sync"));
        fs::write(&source, include_str!("slow_sync.c"))?;
        output(Command::new("cc").args(["-O2", "-o"]).args([&wrapper, &source]))?;
        let mut disk = Self { wrapper, delay: SYNC };
        let real = disk.probe(directory)?.saturating_sub(SYNC);
        // A slow moment of the real disk must not remove the delay.
        disk.delay = SYNC - real.min(SYNC / 3);
        let time = disk.probe(directory)?;
        Ok((disk, time))
    }

    /// Returns a command that runs the program on this disk.
    pub(crate) fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(&self.wrapper);
        command.arg(self.delay.as_micros().to_string()).arg(program);
        command
    }

    /// Returns the time of a write with `fdatasync`, and checks that the other ways to sync have the delay too.
    fn probe(&self, directory: &Path) -> anyhow::Result<Duration> {
        let text = output(self.command(&std::env::current_exe()?).arg(PROBE).arg(directory))?;
        let [fdatasync, fsync, dsync]: [Duration; 3] = serde_json::from_str(&text)?;
        let delay = self.delay;
        eprintln!(
            "  with a delay of {delay:.2?}: fdatasync {fdatasync:.2?}, fsync {fsync:.2?}, O_DSYNC {dsync:.2?}"
        );
        ensure!(fdatasync.min(fsync).min(dsync) >= delay, "a sync has no delay");
        Ok(fdatasync)
    }
}

/// Prints the median times of a write with `fdatasync`, with `fsync` and with `O_DSYNC`.
pub(crate) fn print_sync_times(directory: &Path) -> anyhow::Result<()> {
    let time = |flags: OFlags, sync: fn(&File) -> std::io::Result<()>| {
        let mut options = OpenOptions::new();
        options.create(true).truncate(false).write(true).custom_flags(flags.bits().cast_signed());
        let file = options.open(directory.join("probe"))?;
        let mut times = Vec::new();
        for _ in 0..PROBE_WRITES {
            let begin = Instant::now();
            file.write_all_at(&[1; 4096], 0).and_then(|()| sync(&file))?;
            times.push(begin.elapsed());
        }
        quantile(&mut times, 50).context("the probe has no writes")
    };
    let times = [
        time(OFlags::empty(), File::sync_data)?,
        time(OFlags::empty(), File::sync_all)?,
        time(OFlags::DSYNC, |_| Ok(()))?,
    ];
    println!("{}", serde_json::to_string(&times)?);
    Ok(())
}
