//! The file format of a snapshot. All integers are little-endian.
//!
//! ```text
//! header   8 bytes "REMEXSNP", u32 version = 1, u32 length of the body, u32 checksum of all these
//!          and of the body; the body: u64 cluster, u64 index, u64 term, u64 revision, u64 time in
//!          ms, u64 hash, u64 salt, membership
//! part     4 bytes "RXSC" (chunk) or "RXSE" (end), u32 keyed checksum of these 4 bytes and of the
//!          16 after the checksum, u64 number (from 0), u32 length of the payload, u32 keyed
//!          checksum of number and payload; the payload
//! ```
//!
//! A snapshot consists of a header, chunks, and one end part. The payloads of all chunks together
//! contain the rows: `u32 length of the key, u32 length of the value, key, value`. All chunks
//! except the last have a payload of 1 MiB, so a row can continue in the next chunk.
//!
//! The payload of the end part is `u64 rows, u64 bytes in the payloads of all chunks, u64 checksum
//! over them`. This checksum is the XXH3-64 of each payload, with the previous result as the seed.
//! The first seed is the salt.
//!
//! Checksums of 32 bits are CRC-32C. Keyed checksums include the salt first. The salt is the
//! XXH3-64 of the row `meta` with the cluster id as the seed. Magic bytes, version, length and
//! checksum of the header have the same position in all versions.

use bytes::{Buf, Bytes};
use crc32c::{crc32c, crc32c_append};
use remex_model::{ClusterId, DecodeError, Decoder, Encoder, Index, Membership, Revision, Term};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Damage, Header, VERSION};

pub(super) const MAGIC: [u8; 8] = *b"REMEXSNP";

/// Length of a header without its body, in bytes.
pub(super) const HEADER_BYTES: usize = 20;
/// Length limit for the body of a header, in bytes. The body contains the membership.
pub(super) const BODY_BYTES_MAX: usize = 1 << 20;
/// Length of the fields before the payload of a snapshot part, in bytes.
pub(super) const PART_BYTES: usize = 24;
/// Payload length of all chunks of a snapshot except the last, in bytes.
pub(super) const CHUNK_BYTES: usize = 1 << 20;
/// Length of the last payload of a snapshot, in bytes. It contains the number of rows, their size
/// and their checksum.
pub(super) const END_BYTES: usize = 24;
/// Length of a row without key and value, in bytes.
pub(super) const ROW_BYTES: usize = 8;

/// The type of a part of the snapshot file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Chunk,
    End,
}

impl Kind {
    fn magic(self) -> [u8; 4] {
        match self {
            Self::Chunk => *b"RXSC",
            Self::End => *b"RXSE",
        }
    }
}

/// Returns the number that the checksums of a snapshot include. So a part from a snapshot of
/// another state has a wrong checksum.
pub(super) fn salt(cluster: ClusterId, meta: &[u8]) -> u64 {
    xxh3_64_with_seed(meta, cluster.get())
}

/// Encodes the header. Returns `None` if its body is too long.
pub(super) fn encode_header(header: &Header, salt: u64) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    let mut encoder = Encoder::new(&mut body);
    encoder.u64(header.cluster.get());
    encoder.u64(header.index.get());
    encoder.u64(header.term.get());
    encoder.u64(header.revision.get());
    encoder.u64(header.time_ms);
    encoder.u64(header.hash);
    encoder.u64(salt);
    header.membership.encode(&mut encoder);
    if body.len() > BODY_BYTES_MAX {
        return None;
    }
    let mut out = MAGIC.to_vec();
    let mut encoder = Encoder::new(&mut out);
    encoder.u32(VERSION);
    encoder.count(body.len());
    let checksum = crc32c_append(crc32c(&out), &body);
    out.extend_from_slice(&checksum.to_le_bytes());
    out.extend_from_slice(&body);
    Some(out)
}

/// Decodes the body of a header. Returns the header and the salt.
pub(super) fn decode_body(body: Vec<u8>) -> Result<(Header, u64), DecodeError> {
    let mut decoder = Decoder::new(Bytes::from(body));
    let cluster = ClusterId(decoder.u64("cluster")?);
    let index = Index(decoder.u64("index")?);
    let term = Term(decoder.u64("term")?);
    let revision = Revision(decoder.u64("revision")?);
    let time_ms = decoder.u64("time")?;
    let hash = decoder.u64("hash")?;
    let salt = decoder.u64("salt")?;
    let membership = Membership::decode(&mut decoder)?;
    decoder.finish()?;
    Ok((Header { cluster, index, term, revision, time_ms, hash, membership }, salt))
}

