//! [`Batched`]: sends the responses of an HTTP/2 connection together.
//!
//! Each request has its own task, and tokio runs the task of the connection directly after a task that has a response. The HTTP
//! library also flushes after each frame above 256 bytes. So every response would need a system call and a packet, which cost
//! more than the rest of a read.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use hyper::rt::{Read, ReadBufCursor, Write};

use crate::limits::activity::Activity;

/// A batch is sent when it has this size. Longer writes are not copied. It holds seven frames of the usual size, 16 KiB.
const BATCH_BYTES_MAX: usize = 120 * 1024;

/// A write of this size is usually a frame of a long response, so it allocates a whole batch.
const LONG_WRITE_BYTES: usize = 16 * 1024;

/// Number of times that the task of the connection yields before it sends a batch. The first time lets the other ready tasks
/// produce their responses, and the HTTP library writes them before the second time.
pub(crate) const YIELDS: u8 = 2;

/// Delays the writes of an HTTP/2 connection until the other ready tasks have run. It never waits for a timer.
///
/// The HTTP library tries to read each time its task runs, unless it waits for a write. So a read sends a batch that is due.
#[derive(Debug)]
pub(crate) struct Batched<S> {
    stream: S,
    activity: Arc<Activity>,
    batch: Vec<u8>,
    yields_left: u8,
    /// Whether `stream` may still hold bytes of a batch, as TLS can.
    needs_flush: bool,
}

impl<S: Write + Unpin> Batched<S> {
    pub(crate) fn new(stream: S, activity: Arc<Activity>) -> Self {
        Self { stream, activity, batch: Vec::new(), yields_left: 0, needs_flush: false }
    }

    fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.yields_left = 0;
        while !self.batch.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(context, &self.batch))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => drop(self.batch.drain(..written)),
            }
            self.needs_flush = true;
        }
        // An idle connection keeps no buffer.
        self.batch = Vec::new();
        if self.needs_flush {
            ready!(Pin::new(&mut self.stream).poll_flush(context))?;
            self.needs_flush = false;
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: Read + Write + Unpin> Read for Batched<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        if read.is_pending() {
            self.yields_left = self.yields_left.saturating_sub(1);
            if self.yields_left > 0 {
                context.waker().wake_by_ref();
            } else {
                ready!(self.poll_send(context))?;
            }
        }
        read
    }
}

impl<S: Write + Unpin> Write for Batched<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if !self.activity.is_http2() {
            return Pin::new(&mut self.get_mut().stream).poll_write(context, bytes);
        }
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let length: usize = parts.iter().map(|part| part.len()).sum();
        if self.batch.len() + length > BATCH_BYTES_MAX {
            ready!(self.poll_send(context))?;
        }
        if !self.activity.is_http2() || length > BATCH_BYTES_MAX {
            return Pin::new(&mut self.stream).poll_write_vectored(context, parts);
        }
        if self.batch.is_empty() {
            self.yields_left = YIELDS;
            context.waker().wake_by_ref();
        }
        if length >= LONG_WRITE_BYTES {
            let free = BATCH_BYTES_MAX - self.batch.len();
            self.batch.reserve_exact(free);
        }
        parts.iter().for_each(|part| self.batch.extend_from_slice(part));
        Poll::Ready(Ok(length))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.yields_left > 0 {
            return Poll::Ready(Ok(()));
        }
        ready!(self.poll_send(context))?;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(context))?;
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use hyper::rt::ReadBuf;

    use super::*;
    use crate::limits::activity::Admission;
    use crate::limits::budget::Budget;

    /// Records each write, and has no input.
    #[derive(Default)]
    struct Socket(Vec<Vec<u8>>);

    impl Read for Socket {
        fn poll_read(
            self: Pin<&mut Self>,
            _: &mut Context<'_>,
            _: ReadBufCursor<'_>,
        ) -> Poll<io::Result<()>> {
            Poll::Pending
        }
    }

    impl Write for Socket {
        fn poll_write(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
            bytes: &[u8],
        ) -> Poll<io::Result<usize>> {
            self.0.push(bytes.to_vec());
            Poll::Ready(Ok(bytes.len()))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    /// Does what the HTTP library does each time its task runs.
    fn run(stream: &mut Batched<Socket>, writes: &[&[u8]]) {
        let (mut stream, context) = (Pin::new(stream), &mut Context::from_waker(Waker::noop()));
        assert!(stream.as_mut().poll_read(context, ReadBuf::new(&mut [0]).unfilled()).is_pending());
        for bytes in writes {
            assert!(stream.as_mut().poll_write(context, bytes).is_ready());
            assert!(stream.as_mut().poll_flush(context).is_ready());
        }
    }

    #[test]
    fn only_http2_writes_are_joined_and_they_keep_their_order() {
        let activity = Arc::new(Activity::new(Admission::All, Budget::new(0)));
        let mut stream = Batched::new(Socket::default(), Arc::clone(&activity));
        run(&mut stream, &[b"a", b"b"]);
        activity.record_http2();
        let long = vec![7; BATCH_BYTES_MAX + 1];
        for writes in [&[&b"c"[..]][..], &[b"d", b"e"], &[], &[b"f", &long, b"g"]] {
            run(&mut stream, writes);
        }
        assert!(
            Pin::new(&mut stream).poll_shutdown(&mut Context::from_waker(Waker::noop())).is_ready()
        );
        assert_eq!(stream.stream.0, [&b"a"[..], b"b", b"cde", b"f", &long, b"g"]);
    }
}
