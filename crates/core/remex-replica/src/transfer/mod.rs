//! Transfers a snapshot to a member that lags too far.
//!
//! The member sends a [`SnapshotRequest`], and receives an offer and the data. After an
//! interruption, the transfer continues if the sender still has the same snapshot. The receiver
//! checks the digest of the whole file at the end. So damaged data costs only a second transfer.
//!
//! The replica does not handle the data of snapshots. The code that runs it ([`crate::Host`]) sends
//! and receives this data.

mod holds;
mod space;
mod wire;

use std::io::{self, Read, Write};

use remex_model::{Index, Term};
use remex_state::snapshot::{self, SnapshotError, Summary};
use sha2::{Digest, Sha256 as Hasher};
use thiserror::Error;

pub use self::holds::{Hold, LogHolds, NeededLog};
pub use self::space::{InstallSpace, keeps_unused_snapshot, snapshot_bytes_max};
pub use self::wire::{CHUNK_BYTES, Sha256, SnapshotOffer, SnapshotRequest};

/// A snapshot that a member can send to others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SnapshotInfo {
    /// The last entry that the snapshot includes.
    pub index: Index,
    /// The term of the entry `index`.
    pub term: Term,
    /// The length in bytes.
    pub bytes: u64,
    /// The digest of the whole file.
    pub sha256: Sha256,
}

impl SnapshotInfo {
    /// Returns whether this snapshot fits the request. If not, the sender creates a new one. The
    /// receiver may be able to continue its partial file with it, because equal states have equal
    /// snapshots.
    pub fn serves(&self, request: &SnapshotRequest) -> bool {
        let (sha256, bytes) = request.partial;
        self.index >= request.at_least && (self.sha256 == sha256 || bytes == 0)
    }

    /// Returns the offer of this snapshot, and the offset of the first byte to send. The transfer
    /// continues the partial file of the receiver if it belongs to this snapshot.
    pub fn offer(&self, request: &SnapshotRequest) -> (SnapshotOffer, u64) {
        let (sha256, bytes) = request.partial;
        let offset = if self.sha256 == sha256 && bytes <= self.bytes { bytes } else { 0 };
        (SnapshotOffer::File { info: *self, offset }, offset)
    }
}

/// The reason why the transfer of a snapshot failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum TransferError {
    /// The sender has no snapshot.
    #[error("{0}")]
    Refused(String),
    /// The sender offers a snapshot that does not match the request.
    #[error("the other node offers a snapshot that does not match the request")]
    Unexpected,
    /// The sender sent more bytes than it had offered.
    #[error("the other node sent more bytes than the announced size of the snapshot")]
    TooLong,
}

/// The receiving side of a snapshot transfer. It creates the request, and determines the offset of
/// each chunk in the file.
#[derive(Clone, Debug)]
pub struct SnapshotReceiver {
    request: SnapshotRequest,
    info: SnapshotInfo,
    received_bytes: u64,
}

impl SnapshotReceiver {
    /// Requests a snapshot that includes at least this entry. `partial` describes the partial file
    /// of an earlier transfer.
    pub fn new(at_least: Index, partial: (Sha256, u64)) -> Self {
        let request = SnapshotRequest { at_least, partial };
        Self { request, info: SnapshotInfo::default(), received_bytes: 0 }
    }

    /// Returns the request to send.
    pub fn request(&self) -> &SnapshotRequest {
        &self.request
    }

    /// Handles the offer of the sender. Returns true if the data continues the partial file of an
    /// earlier transfer, and false if it starts a new file.
    ///
    /// # Errors
    /// Returns an error if the sender has no snapshot, or if the offer does not fit the request.
    pub fn accept(&mut self, offer: SnapshotOffer) -> Result<bool, TransferError> {
        let (info, offset) = match offer {
            SnapshotOffer::File { info, offset } => (info, offset),
            SnapshotOffer::None(reason) => return Err(TransferError::Refused(reason)),
        };
        let continues = offset > 0;
        let is_expected = !continues || (info.sha256, offset) == self.request.partial;
        if info.index < self.request.at_least || offset > info.bytes || !is_expected {
            return Err(TransferError::Unexpected);
        }
        (self.info, self.received_bytes) = (info, offset);
        Ok(continues)
    }

