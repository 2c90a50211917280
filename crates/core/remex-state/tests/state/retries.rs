//! The outcomes that the model returns for retried requests.

use std::collections::{BTreeMap, VecDeque};

use remex_model::{Command, Failure, OperationResult, Outcome, RequestKey, Revision, WriteResult};

/// The revision before a range delete, and the number of deleted keys.
pub(crate) type Progress = (Revision, u64);

/// A request with an idempotency key.
struct Stored {
    request: Command,
    outcome: Outcome,
    /// Set if the request is a range delete with remaining steps.
    progress: Option<Progress>,
}

/// What the store knows about a request.
pub(crate) enum Known {
    Outcome(Outcome),
    Deleting(Progress),
}

pub(crate) struct Retries {
    keys_max: usize,
    texts: VecDeque<Stored>,
    /// For each session: the first number that is not too old, and the requests by their numbers.
    sessions: BTreeMap<u64, (u64, BTreeMap<u64, Stored>)>,
}

impl Retries {
    pub(crate) fn new(keys_max: usize) -> Self {
        Self { keys_max, texts: VecDeque::new(), sessions: BTreeMap::new() }
    }

    /// Ends the sessions without a lease, and starts a session for each other lease.
    pub(crate) fn update_sessions<T>(&mut self, leases: &BTreeMap<u64, T>) {
        self.sessions.retain(|lease, _| leases.contains_key(lease));
        for lease in leases.keys() {
            self.sessions.entry(*lease).or_default();
        }
    }

    /// Returns what is known about a request.
    pub(crate) fn find(&self, request: &Command, revision: Revision) -> Option<Known> {
        let failed = |failure| Some(Known::Outcome(Outcome::Failed { revision, failure }));
        let known = match request.request_key.as_ref()? {
            RequestKey::Text(_) => {
                let mut texts = self.texts.iter().rev();
                texts.find(|stored| stored.request.request_key == request.request_key)?
            }
            RequestKey::Session(session) => match self.sessions.get(&session.lease) {
                None => return failed(Failure::SessionEnded(session.lease)),
                Some((first, _)) if session.number < *first => {
                    return failed(Failure::RequestTooOld(*session));
                }
                Some((_, requests)) => requests.get(&session.number)?,
            },
        };
        Some(match known.progress {
            _ if known.request != *request => Known::Outcome(Outcome::KeyReused { revision }),
            Some(progress) => Known::Deleting(progress),
            None => Known::Outcome(known.outcome.clone()),
        })
    }

    pub(crate) fn store(
        &mut self,
        request: Command,
        outcome: &Outcome,
        progress: Option<Progress>,
    ) {
        let Some(key) = request.request_key.clone() else { return };
        let stored = Stored { request, outcome: as_repeated(outcome.clone()), progress };
        match key {
            RequestKey::Text(_) => {
                self.texts.push_back(stored);
                let excess = self.texts.len().saturating_sub(self.keys_max);
                self.texts.drain(..excess);
            }
            RequestKey::Session(session) => {
                // The request itself may have ended its session.
                let Some((first, requests)) = self.sessions.get_mut(&session.lease) else { return };
                requests.insert(session.number, stored);
                *first = (*first).max(session.first_open.min(session.number));
            }
        }
    }
}

/// Returns the outcome for a retry of the same request.
fn as_repeated(mut outcome: Outcome) -> Outcome {
    if let Outcome::Written(written) = &mut outcome {
        written.repeated = true;
        written.results.iter_mut().for_each(forget_records);
    }
    outcome
}

fn forget_records(result: &mut WriteResult) {
    match result {
        WriteResult::Put { previous, .. } | WriteResult::Deleted { previous, .. } => {
            *previous = None;
        }
        WriteResult::Lease { .. } | WriteResult::Set => {}
        WriteResult::Transaction(inner) => inner.results.iter_mut().for_each(|it| match it {
            OperationResult::Write(result) => forget_records(result),
            OperationResult::Read(page) => *page = None,
        }),
    }
}
