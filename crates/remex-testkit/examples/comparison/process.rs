//! What a process has used, from the directory `/proc` of Linux.

use std::fs;
use std::time::Duration;

use anyhow::Context;

/// Returns a field of the process status in megabytes.
pub(crate) fn memory_mb(process: u32, field: &str) -> anyhow::Result<u64> {
    let status = fs::read_to_string(format!("/proc/{process}/status"))?;
    Ok(status_field(&status, field)? * 1024 / 1_000_000)
}

/// Returns the voluntary thread switches of all running threads.
pub(crate) fn thread_switches(process: u32) -> anyhow::Result<u64> {
    let mut switches = 0;
    for thread in fs::read_dir(format!("/proc/{process}/task"))? {
        // The thread may have just ended.
        if let Ok(status) = fs::read_to_string(thread?.path().join("status")) {
            switches += status_field(&status, "voluntary_ctxt_switches")?;
        }
    }
    Ok(switches)
}

/// Returns the processor time in user mode and in the kernel.
pub(crate) fn processor_time(process: u32) -> anyhow::Result<Duration> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat"))?;
    let after_name = stat.rsplit(") ").next().unwrap_or_default();
    let ticks: Result<u64, _> = after_name.split(' ').skip(11).take(2).map(str::parse::<u64>).sum();
    Ok(Duration::from_millis(ticks? * 1000 / rustix::param::clock_ticks_per_second()))
}

fn status_field(status: &str, field: &str) -> anyhow::Result<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(field));
    let value = line.and_then(|line| line.split_whitespace().nth(1));
    Ok(value.with_context(|| format!("the status of a process has no {field}"))?.parse()?)
}
