//! The threads and resource limits of the process.

use tokio::runtime::{Builder, Runtime};

use crate::terminal::exit::{Exit, Failure};

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::commands";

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
    builder.build().map_err(|error| {
        Failure::new(Exit::Failure, format!("cannot start the threads of this program: {error}"))
    })
}

/// Raises the limit for open files to the highest allowed value. The usual limit of 1,024 allows few connections.
pub(crate) fn raise_open_files_limit() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let maximum = getrlimit(Resource::Nofile).maximum;
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
        tracing::debug!(target: LOG_TARGET, %error, "cannot raise the limit for open files");
    }
}

/// Turns off transparent huge pages, with which a node would need a third more memory. The feature `no_thp` of the
/// allocator only stops asking for them, and many systems use them anyway.
pub(crate) fn disable_huge_pages() {
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        tracing::debug!(target: LOG_TARGET, %error, "cannot turn off transparent huge pages");
    }
}
