//! Client sessions. A request of a session is applied only once, even if its retry arrives very
//! late.
//!
//! A session is a lease. Its client numbers its requests, and each request names the first number without a
//! response (Raft thesis, section 6.3). The store keeps the outcomes from this number on. A request with a
//! lower number is refused as too old, and so is every request after the end of the lease.
//!
//! The table `sessions` contains a row for each outcome, with the same value as in the table `requests`. The
//! row without a request number contains the first number: `u8 version = 1, u64 first number`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use remex_engine::{Engine, EngineError, RowSink};
use remex_model::{Encoder, Failure, SessionRequest};

use super::requests::{StoredRequest, StoredResult};
use crate::error::Fatal;
use crate::layers::rows;

/// Maximum number of outcomes that a session keeps. It is part of the log format, because it influences the
/// outcome of commands.
const OUTCOMES_MAX: usize = 1024;

/// If the outcomes of all sessions are larger than this size in bytes, a session keeps only its
/// newest outcome. This limit is also part of the log format.
const BYTES_MAX: usize = 64 << 20;

/// The requests of one session.
#[derive(Debug, Default)]
struct Session {
    /// Requests with a lower number are too old.
    first: u64,
    outcomes: BTreeMap<u64, Arc<StoredRequest>>,
}

/// A row of the table: the session, and the number of a request. `None` stands for the row with the first
/// number.
type RowId = (u64, Option<u64>);

/// The requests of all sessions.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    by_lease: BTreeMap<u64, Session>,
    /// Size of all outcomes.
    bytes: usize,
    /// Rows that have changed since the last call of [`Sessions::take_unwritten`].
    unwritten: BTreeSet<RowId>,
}

impl Sessions {
    /// Reads all sessions when the store is opened.
    pub(crate) fn read(engine: &impl Engine) -> Result<Self, Fatal> {
        let mut sessions = Self::default();
        for row in rows::scan(engine, rows::SESSIONS..=rows::SESSIONS) {
            let (key, value) = row?;
            sessions.read_row(&key, value)?;
        }
        sessions.unwritten.clear();
        Ok(sessions)
    }

    pub(crate) fn read_row(&mut self, key: &[u8], value: Bytes) -> Result<(), Fatal> {
        match parse_session_key(key)? {
            (lease, None) => {
                let first = rows::decode_value("sessions", value, |row| row.u64("first request"))?;
                self.by_lease.entry(lease).or_default().first = first;
            }
            (lease, Some(number)) => self.insert(lease, number, StoredRequest::decode(value)?),
        }
        Ok(())
    }

    /// Returns the stored result of a request.
    pub(crate) fn find(&self, request: &SessionRequest, fingerprint: u64) -> Option<StoredResult> {
        let session = self.by_lease.get(&request.lease)?;
        if request.number < session.first {
            return Some(StoredResult::Failed(Failure::RequestTooOld(*request)));
        }
        session.outcomes.get(&request.number).map(|stored| stored.result(fingerprint))
    }

    /// Stores the result of a request, and removes the results that the client no longer needs.
    pub(crate) fn store(&mut self, request: &SessionRequest, stored: StoredRequest) {
        self.insert(request.lease, request.number, stored);
        let Self { by_lease, bytes, unwritten } = self;
        let session = by_lease.get_mut(&request.lease).expect("the session was inserted");
        let mut first = session.first.max(request.first_open.min(request.number));
        while let Some(entry) = session.outcomes.first_entry() {
            let number = *entry.key();
            let is_needed = number >= first;
            let has_space = session.outcomes.len() <= OUTCOMES_MAX && *bytes <= BYTES_MAX;
            if is_needed && (has_space || session.outcomes.len() == 1) {
                break;
            }
            first = first.max(number + 1);
            if let Some(removed) = session.outcomes.remove(&number) {
                *bytes -= removed.bytes();
            }
            unwritten.insert((request.lease, Some(number)));
        }
        assert!(session.outcomes.len() <= OUTCOMES_MAX, "a session stays within its limit");
        assert!(
            session.outcomes.keys().next().is_none_or(|&number| number >= first),
            "a session keeps no outcome of a request that is too old"
        );
        if first > session.first {
            session.first = first;
            unwritten.insert((request.lease, None));
        }
    }

    fn insert(&mut self, lease: u64, number: u64, stored: StoredRequest) {
        self.bytes += stored.bytes();
        let session = self.by_lease.entry(lease).or_default();
        if let Some(replaced) = session.outcomes.insert(number, Arc::new(stored)) {
            self.bytes -= replaced.bytes();
        }
        self.unwritten.insert((lease, Some(number)));
    }

    /// Removes the session of an ended lease.
    pub(crate) fn remove(&mut self, lease: u64) {
        let Some(session) = self.by_lease.remove(&lease) else { return };
        self.unwritten.insert((lease, None));
        for (number, stored) in session.outcomes {
            self.bytes -= stored.bytes();
            self.unwritten.insert((lease, Some(number)));
        }
        assert!(!self.by_lease.is_empty() || self.bytes == 0, "only sessions have outcomes");
    }

    /// Returns the rows that have changed since the last call.
    pub(super) fn take_unwritten(&mut self) -> SessionRows {
        let outcomes = self.by_lease.values().flat_map(|session| session.outcomes.values());
        debug_assert_eq!(
            self.bytes,
            outcomes.map(|stored| stored.bytes()).sum::<usize>(),
            "the size matches the stored outcomes"
        );
        let changed = std::mem::take(&mut self.unwritten).into_iter();
        SessionRows(changed.map(|id| (id, self.row(id))).collect())
    }

    fn row(&self, (lease, request): RowId) -> Option<SessionRow> {
        let session = self.by_lease.get(&lease)?;
        Some(match request {
            None => SessionRow::First(session.first),
            Some(number) => SessionRow::Outcome(Arc::clone(session.outcomes.get(&number)?)),
        })
    }
}

#[derive(Debug)]
enum SessionRow {
    First(u64),
    Outcome(Arc<StoredRequest>),
}

/// The rows that a flush must write. `None` deletes the row.
#[derive(Debug)]
pub(super) struct SessionRows(Vec<(RowId, Option<SessionRow>)>);

impl SessionRows {
    pub(super) fn fill(&self, sink: &mut dyn RowSink) -> Result<(), EngineError> {
        let encode = |row: &SessionRow, encoder: &mut Encoder<'_>| match row {
            SessionRow::First(first) => encoder.u64(*first),
            SessionRow::Outcome(stored) => stored.encode(encoder),
        };
        rows::fill(self.0.iter().map(|(id, row)| (session_key(*id), row.as_ref())), encode, sink)
    }
}

fn session_key((lease, request): RowId) -> Vec<u8> {
    let mut key = rows::numbered_key(rows::SESSIONS, lease).to_vec();
    key.extend(request.into_iter().flat_map(u64::to_be_bytes));
    key
}

fn parse_session_key(row: &[u8]) -> Result<RowId, Fatal> {
    let (lease, request) = row.split_at_checked(9).ok_or_else(|| rows::bad_key("sessions"))?;
    let lease = rows::number(lease).ok_or_else(|| rows::bad_key("sessions"))?;
    match request {
        [] => Ok((lease, None)),
        request => match request.try_into() {
            Ok(number) => Ok((lease, Some(u64::from_be_bytes(number)))),
            Err(_) => Err(rows::bad_key("sessions")),
        },
    }
}
