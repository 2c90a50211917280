//! Receives the messages of an admitted peer.

use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_consensus::Message;
use remex_replica::{VITALS_TAG, Vitals};
use remex_tls::Stream;
use tokio::io::AsyncReadExt;
use tokio::task::JoinSet;

use super::PeerConnection;
use crate::peers::cluster::{
    CLOCK_TAG, Direction, PLACEMENT_TAG, PlacementReport, REPORT_TAG, Report,
};
use crate::peers::protocol::frame;
use crate::shared::driver_inbox::Input;

const READ_BYTES: usize = 256 * 1024;

/// While a message takes longer than this to arrive, its sender gets a report at this interval.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(50);

/// Receives the messages of a peer on the driver thread, which saves a thread switch for each message. Returns
/// the reason for the end of the connection.
pub(super) async fn receive_on_driver_thread(
    stream: Stream,
    connection: PeerConnection,
    silence_max: Duration,
) -> String {
    let runtime = connection.runtime.clone();
    // Dropping this `JoinSet` stops the task, which closes the connection.
    let mut task = JoinSet::new();
    let receiving = async move {
        match stream.move_to_current_runtime() {
            Ok(stream) => receive_messages(stream, connection, silence_max).await,
            Err(error) => error.to_string(),
        }
    };
    task.spawn_on(receiving, &runtime);
    match task.join_next().await {
        Some(Ok(reason)) => reason,
        Some(Err(_)) | None => "the replica of this node has ended".to_owned(),
    }
}

/// Passes the messages of a peer to the driver until the connection ends. Returns the reason for its end.
async fn receive_messages(
    mut stream: Stream,
    mut connection: PeerConnection,
    silence_max: Duration,
) -> String {
    let close_signal = Arc::clone(&connection.close_signal);
    let close_signal = close_signal.notified();
    tokio::pin!(close_signal);
    let mut progress_at = Instant::now();
    loop {
        let mut inputs = match take_frames(&mut connection) {
            Ok(inputs) => inputs,
            Err(reason) => return reason,
        };
        if inputs.is_empty() {
            inputs.extend(report_progress(&connection, progress_at));
        }
        if !inputs.is_empty() {
            progress_at = Instant::now();
            tokio::select! {
                () = &mut close_signal => return CLOSED.to_owned(),
                () = connection.inbox.push_from_peer(inputs) => {}
            }
        }
        if connection.buffer.capacity() - connection.buffer.len() < READ_BYTES / 4 {
            connection.buffer.reserve(READ_BYTES);
        }
        let read = stream.read_buf(&mut connection.buffer);
        let read = tokio::select! {
            () = &mut close_signal => return CLOSED.to_owned(),
            read = tokio::time::timeout(silence_max, read) => read,
        };
        match read {
            Err(_elapsed) => return "the peer sent no data for too long".to_owned(),
            Ok(Ok(0)) => return "the peer closed the connection".to_owned(),
            Ok(Ok(_)) => {}
            Ok(Err(error)) => return error.to_string(),
        }
    }
}

/// Reports the incomplete message in the buffer to its sender, which could otherwise take a narrow link for a stalled one.
/// `progress_at` is the time of the last complete message or report. Returns the report for the own driver.
fn report_progress(connection: &PeerConnection, progress_at: Instant) -> Option<Input> {
    let is_data_lane = matches!(connection.direction, Direction::InboundData);
    let bytes = connection.buffer.len() as u64;
    if !is_data_lane || bytes == 0 || progress_at.elapsed() < PROGRESS_INTERVAL {
        return None;
    }
    connection.peer.send(&Message::Receiving { bytes });
    Some(Input::PartArrived(connection.peer.id))
}

const CLOSED: &str = "this node closed the connection";

/// Decodes all complete frames in the buffer. Stores status messages, and returns Raft messages as inputs for
/// the driver.
fn take_frames(connection: &mut PeerConnection) -> Result<Vec<Input>, String> {
    let (cluster, peer) = (&connection.cluster, &connection.peer);
    let mut inputs = Vec::new();
    let mut heard = false;
    while let Some(payload) =
        frame::take(&mut connection.buffer, frame::PAYLOAD_BYTES_MAX).map_err(|e| e.to_string())?
    {
        heard = true;
        peer.measurements.received_bytes.add_bytes(frame::HEADER_BYTES + payload.len());
        // An empty frame only keeps the data lane open.
        if payload.is_empty() && matches!(connection.direction, Direction::InboundData) {
            continue;
        }
        if payload.first() == Some(&VITALS_TAG) {
            let vitals = Vitals::decode(payload)
                .map_err(|error| format!("cannot decode a status message of the peer: {error}"))?;
            let (disk_is_full, checkpoint) = (vitals.disk.full, vitals.checkpoint);
            cluster.receive_vitals(peer, vitals);
            inputs.push(Input::PeerStatus { from: peer.id, disk_is_full, checkpoint });
            continue;
        }
        if payload.first() == Some(&REPORT_TAG) {
            let report = Report::decode(payload)
                .map_err(|error| format!("cannot decode a report of the peer: {error}"))?;
            cluster.receive_report(peer, report);
            continue;
        }
        if payload.first() == Some(&PLACEMENT_TAG) {
            let report = PlacementReport::decode(payload)
                .map_err(|error| format!("cannot decode the round trips of the peer: {error}"))?;
            cluster.receive_placement(peer, report);
            continue;
        }
        if payload.first() == Some(&CLOCK_TAG) {
            peer.receive_clock(payload)
                .map_err(|error| format!("cannot decode the time of the peer: {error}"))?;
            continue;
        }
        let message = Message::decode(payload)
            .map_err(|error| format!("cannot decode a message: {error}"))?;
        inputs.push(Input::Message { from: peer.id, message });
    }
    if heard {
        cluster.record_contact(peer);
    }
    Ok(inputs)
}
