//! Gives the fuzz targets in `dev/remex-fuzz` access to private parsers. This is no stable API.

use std::io::{self, Read};
use std::path::Path;

use bytes::{Bytes, BytesMut};
use remex_model::{ClusterId, Error, ErrorCode, Member, MemberRole};
use remex_state::snapshot::{Reader, SnapshotError};

use crate::disk::replica_storage;
use crate::monitor::report::NodeReport;
use crate::peers::cluster::{PlacementReport, Report};
use crate::peers::protocol::first_state::FirstState;
use crate::peers::protocol::frame;
use crate::peers::protocol::handshake::{Handshake, HandshakeReply};
use crate::peers::protocol::request::PeerRequest;
use crate::peers::protocol::response::PeerResponse;

/// Opens a snapshot in any of its forms, without a check of its SHA-256.
pub fn open_snapshot(path: &Path) -> Result<Reader<Box<dyn Read + Send>>, SnapshotError> {
    replica_storage::open_snapshot(path)
}

/// Appends a frame of the peer protocol.
pub fn append_frame(out: &mut Vec<u8>, payload: &[u8]) {
    frame::append(out, |out| out.extend_from_slice(payload));
}

/// Removes the next complete frame, and returns its payload.
pub fn take_frame(buffer: &mut BytesMut) -> io::Result<Option<Bytes>> {
    frame::take(buffer, frame::PAYLOAD_BYTES_MAX)
}

/// Passes a payload to each decoder of this crate, and returns whether one accepts it.
pub fn decode_message(payload: &Bytes) -> bool {
    let results = [
        Handshake::decode(payload.clone()).is_ok(),
        HandshakeReply::decode(payload.clone()).is_ok(),
        PeerRequest::decode(payload.clone()).is_ok(),
        PeerResponse::decode(payload.clone()).is_ok(),
        FirstState::decode(payload.clone()).is_ok(),
        Report::decode(payload.clone()).is_ok(),
        PlacementReport::decode(payload.clone()).is_ok(),
        NodeReport::decode(payload.clone()).is_ok(),
    ];
    results.contains(&true)
}

/// Encodes some messages whose types are private.
pub fn sample_messages(member: &Member) -> Vec<Vec<u8>> {
    let mut samples =
        vec![FirstState::default().to_bytes().into(), NodeReport::default().encode().into()];
    let promise = PeerRequest::Promise { cluster: ClusterId(1), members: vec![member.clone()] };
    promise.encode(samples.push_mut(Vec::new()));
    let changed =
        PeerResponse::MembershipChanged { member: member.clone(), role: MemberRole::Voter };
    changed.encode(samples.push_mut(Vec::new()));
    let refusal = PeerResponse::Error(Error::new(ErrorCode::Refused, "reason").hint("remedy"));
    refusal.encode(samples.push_mut(Vec::new()));
    Report::default().encode(samples.push_mut(Vec::new()));
    PlacementReport::default().encode(samples.push_mut(Vec::new()));
    samples
}
