//! Writes the log lines in a separate thread.
//!
//! Writing to standard error can block forever, for example if it is a pipe and its reader has
//! stopped. A blocked write must not stop the threads of the node. So these threads add their lines
//! to a queue of limited size. While the queue is full, new lines are dropped and counted.

use std::io::{self, Write};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use tracing_subscriber::fmt::MakeWriter;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::log_queue";

/// Maximum size of the lines that wait to be written.
const QUEUE_BYTES_MAX: usize = 256 * 1024;

/// Longest time that a stopping process waits until its last log lines are written.
const FLUSH_MAX: Duration = Duration::from_secs(1);

/// The lines that are not written yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogQueue(Arc<(Mutex<Waiting>, Condvar)>);

#[derive(Debug, Default)]
struct Waiting {
    text: Vec<u8>,
    dropped_lines: u64,
    /// Whether the thread is writing lines that it has removed from `text`.
    is_writing: bool,
}

impl LogQueue {
    /// Starts the thread that writes the lines to `output`.
    pub(crate) fn start(output: impl Write + Send + 'static) -> io::Result<Self> {
        let queue = Self::default();
        let lines = queue.clone();
        thread::Builder::new().name("remex-log".to_owned()).spawn(move || lines.run(output))?;
        Ok(queue)
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.0.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn run(&self, mut output: impl Write) {
        let changed = &self.0.1;
        loop {
            let is_idle = |waiting: &mut Waiting| waiting.text.is_empty();
            let mut waiting =
                changed.wait_while(self.lock(), is_idle).unwrap_or_else(PoisonError::into_inner);
            let text = std::mem::take(&mut waiting.text);
            let dropped_lines = std::mem::take(&mut waiting.dropped_lines);
            waiting.is_writing = true;
            drop(waiting);
            // A node keeps running after its terminal was closed. Then nothing can be written any more.
            drop(output.write_all(&text));
            if dropped_lines > 0 {
                tracing::warn!(
                    target: LOG_TARGET,
                    lines = dropped_lines,
                    "dropped log lines, because standard error was blocked"
                );
            }
            self.lock().is_writing = false;
            changed.notify_all();
        }
    }

    /// Waits until all lines are written. Returns false if the output is blocked.
    pub(crate) fn flush(&self) -> bool {
        let is_busy = |waiting: &mut Waiting| waiting.is_writing || !waiting.text.is_empty();
        let flushed = self.0.1.wait_timeout_while(self.lock(), FLUSH_MAX, is_busy);
        !flushed.unwrap_or_else(PoisonError::into_inner).1.timed_out()
    }
}

/// The subscriber calls `write` once for each log line.
impl Write for &LogQueue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut waiting = self.lock();
        if waiting.text.len() + line.len() > QUEUE_BYTES_MAX {
            waiting.dropped_lines += 1;
        } else {
            waiting.text.extend_from_slice(line);
            self.0.1.notify_all();
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<'a> MakeWriter<'a> for LogQueue {
    type Writer = &'a Self;

    fn make_writer(&'a self) -> &'a Self {
        self
    }
}

#[cfg(test)]
mod tests {
    use std::io::{PipeReader, Read, pipe};

    use super::*;

    /// Returns a queue that writes its lines to a pipe.
    fn queue() -> (LogQueue, PipeReader) {
        let (reader, writer) = pipe().unwrap();
        (LogQueue::start(writer).unwrap(), reader)
    }

    #[test]
    fn flushed_lines_are_in_the_output() {
        let (queue, mut reader) = queue();
        for line in ["a\n", "b\n"] {
            (&queue).write_all(line.as_bytes()).unwrap();
        }
        assert!(queue.flush());
        let mut written = [0; 4];
        reader.read_exact(&mut written).unwrap();
        assert_eq!(&written, b"a\nb\n");
    }

    #[test]
    fn blocked_output_does_not_block_writers() {
        let (queue, mut reader) = queue();
        while queue.lock().dropped_lines == 0 {
            (&queue).write_all(&[b'x'; 1000]).unwrap();
        }
        assert!(queue.lock().text.len() <= QUEUE_BYTES_MAX);
        thread::spawn(move || io::copy(&mut reader, &mut io::sink()));
        while !queue.flush() {}
        assert_eq!(queue.lock().dropped_lines, 0);
    }
}
