//! Fetches what a conversion lacks from a member that already runs.

use std::io;
use std::time::Duration;

use bytes::Bytes;

use super::Conversion;
use super::responder::Responder;
use crate::peers::protocol::client::send_request;
use crate::peers::protocol::first_state::{FirstState, decode_step};
use crate::peers::protocol::request::PeerRequest;
use crate::peers::protocol::response::PeerResponse;

/// Time limit for one response, which can have some megabytes.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Completes a conversion with the revisions and the tables of the member at an address.
pub(super) async fn run(
    local: &Responder,
    address: &str,
    conversion: &mut Conversion,
) -> io::Result<()> {
    let first = fetch(local, address, PeerRequest::FirstState).await?;
    let first = FirstState::decode(first).map_err(io::Error::other)?;
    while conversion.revision() < first.revision {
        let after = conversion.revision();
        let request = PeerRequest::AdoptedChanges { after, through: first.revision };
        let step = decode_step(fetch(local, address, request).await?).map_err(io::Error::other)?;
        if step.revision <= after {
            return Err(io::Error::other(format!("{address} has no changes after {after}")));
        }
        tokio::task::block_in_place(|| conversion.apply(&step))?;
    }
    conversion.complete(first)
}

async fn fetch(local: &Responder, address: &str, request: PeerRequest) -> io::Result<Bytes> {
    let Responder { security, handshake, .. } = local;
    let sent = send_request(security, handshake, address, None, &request, TIMEOUT).await;
    match sent.map_err(|error| error.source)? {
        (remote, _) if remote.cluster != handshake.cluster => {
            Err(io::Error::other(format!("{address} belongs to another cluster")))
        }
        (_, PeerResponse::AdoptedData(data)) => Ok(data),
        (_, PeerResponse::Error(error)) => Err(io::Error::other(error.detail)),
        (_, _) => Err(io::Error::other(format!("{address} has sent an unexpected response"))),
    }
}
