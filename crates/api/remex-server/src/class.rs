//! [`Class`]: what the server must know about a request before its handler runs.

use remex_model::Limits;

use crate::request::permission::Access;

/// An HTTP/1.1 connection has one request at a time. If its body and its response are not longer than this, the request
/// may skip the reservation of memory.
pub const SHORT_BYTES_MAX: usize = 16 * 1024;

/// How the server admits and counts a request. A protocol derives it from the head of the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Class {
    /// Value of the label `route` in the metrics. It must not contain a part of the request.
    pub label: &'static str,
    /// The memory that the server reserves. `None` if something else bounds the memory of the request, as for a
    /// [stream](crate::Server::open_stream), or if the handler [reserves](crate::Server::reserve) it.
    pub memory: Option<Memory>,
    /// Whether the request works without credentials while users are enabled.
    pub is_public: bool,
    /// What the caller needs unless the request is public.
    pub access: Access,
    /// Whether the request only reads a file of the program, which is the same for all clients. Any web page may then
    /// link to it, under any host name.
    pub is_static: bool,
    /// Whether the request is public because its body has the credentials.
    pub is_login: bool,
    /// Whether the server admits the request even if no connection or memory is free.
    pub is_health_check: bool,
    /// Whether the request skips the reservation if it needs little memory and is the only one on its connection.
    pub skips_small_reservation: bool,
    /// Whether the request can overload the request queue of the store. The server delays a client that sends such a
    /// request before its [pause](crate::Conventions::retry_pause) is over.
    pub uses_queue: bool,
    /// Whether the server waits until the store has capacity before the handler reads a long body.
    pub waits_for_capacity: bool,
    /// Whether the handler can compute for seconds, as for a diff. Such requests get only a small share of the memory.
    pub computes: bool,
    /// Whether the handler can keep much more data than its body, as for an undo. Only a few such requests run at a time. A job
    /// counts until the extensions of its request are dropped, so it may continue in a task.
    pub is_job: bool,
    /// Whether the handler stops if its client disconnects, because it can take minutes.
    pub stops_with_client: bool,
    /// Whether the request bypasses the router: see [`Protocol::fast_path`](crate::Protocol::fast_path).
    pub has_fast_path: bool,
}

impl Class {
    /// The label of requests that no protocol classifies.
    pub const OTHER: &'static str = "other";

    /// Returns the class of an ordinary request: it needs credentials, and its response is short.
    pub fn new(label: &'static str, limits: &Limits) -> Self {
        Self {
            label,
            memory: Some(Memory::new(limits.request_bytes_max, SHORT_BYTES_MAX)),
            is_public: false,
            access: Access::User,
            is_static: false,
            is_login: false,
            is_health_check: false,
            skips_small_reservation: false,
            uses_queue: false,
            waits_for_capacity: false,
            computes: false,
            is_job: false,
            stops_with_client: false,
            has_fast_path: false,
        }
    }
}

/// The memory that a request can use. The server reserves enough for the decoded body or the response, whichever is larger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Memory {
    body_bytes_max: usize,
    /// The memory for each byte of the body, including that byte.
    decoding_factor: usize,
    response_bytes: usize,
}

impl Memory {
    /// Describes a handler that reads at most `body_bytes_max`, and does not decode them.
    pub fn new(body_bytes_max: usize, response_bytes: usize) -> Self {
        Self { body_bytes_max, decoding_factor: 1, response_bytes }
    }

    /// Describes a handler that needs this many times the length of its body.
    #[must_use]
    pub fn decoded(self, decoding_factor: usize) -> Self {
        Self { decoding_factor, ..self }
    }

    /// Returns the number of bytes to reserve for a request that has announced this length of its body.
    pub(crate) fn bytes(self, announced: Option<u64>) -> usize {
        let length = usize::try_from(announced.unwrap_or(u64::MAX)).unwrap_or(usize::MAX);
        let decoded = length.min(self.body_bytes_max).saturating_mul(self.decoding_factor);
        self.response_bytes.max(decoded)
    }
}
