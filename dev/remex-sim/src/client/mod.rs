//! Simulated clients read and write a few keys through any node and record the history of their
//! operations.
//!
//! A client runs one operation at a time. If a request certainly had no effect, the client retries
//! it through another node. If a write may have been applied, the client retries it only with a
//! request key or in a session. Every write has a unique value, so that the history check can tell
//! writes apart.

mod administration;
mod deletion;
mod generate;
mod lease;
mod op_kind;
mod request;
mod response;
mod session;
mod transaction;
mod users;

pub(crate) use self::op_kind::OpKind;
pub(crate) use self::request::{ClientRequest, ClientResponse, RequestId};
pub(crate) use self::users::origin;

use std::collections::BTreeMap;
use std::sync::Arc;

use remex_command::{Proposal, Revision, SessionRequest};
use remex_testkit::linearizability::{Event, Op as KeyOp, Outcome};

use self::deletion::Deletion;
use self::lease::HeldLease;
use crate::environment::{Environment, SimEvent};
use crate::rng::Rng;
use crate::violation::CheckResult;

/// Prefixes of the keys that clients watch, and for which they limit the history.
pub(crate) const PREFIXES: [&str; 5] = ["", "key-", "key-0", "txn/", "txn/a"];

const ATTEMPTS_MAX: u32 = 6;

#[derive(Debug)]
enum ClientKind {
    /// Writes and reads random keys while the faults last.
    Load,
    /// Sends all kinds of operations with the credentials of users while the faults last.
    User,
    /// Holds a lease while the faults last.
    LeaseHolder(Option<HeldLease>),
    /// Writes through one node and then reads every key, to check that the node serves requests.
    Probe { node: usize, writes_left: usize, keys_left: usize },
}

#[derive(Debug)]
struct Operation {
    call_at: u64,
    /// Keys and the operation for each key. A batch has several.
    ops: Vec<(String, KeyOp)>,
    request: ClientRequest,
    attempts: u32,
    may_be_applied: bool,
    has_request_key: bool,
}

impl Operation {
    fn write(ops: Vec<(String, KeyOp)>, proposal: Proposal, env: &Environment) -> Self {
        let has_request_key = proposal.request_key.is_some();
        let (call_at, request) = (env.now_us, ClientRequest::Write(Arc::new(proposal)));
        Self { call_at, ops, request, attempts: 0, may_be_applied: false, has_request_key }
    }
}

/// The value and revision of a key that a client last saw.
type KnownValue = Option<(String, Revision)>;

#[derive(Debug)]
pub(crate) struct Client {
    number: usize,
    rng: Rng,
    kind: ClientKind,
    current: Option<Operation>,
    attempt: u64,
    known_values: BTreeMap<String, KnownValue>,
    values: u64,
    /// The last request in the session of the client.
    session: Option<SessionRequest>,
    deletion: Deletion,
    /// Time limit for one operation. A slower response violates an invariant.
    limit_us: u64,
    history: Vec<Event>,
}

impl Client {
    pub(crate) fn load(number: usize, rng: Rng) -> Self {
        Self {
            number,
            rng,
            kind: ClientKind::Load,
            current: None,
            attempt: 0,
            known_values: BTreeMap::new(),
            values: 0,
            session: None,
            deletion: Deletion::default(),
            limit_us: u64::MAX,
            history: Vec::new(),
        }
    }

    pub(crate) fn lease_holder(number: usize, rng: Rng) -> Self {
        Self { kind: ClientKind::LeaseHolder(None), ..Self::load(number, rng) }
    }

    pub(crate) fn user(number: usize, rng: Rng) -> Self {
        Self { kind: ClientKind::User, ..Self::load(number, rng) }
    }

    pub(crate) fn probe(
        number: usize,
        rng: Rng,
        node: usize,
        (writes_left, keys_left): (usize, usize),
        limit_us: u64,
    ) -> Self {
        let kind = ClientKind::Probe { node, writes_left, keys_left };
        Self { kind, limit_us, ..Self::load(number, rng) }
    }

    /// Returns the node that this client tests. `None` if the client only sends random requests.
    pub(crate) fn probed_node(&self) -> Option<usize> {
        match self.kind {
            ClientKind::Load | ClientKind::User | ClientKind::LeaseHolder(_) => None,
            ClientKind::Probe { node, .. } => Some(node),
        }
    }

    /// Whether the simulated client waits for a response, or must send more requests to the node
    /// that it tests.
    pub(crate) fn is_waiting(&self) -> bool {
        match self.kind {
            ClientKind::Load | ClientKind::User | ClientKind::LeaseHolder(_) => {
                self.current.is_some()
            }
            ClientKind::Probe { writes_left, keys_left, .. } => writes_left + keys_left > 0,
        }
    }

