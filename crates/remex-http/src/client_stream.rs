//! The byte stream of a client connection. It escapes characters in request lines that the HTTP library would reject,
//! and records when bytes are sent.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use hyper::rt::{Read, ReadBuf, ReadBufCursor, Write};
use hyper_util::rt::TokioIo;
use remex_tls::Stream;

use crate::activity::Activity;
use crate::request_lines::RequestLines;

/// Size of one read from the socket while request lines are escaped, in bytes.
const CHUNK_BYTES: usize = 4 * 1024;

/// Up to this size, copying the parts of a response for the system call `send` costs less than `writev`.
const JOINED_BYTES_MAX: usize = 8 * 1024;

/// The byte stream of a client connection.
#[derive(Debug)]
pub(crate) struct ClientStream {
    pub(crate) stream: TokioIo<Stream>,
    /// Escapes characters in request lines that the HTTP library would reject. `None` once the rest of the input needs
    /// no escaping.
    pub(crate) lines: Option<RequestLines>,
    pub(crate) activity: Arc<Activity>,
}

impl ClientStream {
    /// Waits for more bytes. Hides the end of the input from the HTTP library, which would drop the response: a client
    /// may close its sending side after the request.
    fn poll_more(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match ready!(self.stream.inner_mut().poll_has_input(context))? {
            // The client has closed its sending side. The HTTP library reads again after the response.
            false => Poll::Pending,
            true => Poll::Ready(Ok(())),
        }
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
            let mut read = ReadBuf::new(&mut chunk);
            ready!(Pin::new(&mut this.stream).poll_read(context, read.unfilled()))?;
            match read.filled() {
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
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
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
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, parts);
        self.record(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
