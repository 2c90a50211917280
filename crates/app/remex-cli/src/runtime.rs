//! The threads and resource limits of the process.

use std::sync::RwLock;
use std::{io, thread};

use remex_input::resource::Exhausted;
use remex_input::{memory, size};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{SignalKind, signal};

use crate::terminal::exit::{Exit, Failure};

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::commands";

/// With a lower limit for open files, tokio can panic, and no descriptor is left for a connection.
const OPEN_FILES_MIN: u64 = 10;

/// `OPEN_MAX` of macOS, which its manual for `setrlimit` recommends in place of an unlimited number of files.
const MACOS_OPEN_FILES: u64 = 10_240;

/// Runs a command until it returns or the user presses Ctrl-C.
pub(crate) fn interruptible(
    work: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    block_on(async {
        tokio::select! {
            result = work => result,
            _ = tokio::signal::ctrl_c() => Err(Failure::silent(Exit::Interrupted)),
        }
    })
}

/// Runs a command until it returns.
pub(crate) fn block_on(work: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    let runtime = build(Builder::new_current_thread().enable_all())?;
    let result = runtime.block_on(work);
    // A thread of the runtime may still wait for input on the terminal. `shutdown_background` does not wait for this
    // thread.
    runtime.shutdown_background();
    result
}

pub(crate) fn build(builder: &mut Builder) -> Result<Runtime, Failure> {
    if getrlimit(Resource::Nofile).current.is_some_and(|limit| limit < OPEN_FILES_MIN) {
        return Err(no_thread(&rustix::io::Errno::MFILE.into()));
    }
    let runtime = builder.build().map_err(|error| no_thread(&error))?;
    // At the file size limit, this signal would end the process without a message. With a handler, the write fails instead.
    // The handler stays installed after its receiver is dropped.
    let entered = runtime.enter();
    signal(SignalKind::from_raw(rustix::process::Signal::XFSZ.as_raw())).ok();
    drop(entered);
    Ok(runtime)
}

pub(crate) fn no_thread(error: &io::Error) -> Failure {
    // A runtime also needs file descriptors.
    let exhausted = Exhausted::of(error).unwrap_or(Exhausted::Threads);
    Failure::new(
        Exit::Failure,
        format!("cannot start the threads of this program: {error}: {exhausted}"),
    )
}

/// Checks that the process can start this many more threads. At the limit, tokio would panic, or wait without a message.
pub(crate) fn check_threads(count: usize) -> Result<(), Failure> {
    let gate = RwLock::new(());
    thread::scope(|scope| {
        // All threads wait for this lock, so that they exist at the same time.
        let closed = gate.write();
        let start = |_| thread::Builder::new().spawn_scoped(scope, || drop(gate.read()));
        let threads: io::Result<Vec<_>> = (0..count).map(start).collect();
        drop(closed);
        // The scope alone would not wait until the system has ended them.
        for thread in threads.map_err(|error| no_thread(&error))? {
            thread.join().ok();
        }
        Ok(())
    })
}

/// Logs a low memory limit. If the kernel kills the node for it, the node cannot report that.
pub(crate) fn log_memory_limit() {
    if let Some(bytes) = memory::limit_bytes().filter(|bytes| *bytes < memory::AMPLE_BYTES) {
        tracing::info!(
            target: LOG_TARGET,
            limit = size::format(bytes),
            "this node uses smaller caches and buffers than usual, because its memory limit is low"
        );
    }
}

/// Raises the limit for open files to the highest allowed value. The usual limit of 1,024 allows few connections.
pub(crate) fn raise_open_files_limit() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit { current: Some(choose_open_files_limit(limit)), ..limit };
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        tracing::debug!(target: LOG_TARGET, %error, "cannot raise the limit for open files");
    }
}

fn choose_open_files_limit(limit: Rlimit) -> u64 {
    if let Some(maximum) = limit.maximum {
        return maximum;
    }
    // macOS reports no maximum, although its kernel has one. It either refuses an unlimited number, which leaves 256
    // files, or accepts it, and then clients could take the files that the engine needs.
    limit.current.unwrap_or_default().max(MACOS_OPEN_FILES)
}

/// Turns off transparent huge pages, with which a node would need a third more memory. The feature `no_thp` of the
/// allocator only stops asking for them, and many systems use them anyway.
pub(crate) fn disable_huge_pages() {
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        tracing::debug!(target: LOG_TARGET, %error, "cannot turn off transparent huge pages");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_files_limit_is_finite_without_a_maximum() {
        let choose = |current, maximum| choose_open_files_limit(Rlimit { current, maximum });
        assert_eq!(choose(Some(1024), Some(524_288)), 524_288);
        assert_eq!(choose(Some(256), None), MACOS_OPEN_FILES);
        assert_eq!(choose(None, None), MACOS_OPEN_FILES);
        assert_eq!(choose(Some(30_000), None), 30_000);
    }
}
