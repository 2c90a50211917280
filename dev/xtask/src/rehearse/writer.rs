//! A client that writes keys during the whole test of `cargo xtask rehearse`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};

use super::cluster::NAMESPACE;
use super::pod::Image;

const PAUSE: Duration = Duration::from_millis(50);

#[derive(Debug, Default)]
pub(super) struct WriteResults {
    /// Keys of the acknowledged writes.
    pub(super) acknowledged: Vec<String>,
    /// Error messages of the failed writes.
    pub(super) failed: Vec<String>,
    /// Duration of the longest write, including its retries.
    pub(super) longest: Duration,
}

/// Writes one key after another until it is stopped.
#[derive(Debug)]
pub(super) struct Writer {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<anyhow::Result<WriteResults>>,
}

impl Writer {
    /// Starts the client. All keys that it writes start with `prefix`.
    pub(super) fn start(image: Arc<Image>, service: &str, prefix: &str) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let (stopped, prefix) = (Arc::clone(&stop), prefix.to_owned());
        let url = format!("http://{service}.{NAMESPACE}:7480");
        let thread = thread::spawn(move || {
            let mut written = WriteResults::default();
            while !stopped.load(Ordering::Relaxed) {
                let key = format!("{prefix}/{}", written.acknowledged.len() + written.failed.len());
                let begun = Instant::now();
                let output =
                    image.run_client(&["put", &key, "x", "-e", &url, "--timeout", "20s"])?;
                written.longest = written.longest.max(begun.elapsed());
                if output.status.success() {
                    written.acknowledged.push(key);
                } else {
                    let said = String::from_utf8_lossy(&output.stderr);
                    written.failed.push(format!("{:?}: {}", output.status.code(), said.trim()));
                }
                thread::sleep(PAUSE);
            }
            Ok(written)
        });
        Self { stop, thread }
    }

    /// Stops the client and returns the results of all writes.
    pub(super) fn stop(self) -> anyhow::Result<WriteResults> {
        self.stop.store(true, Ordering::Relaxed);
        match self.thread.join() {
            Ok(written) => written.context("writing"),
            Err(_) => bail!("the writer panicked"),
        }
    }
}
