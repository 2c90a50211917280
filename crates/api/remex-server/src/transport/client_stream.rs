//! The byte stream of a client connection. It repairs requests that the HTTP library would reject, and records when bytes are
//! sent.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use hyper::rt::{Read, ReadBuf, ReadBufCursor, Write};
use hyper_util::rt::TokioIo;
use remex_tls::Stream;
use tokio::io::AsyncWrite;
use tokio::time::{Sleep, sleep_until};

use super::authority::AnyAuthority;
use super::request_lines::RequestLines;
use crate::limits::activity::Activity;

/// Size of one read from the socket while the input is repaired, in bytes.
const CHUNK_BYTES: usize = 4 * 1024;

/// Up to this size, copying the parts of a response for the system call `send` costs less than `writev`.
const JOINED_BYTES_MAX: usize = 8 * 1024;

/// The byte stream of a client connection.
#[derive(Debug)]
pub(crate) struct ClientStream {
    stream: TokioIo<AnyAuthority<Stream>>,
    /// Escapes characters in request lines that the HTTP library would reject. `None` once the rest of the input needs
    /// no escaping.
    lines: Option<RequestLines>,
    activity: Arc<Activity>,
    /// Whether the client has closed its sending side, and the HTTP library does not know it yet.
    hides_end: bool,
    /// Runs until [`Activity::stop_time`].
    stop_timer: Option<Pin<Box<Sleep>>>,
}

impl ClientStream {
    pub(crate) fn new(
        stream: Stream,
        lines: Option<RequestLines>,
        activity: Arc<Activity>,
    ) -> Self {
        Self {
            stream: TokioIo::new(AnyAuthority::new(stream)),
            lines,
            activity,
            hides_end: false,
            stop_timer: None,
        }
    }

    /// Waits for more bytes. Hides the end of the input from the HTTP library, which would drop the response: a client
    /// may close its sending side after the request. If the body of the request is incomplete, the handler gets an error.
    fn poll_more(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let input = self.stream.inner_mut();
        if input.has_output() || ready!(input.stream.poll_has_input(context))? {
            return Poll::Ready(Ok(()));
        }
        self.hides_end = true;
        self.activity.record_end_of_input();
        let Some(stop_time) = self.activity.stop_time() else { return Poll::Pending };
        if stop_time <= Instant::now() {
            return Poll::Ready(Ok(()));
        }
        let timer = self.stop_timer.get_or_insert_with(|| Box::pin(sleep_until(stop_time.into())));
        // A later request on the connection has a later stop time.
        timer.as_mut().reset(stop_time.into());
        timer.as_mut().poll(context).map(Ok)
    }

    fn socket(&mut self) -> Pin<&mut Stream> {
        Pin::new(&mut self.stream.inner_mut().stream)
    }

    fn record(&self, written: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        match written {
            Poll::Ready(Ok(bytes)) => self.activity.record_write(Some(bytes)),
            Poll::Ready(Err(_)) => {}
            Poll::Pending => self.activity.record_write(None),
        }
        written
    }
}

impl Read for ClientStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        mut buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        while let Some(lines) = &mut this.lines {
            let output = lines.output();
            if !output.is_empty() {
                let length = output.len().min(buffer.remaining());
                buffer.put_slice(&output[..length]);
                lines.consume(length);
                return Poll::Ready(Ok(()));
            }
            if lines.is_done() {
                this.lines = None;
                break;
            }
            let mut chunk = [0; CHUNK_BYTES];
            let mut chunk = ReadBuf::new(&mut chunk);
            ready!(Pin::new(&mut this.stream).poll_read(context, chunk.unfilled()))?;
            match chunk.filled() {
                // An empty read means the end of the stream. The next read returns the end again.
                [] => lines.finish(),
                bytes => lines.feed(bytes),
            }
        }
        if this.activity.completes_response() {
            ready!(this.poll_more(context))?;
        }
        Pin::new(&mut this.stream).poll_read(context, buffer)
    }
}

impl Write for ClientStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = self.socket().poll_write(context, bytes);
        self.record(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let length = parts.iter().map(|part| part.len()).sum();
        if length <= JOINED_BYTES_MAX {
            let mut joined = Vec::with_capacity(length);
            parts.iter().for_each(|part| joined.extend_from_slice(part));
            return self.poll_write(context, &joined);
        }
        let written = self.socket().poll_write_vectored(context, parts);
        self.record(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.inner().stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.socket().poll_flush(context))?;
        if self.hides_end && !self.activity.completes_response() {
            // The response is sent. The HTTP library now finds the end of the input, and closes the connection.
            self.hides_end = false;
            context.waker().wake_by_ref();
        }
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.socket().poll_shutdown(context)
    }
}
