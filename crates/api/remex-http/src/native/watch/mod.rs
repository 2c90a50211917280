//! Watches over HTTP: a response that sends an event for each change of the watched keys.
//!
//! - `request`: the parameters of a watch.
//! - `events`: the events, as server-sent events or as NDJSON.
//! - `stream`: reads the changes of the node and sends their events.
//! - `encoded_events`: encoded events that several watches send.
//! - `reconnect`: lets a browser retry after a temporary failure.
//! - `written_body`: a response body that an asynchronous function writes.
//!
//! Invariants:
//! - Only the last event of a revision has an id. So a client that reconnects with `Last-Event-ID` never misses a part of a
//!   revision.
//! - The first event with an id is `sync`. So a client can always continue after a lost connection, even if no key has
//!   changed yet.
//! - A watch encodes the next event only after the client has read most of the earlier ones. Meanwhile the node keeps at
//!   most a small buffer for the watch, and reads later changes from the stored history.

mod encoded_events;
mod events;
mod reconnect;
mod request;
mod stream;
mod written_body;

pub(crate) use events::Format;
#[cfg(test)]
pub(crate) use events::{
    DeleteBody as DeleteEvent, PutBody as PutEvent, StreamBody as StreamEvent,
};
pub(crate) use reconnect::Reconnect;
pub(crate) use request::WatchRequest;
pub(crate) use stream::{Watches, draining, event_stream};
pub(crate) use written_body::{BodyWriter, written_body};