/// The fields before the payload of a snapshot part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PartStart {
    pub(super) kind: Kind,
    pub(super) number: u64,
    pub(super) length: u32,
    checksum: u32,
}

impl PartStart {
    pub(super) fn of(salt: u64, kind: Kind, number: u64, payload: &[u8]) -> Self {
        let length = u32::try_from(payload.len()).expect("a payload has at most 1 MiB");
        Self { kind, number, length, checksum: payload_checksum(salt, number, payload) }
    }

    pub(super) fn encode(&self, salt: u64) -> [u8; PART_BYTES] {
        let mut out = [0; PART_BYTES];
        out[..4].copy_from_slice(&self.kind.magic());
        out[8..16].copy_from_slice(&self.number.to_le_bytes());
        out[16..20].copy_from_slice(&self.length.to_le_bytes());
        out[20..].copy_from_slice(&self.checksum.to_le_bytes());
        let checksum = start_checksum(salt, &out);
        out[4..8].copy_from_slice(&checksum.to_le_bytes());
        out
    }

    /// Decodes and checks the fields before the payload of the snapshot part with the number
    /// `expected`.
    pub(super) fn decode(
        salt: u64,
        expected: u64,
        bytes: &[u8; PART_BYTES],
    ) -> Result<Self, Damage> {
        let kinds = [Kind::Chunk, Kind::End];
        let kind = kinds.into_iter().find(|kind| bytes.starts_with(&kind.magic()));
        let kind = kind.ok_or(Damage::Kind)?;
        let mut fields = &bytes[4..];
        if fields.get_u32_le() != start_checksum(salt, bytes) {
            return Err(Damage::Checksum("part header"));
        }
        let (number, length) = (fields.get_u64_le(), fields.get_u32_le());
        if number != expected {
            return Err(Damage::Place { expected, found: number });
        }
        let (part, lengths) = match kind {
            Kind::Chunk => ("chunk", 1..=CHUNK_BYTES),
            Kind::End => ("end", END_BYTES..=END_BYTES),
        };
        if !lengths.contains(&(length as usize)) {
            return Err(Damage::Length { part, length });
        }
        Ok(Self { kind, number, length, checksum: fields.get_u32_le() })
    }

    /// Returns whether the checksum matches this payload.
    pub(super) fn matches(&self, salt: u64, payload: &[u8]) -> bool {
        self.checksum == payload_checksum(salt, self.number, payload)
    }
}

fn start_checksum(salt: u64, bytes: &[u8; PART_BYTES]) -> u32 {
    crc32c_append(crc32c_append(crc32c(&salt.to_le_bytes()), &bytes[..4]), &bytes[8..])
}

fn payload_checksum(salt: u64, number: u64, payload: &[u8]) -> u32 {
    let key = crc32c_append(crc32c(&salt.to_le_bytes()), &number.to_le_bytes());
    crc32c_append(key, payload)
}

/// Totals of the rows and payloads of a snapshot so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Totals {
    pub(super) rows: u64,
    /// Size of the payloads of all chunks.
    pub(super) bytes: u64,
    pub(super) checksum: u64,
}

impl Totals {
    pub(super) fn new(salt: u64) -> Self {
        Self { rows: 0, bytes: 0, checksum: salt }
    }

    /// Adds the payload of a chunk.
    pub(super) fn add(&mut self, payload: &[u8]) {
        self.bytes += payload.len() as u64;
        self.checksum = xxh3_64_with_seed(payload, self.checksum);
    }

    /// Encodes the totals for the end of the snapshot.
    pub(super) fn encode(&self) -> [u8; END_BYTES] {
        let mut out = [0; END_BYTES];
        for (slot, number) in out.chunks_exact_mut(8).zip([self.rows, self.bytes, self.checksum]) {
            slot.copy_from_slice(&number.to_le_bytes());
        }
        out
    }
}
