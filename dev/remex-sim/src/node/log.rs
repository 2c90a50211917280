//! Simulated thread that writes the log. It takes all waiting requests when the disk is idle, and
//! completes them after the duration of a sync.

use remex_replica::{Input, LogRequest};

use super::process::Process;
use super::running::Running;
use super::{ExitReason, NodeEvent};
use crate::environment::Environment;
use crate::violation::{CheckResult, NodeError};

/// A power failure interrupts a log write before this many changes to the disk.
const CHANGES_MAX: u64 = 4;

/// Time limit for the removal of a log segment on a slow disk, in microseconds.
const TRIM_US: u64 = 5_000_000;

/// A node keeps old log entries for a snapshot transfer only while its log is smaller than this
/// many times its usual size.
const HELD_BYTES_PART: u64 = 4;

impl Process {
    /// Checks that the log keeps the entries that a member needs after its snapshot transfer,
    /// unless the log becomes too large.
    fn check_promised(&mut self, env: &Environment) -> CheckResult {
        let (first_index, bytes) = self.log_extent;
        let kept_bytes = env.settings.keep_bytes + env.settings.disk.segment_bytes;
        if self.disk_full || bytes >= HELD_BYTES_PART * kept_bytes {
            self.log_promised = None;
        }
        let broken = self.log_promised.take_if(|(after, _)| first_index > after.next());
        // The removal of this segment may have begun before the member requested its entries.
        let broken = broken.filter(|(_, since_us)| env.now_us - since_us > TRIM_US);
        ensure!(
            broken.is_none(),
            "log_promised",
            "n{} promised entries and the time {broken:?}, but its log starts at {first_index}",
            self.machine
        );
        Ok(())
    }
}

impl Running {
    /// Starts the waiting log requests if the disk is idle.
    pub(super) fn write_log(&mut self, env: &mut Environment) {
        if !self.writing.is_empty() || self.process.log_requests.is_empty() {
            return;
        }
        std::mem::swap(&mut self.writing, &mut self.process.log_requests);
        let is_write = |request: &&LogRequest<_>| matches!(request, LogRequest::Write(_));
        let writes = self.writing.iter().filter(is_write).count();
        env.coverage.group_commits += u64::from(writes > 1);
        let reads = |request: &LogRequest<_>| matches!(request, LogRequest::Read { .. });
        env.coverage.log_reads +=
            self.writing.iter().filter(|request| reads(request)).count() as u64;
        let mut delay = match writes {
            0 => env.rng.between(0, 100),
            _ if env.is_healthy => env.settings.disk.sync_us,
            _ => env.rng.with_mean(env.settings.disk.sync_us),
        };
        if self.slow_until_us > env.now_us {
            delay = env.rng.between(delay, delay + 2_000_000);
        }
        delay = delay.max(self.hangs_until_us.saturating_sub(env.now_us));
        if env.settings.disk.inline_sync {
            // Here the thread of the replica syncs the log itself, so it processes no inputs during
            // the sync.
            self.wait_for_disk(env.now_us + delay);
        }
        self.process.schedule(delay, NodeEvent::LogWritten, env);
        if writes > 0 {
            let chance = env.settings.faults.power_cut_at_sync;
            self.process.maybe_cut_power(chance, delay + 200, env);
        }
    }

    /// Completes the current log requests.
    pub(super) fn log_written(&mut self, env: &mut Environment) -> Result<(), NodeError> {
        let done = self.writer.run(&mut self.writing);
        let done = done.map_err(|ending| self.explain_ending(ending, env))?;
        env.coverage.full_disks += u64::from(done.is_full);
        self.process.log_extent = (done.first_index, done.bytes);
        self.process.check_promised(env)?;
        if let Some(number) = done.synced {
            let writes = self.process.unsynced.partition_point(|&write| write <= number);
            self.process.unsynced.drain(..writes);
            env.checks.synced(self.process.id, writes)?;
            let machine = self.process.machine;
            env.print(|| format!("n{machine} synced write {number}"));
        }
        self.process.push_urgent_input(Input::LogDone(done), env);
        self.write_log(env);
        Ok(())
    }

    /// Completes a log write when the process ends. After a crash, only a part of the write reaches
    /// the disk.
    pub(super) fn finish_log_write(&mut self, reason: &ExitReason, env: &mut Environment) {
        if self.writing.is_empty() {
            return;
        }
        if matches!(reason, ExitReason::PowerCut | ExitReason::Killed) {
            self.storage.log.cut_power_at(env.rng.between(1, CHANGES_MAX));
        }
        // The replica has ended, so the result of the log write is not needed.
        drop(self.writer.run(&mut self.writing));
    }
}
