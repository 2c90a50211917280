//! Waits that end after Ctrl-C, so that the run stops its processes and removes its data.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::ensure;
use remex_testkit::wait::Deadline;
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};

const INTERRUPT_DELAY_MAX: Duration = Duration::from_millis(100);

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

pub(crate) fn catch_signals() -> anyhow::Result<()> {
    let runtime = Builder::new_current_thread().enable_io().build()?;
    for kind in [SignalKind::interrupt(), SignalKind::terminate()] {
        let mut signals = runtime.block_on(async { signal(kind) })?;
        runtime.spawn(async move {
            signals.recv().await;
            IS_INTERRUPTED.store(true, Ordering::Relaxed);
        });
    }
    thread::spawn(move || runtime.block_on(std::future::pending::<()>()));
    Ok(())
}

pub(crate) fn check_interrupt() -> anyhow::Result<()> {
    ensure!(!IS_INTERRUPTED.load(Ordering::Relaxed), "interrupted");
    Ok(())
}

pub(crate) fn sleep(time: Duration) -> anyhow::Result<()> {
    let end = Instant::now() + time;
    while let Some(left) = end.checked_duration_since(Instant::now()) {
        check_interrupt()?;
        thread::sleep(left.min(INTERRUPT_DELAY_MAX));
    }
    Ok(())
}

/// Calls `probe` until it returns a value.
pub(crate) fn until<T>(
    what: &str,
    limit: Duration,
    mut probe: impl FnMut() -> anyhow::Result<Option<T>>,
) -> anyhow::Result<T> {
    Deadline::after(limit).until(what, || check_interrupt().and_then(|()| probe()))
}
