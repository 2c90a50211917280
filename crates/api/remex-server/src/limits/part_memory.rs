//! [`PartMemory`]: memory for a part of a stream whose size is unknown until it exists.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::memory::Reservation;
use super::streams::PART_BYTES_MAX;
use crate::{Connection, Server};

/// A stream gives up its turn after this time, because it may only lack the memory of its own connection.
const TURN_MAX: Duration = Duration::from_secs(1);

/// Reserves the memory for the long parts of a stream.
#[derive(Debug)]
pub struct PartMemory<'a> {
    server: &'a Server,
    connection: Option<&'a Connection>,
    reserved: Option<Reservation>,
}

impl<'a> PartMemory<'a> {
    /// `connection` is that of the [stream](crate::Stream::connection).
    pub fn new(server: &'a Server, connection: Option<&'a Connection>) -> Self {
        Self { server, connection, reserved: None }
    }

    /// Returns the part, which keeps its memory reserved until it is sent. If the memory is in use, drops the part, waits for
    /// the memory, and returns `None`. The caller then creates the part again.
    pub async fn hold(&mut self, part: Bytes) -> Option<Bytes> {
        let (reserved, bytes) = (self.reserved.take(), part.len());
        let Some(connection) = self.connection.filter(|_| bytes > PART_BYTES_MAX) else {
            return Some(part);
        };
        let mut memory = reserved.unwrap_or_else(|| self.server.memory.empty(&connection.activity));
        if memory.try_grow(bytes) {
            return Some(memory.hold(part));
        }
        drop((memory, part));
        self.reserved = Some(Box::pin(self.wait(connection, bytes)).await);
        None
    }

    async fn wait(&self, Connection { activity }: &Connection, bytes: usize) -> Reservation {
        let memory = &self.server.memory;
        let mut reservation = memory.empty(activity);
        while !reservation.try_grow(bytes) {
            let end = Instant::now() + TURN_MAX;
            let reserved = async {
                let _turn = memory.stream_turn.lock().await;
                memory.reserve(activity, bytes, (Instant::now() + TURN_MAX).into_std()).await
            };
            if let Ok(Ok(reserved)) = timeout_at(end + TURN_MAX, reserved).await {
                return reserved;
            }
            sleep_until(end).await;
        }
        reservation
    }
}