    /// Returns the offset in the file for a received chunk of this length.
    ///
    /// # Errors
    /// Returns an error if the chunk exceeds the length of the snapshot.
    pub fn receive(&mut self, chunk_bytes: usize) -> Result<u64, TransferError> {
        let offset = self.received_bytes;
        let end = offset + chunk_bytes as u64;
        if end > self.info.bytes {
            return Err(TransferError::TooLong);
        }
        self.received_bytes = end;
        Ok(offset)
    }

    /// Returns whether all bytes have arrived. [`check_snapshot`] must check them before the
    /// snapshot is installed.
    pub fn is_complete(&self) -> bool {
        self.received_bytes == self.info.bytes
    }

    /// Returns the snapshot that the sender has offered.
    pub fn info(&self) -> SnapshotInfo {
        self.info
    }
}

/// Checks a received snapshot: its digest, and all its records. `open` opens the file for reading.
///
/// # Errors
/// Returns an error if the snapshot is damaged or cannot be read.
pub fn check_snapshot<R: Read>(
    open: impl Fn() -> io::Result<R>,
    sha256: &Sha256,
) -> Result<Summary, SnapshotError> {
    let mut hashing = HashingWriter::new(io::sink());
    io::copy(&mut open()?, &mut hashing)?;
    if hashing.finish().1 != *sha256 {
        let text = "the received snapshot is damaged: its SHA-256 digest is wrong";
        return Err(io::Error::new(io::ErrorKind::InvalidData, text).into());
    }
    snapshot::Reader::new(open()?)?.verify()
}

/// Counts and hashes all bytes that are written through it to another writer.
#[derive(Debug)]
pub struct HashingWriter<W> {
    inner: W,
    hasher: Hasher,
    bytes: u64,
}

impl<W> HashingWriter<W> {
    /// Creates a writer that writes to `inner`.
    pub fn new(inner: W) -> Self {
        Self { inner, hasher: Hasher::new(), bytes: 0 }
    }

    /// Returns the number of written bytes and their digest.
    pub fn finish(self) -> (u64, Sha256) {
        (self.bytes, self.hasher.finalize().into())
    }
}

impl<W: Write> Write for HashingWriter<W> {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        let written = self.inner.write(data)?;
        self.hasher.update(&data[..written]);
        self.bytes += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn info(sha256: u8, index: u64) -> SnapshotInfo {
        SnapshotInfo { index: Index(index), term: Term(1), bytes: 10, sha256: [sha256; 32] }
    }

    #[test]
    fn transfer_continues_only_a_partial_file_of_the_same_snapshot() {
        let mut receiver = SnapshotReceiver::new(Index(5), ([1; 32], 4));
        assert!(info(1, 5).serves(receiver.request()));
        assert_eq!(receiver.accept(info(1, 5).offer(receiver.request()).0), Ok(true));
        assert_eq!(receiver.receive(6), Ok(4));
        assert!(receiver.is_complete());
        assert_eq!(receiver.receive(1), Err(TransferError::TooLong));

        assert!(!info(2, 5).serves(receiver.request()), "a new snapshot may continue the file");
        assert_eq!(receiver.accept(info(2, 5).offer(receiver.request()).0), Ok(false));
        assert_eq!(receiver.receive(6), Ok(0));
        assert!(!receiver.is_complete());
    }

    #[test]
    fn receiver_refuses_an_offer_that_does_not_fit() {
        let mut receiver = SnapshotReceiver::new(Index(5), ([1; 32], 4));
        let (old, _) = info(1, 4).offer(receiver.request());
        assert_eq!(receiver.accept(old), Err(TransferError::Unexpected));
        for offset in [3, 5, 11] {
            let offer = SnapshotOffer::File { info: info(1, 5), offset };
            assert_eq!(receiver.accept(offer), Err(TransferError::Unexpected));
        }
        let refused = SnapshotOffer::None("busy".to_owned());
        assert_eq!(receiver.accept(refused), Err(TransferError::Refused("busy".to_owned())));
    }
}
