//! Gives a node of [`remex_daemon`] what only the program has: threads, signals, the log and the terminal.
//!
//! `remex serve` and `remex as` call [`run`]. This module imports no command.

mod announce;
pub(crate) mod logs;

use std::future;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;

use remex_daemon::etcd::EtcdSettings;
use remex_daemon::settings::{self, Flags, Layers, LogFormat, Server};
use remex_daemon::{LOG_TARGET, Process, Resources, Serving, foreign_files};
use remex_migrate::adopt::Adoption;
use remex_tls::NodeTls;
use tokio::runtime::Builder;
use tokio::task::JoinSet;

use self::announce::announce;
use self::logs::Logs;
use crate::options::{Globals, etcd_source};
use crate::stop::{Input, Stop};
use crate::terminal::exit::Failure;
use crate::terminal::output;
use crate::version::DEBUG_BUILD_REMEDY;
use crate::{runtime, s3};

/// Maximum number of threads for requests, if `--worker-threads` is not given.
const WORKER_THREADS_MAX: usize = 4;
/// Number of further threads that a node needs: for Raft, its log, background work, and a few reads.
const NODE_THREADS: usize = 12;

/// Options for running a node with the command line of `remex serve`, or with that of another store
/// (`remex as`).
#[derive(Default)]
pub(crate) struct RunOptions {
    /// The settings file.
    pub(crate) config: Option<PathBuf>,
    pub(crate) input: Input,
    /// Lines that the node prints before it starts.
    pub(crate) notes: Vec<String>,
    /// Text to print when the node has started, instead of the banner of `remex serve`.
    pub(crate) greeting: Option<String>,
    /// A task that runs while the node serves requests. If the task fails, the node stops.
    pub(crate) background: Option<Background>,
    pub(crate) etcd: Option<EtcdSettings>,
    pub(crate) adoption: Option<Adoption>,
}

type Background = Pin<Box<dyn Future<Output = Result<(), Failure>> + Send>>;

/// Runs a node until a request to stop.
pub(crate) fn run(flags: Flags, mut options: RunOptions, globals: &Globals) -> Result<(), Failure> {
    let (layers, mut server) = settings::read(flags, options.config.as_deref())
        .inspect_err(|_| options.notes.iter().for_each(|line| output::note(line)))?;
    if let Some(etcd) = options.etcd.take() {
        server.add_etcd(etcd);
    }
    let color = output::is_colored(globals.color);
    let (logs, log_queue) = Logs::start(&server.log_level, server.log_format, color)
        .map_err(|error| runtime::no_thread(&error))?;
    let result = run_server(&layers, &server, logs, options, globals.quiet);
    // If standard error is blocked, printing the failure would block the exit.
    match log_queue.flush() {
        true => result,
        false => result.map_err(|failure| Failure::silent(failure.exit)),
    }
}

fn run_server(
    layers: &Layers,
    server: &Server,
    logs: Logs,
    options: RunOptions,
    quiet: bool,
) -> Result<(), Failure> {
    let format = server.log_format;
    for line in &options.notes {
        match format {
            LogFormat::Text => output::note(line),
            LogFormat::Json | LogFormat::EtcdJson => tracing::info!(target: LOG_TARGET, "{line}"),
        }
    }
    for warning in layers.warnings() {
        tracing::warn!(target: LOG_TARGET, "{warning}");
    }
    foreign_files::check_server(server, layers, options.adoption.as_ref())
        .map_err(|failure| logged(failure.into(), format))?;
    runtime::raise_open_files_limit();
    runtime::disable_huge_pages();
    let workers = server.worker_threads.unwrap_or_else(|| {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        // One CPU core is left for the thread that runs Raft.
        cores.saturating_sub(1).clamp(1, WORKER_THREADS_MAX)
    });
    runtime::log_memory_limit();
    runtime::check_threads(workers + NODE_THREADS).map_err(|failure| logged(failure, format))?;
    let mut builder = Builder::new_multi_thread();
    // Before a worker sleeps, it lets other threads run, so that it wakes up once for several requests.
    builder.worker_threads(workers).on_thread_park(std::thread::yield_now).enable_all();
    let runtime = runtime::build(&mut builder)?;
    let result = runtime.block_on(serve(server, Arc::new(logs), options, quiet));
    runtime.shutdown_background();
    result.map_err(|failure| logged(failure, format))
}

/// With JSON logs, logs the failure instead of printing it, so that every line is a JSON object.
fn logged(failure: Failure, format: LogFormat) -> Failure {
    if format == LogFormat::Text {
        return failure;
    }
    if !failure.message.is_empty() {
        tracing::error!(target: LOG_TARGET, exit_code = failure.exit.code(), "{}", failure.message);
    }
    Failure::silent(failure.exit)
}

async fn serve(
    server: &Server,
    logs: Arc<Logs>,
    options: RunOptions,
    quiet: bool,
) -> Result<(), Failure> {
    let mut program = Program {
        stop: Stop::listen(options.input)?,
        quiet,
        greeting: options.greeting,
        background: options.background,
        background_result: Ok(()),
    };
    let mirrored = match &server.mirror {
        Some(mirror) => Some(etcd_source::open(&mirror.access, &mirror.urls).await?),
        None => None,
    };
    let resources =
        Resources { adoption: options.adoption, mirrored, logs, open_object_storage: s3::open };
    remex_daemon::serve(server, resources, &mut program).await?;
    program.background_result
}

/// The signals and the standard output of this program, for its node.
struct Program {
    stop: Stop,
    quiet: bool,
    greeting: Option<String>,
    background: Option<Background>,
    /// A failure is reported only after the node has stopped.
    background_result: Result<(), Failure>,
}

impl Process for Program {
    async fn stop_requested(&mut self) {
        self.stop.requested().await;
    }

    fn reload_on_hangup(&mut self, certificates: Option<Arc<NodeTls>>) {
        self.stop.certificates = certificates;
    }

    async fn while_serving(&mut self, serving: Serving<'_>) {
        let mut announcing = JoinSet::new();
        match &self.greeting {
            _ if self.quiet => {}
            // Printing fails only if the parent process has closed standard output.
            Some(greeting) => drop(output::write(greeting.as_bytes())),
            None => announce(&mut announcing, serving),
        }
        if cfg!(debug_assertions) {
            tracing::info!(target: LOG_TARGET, "this is a slow debug build; {DEBUG_BUILD_REMEDY}");
        }
        let background = self.background.take().unwrap_or_else(|| Box::pin(future::pending()));
        tokio::select! {
            () = self.stop.requested() => {}
            Err(failure) = background => self.background_result = Err(failure),
        }
    }
}
