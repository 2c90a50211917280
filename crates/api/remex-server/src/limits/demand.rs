//! [`Demand`]: takes the shares of a request, and then its memory.

use std::sync::Arc;
use std::time::Instant;

use remex_model::{Error, RefusalCause};
use remex_ops::Call;
use tokio::sync::OwnedSemaphorePermit;

use super::activity::Activity;
use super::memory::Reservation;
use super::shares::Share;
use crate::class::SHORT_BYTES_MAX;
use crate::request::incoming::Connection;
use crate::server::Server;

/// A job that needs at most this memory does not wait for jobs with long bodies.
const SMALL_JOB_BYTES_MAX: usize = 8 * 1024 * 1024;

/// What a request needs of the common limits.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Demand {
    pub(crate) bytes: usize,
    /// The part of the body that the client can send while the request waits.
    pub(crate) unread_bytes: usize,
    /// See [`Class::computes`](crate::Class::computes).
    pub(crate) computes: bool,
    /// See [`Class::is_job`](crate::Class::is_job).
    pub(crate) is_job: bool,
}

impl Demand {
    /// Waits for the shares and the memory until the deadline.
    pub(crate) async fn reserve(
        self,
        server: &Server,
        call: &Call,
        connection: &Arc<Activity>,
        deadline: Instant,
    ) -> Result<Reservation, Error> {
        let refuse = |error| server.record_refusal(RefusalCause::Memory, error);
        let mut shares = Vec::new();
        if self.is_job || self.computes || self.bytes > SHORT_BYTES_MAX {
            // The box keeps the future of short requests small.
            shares = Box::pin(self.take_shares(server, call, deadline)).await.map_err(refuse)?;
        }
        let bytes = match self.is_job {
            // A job can take minutes, so even the largest one must leave memory to other requests.
            true => self.bytes.min(server.memory.size_of(Share::JobMemory)),
            false => self.bytes,
        };
        let mut memory =
            server.memory.reserve(connection, bytes, deadline).await.map_err(refuse)?;
        memory.shares = shares;
        Ok(memory)
    }

    /// All requests take their shares in this order, so that no two wait for each other.
    pub(crate) async fn take_shares(
        self,
        server: &Server,
        call: &Call,
        deadline: Instant,
    ) -> Result<Vec<OwnedSemaphorePermit>, Error> {
        let take =
            |share, count| server.memory.take_share(share, count, self.unread_bytes, deadline);
        let identity = server.identify(call);
        let user_id = identity.map(|identity| identity.user_id);
        let mut taken = Vec::new();
        if self.is_job {
            for share in Share::of_job(identity) {
                taken.push(take(share, 1).await?);
            }
            if self.bytes > SMALL_JOB_BYTES_MAX {
                taken.push(take(Share::JobMemory, self.bytes).await?);
            }
        } else if self.computes {
            taken.push(take(Share::Computing(user_id.unwrap_or_default()), self.bytes).await?);
        } else if let Some(user_id) = user_id {
            taken.push(take(Share::Large(user_id), self.bytes).await?);
        }
        Ok(taken)
    }
}

impl Server {
    /// Like [`Server::reserve`], but first waits for the share of the caller, which is free again when the response begins.
    ///
    /// # Errors
    /// See [`Server::reserve`].
    pub async fn reserve_for(
        &self,
        call: &Call,
        connection: &Connection,
        bytes: usize,
        deadline: Instant,
    ) -> Result<Reservation, Error> {
        let unread_bytes = if connection.activity.is_http2() { bytes } else { 0 };
        let demand = Demand { bytes, unread_bytes, ..Demand::default() };
        demand.reserve(self, call, &connection.activity, deadline).await
    }
}
