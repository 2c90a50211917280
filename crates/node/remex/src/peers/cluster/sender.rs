//! Sends messages to one peer.
//!
//! The driver thread writes directly to the socket if possible ([`PeerSender::send`]). That saves a thread
//! switch for each message. If the socket buffer is full, the remaining bytes wait in a bounded queue, which
//! the task of the connection sends ([`crate::peers::connections`]).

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
    stream: Option<Arc<TcpStream>>,
    encryptor: Option<Encryptor>,
    /// Bytes for the socket. With TLS, they are already encrypted.
    queue: BytesMut,
}

#[derive(Debug, Default)]
pub(crate) struct PeerSender {
    state: Mutex<SendState>,
    queued: Notify,
    failures: AtomicU64,
    /// Size of the sent frames before encryption.
    pub(crate) sent_bytes: Count,
}

impl PeerSender {
    /// Sends complete frames. Drops them if the peer is not connected or the queue is full.
    pub(crate) fn send(&self, frames: &[u8]) {
        let mut state = lock(&self.state);
        let Some(stream) = state.stream.clone() else { return };
        // Frames are dropped only here. The peer needs every TLS record, and the rest of a partly sent frame.
        if !state.queue.is_empty() && state.queue.len() + frames.len() > QUEUE_BYTES_MAX {
            return self.record_failure();
        }
        let Ok(records) = state.encryptor.as_mut().map(|it| it.encrypt(frames)).transpose() else {
            // The peer closes the silent connection.
            return self.record_failure();
        };
        self.sent_bytes.add_bytes(frames.len());
        let mut frames = records.as_deref().unwrap_or(frames);
        if state.queue.is_empty() {
            while !frames.is_empty() {
                match stream.try_write(frames) {
                    Ok(written) => frames = &frames[written..],
                    // The socket is full or broken. The task of the connection handles both cases.
                    Err(_) => break,
                }
            }
        }
        if !frames.is_empty() {
            state.queue.extend_from_slice(frames);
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
        loop {
            {
                let mut state = lock(&self.state);
                loop {
                    if state.queue.is_empty() {
                        // The queue for a peer that has lagged once would otherwise keep its largest size.
                        state.queue = BytesMut::new();
                        return Ok(());
                    }
                    match stream.try_write(&state.queue) {
                        Ok(written) => state.queue.advance(written),
                        Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                        Err(error) => return Err(error),
                    }
                }
            }
            stream.writable().await?;
        }
    }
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
        let (sender, mut frames) = (PeerSender::default(), vec![7; QUEUE_BYTES_MAX]);
        sender.connect(Arc::clone(&stream), None);
        sender.send(&frames);
        assert!(!lock(&sender.state).queue.is_empty());
        let (mut peer, _) = listener.accept().await.unwrap();
        tokio::try_join!(sender.flush(&stream), peer.read_exact(&mut frames)).unwrap();
        assert!(!lock(&sender.state).queue.try_reclaim(1 << 20));
    }
}
