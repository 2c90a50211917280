//! Everything that the clients have sent and received. Its times come from a counter that all clients share.

use std::fmt;

use remex_etcd::Status;
use remex_etcd::proto::Event;
use remex_testkit::linearizability::{self, Op, Outcome};

use super::request::{Key, Keys, Request, Response, Write, value_of};

/// The revision of the first write in a new cluster.
pub(super) const FIRST_REVISION: i64 = 2;

#[derive(Clone, Debug, Default)]
pub(super) struct Recording {
    pub(super) calls: Vec<Call>,
    pub(super) watches: Vec<Watch>,
}

#[derive(Clone, Debug)]
pub(super) struct Call {
    pub(super) node: usize,
    pub(super) request: Request,
    pub(super) call_at: u64,
    /// `u64::MAX` if the client did not wait for the result.
    pub(super) return_at: u64,
    pub(super) result: Result<Response, Status>,
}

/// One watch on one stream. A client resumes it with another watch that starts at [`Watch::next_revision`].
#[derive(Clone, Debug)]
pub(super) struct Watch {
    pub(super) node: usize,
    pub(super) keys: Keys,
    pub(super) start: i64,
    pub(super) notifications: Vec<Notification>,
}

#[derive(Clone, Debug)]
pub(super) enum Notification {
    Events(Vec<Event>),
    Progress(i64),
    /// The node has canceled the watch because of a compaction.
    Compacted {
        received_at: u64,
    },
}

impl Recording {
    /// Returns the calls of `Compact` with their revisions.
    pub(super) fn compactions(&self) -> impl DoubleEndedIterator<Item = (i64, &Call)> {
        self.calls.iter().filter_map(|call| match call.request {
            Request::Compact(revision) => Some((revision, call)),
            _ => None,
        })
    }

    /// Returns the calls as operations on single keys, for the linearizability checker.
    pub(super) fn history(&self) -> Vec<linearizability::Event> {
        let mut history = Vec::new();
        for call in &self.calls {
            history.extend(call.operations().into_iter().map(|(key, op, result)| {
                let (client, key, call_at) = (call.node as u64, key.to_owned(), call.call_at);
                let return_at = (result != Outcome::Unknown).then_some(call.return_at);
                linearizability::Event { client, key, op, call_at, return_at, result }
            }));
        }
        history
    }
}

impl fmt::Display for Recording {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.calls.iter().try_for_each(|call| writeln!(formatter, "{call:?}"))?;
        for watch in &self.watches {
            writeln!(formatter, "{watch}")?;
            watch.notifications.iter().try_for_each(|it| writeln!(formatter, "  {it:?}"))?;
        }
        Ok(())
    }
}

impl Call {
    /// Returns the response if it says that the call has created a revision.
    pub(super) fn acknowledged_change(&self) -> Option<&Response> {
        let response = self.result.as_ref().ok().filter(|response| !response.is_refused)?;
        let changes = |(key, value): &Write| value.is_some() || response.record(key).is_some();
        self.request.writes().iter().any(changes).then_some(response)
    }

    /// Clients of etcd take two errors as a proof that nothing was written, so the checks do too.
    pub(super) fn has_unknown_outcome(&self) -> bool {
        let refusals = [Status::NO_LEADER, Status::TOO_MANY_REQUESTS];
        self.result.as_ref().is_err_and(|status| !refusals.contains(status))
    }

    fn operations(&self) -> Vec<(Key, Op, Outcome)> {
        if let (Request::Read(keys) | Request::SerializableRead(keys), Ok(response)) =
            (&self.request, &self.result)
        {
            let read = |key| match response.record(key) {
                Some(it) => Outcome::found(value_of(it), Some(it.mod_revision.cast_unsigned())),
                None => Outcome::Read(None),
            };
            return keys.iter().map(|key| (*key, Op::Get, read(*key))).collect();
        }
        self.request.writes().into_iter().map(|write| self.write_operation(write)).collect()
    }

    fn write_operation(&self, (key, value): Write) -> (Key, Op, Outcome) {
        let (op, refused) = match &self.request {
            Request::Txn { expected, writes } if writes[0].0 == key => {
                (Op::CompareAndSet { expect: expected.clone(), value }, Outcome::Refused)
            }
            _ => (value.map_or(Op::Delete, |value| Op::Put { value }), Outcome::Failed),
        };
        let outcome = match &self.result {
            Ok(response) if response.is_refused => refused,
            Ok(response) => Outcome::Written {
                revision: Some(response.revision.cast_unsigned()),
                existed: Some(response.record(key).is_some()),
            },
            Err(_) if self.has_unknown_outcome() => Outcome::Unknown,
            Err(_) => Outcome::Failed,
        };
        (key, op, outcome)
    }
}

impl Watch {
    pub(super) fn events(&self) -> impl Iterator<Item = &Event> {
        self.notifications.iter().flat_map(Notification::events)
    }

    /// Returns the first revision that neither an event nor a progress notification has covered.
    pub(super) fn next_revision(&self) -> i64 {
        let last = self.notifications.iter().rev().find_map(|notification| match notification {
            Notification::Events(events) => events.last().map(revision_of),
            Notification::Progress(revision) => Some(*revision),
            Notification::Compacted { .. } => None,
        });
        last.map_or(self.start, |revision| revision + 1)
    }
}

impl fmt::Display for Watch {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, keys, start, .. } = self;
        write!(formatter, "the watch of {keys:?} from revision {start} on n{}", node + 1)
    }
}

impl Notification {
    pub(super) fn events(&self) -> &[Event] {
        match self {
            Self::Events(events) => events,
            Self::Progress(_) | Self::Compacted { .. } => &[],
        }
    }
}

pub(super) fn revision_of(event: &Event) -> i64 {
    event.kv.as_ref().unwrap().mod_revision
}
