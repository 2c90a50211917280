//! Sessions and request keys, with which a client can retry a write safely.

use bytes::Bytes;
use remex_command::{Op, Receipt, RequestKey, SessionRequest, Write, WriteResult};

use super::lease::confirm;
use super::{Client, Operation, RequestId};
use crate::checks::results;
use crate::environment::{Environment, SimEvent};
use crate::violation::CheckResult;

/// Maximum delay of a late copy of a request, in microseconds.
const LATE_US: u64 = 2_000_000;

impl Client {
    /// Grants the lease of a new session.
    pub(super) fn open_session(&mut self, env: &Environment) -> Operation {
        self.values += 1;
        let lease = (self.number as u64 + 1) << 32 | self.values;
        let writes = vec![Write::GrantLease { lease, ttl_ms: self.rng.between(300, 4_000) }];
        self.write(Vec::new(), Op::writes(writes), env)
    }

    pub(super) fn next_request_key(&mut self, env: &Environment) -> Option<RequestKey> {
        if let Some(request) = &mut self.session {
            request.number += 1;
            // A client with concurrent requests still needs the outcomes of some earlier requests.
            if self.rng.chance(3_000) {
                request.first_open = request.number;
            }
            return Some(RequestKey::Session(*request));
        }
        (env.settings.request_keys && self.rng.chance(5_000)).then(|| {
            self.values += 1;
            RequestKey::Text(Bytes::from(format!("request {} {}", self.number, self.values)))
        })
    }

    /// Sometimes sends an attempt that arrives after later requests. The client ignores its response.
    pub(super) fn maybe_send_late_copy(
        &mut self,
        operation: &mut Operation,
        env: &mut Environment,
    ) {
        let has_time = env.now_us + LATE_US < env.settings.load_us;
        if operation.has_request_key && has_time && self.rng.chance(500) {
            operation.may_be_applied = true;
            let request_id = RequestId { client: self.number, attempt: 0 };
            let (node, request) =
                (self.rng.below(env.settings.machines), operation.request.clone());
            env.after(
                self.rng.between(0, LATE_US),
                SimEvent::Request { request_id, node, request },
            );
        }
    }

    /// Records the start of a session, and that each of its requests renews its lease.
    pub(super) fn update_session(
        &mut self,
        operation: &Operation,
        receipt: &Receipt,
        env: &mut Environment,
    ) -> CheckResult {
        if let [WriteResult::Lease { lease, .. }] = results(receipt)[..] {
            self.session = Some(SessionRequest { lease, number: 0, first_open: 0 });
        }
        self.session.map_or(Ok(()), |session| confirm(session.lease, operation, env))
    }
}
