//! Records the requests of several clients, for the linearizability check.
//!
//! A request is recorded with an unknown outcome when it starts, and updated when its response
//! arrives. So the record stays correct if the client exits or times out.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use anyhow::Context;

use crate::linearizability::{Event, Op, Outcome};

/// A history of client requests. Its times are nanoseconds since its creation.
#[derive(Debug)]
pub struct History {
    created: Instant,
    events: Mutex<Vec<Event>>,
}

/// A recorded request that has no response yet. If the value is dropped, the outcome stays unknown.
#[derive(Debug)]
#[must_use = "the outcome of the operation stays unknown"]
pub struct Pending {
    position: usize,
}

impl Default for History {
    fn default() -> Self {
        Self::new()
    }
}

impl History {
    /// Creates an empty history.
    pub fn new() -> Self {
        Self { created: Instant::now(), events: Mutex::default() }
    }

    /// Records the start of a request. Must be called before the request is sent.
    pub fn begin(&self, client: u64, key: impl Into<String>, op: Op) -> Pending {
        let key = key.into();
        let mut events = self.lock();
        let position = events.len();
        let (call_at, result) = (self.now(), Outcome::Unknown);
        events.push(Event { client, key, op, call_at, return_at: None, result });
        Pending { position }
    }

    /// Records the response to a request. Must be called after the response has arrived.
    pub fn end(&self, pending: Pending, result: Outcome) {
        let mut events = self.lock();
        let return_at = self.now();
        let event = &mut events[pending.position];
        event.return_at = Some(return_at);
        event.result = result;
    }

    /// Returns all recorded requests in the order of their start.
    pub fn events(&self) -> Vec<Event> {
        self.lock().clone()
    }

    /// Writes the history to a file with one JSON object per line.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn write_ndjson(&self, path: &Path) -> anyhow::Result<()> {
        let context = || format!("writing the history {}", path.display());
        let mut file = BufWriter::new(File::create(path).with_context(context)?);
        for event in self.events() {
            serde_json::to_writer(&mut file, &event).with_context(context)?;
            file.write_all(b"\n").with_context(context)?;
        }
        file.flush().with_context(context)
    }

    fn now(&self) -> u64 {
        u64::try_from(self.created.elapsed().as_nanos()).expect("no test runs for 500 years")
    }

    /// A panic in another thread cannot damage the list, because each change is a single step.
    fn lock(&self) -> MutexGuard<'_, Vec<Event>> {
        self.events.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_file_has_one_event_per_line() {
        let history = History::new();
        let put = history.begin(1, "k", Op::Put { value: "a\n\"b\"".to_owned() });
        let get = history.begin(2, "k", Op::Get);
        history.end(put, Outcome::written(2));
        history.end(get, Outcome::found("a\n\"b\"", Some(2)));
        let cas = Op::CompareAndSet { expect: None, value: None };
        let _lost = history.begin(3, "k", cas);
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("history.ndjson");
        history.write_ndjson(&path).unwrap();
        let text = std::fs::read_to_string(&path).unwrap();
        let events: Vec<Event> =
            text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert_eq!(events, history.events());
        assert_eq!(events[2].result, Outcome::Unknown);
        assert_eq!(events[2].return_at, None);
        assert!(events[0].call_at <= events[1].call_at);
        assert!(events[0].return_at <= events[1].return_at);
    }
}
