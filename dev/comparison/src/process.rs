//! Runs short commands, and reads what a process has used from the directory `/proc` of Linux.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};

/// Returns the standard output of a command that must succeed.
pub(crate) fn output(command: &mut Command) -> anyhow::Result<String> {
    Ok(String::from_utf8_lossy(&output_bytes(command)?).trim().to_owned())
}

pub(crate) fn output_bytes(command: &mut Command) -> anyhow::Result<Vec<u8>> {
    let program = command.get_program().display().to_string();
    let output = command.output().with_context(|| format!("starting {program}"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{program}: {}: {}", output.status, errors.trim());
    Ok(output.stdout)
}

pub(crate) fn sync_file_system(path: &Path) -> anyhow::Result<()> {
    output(Command::new("sync").arg("--file-system").arg(path)).map(drop)
}

/// Returns the text after `NAME:` in a file of `/proc`.
pub(crate) fn field(path: &str, name: &str) -> anyhow::Result<String> {
    let text = fs::read_to_string(path).with_context(|| format!("reading {path}"))?;
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.trim().strip_prefix(':'));
    Ok(value.with_context(|| format!("{path} has no {name}"))?.trim().to_owned())
}

/// Returns a size in a file of `/proc`, in megabytes.
pub(crate) fn size_mb(path: &str, name: &str) -> anyhow::Result<f64> {
    Ok(field(path, name)?.trim_end_matches(" kB").parse::<f64>()? * 1024.0 / 1e6)
}

/// Returns the processor time in user mode and in the kernel.
pub(crate) fn processor_time(process: u32) -> anyhow::Result<Duration> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat"))?;
    let after_name = stat.rsplit(") ").next().unwrap_or_default();
    let ticks: Result<u64, _> = after_name.split(' ').skip(11).take(2).map(str::parse::<u64>).sum();
    Ok(Duration::from_millis(ticks? * 1000 / rustix::param::clock_ticks_per_second()))
}

/// Returns the files below a directory, or the path itself if it is no directory.
pub(crate) fn files(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().flat_map(|entry| files(&entry.path())).collect(),
        Err(_) => vec![path.to_owned()],
    }
}

/// Returns the disk space of the files below a directory. It skips those that disappear meanwhile.
pub(crate) fn allocated_bytes(path: &Path) -> u64 {
    files(path).iter().flat_map(fs::symlink_metadata).map(|it| it.blocks() * 512).sum()
}

/// Returns the time that this percentage of the times does not exceed.
pub(crate) fn quantile(times: &mut [Duration], percent: usize) -> Option<Duration> {
    times.sort_unstable();
    times.get((times.len() * percent).div_ceil(100).saturating_sub(1)).copied()
}

pub(crate) fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}
