//! Serves requests to etcd's JSON gateway from the state machine.

use std::sync::Arc;

use remex_engine::MemoryEngine;
use remex_model::{BatchTime, ClusterVersion, Command, Limits, Outcome, Term};
use remex_state::{Options, ReadError, State};
use serde_json::Value as Json;

use super::convert::{self, Refused, header, message, number, text};
use crate::batch_at;

pub(crate) struct Remex {
    state: State<MemoryEngine>,
    time_ms: u64,
}

impl Remex {
    pub(crate) fn new() -> Self {
        let state = State::open(Arc::new(MemoryEngine::new()), Options::default(), None);
        let mut remex = Self { state: state.unwrap(), time_ms: 1 };
        remex.apply(&[]);
        remex
    }

    pub(crate) fn request(&mut self, path: &str, body: &Json) -> Result<Json, Refused> {
        match path {
            "kv/range" => self.range(body),
            "lease/timetolive" => Ok(self.time_to_live(number(body, "ID"))),
            "lease/leases" => {
                let leases = self.state.leases().map(|it| message([("ID", text(it.lease))]));
                Ok(message([header(self.state.revision()), ("leases", leases.collect())]))
            }
            _ => {
                let command = convert::command(path, body)?;
                let admitted = Limits::default().admit_command(&command);
                admitted.map_err(|error| convert::text_of_error(&error))?;
                let outcome = self.apply(&[command]).pop().expect("each command has an outcome");
                convert::response(path, body, outcome)
            }
        }
    }

    /// Lets this time pass for all leases.
    pub(crate) fn pass(&mut self, time_ms: u64) {
        self.time_ms += time_ms;
        self.apply(&[]);
    }

    fn apply(&mut self, commands: &[Command]) -> Vec<Outcome> {
        let time = BatchTime { wall_ms: self.time_ms, steady_ms: self.time_ms };
        let payload = batch_at(ClusterVersion::LEASES, time, commands);
        let applied = self.state.apply(self.state.applied().next(), Term(1), payload).unwrap();
        applied.outcomes.into_iter().map(|(_, outcome)| outcome).collect()
    }

    fn range(&self, body: &Json) -> Result<Json, Refused> {
        match self.state.list(&convert::list(body)?) {
            Ok(page) => Ok(convert::page(body, page, self.state.revision())),
            Err(ReadError::Future { .. }) => Err("mvcc: required revision is a future revision"),
            Err(error) => panic!("{error}"),
        }
    }

    fn time_to_live(&self, lease: u64) -> Json {
        let granted_ms = self.state.lease(lease).map_or(0, |lease| lease.ttl_ms);
        let keys = self.state.first_lease_keys(lease, usize::MAX).unwrap();
        message([
            header(self.state.revision()),
            ("ID", text(lease)),
            ("grantedTTL", text(granted_ms / 1000)),
            ("keys", keys.iter().map(|key| convert::encode(key)).collect()),
        ])
    }
}
