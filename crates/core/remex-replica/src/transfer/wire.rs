//! The messages of a snapshot transfer after the handshake.
//!
//! ```text
//! request  u8 version = 1, u64 index (at least), 32 bytes SHA-256 of the partial file (or 0),
//!          u64 length of the partial file
//! offer    u8 version = 1, u8 0, u64 index, u64 term, u64 bytes, 32 bytes SHA-256, u64 offset
//!          u8 version = 1, u8 1, bytes reason: no snapshot is available
//! then     frames of at most 256 KiB of the file, from the offset to the end
//! ```
//!
//! The sender may send empty frames at any time, so that the receiver does not time out.

use bytes::Bytes;
use remex_model::{DecodeError, Decoder, Encoder, Index, Term};

use super::SnapshotInfo;

const VERSION: u8 = 1;

/// Size of the file data in one frame, in bytes.
pub const CHUNK_BYTES: usize = 256 * 1024;

/// A SHA-256 digest.
pub type Sha256 = [u8; 32];

/// The request of a member that needs a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotRequest {
    /// The snapshot must include this entry.
    pub at_least: Index,
    /// The partial file of an earlier transfer: digest of the whole snapshot, and length of the
    /// received part.
    pub partial: (Sha256, u64),
}

/// The response to a [`SnapshotRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotOffer {
    /// The data of a snapshot follows.
    File {
        /// The snapshot.
        info: SnapshotInfo,
        /// The offset of the first byte that follows: 0, or the length of the partial file.
        offset: u64,
    },
    /// The sender has no snapshot, for this reason.
    None(String),
}

impl SnapshotRequest {
    /// Appends the message to `out`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let mut encoder = Encoder::new(out);
        encoder.u8(VERSION);
        encoder.u64(self.at_least.get());
        encoder.raw(&self.partial.0);
        encoder.u64(self.partial.1);
    }

    /// Decodes a request.
    ///
    /// # Errors
    /// Returns an error if `payload` is not a valid request.
    pub fn decode(payload: Bytes) -> Result<Self, DecodeError> {
        let mut decoder = Decoder::new(payload);
        decoder.version("snapshot version", &[VERSION])?;
        let at_least = Index(decoder.u64("index")?);
        let partial = (decoder.array("digest")?, decoder.u64("offset")?);
        decoder.finish()?;
        Ok(Self { at_least, partial })
    }
}

impl SnapshotOffer {
    /// Appends the message to `out`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let mut encoder = Encoder::new(out);
        encoder.u8(VERSION);
        match self {
            Self::File { info, offset } => {
                encoder.u8(0);
                encoder.u64(info.index.get());
                encoder.u64(info.term.get());
                encoder.u64(info.bytes);
                encoder.raw(&info.sha256);
                encoder.u64(*offset);
            }
            Self::None(reason) => {
                encoder.u8(1);
                encoder.bytes(reason.as_bytes());
            }
        }
    }

    /// Decodes an offer.
    ///
    /// # Errors
    /// Returns an error if `payload` is not a valid offer.
    pub fn decode(payload: Bytes) -> Result<Self, DecodeError> {
        let mut decoder = Decoder::new(payload);
        decoder.version("snapshot version", &[VERSION])?;
        let offer = match decoder.u8("offer")? {
            0 => Self::File {
                info: SnapshotInfo {
                    index: Index(decoder.u64("index")?),
                    term: Term(decoder.u64("term")?),
                    bytes: decoder.u64("bytes")?,
                    sha256: decoder.array("digest")?,
                },
                offset: decoder.u64("offset")?,
            },
            1 => Self::None(decoder.text("reason")?),
            other => return Err(DecodeError::unknown("offer", other)),
        };
        decoder.finish()?;
        Ok(offer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_and_offers_round_trip_and_truncated_input_is_rejected() {
        let digest: Sha256 = std::array::from_fn(|position| u8::try_from(position).unwrap_or(0));
        let request = SnapshotRequest { at_least: Index(7), partial: (digest, 9) };
        let mut out = Vec::new();
        request.encode(&mut out);
        let bytes = Bytes::from(out);
        assert_eq!(SnapshotRequest::decode(bytes.clone()), Ok(request));
        assert!((0..bytes.len()).all(|end| SnapshotRequest::decode(bytes.slice(..end)).is_err()));
        let info = SnapshotInfo { index: Index(1), term: Term(2), bytes: 3, sha256: digest };
        let file = SnapshotOffer::File { info, offset: 4 };
        for offer in [file, SnapshotOffer::None("busy".to_owned())] {
            let mut out = Vec::new();
            offer.encode(&mut out);
            let bytes = Bytes::from(out);
            assert_eq!(SnapshotOffer::decode(bytes.clone()), Ok(offer));
            assert!((0..bytes.len()).all(|end| SnapshotOffer::decode(bytes.slice(..end)).is_err()));
        }
    }
}
