//! Sends messages to one peer.
//!
//! A *frame* is one encoded message with its length. The driver thread writes frames directly to the socket if possible
//! ([`PeerSender::send`]). That saves a thread switch for each message. If the socket buffer is full, the remaining bytes wait
//! in a bounded queue, which the task of the connection sends ([`crate::peers::connections`]).

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use bytes::{Buf, BytesMut};
use remex_tls::Encryptor;
use tokio::net::TcpStream;
use tokio::sync::Notify;

use crate::shared::measurements::Count;
use crate::unpoisoned::lock;

/// Maximum size of the queue for one peer. Further messages are dropped, as by a broken connection. The
/// consensus protocol sends important messages again.
const QUEUE_BYTES_MAX: usize = 32 * 1024 * 1024;

#[derive(Debug, Default)]
struct SendState {
    /// `None` while the peer is not connected.
    stream: Option<Arc<TcpStream>>,
    /// `None` without TLS.
    encryptor: Option<Encryptor>,
    /// Bytes for the socket. With TLS, they are already encrypted.
    queue: BytesMut,
}

/// The sending side of one lane to a peer. It outlives the connections, and never blocks its caller.
#[derive(Debug, Default)]
pub(crate) struct PeerSender {
    state: Mutex<SendState>,
    /// Wakes the task of the connection when the queue has got bytes.
    queued: Notify,
    failures: AtomicU64,
    /// Size of the sent frames before encryption.
    pub(crate) sent_bytes: Count,
}

impl PeerSender {
    /// Sends complete frames. Drops them if the peer is not connected or the queue is full.
    pub(crate) fn send(&self, frames: &[u8]) {
        // One lock covers encryption and writing, because TLS records must arrive in the order of their encryption.
        let mut state = lock(&self.state);
        let Some(stream) = state.stream.clone() else { return };
        // A full queue drops only new frames, before encryption, because the peer needs every TLS record and the rest of a
        // partly sent frame. An empty queue accepts any size, so that no message is too large to be sent at all.
        if !state.queue.is_empty() && state.queue.len() + frames.len() > QUEUE_BYTES_MAX {
            self.record_failure();
            return;
        }
        let records;
        let mut unsent = frames;
        if let Some(encryptor) = &mut state.encryptor {
            let Ok(encrypted) = encryptor.encrypt(frames) else {
                // This node need not close the connection: the peer does so when no more messages arrive.
                self.record_failure();
                return;
            };
            records = encrypted;
            unsent = &records;
        }
        self.sent_bytes.add_bytes(frames.len());
        // New bytes must not overtake those in the queue.
        if state.queue.is_empty() {
            unsent = write_without_waiting(&stream, unsent);
        }
        if !unsent.is_empty() {
            state.queue.extend_from_slice(unsent);
            // The task that wakes up needs this lock at once.
            drop(state);
            self.queued.notify_one();
        }
    }

    /// Counts a broken connection to the peer, or a message that was dropped because the queue was full.
    pub(crate) fn record_failure(&self) {
        self.failures.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns how many connections to the peer have broken and how many messages were dropped, since the
    /// replica started.
    pub(crate) fn failures(&self) -> u64 {
        self.failures.load(Ordering::Relaxed)
    }

    /// Waits until the queue contains data for [`PeerSender::flush`].
    pub(crate) async fn queued(&self) {
        self.queued.notified().await;
    }

    /// Uses this connection for all further messages to the peer.
    pub(crate) fn connect(&self, stream: Arc<TcpStream>, encryptor: Option<Encryptor>) {
        *lock(&self.state) = SendState { stream: Some(stream), encryptor, ..SendState::default() };
    }

    /// Drops all messages to the peer until it is connected again.
    pub(crate) fn disconnect(&self) {
        *lock(&self.state) = SendState::default();
    }

    /// Sends the queue to the peer until it is empty.
    pub(crate) async fn flush(&self, stream: &TcpStream) -> io::Result<()> {
        // The lock is free during the wait, so that `send` never waits for a slow peer.
        while !self.try_flush(stream)? {
            stream.writable().await?;
        }
        Ok(())
    }

    /// Writes as much of the queue as the socket takes now. Returns whether that was all.
    fn try_flush(&self, stream: &TcpStream) -> io::Result<bool> {
        let mut state = lock(&self.state);
        while !state.queue.is_empty() {
            match stream.try_write(&state.queue) {
                Ok(written) => state.queue.advance(written),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(false),
                Err(error) => return Err(error),
            }
        }
        // The queue for a peer that has lagged once would otherwise keep its largest size.
        state.queue = BytesMut::new();
        Ok(true)
    }
}

/// Writes as many bytes as the socket takes now, and returns the rest.
fn write_without_waiting<'a>(stream: &TcpStream, mut bytes: &'a [u8]) -> &'a [u8] {
    while !bytes.is_empty() {
        match stream.try_write(bytes) {
            Ok(written) => bytes = &bytes[written..],
            // The socket is full or broken. The task of the connection handles both cases.
            Err(_) => break,
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn queue_frees_its_memory_when_the_peer_has_caught_up() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = Arc::new(TcpStream::connect(listener.local_addr().unwrap()).await.unwrap());
        let sender = PeerSender::default();
        let mut frames = vec![7; QUEUE_BYTES_MAX];
        sender.connect(Arc::clone(&stream), None);
        sender.send(&frames);
        assert!(!lock(&sender.state).queue.is_empty());
        let (mut peer, _) = listener.accept().await.unwrap();
        tokio::try_join!(sender.flush(&stream), peer.read_exact(&mut frames)).unwrap();
        assert!(!lock(&sender.state).queue.try_reclaim(1 << 20));
    }
}
