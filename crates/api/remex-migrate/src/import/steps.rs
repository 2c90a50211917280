//! Cuts changes and leases into *steps*, each of which fits into one request to Remex.

use bytes::Bytes;
use prost::Message;
use remex_etcd::proto::{KeyValue, LeaseTimeToLiveResponse};
use remex_etcd::{Code, Status};
use remex_model::Import;

use super::Error;
use super::follower::Destination;
use super::snapshot::TTL_MIN_S;

/// Maximum size of an encoded lease.
const LEASE_BYTES_MAX: usize = 32;

/// Size of the fields of a request apart from its changes.
const REQUEST_FIELDS_BYTES: usize = 64;

/// Adds the remedy to the refusal of a step whose largest key and value have this size.
pub(super) fn explain_size(error: Error, bytes: u64, request_bytes_max: u64) -> Error {
    let Error::Target(status) = &error else { return error };
    let exceeds_message = status.code() == Code::ResourceExhausted && bytes > request_bytes_max;
    if *status != Status::REQUEST_TOO_LARGE && !exceeds_message {
        return error;
    }
    let mut text = "request is too large; to accept this value: ".to_owned();
    // The limit for requests must rise first.
    if bytes > request_bytes_max {
        text += &format!("remex settings max-request-bytes {bytes} && ");
    }
    text += &format!("remex settings max-value-bytes {bytes}");
    Error::Target(Status::new(Code::InvalidArgument, text))
}

/// Writes leases, each with its time to live in seconds. They end `hold_s` after that time, or without it at once.
pub(super) async fn write_leases(
    destination: &mut impl Destination,
    leases: &[(i64, i64)],
    hold_s: Option<i64>,
) -> Result<(), Error> {
    let step_bytes = destination.link().step_bytes();
    let leases_per_step = (step_bytes / LEASE_BYTES_MAX).clamp(1, Import::ITEMS_MAX);
    for part in leases.chunks(leases_per_step) {
        destination.write_lease_step(encode_leases(part, hold_s)).await?;
    }
    Ok(())
}

fn encode_leases(leases: &[(i64, i64)], hold_s: Option<i64>) -> Bytes {
    let encoded = leases.iter().flat_map(|&(id, ttl)| {
        let granted_ttl = ttl.max(TTL_MIN_S);
        let ttl = hold_s.map_or(0, |hold_s| granted_ttl.saturating_add(hold_s));
        LeaseTimeToLiveResponse { id, ttl, granted_ttl, ..Default::default() }
            .encode_length_delimited_to_vec()
    });
    encoded.collect()
}

/// The changes of the next step.
#[derive(Debug, Default)]
pub(super) struct Changes {
    pub(super) encoded: Vec<u8>,
    /// Size of the largest key with its value.
    pub(super) largest_bytes: u64,
    pub(super) count: usize,
}

impl Changes {
    /// An empty step accepts everything.
    pub(super) fn has_space(&self, changes: &[KeyValue], bytes_max: usize) -> bool {
        let bytes: usize = changes.iter().map(|change| change.encoded_len() + 4).sum();
        self.count == 0
            || self.count + changes.len() <= Import::ITEMS_MAX
                && self.encoded.len() + bytes + REQUEST_FIELDS_BYTES <= bytes_max
    }

    pub(super) fn push(&mut self, change: &KeyValue) {
        change.encode_length_delimited(&mut self.encoded).expect("a vector has enough space");
        self.count += 1;
        self.largest_bytes = self.largest_bytes.max((change.key.len() + change.value.len()) as u64);
    }
}