    /// Returns the history. An unfinished operation has an unknown outcome.
    pub(crate) fn finish(mut self) -> Vec<Event> {
        if let Some(operation) = self.current.take() {
            self.record(operation, None, |_| Outcome::Unknown);
        }
        self.history
    }

    /// Starts the next operation if the client is idle.
    pub(crate) fn start_next(&mut self, env: &mut Environment) {
        if self.current.is_some() || (env.faults_ended && !self.is_waiting()) {
            return;
        }
        let mut operation = self.generate_operation(env);
        self.maybe_send_late_copy(&mut operation, env);
        self.current = Some(operation);
        self.send(env);
    }

    fn send(&mut self, env: &mut Environment) {
        let node = match self.kind {
            ClientKind::Load | ClientKind::User | ClientKind::LeaseHolder(_) => {
                let machines = env.node_ids.occupied();
                machines[self.rng.below(machines.len())]
            }
            ClientKind::Probe { node, .. } => node,
        };
        let operation = self.current.as_mut().expect("the client has an operation");
        operation.attempts += 1;
        self.attempt += 1;
        let request_id = RequestId { client: self.number, attempt: self.attempt };
        if let Some(delay) = env.network.client_delay() {
            let request = operation.request.clone();
            env.after(delay, SimEvent::Request { request_id, node, request });
        }
        let timeout_us = micros(env.settings.client_timeout);
        let timeout = self.rng.between(timeout_us / 2, timeout_us * 2);
        env.after(timeout, SimEvent::RequestTimeout(request_id));
    }

    /// Handles the response of a node, or a timeout if `response` is `None`.
    pub(crate) fn handle_response(
        &mut self,
        request_id: RequestId,
        response: Option<ClientResponse>,
        env: &mut Environment,
    ) -> CheckResult {
        if request_id.attempt != self.attempt || self.current.is_none() {
            return Ok(());
        }
        self.check_time(env.now_us)?;
        match response {
            Some(ClientResponse::Written(receipt)) => match self.kind {
                ClientKind::LeaseHolder(_) => self.complete_lease_write(&receipt, env),
                ClientKind::Load | ClientKind::User | ClientKind::Probe { .. } => {
                    self.complete_write(&receipt, env)
                }
            },
            Some(ClientResponse::Read(found)) => self.complete_read(found, env),
            Some(ClientResponse::NotApplied) => {
                self.retry_or_finish(env);
                Ok(())
            }
            Some(ClientResponse::Unknown) | None => {
                let operation = self.current.as_mut().expect("the operation was checked above");
                operation.may_be_applied |= matches!(operation.request, ClientRequest::Write(_));
                self.retry_or_finish(env);
                Ok(())
            }
        }
    }

    /// Checks the time limit of the current operation.
    fn check_time(&self, now_us: u64) -> CheckResult {
        let Some(operation) = &self.current else { return Ok(()) };
        let (taken_us, limit_us) = (now_us - operation.call_at, self.limit_us);
        ensure!(
            taken_us <= limit_us,
            "response_time",
            "an operation took {taken_us} us, but the limit is {limit_us} us: {operation:?}"
        );
        Ok(())
    }

    /// Retries the operation if that is safe. Otherwise records its outcome.
    fn retry_or_finish(&mut self, env: &mut Environment) {
        let operation = self.current.as_ref().expect("the client has an operation");
        let safe = !operation.may_be_applied || operation.has_request_key;
        if safe && operation.attempts < ATTEMPTS_MAX {
            env.coverage.requests_retried += u64::from(operation.may_be_applied);
            self.send(env);
            return;
        }
        self.give_up(env);
    }

    /// Ends the current operation without a result.
    fn give_up(&mut self, env: &mut Environment) {
        let operation = self.current.take().expect("the client has an operation");
        if let ClientKind::LeaseHolder(lease) = &mut self.kind {
            // The cluster may never have granted the lease.
            *lease = None;
        }
        let now_us = env.now_us;
        match operation.may_be_applied {
            true => {
                env.coverage.unknown += 1;
                self.record(operation, None, |_| Outcome::Unknown);
            }
            false => {
                env.coverage.not_applied += 1;
                self.record(operation, Some(now_us), |_| Outcome::Failed);
            }
        }
        self.schedule_next(env);
    }

    /// Adds an operation to the history.
    fn record(
        &mut self,
        operation: Operation,
        return_at: Option<u64>,
        result: impl Fn(usize) -> Outcome,
    ) {
        let (client, call_at) = (self.number as u64, operation.call_at);
        for (position, (key, op)) in operation.ops.into_iter().enumerate() {
            let result = result(position);
            self.history.push(Event { client, key, op, call_at, return_at, result });
        }
    }

    fn schedule_next(&mut self, env: &mut Environment) {
        let pause = self.rng.with_mean(env.settings.pause_us);
        env.after(pause, SimEvent::NextOperation { client: self.number });
    }
}

fn micros(duration: std::time::Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
