//! Fetches what a conversion lacks from a member that already runs.
//!
//! In an adoption, a *conversion* is the copy of etcd's data that a member makes in the format of Remex. The *first state*
//! describes what the new cluster begins with: a revision, a checksum of the keys, and the tables other than the keys.
//!
//! The cluster begins with the data of one member. Each other member has converted only its own
//! database, so it lacks the last revisions, and the leases, accounts and members. Fetching only those keeps the pause
//! of the clients short. After an error, the node fetches a whole snapshot instead.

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

/// Completes a conversion with the revisions and the tables of the member at an address. `local` only provides the
/// handshake and the credentials of this node.
pub(super) async fn run(
    local: &Responder,
    address: &str,
    conversion: &mut Conversion,
) -> io::Result<()> {
    // The first state names the revision to reach. The cluster may have later ones, which will come through its log.
    let encoded = fetch(local, address, PeerRequest::FirstState).await?;
    let first = FirstState::decode(encoded).map_err(io::Error::other)?;
    while conversion.revision() < first.revision {
        let after = conversion.revision();
        let request = PeerRequest::AdoptedChanges { after, through: first.revision };
        let encoded = fetch(local, address, request).await?;
        // A step has the changes of the next revisions, and names the last of them.
        let step = decode_step(encoded).map_err(io::Error::other)?;
        // Without this check, the loop would repeat the same request forever.
        if step.revision <= after {
            return Err(io::Error::other(format!("{address} has no changes after {after}")));
        }
        conversion.apply(&step)?;
    }
    conversion.complete(first)
}

/// Sends one request, and returns the data in its response.
pub(super) async fn fetch(
    local: &Responder,
    address: &str,
    request: PeerRequest,
) -> io::Result<Bytes> {
    let Responder { security, handshake, .. } = local;
    // `None` accepts any node at this address, so only its cluster is checked.
    let sent = send_request(security, handshake, address, None, &request, TIMEOUT).await;
    let (remote, response) = sent.map_err(|error| error.source)?;
    if remote.cluster != handshake.cluster {
        return Err(io::Error::other(format!("{address} belongs to another cluster")));
    }
    match response {
        PeerResponse::AdoptedData(data) => Ok(data),
        PeerResponse::Error(error) => Err(io::Error::other(error.detail)),
        _ => Err(io::Error::other(format!("{address} has sent an unexpected response"))),
    }
}
