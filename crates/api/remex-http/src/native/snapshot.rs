//! The response body of a snapshot.
//!
//! A thread reads the snapshot in chunks and sends them to a short queue. If the client reads slowly, the thread waits. If
//! the client disconnects, the thread ends. The thread starts when the body is first polled, so HEAD reads nothing.

use std::io::{self, Read};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use remex_model::SnapshotSource;
use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::mpsc::{Receiver, Sender, channel};

const CHUNK_BYTES: usize = 256 * 1024;
/// Maximum number of chunks of a snapshot that wait until the client reads them.
const CHUNKS_MAX: usize = 2;

/// The response body of a snapshot.
#[derive(Debug)]
pub(crate) struct SnapshotBody {
    /// The snapshot. `None` after the thread that reads it has started.
    source: Option<(SnapshotSource, OwnedSemaphorePermit)>,
    /// Chunks from the thread that reads the snapshot. `None` before the thread starts, and after the end of the body.
    chunks: Option<Receiver<Bytes>>,
    /// Number of bytes that were not sent yet.
    left: u64,
}

impl SnapshotBody {
    /// Creates the body. Releases the permit after reading the snapshot.
    pub(crate) fn new(source: SnapshotSource, permit: OwnedSemaphorePermit) -> Self {
        Self { left: source.bytes, source: Some((source, permit)), chunks: None }
    }
}

impl Body for SnapshotBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        if let Some((source, permit)) = self.source.take() {
            let (sender, receiver) = channel(CHUNKS_MAX);
            // The thread ends when it has read the whole snapshot, or when the client disconnects.
            drop(tokio::task::spawn_blocking(move || {
                read(source, &sender);
                drop(permit);
            }));
            self.chunks = Some(receiver);
        }
        let Some(chunks) = &mut self.chunks else { return Poll::Ready(None) };
        let chunk = ready!(chunks.poll_recv(context));
        let length = chunk.as_ref().map_or(0, Bytes::len) as u64;
        match chunk {
            Some(chunk) if length <= self.left => {
                self.left -= length;
                return Poll::Ready(Some(Ok(Frame::data(chunk))));
            }
            None if self.left == 0 => self.chunks = None,
            _ => {
                self.chunks = None;
                // The error closes the connection, so that the client notices the missing bytes.
                let error = io::Error::other(
                    "the snapshot does not have the length in the header Content-Length",
                );
                return Poll::Ready(Some(Err(error)));
            }
        }
        Poll::Ready(None)
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.left)
    }
}

/// Reads the snapshot and sends it in chunks. Stops if the client has disconnected.
fn read(mut source: SnapshotSource, chunks: &Sender<Bytes>) {
    loop {
        let mut chunk = vec![0; CHUNK_BYTES];
        // Each read is sent at once, because the node chooses its size for the speed of the link.
        match source.read.read(&mut chunk) {
            Ok(0) => return,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Ok(bytes) => {
                chunk.truncate(bytes);
                chunk.shrink_to_fit();
                if chunks.blocking_send(chunk.into()).is_err() {
                    tracing::debug!(
                        "client disconnected before it had received the whole snapshot"
                    );
                    return;
                }
            }
            Err(error) => {
                tracing::warn!(%error, "cannot read the snapshot that a client downloads; closing the connection");
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use http_body_util::BodyExt;
    use remex_model::{ClusterId, Index, Revision};
    use tokio::sync::Semaphore;

    use super::*;

    async fn body(read: impl Read + Send + 'static, bytes: u64) -> SnapshotBody {
        let source = SnapshotSource {
            cluster_id: ClusterId(1),
            index: Index(1),
            revision: Revision(1),
            bytes,
            sha256: [0; 32],
            read: Box::new(read),
        };
        let permit = Arc::new(Semaphore::new(1)).acquire_owned().await.unwrap();
        SnapshotBody::new(source, permit)
    }

    #[tokio::test]
    async fn body_has_all_bytes_and_exact_length() {
        let bytes: Vec<u8> =
            (0..3 * CHUNK_BYTES + 7).map(|n| u8::try_from(n % 251).unwrap()).collect();
        let body = body(io::Cursor::new(bytes.clone()), bytes.len() as u64).await;
        assert_eq!(body.size_hint().exact(), Some(bytes.len() as u64));
        assert_eq!(body.collect().await.unwrap().to_bytes(), bytes);
    }

    #[tokio::test]
    async fn wrong_announced_length_is_an_error() {
        for announced in [CHUNK_BYTES as u64 + 1, 3] {
            let body = body(io::repeat(1).take(CHUNK_BYTES as u64), announced).await;
            assert!(body.collect().await.is_err(), "{announced}");
        }
    }

    /// A source that ends with an error, or never ends. Sends a message when it is dropped.
    struct Source {
        rest: usize,
        dropped: std::sync::mpsc::Sender<()>,
        fails: bool,
    }

    impl Read for Source {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            if self.rest == 0 && self.fails {
                return Err(io::Error::other("damaged"));
            }
            let length = if self.fails { buffer.len().min(self.rest) } else { buffer.len() };
            self.rest -= length.min(self.rest);
            Ok(length)
        }
    }

    impl Drop for Source {
        fn drop(&mut self) {
            // Sending fails if the test has dropped the receiver, which is allowed.
            self.dropped.send(()).ok();
        }
    }

    #[tokio::test]
    async fn read_error_ends_the_body_with_an_error() {
        let (dropped, _dropped_receiver) = std::sync::mpsc::channel();
        let source = Source { rest: CHUNK_BYTES, dropped, fails: true };
        let mut body = body(source, 2 * CHUNK_BYTES as u64).await;
        assert!(body.frame().await.unwrap().is_ok());
        assert!(body.frame().await.unwrap().is_err());
        assert!(body.frame().await.is_none());
    }

    #[tokio::test]
    async fn dropping_the_body_closes_the_source() {
        let (dropped, dropped_receiver) = std::sync::mpsc::channel();
        let source = Source { rest: 0, dropped, fails: false };
        let mut body = body(source, u64::MAX).await;
        assert!(body.frame().await.unwrap().is_ok());
        drop(body);
        tokio::task::spawn_blocking(move || dropped_receiver.recv().unwrap()).await.unwrap();
    }
}
